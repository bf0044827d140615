/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Builds the middle part of the Info column. conversation.c puts the tags before it and the node names after it.
 */

static bool has_header(const message_t *message)
{
    const bool is_type_known = try_val_to_str((uint32_t)message->values.type, NAMES_type) != NULL;
    const bool is_version_known = try_val_to_str((uint32_t)message->values.version, NAMES_version) != NULL;
    return is_type_known && is_version_known && message->error != CODE_BAD_MAGIC;
}

#define LONGEST_VALUE @LONGEST_VALUE@ /* longer values would crowd the column, so they are shown as "..." */

/* Whether two different keys read the same when they are shortened. */
static bool look_alike(const message_t *message, const changes_t *changes)
{
    const change_t *end = changes->items + changes->count;
    for (const change_t *one = changes->items; one < end; one++) {
        for (const change_t *other = one + 1; other < end; other++) {
            if (is_same_text(one->key, other->key))
                continue;
            if (strcmp(short_key(message, one->key), short_key(message, other->key)) == 0)
                return true;
        }
    }
    return false;
}

/* Appends ", leader=node-1, lease=9 of node-0, readiness=READY of node-2". */
static void append_changes(const message_t *message, wmem_strbuf_t *line, const changes_t *changes)
{
    const change_t *end = changes->items + changes->count;
    for (const change_t *change = changes->items; change < end; change++) {
        const char *value = change->value.size > LONGEST_VALUE ? "..." : printable(message, change->value);
        wmem_strbuf_append_printf(line, ", %s=%s", short_key(message, change->key), value);
        const bool is_last_of_node = change + 1 == end || !is_same_text(change[1].section, change->section);
        if (is_last_of_node)
            wmem_strbuf_append_printf(line, " of %s", printable(message, change->section));
    }
}

/* Appends ", 57 keys of 10 nodes (leader, ...)". */
static void append_key_count(const message_t *message, wmem_strbuf_t *line, const char *qualifier)
{
    const struct checks *checks = message->checks;
    const unsigned node_count = wmem_array_get_count(checks->sections);
    const text_t *first_node = (text_t *)wmem_array_index(checks->sections, 0);
    const bool has_one_named_node = node_count == 1 && first_node->size > 0;
    const char *owner = has_one_named_node ? printable(message, *first_node) : plural(message, node_count, "node");
    wmem_strbuf_append_printf(line, ", %s%s of %s", qualifier, plural(message, checks->keys, "key"), owner);
    if (checks->changes.count > 0) {
        const char *first_key = short_key(message, checks->changes.items[0].key);
        wmem_strbuf_append_printf(line, " (%s%s)", first_key, checks->keys > 1 ? ", ..." : "");
    }
}

/* Spells out the changes if there are only a few, or else ", readiness=READY of node-0, 4 more keys", or else just
 * counts them. Deleted keys are only counted, because they have their own tag. */
static void append_delta(const message_t *message, wmem_strbuf_t *line)
{
    const struct checks *checks = message->checks;
    const bool has_sections = checks && checks->sections;
    if (!is_complete(message, LIST_DELTA)) {
        if (has_sections && checks->keys > 0)
            append_key_count(message, line, "at least ");
        return;
    }
    if (!has_sections) {
        wmem_strbuf_append(line, ", no changes");
        return;
    }
    const changes_t *shown = checks->keys <= MAX_CHANGES ? &checks->changes : &checks->highlighted;
    if (shown->count == 0 || look_alike(message, shown)) {
        append_key_count(message, line, "");
        return;
    }
    append_changes(message, line, shown);
    if (checks->keys > shown->count)
        wmem_strbuf_append_printf(line, ", %s", plural(message, checks->keys - shown->count, "more key"));
}

static void append_digest(const message_t *message, wmem_strbuf_t *line)
{
    if (is_complete(message, LIST_DIGEST))
        wmem_strbuf_append_printf(line, ", %s", describe_digest(message));
    else if (item_count(message, LIST_DIGEST) > 0)
        wmem_strbuf_append_printf(line, ", at least %s", describe_digest(message));
}

/* Returns a line such as "SynAck V1, 5 nodes, readiness=READY of node-0". */
static const char *summary(const message_t *message)
{
    wmem_strbuf_t *line = wmem_strbuf_new(message->pinfo->pool, "");
    wmem_strbuf_append_printf(line, "%s %s", try_val_to_str((uint32_t)message->values.type, NAMES_type),
                              try_val_to_str((uint32_t)message->values.version, NAMES_version));
    if (message->values.cluster_id.bytes)
        wmem_strbuf_append_printf(line, ", cluster %s", printable(message, message->values.cluster_id));
    append_digest(message, line);
    append_delta(message, line);
    return wmem_strbuf_get_str(line);
}
