-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Recognizes messages on other ports by their header, in which every field must have a known value. The rest of that UDP
-- conversation then goes to this dissector too.

local Dissector, Fields, Layers = require("dissector"), require("fields"), require("layers")
local PROTOCOL = Fields.PROTOCOL

-- A DNS query whose ID is our magic number would pass for a Syn. See starts_like_message in wire/encoding/headers.py.
local function is_message(bytes)
  return Layers.looks_like_header(bytes) and bytes:sub(4, 10) ~= "\0\0\1\0\0\0\0"
end

PROTOCOL:register_heuristic("udp", function(tvb, pinfo, tree)
  local inside = Dissector.unwrapped(tvb)
  if not inside or not is_message(Dissector.bytes_of(inside, 64)) then
    return false
  end
  Dissector.dissect(tvb, pinfo, tree)
  pinfo.conversation = PROTOCOL
  return true
end)
