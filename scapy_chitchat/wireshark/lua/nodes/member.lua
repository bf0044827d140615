-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Adds the `chitchat.member` fields: the numbers in the digest entry of the node that the `member` preference selects.
--
-- A filter matches whole messages, so separate conditions on the node ID and the heartbeat may each match a different entry.

local Constants = require("constants")
local Fields = require("fields")
local Generations = require("generations")
local Lists = require("lists")
local Protocol = require("protocol")
local Values = require("values")

local F, PREFS = Fields.F, Protocol.PREFS

PREFS.member = Pref.string("Member", "", Constants.MEMBER_MEANING)

-- Saves one of the member's entries as `entries.member`, unless the digest has already listed a higher generation. If an entry is
-- repeated, a node keeps the last one. We save offsets, because shortcut.lua shares `entries` among digests with other numbers.
local function note_entry(entries, generation, entry)
  if entries.member and Generations.is_newer(entries.member.generation, generation) then
    return
  end
  entries.member = {
    generation = generation,
    heartbeat_at = entry.heartbeat_at,
    last_gc_version_at = entry.last_gc_version_at,
    max_version_at = entry.max_version_at,
  }
end

local function add_number(tree, field, bytes, at)
  local high, low = Values.halves(bytes, at)
  Values.add_generated(tree, field, UInt64.new(low, high))
end

local function show_member(message)
  if PREFS.member == "" then
    return -- this means nobody, even though a node ID can be empty
  end
  if not Lists.is_complete(message, "digest") then
    return -- the part that we couldn't read may have a higher generation
  end
  local digest = message.lists.digest
  local member = digest.entries and digest.entries.member
  if member then
    add_number(message.root, F.member_heartbeat, digest.bytes, member.heartbeat_at)
    add_number(message.root, F.member_last_gc_version, digest.bytes, member.last_gc_version_at)
    add_number(message.root, F.member_max_version, digest.bytes, member.max_version_at)
  end
end

return { note_entry = note_entry, show_member = show_member }
