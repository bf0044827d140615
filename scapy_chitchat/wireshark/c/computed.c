/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Fields that are computed from the lists of a message. Each is declared in OWN_FIELDS of dissector.py.
 */

/* Adds a count as a hidden field, for filters. The list's own line already shows it. */
static void show_count(const message_t *message, int field, unsigned count)
{
    proto_item *item = proto_tree_add_uint(message->root, field, message->tvb, 0, 0, count);
    if (item != message->root)
        proto_item_set_hidden(item);
}

static void show_node_id_once(const message_t *message, wmem_map_t *seen, const text_t *name)
{
    if (!name)
        return;
    char *text = wmem_strndup(message->pinfo->pool, (const char *)name->bytes, name->size);
    if (!wmem_map_insert(seen, text, text))
        show_hidden(message, message->root, field_node_id, text);
}

/* Adds a hidden chitchat.node_id for each node that the message involves. `source` and `destination` may be NULL. */
static void show_node_ids(const message_t *message, const text_t *source, const text_t *destination)
{
    wmem_map_t *seen = wmem_map_new(message->pinfo->pool, wmem_str_hash, g_str_equal);
    show_node_id_once(message, seen, source);
    show_node_id_once(message, seen, destination);
    const struct checks *checks = message->checks;
    if (!checks)
        return;
    for (unsigned index = 0; index < length_of(checks->identities); index++)
        show_node_id_once(message, seen, &((identity_t *)wmem_array_index(checks->identities, index))->node_id);
    for (unsigned index = 0; index < length_of(checks->sections); index++)
        show_node_id_once(message, seen, (text_t *)wmem_array_index(checks->sections, index));
}

static void show_computed(const message_t *message, const text_t *source, const text_t *destination)
{
    if (is_complete(message, LIST_DIGEST))
        show_count(message, field_digest_entries, item_count(message, LIST_DIGEST));
    if (proto_field_is_referenced(message->parent, field_node_id))
        show_node_ids(message, source, destination);
}
