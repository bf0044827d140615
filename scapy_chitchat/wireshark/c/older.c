/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Recognizes messages from before chitchat 0.8, which have no magic number. We label them, but don't decode them.
 */

#define OLDER "before 0.8, without a magic number: not read"

static bool is_ip_version(text_t head, unsigned at)
{
    return at < head.size && (head.bytes[at] == 4 || head.bytes[at] == 6);
}

/* A message of nodes before 0.8 is its type, how many nodes it speaks of, and then the first of them: its name behind the
 * length of it, from 0.6 on which run it is, and its address. Others are at home on the same ports, so all of that must
 * fit. */
static bool is_from_older_release(tvbuff_t *tvb)
{
    const unsigned left = MIN(tvb_captured_length(tvb), 300);
    const text_t head = { tvb_get_ptr(tvb, 0, (int)left), left };
    if (left < 5 || head.bytes[0] > 2 || head.bytes[1] + head.bytes[2] == 0 || head.bytes[3] == 0 || head.bytes[4] != 0)
        return false;
    const unsigned end = 5 + head.bytes[3];
    if (!is_ip_version(head, end) && !is_ip_version(head, end + 8))
        return false;
    const text_t name = { head.bytes + 5, head.bytes[3] };
    for (unsigned at = 0; at < name.size; at++) {
        if (is_control(name.bytes + at, 1))
            return false;
    }
    return utf8_error(name) == name.size;
}

/* Labels a datagram without the magic number if it comes from an older release of chitchat. Returns whether it does. */
static bool show_older_release(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree)
{
    if (!is_from_older_release(tvb))
        return false;
    proto_item_append_text(proto_tree_add_item(tree, protocol, tvb, 0, -1, ENC_NA), ", %s", OLDER);
    col_set_str(pinfo->cinfo, COL_PROTOCOL, PROTOCOL_NAME);
    col_add_fstr(pinfo->cinfo, COL_INFO, "%s %s", PROTOCOL_NAME, OLDER);
    return true;
}
