/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Adds the `chitchat.member` fields: the numbers in the digest entry of the node that the `member` preference selects.
 *
 * A filter matches whole messages, so separate conditions on the node ID and the heartbeat may each match a different
 * entry.
 */

static const char *member_id = ""; /* a preference */

/* Saves a digest entry if it's the member's, unless the digest has already listed a higher generation. If an entry is
 * repeated, a node keeps the last one. */
static void note_member_entry(message_t *message, const node_digest_t *entry)
{
    if (!*member_id)
        return; /* this means nobody, even though a node ID can be empty */
    const text_t wanted = { .bytes = (const uint8_t *)member_id, .size = (unsigned)strlen(member_id) };
    if (!is_same_text(entry->node_id, wanted))
        return;
    if (message->member && message->member->generation_id > entry->generation_id)
        return;
    message->member = (node_digest_t *)wmem_memdup(message->pinfo->pool, entry, sizeof *entry);
}

static void show_member_number(const message_t *message, int field, uint64_t number)
{
    show_generated(message->root, proto_tree_add_uint64(message->root, field, message->tvb, 0, 0, number));
}

static void show_member(const message_t *message)
{
    if (!message->member)
        return;
    if (!is_complete(message, LIST_DIGEST))
        return; /* the part that we couldn't read may have a higher generation */
    show_member_number(message, field_member_heartbeat, message->member->heartbeat);
    show_member_number(message, field_member_last_gc_version, message->member->last_gc_version);
    show_member_number(message, field_member_max_version, message->member->max_version);
}
