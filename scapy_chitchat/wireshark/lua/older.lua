-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Gossip before chitchat 0.8, which had no magic number and is not read here: it is named in one line, no more.

local Fields, Values = require("fields"), require("values")
local PROTOCOL, ADDRESS_SIZES = Fields.PROTOCOL, Values.ADDRESS_SIZES
local min, byte, find, sub = math.min, string.byte, string.find, string.sub

local OLDER = "before 0.8, without a magic number: not read"

-- A message of nodes before 0.8 is its type, how many nodes it speaks of, and then the first of them: its name behind the
-- length of it, from 0.6 on which run it is, and its address. Others are at home on the same ports, so all of that must fit.
local function is_older(tvb)
  local head = tvb:raw(0, min(tvb:len(), 300))
  local kind, low, high, size = byte(head, 1, 4)
  if not size or kind > 2 or low + high == 0 or size == 0 or byte(head, 5) ~= 0 then
    return false
  end
  local name = sub(head, 6, 5 + size)
  local without_generation, with_generation = byte(head, 6 + size), byte(head, 14 + size)
  return not find(name, "%c") and not Values.utf8_error(name) and (ADDRESS_SIZES[without_generation] or ADDRESS_SIZES[with_generation]) ~= nil
end

-- Names a datagram of older gossip. Gives whether it was one.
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
