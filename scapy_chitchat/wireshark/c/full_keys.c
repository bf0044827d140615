/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Adds the fields that join a key with its node and its value: `full_key` (carol/epoch) and `change` (carol/epoch=2).
 *
 * A filter matches whole messages, so separate conditions on the node, the key and the value may each match a different
 * key.
 */

/* Appends a text, with the `reserved` characters escaped as in a URI. NUL is always escaped, because Wireshark would
 * end the string there. */
static void append_as_in_uri(wmem_strbuf_t *line, text_t text, const char *reserved)
{
    for (unsigned index = 0; index < text.size; index++) {
        const uint8_t byte = text.bytes[index];
        if (byte == 0 || strchr(reserved, byte))
            wmem_strbuf_append_printf(line, "%%%02X", byte);
        else
            wmem_strbuf_append_c(line, (char)byte);
    }
}

/* Saves the node ID that the keys of the current section start with, if anyone needs their fields. */
static void set_section_owner(const reader_t *reader, text_t node_id)
{
    int *const fields[] = { &field_key_value_op_full_key, &field_key_value_op_change, NULL };
    message_t *message = reader->message;
    if (!reader->tree || node_id.size > @LONGEST_OWNER@ || !is_wanted(message, fields))
        return;
    wmem_strbuf_t *owner = wmem_strbuf_new(message->pinfo->pool, "");
    append_as_in_uri(owner, node_id, "%/");
    message->section.owner = wmem_strbuf_get_str(owner);
}

static void show_line(const reader_t *reader, int field, wmem_strbuf_t *line)
{
    proto_item *item = proto_tree_add_string(reader->tree, field, reader->tvb, 0, 0, wmem_strbuf_get_str(line));
    show_generated(reader->tree, item);
}

/* Adds both fields to a key's branch, if its section has an owner. */
static void show_full_key(const reader_t *reader, const key_value_op_t *op)
{
    const message_t *message = reader->message;
    if (!message->section.owner)
        return;
    wmem_strbuf_t *line = wmem_strbuf_new(message->pinfo->pool, message->section.owner);
    wmem_strbuf_append_c(line, '/');
    append_as_in_uri(line, op->key, "%=");
    show_line(reader, field_key_value_op_full_key, line);
    if (DELETES_KEY[op->status]) {
        wmem_strbuf_append(line, " [deleted]");
    } else {
        wmem_strbuf_append_c(line, '=');
        append_as_in_uri(line, op->value, "");
    }
    show_line(reader, field_key_value_op_change, line);
}
