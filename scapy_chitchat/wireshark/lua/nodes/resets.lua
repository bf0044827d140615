-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- A reset tells its receiver to discard everything it knows about a node. That's only worth a finding if the receiver has
-- something to lose, so this module recognizes the *idle* resets, where it doesn't.

local Values = require("values")

local idle_resets -- by frame, and then by the identity of the generation that is reset

local function forget()
  idle_resets = {}
end

-- Returns the index of the first digest entry with this identity, or nil.
local function index_of(entries, identity)
  if not entries.indexes then
    entries.indexes = {}
    for index = #entries, 1, -1 do
      entries.indexes[entries[index].identity] = index
    end
  end
  return entries.indexes[identity]
end

-- Records a reset in the first pass. It is idle if the receiver's last digest shows no keys for that generation, or if the
-- receiver has had the same reset before.
local function note_reset(receiver, frame, identity, gc_version)
  local digest = receiver.digest
  local index = digest and index_of(digest.entries, identity)
  local is_idle
  if index then
    local generation = digest.entries[index]
    local max_version = Values.decimal(digest.bytes, digest.entries.max_versions_at[index])
    is_idle = max_version == "0" or receiver.resets[generation] == gc_version
    receiver.resets[generation] = gc_version
  else
    is_idle = digest ~= nil -- without a digest, we have to assume that it has keys
  end
  idle_resets[frame] = idle_resets[frame] or {}
  idle_resets[frame][identity] = is_idle
end

local function is_idle_reset(frame, identity)
  return idle_resets[frame] and idle_resets[frame][identity]
end

return { forget = forget, is_idle_reset = is_idle_reset, note_reset = note_reset }
