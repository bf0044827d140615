-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- On any other port a message is known by its header, every value of which must be one that nodes know. The conversation
-- then stays with this dissector.

PROTOCOL:register_heuristic("udp", function(tvb, pinfo, tree)
  local inside = unwrapped(tvb)
  if not inside or not looks_like_header(bytes_of(inside, 64)) then
    return false
  end
  dissect(tvb, pinfo, tree)
  pinfo.conversation = PROTOCOL
  return true
end)
