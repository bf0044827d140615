-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- A fast path for digests. Most of them list the same nodes as a recent digest, and only the numbers at the end of each entry
-- differ. We don't read such a digest: it shares `entries` with the recent one, and skips checks.lua. So if you add a check on
-- those numbers, SHORTCUTS.digest must return nil whenever that check would report something.

local Checks, Lists = require("checks"), require("lists")
local NUMBERS_SIZE, SHORTCUTS = Checks.NUMBERS_SIZE, Lists.SHORTCUTS
local sub = string.sub

-- A digest's slot is its number of entries modulo SLOTS. A digest in a stream has no count, so we use the stream's length.
local SLOTS = 64
local recent_entries = {}

local function forget_digests()
  recent_entries = {}
end

function SHORTCUTS.digest(reader, start, count)
  local bytes, digest = reader.bytes, reader.list
  local entries = recent_entries[(count or #bytes) % SLOTS]
  if not entries or entries.version ~= reader.message.values.version then
    return nil
  end
  local has_same_length
  if count then
    has_same_length = count == #entries and entries.stop <= #bytes
  else
    has_same_length = entries.stop == #bytes
  end
  if not has_same_length then
    return nil
  end

  local at = start
  for index = 1, #entries do
    local heartbeat_at = entries.heartbeats_at[index]
    if sub(bytes, at + 1, heartbeat_at) ~= entries[index].identity then
      return nil
    end
    at = heartbeat_at + NUMBERS_SIZE
  end
  digest.entries, digest.bytes, digest.total = entries, bytes, #entries
  return at
end

-- Remembers a digest that was read entry by entry, unless its message has findings.
local function keep_digest(message, digest)
  local entries = digest.entries
  if not entries or entries.has_other_layout or message.remarks then
    return
  end
  local is_already_kept = entries.version ~= nil
  if not is_already_kept then
    entries.version = message.values.version
    local is_in_stream = digest.bytes ~= message.bytes
    local length = is_in_stream and #digest.bytes or #entries
    recent_entries[length % SLOTS] = entries
  end
end

return { forget_digests = forget_digests, keep_digest = keep_digest }
