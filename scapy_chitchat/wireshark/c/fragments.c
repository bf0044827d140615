/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Finds the first IP fragment of a message, which shows that it was sent even if the other fragments are missing.
 *
 * IP doesn't pass such a fragment on to UDP, so we need a postdissector, which Wireshark calls at the end of every
 * frame. It adds nothing to the tree.
 */

#define MAX_HEADERS @MAX_HEADERS@ /* how far into a frame we search, allowing for tunnel headers */
#define UDP_HEADER 8 /* two ports, the length, a checksum */

static bool has_message; /* dissect() has claimed the current frame */

static int dissect_fragment(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree _U_, void *data _U_)
{
    const bool had_message = has_message;
    has_message = false;
    if (!last_sighting || PINFO_FD_VISITED(pinfo))
        return 0;
    end_frame(pinfo->num);
    if (had_message)
        return 0;
    const int size = (int)MIN(tvb_captured_length(tvb), MAX_HEADERS);
    int at = UDP_HEADER;
    while (at + HEADER_SIZE <= size && tvb_get_letohs(tvb, at) != FIELDS_OF_CHITCHAT[0].expected)
        at++;
    if (at + HEADER_SIZE > size || !looks_like_message(tvb_new_subset_remaining(tvb, at)))
        return 0;
    const int udp = at - UDP_HEADER;
    const unsigned datagram_end = (unsigned)udp + tvb_get_ntohs(tvb, udp + 4);
    if (datagram_end > tvb_reported_length(tvb)) {
        const speaker_t *from = speaker_of(&pinfo->src, tvb_get_ntohs(tvb, udp));
        const speaker_t *to = speaker_of(&pinfo->dst, tvb_get_ntohs(tvb, udp + 2));
        const uint8_t type = tvb_get_ptr(tvb, at + HEADER_SIZE - 1, 1)[0];
        note_fragment(from, to, type, pinfo->num);
    }
    return 0;
}
