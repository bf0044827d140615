/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Recognizes messages from before chitchat 0.8, which have no magic number. We label them, but don't decode them.
 */

#define OLDER "before 0.8, without a magic number: not read"

static bool is_ip_version(text_t head, unsigned at)
{
    return at < head.size && (head.bytes[at] == 4 || head.bytes[at] == 6);
}

/* An old message starts with its type (1 byte), a node count (2), and the first node: the length of its name (2), the
 * name, from 0.6 on a generation ID (8), and an IP version (1). Other protocols share our ports, so all of it must
 * fit. */
static bool is_from_older_release(tvbuff_t *tvb)
{
    const unsigned name_offset = 5;
    const unsigned size = MIN(tvb_captured_length(tvb), 300); /* enough for a name of 255 bytes */
    const text_t head = { tvb_get_ptr(tvb, 0, (int)size), size };
    if (size < name_offset)
        return false;
    const unsigned type = head.bytes[0];
    const uint64_t node_count = little_endian(head.bytes + 1, 2);
    const unsigned name_size = (unsigned)little_endian(head.bytes + 3, 2);
    if (type > 2 || node_count == 0 || name_size == 0 || name_size > 255)
        return false;
    const unsigned name_end = name_offset + name_size;
    if (!is_ip_version(head, name_end) && !is_ip_version(head, name_end + 8))
        return false;
    const text_t name = { head.bytes + name_offset, name_size };
    for (unsigned at = 0; at < name.size; at++) {
        if (is_control(name.bytes + at, 1))
            return false;
    }
    return utf8_error(name) == name.size;
}

static void show_older_release(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree)
{
    proto_item_append_text(proto_tree_add_item(tree, protocol, tvb, 0, -1, ENC_NA), ", %s", OLDER);
    col_set_str(pinfo->cinfo, COL_PROTOCOL, PROTOCOL_NAME);
    col_add_fstr(pinfo->cinfo, COL_INFO, "%s %s", PROTOCOL_NAME, OLDER);
}
