-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Recognizes messages from before chitchat 0.8, which have no magic number. We label them, but don't decode them.

local Fields, Values = require("fields"), require("values")
local PROTOCOL, ADDRESS_SIZES = Fields.PROTOCOL, Values.ADDRESS_SIZES
local min, byte, find, sub = math.min, string.byte, string.find, string.sub

local OLDER = "before 0.8, without a magic number: not read"

-- An old message starts with its type (1 byte), a node count (2 bytes) and the first node: the length of its ID (2 bytes), the
-- ID, a generation (8 bytes, since 0.6) and an IP version. Other protocols use the same ports, so all of this has to fit.
local function is_older(tvb)
  local head = tvb:raw(0, min(tvb:len(), 300))
  local kind, count_low, count_high, id_length, id_length_high = byte(head, 1, 5)
  if id_length_high ~= 0 or id_length == 0 then
    return false
  elseif kind > 2 or count_low + count_high == 0 then
    return false
  end
  local node_id = sub(head, 6, 5 + id_length)
  if find(node_id, "%c") or Values.utf8_error(node_id) then
    return false
  end
  local ip_version_before_0_6 = byte(head, 6 + id_length)
  local ip_version_since_0_6 = byte(head, 14 + id_length)
  return ADDRESS_SIZES[ip_version_before_0_6] ~= nil or ADDRESS_SIZES[ip_version_since_0_6] ~= nil
end

-- Labels a datagram if it is in the old format, and returns whether it was.
local function show_older_release(tvb, pinfo, tree)
  if not is_older(tvb) then
    return false
  end
  tree:add(PROTOCOL, tvb()):append_text(", " .. OLDER)
  pinfo.cols.protocol = PROTOCOL.name
  pinfo.cols.info = PROTOCOL.name .. " " .. OLDER
  return true
end

return { show_older_release = show_older_release }
