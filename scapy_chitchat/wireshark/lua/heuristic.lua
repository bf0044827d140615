-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- On any other port a message is known by its header, every value of which must be one that nodes know. The conversation
-- then stays with this dissector.

local Dissector, Fields, Layers = require("dissector"), require("fields"), require("layers")
local PROTOCOL = Fields.PROTOCOL

PROTOCOL:register_heuristic("udp", function(tvb, pinfo, tree)
  local inside = Dissector.unwrapped(tvb)
  if not inside or not Layers.looks_like_header(Dissector.bytes_of(inside, 64)) then
    return false
  end
  Dissector.dissect(tvb, pinfo, tree)
  pinfo.conversation = PROTOCOL
  return true
end)
