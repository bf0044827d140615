-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- The first fragment of an answer is a sign of that answer, also if the others never come. IP passes no such fragment on, so
-- only a postdissector sees it. It adds nothing to the tree, and looks only at captures that have had a message.

do
  local FRAGMENTS = Proto("@FILTER@_fragments", "@FRAGMENTS_TITLE@")
  local MOST_HEADERS = @MOST_HEADERS@ -- bytes before a message, with those of a tunnel

  function FRAGMENTS.dissector(tvb, pinfo)
    if not noted.last_time or pinfo.visited or pinfo.number == MESSAGE.frame then
      return 0
    end
    local head = tvb:raw(0, min(tvb:len(), MOST_HEADERS))
    local at = find(head, MAGIC, 9, true) -- behind the eight bytes of UDP: two ports, the length, a checksum
    if at and looks_like_header(sub(head, at)) and at - 9 + big_endian(head, at - 5, 2) > tvb:reported_len() then
      local link = link_of(pinfo, big_endian(head, at - 9, 2), big_endian(head, at - 7, 2))
      note_fragment(link, byte(head, at + HEADER_SIZE - 1), pinfo.number)
    end
    return 0
  end

  register_postdissector(FRAGMENTS)
end
