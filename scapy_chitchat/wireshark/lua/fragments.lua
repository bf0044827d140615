-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- The first fragment of an answer is a sign of that answer, also if the others never come. IP passes no such fragment on, so
-- only a postdissector sees it. That also tells exchanges.lua when a frame ends. It adds nothing to the tree.

local Addresses, Checks, Constants = require("addresses"), require("checks"), require("constants")
local Exchanges, Layers, Message, Values = require("exchanges"), require("layers"), require("message"), require("values")
local HEADER_SIZE, CAPTURE, MAGIC, MESSAGE = Checks.HEADER_SIZE, Exchanges.CAPTURE, Layers.MAGIC, Message.MESSAGE
local min, byte, find, sub = math.min, string.byte, string.find, string.sub

local FRAGMENTS = Proto(Constants.FILTER .. "_fragments", Constants.FRAGMENTS_TITLE)
local MOST_HEADERS = Constants.MOST_HEADERS -- bytes before a message, with those of a tunnel

function FRAGMENTS.dissector(tvb, pinfo)
  local had_message = MESSAGE.frame
  MESSAGE.frame = nil
  if not CAPTURE.last or pinfo.visited then
    return 0
  end
  Exchanges.end_frame(pinfo.number)
  if had_message then
    return 0
  end
  local head = tvb:raw(0, min(tvb:len(), MOST_HEADERS))
  local at = find(head, MAGIC, 9, true) -- behind the eight bytes of UDP: two ports, the length, a checksum
  if at and Layers.looks_like_header(sub(head, at)) and at - 9 + Values.big_endian(head, at - 5, 2) > tvb:reported_len() then
    local link = Addresses.link_of(pinfo, Values.big_endian(head, at - 9, 2), Values.big_endian(head, at - 7, 2))
    Exchanges.note_fragment(link, byte(head, at + HEADER_SIZE - 1), pinfo.number)
  end
  return 0
end

register_postdissector(FRAGMENTS)
