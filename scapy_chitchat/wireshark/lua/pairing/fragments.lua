-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Spots the first IP fragment of an answer, which is evidence for pairing.lua even if the other fragments never arrive. IP
-- doesn't pass such a fragment on to UDP, so it takes a postdissector to see it. This also tells pairing.lua and aliases.lua
-- when a frame ends.
--
-- Wireshark adds a hidden _ws.lua.fake item to every frame for which it calls Lua. To leave captures of other protocols
-- untouched, we only register the postdissector once we have seen a message.

local Addresses, Constants, Layers = require("addresses"), require("constants"), require("layers")
local Aliases, Pairing, Protocol, Values = require("aliases"), require("pairing"), require("protocol"), require("values")
local HEADER_SIZE, MAGIC = Constants.HEADER_SIZE, Layers.MAGIC
local min, byte, find, sub = math.min, string.byte, string.find, string.sub

local FRAGMENTS = Proto(Constants.FILTER .. "_fragments", Constants.FRAGMENTS_TITLE)
local MAX_HEADERS = Constants.MAX_HEADERS
local UDP_HEADER_SIZE = 8 -- source port, destination port, length and checksum

local is_registered = false
local message_frame -- in the first pass: the number of the current frame, if it has a message

-- Nobody has parsed the UDP header of a fragment, so we search for our magic number and work backwards from there.
local function look_for_fragment(tvb, pinfo)
  local head = tvb:raw(0, min(tvb:len(), MAX_HEADERS))
  local position = find(head, MAGIC, UDP_HEADER_SIZE + 1, true)
  if not position or not Layers.looks_like_header(sub(head, position)) then
    return
  end
  local message_at = position - 1
  local udp_at = message_at - UDP_HEADER_SIZE
  local udp_length = Values.big_endian(head, udp_at + 4, 2)
  local extends_beyond_frame = udp_at + udp_length > tvb:reported_len()
  if extends_beyond_frame then
    local source_port = Values.big_endian(head, udp_at, 2)
    local destination_port = Values.big_endian(head, udp_at + 2, 2)
    local from, to = Addresses.speakers_of(pinfo, source_port, destination_port)
    local kind = byte(head, message_at + HEADER_SIZE) -- the last byte of the header
    Pairing.note_fragment(from, to, kind, pinfo.number)
  end
end

function FRAGMENTS.dissector(tvb, pinfo)
  if message_frame then
    Pairing.end_frame(message_frame)
    Aliases.end_frame(tvb)
    message_frame = nil
  elseif Protocol.PREFS.analyze_conversations and not pinfo.visited then
    Pairing.end_frame(pinfo.number)
    look_for_fragment(tvb, pinfo)
  end
  return 0
end

-- Records, in the first pass, that the current frame has a message.
local function note_message_in(frame)
  message_frame = frame
  if not is_registered then
    is_registered = true
    register_postdissector(FRAGMENTS)
  end
end

return { note_message_in = note_message_in }
