-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Most digests name the same nodes as a recent one, and differ only in the numbers behind each node. Such a digest is
-- not read: it shares `entries` (checks.lua) with the recent one, and skips the checks. So SHORTCUTS.digest must return nil
-- for numbers that a check reports.

local Checks, Lists = require("checks"), require("lists")
local NUMBERS_SIZE, SHORTCUTS = Checks.NUMBERS_SIZE, Lists.SHORTCUTS
local sub = string.sub

local MAX_DIGESTS = 64
local RECENT_DIGESTS = {}

local function forget_digests()
  RECENT_DIGESTS = {}
end

function SHORTCUTS.digest(reader, start, count)
  local bytes, digest = reader.bytes, reader.list
  local entries = RECENT_DIGESTS[(count or #bytes) % MAX_DIGESTS]
  if not entries or entries.version ~= reader.message.values.version or entries.stop > #bytes then
    return nil
  elseif count and count ~= #entries or not count and entries.stop < #bytes then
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

-- Keeps a digest that was read entry by entry, if its message has no findings.
local function keep_digest(message, digest)
  local entries = digest.entries
  if entries and not entries.version and not entries.has_extra_fields and not message.remarks then
    entries.version = message.values.version
    RECENT_DIGESTS[(digest.bytes == message.bytes and #entries or #digest.bytes) % MAX_DIGESTS] = entries
  end
end

return { forget_digests = forget_digests, keep_digest = keep_digest }
