-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- The first fragment of an answer can be a sign of it, also if the others never come. IP passes no such fragment on, so
-- only a postdissector sees it. That also tells pairing.lua when a frame ends.
--
-- Wireshark adds the hidden item _ws.lua.fake to each frame for which it calls Lua. So the postdissector is registered only
-- with the first message, and captures of other protocols stay as they are.

local Addresses, Constants, Layers = require("addresses"), require("constants"), require("layers")
local Pairing, Values = require("pairing"), require("values")
local HEADER_SIZE, MAGIC = Constants.HEADER_SIZE, Layers.MAGIC
local min, byte, find, sub = math.min, string.byte, string.find, string.sub

local FRAGMENTS = Proto(Constants.FILTER .. "_fragments", Constants.FRAGMENTS_TITLE)
local MAX_HEADERS = Constants.MAX_HEADERS -- bytes before a message, with those of a tunnel

local is_registered = false
local message_frame -- the number of the present frame, if it has a message and this is the first pass

function FRAGMENTS.dissector(tvb, pinfo)
  if message_frame then
    Pairing.end_frame(message_frame)
    message_frame = nil
    return 0
  elseif pinfo.visited then
    return 0
  end
  Pairing.end_frame(pinfo.number)
  local head = tvb:raw(0, min(tvb:len(), MAX_HEADERS))
  local at = find(head, MAGIC, 9, true) -- behind the eight bytes of UDP: two ports, the length, a checksum
  if at and Layers.looks_like_header(sub(head, at)) and at - 9 + Values.big_endian(head, at - 5, 2) > tvb:reported_len() then
    local from, to = Addresses.speakers_of(pinfo, Values.big_endian(head, at - 9, 2), Values.big_endian(head, at - 7, 2))
    Pairing.note_fragment(from, to, byte(head, at + HEADER_SIZE - 1), pinfo.number)
  end
  return 0
end

-- Notes in the first pass that the present frame has a message.
local function note_message_in(frame)
  message_frame = frame
  if not is_registered then
    is_registered = true
    register_postdissector(FRAGMENTS)
  end
end

return { note_message_in = note_message_in }
