/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Builds the middle part of the Info column. conversation.c puts the tags before it and the node names after it.
 */

static bool has_header(const message_t *message)
{
    return try_val_to_str((uint32_t)message->values.type, NAMES_type)
        && try_val_to_str((uint32_t)message->values.version, NAMES_version) && message->error != CODE_BAD_MAGIC;
}

#define LONGEST_VALUE @LONGEST_VALUE@

/* Whether two different keys read the same when they are shortened. */
static bool look_alike(const message_t *message, const changes_t *changes)
{
    const change_t *end = changes->items + changes->count;
    for (const change_t *one = changes->items; one < end; one++) {
        for (const change_t *other = one + 1; other < end; other++) {
            if (!is_same_text(one->key, other->key) && !strcmp(short_key(message, one->key), short_key(message, other->key)))
                return true;
        }
    }
    return false;
}

/* ", leader=node-1, lease=9 of node-0, readiness=READY of node-2" */
static void append_changes(const message_t *message, wmem_strbuf_t *line, const changes_t *changes)
{
    const change_t *end = changes->items + changes->count;
    for (const change_t *change = changes->items; change < end; change++) {
        const char *value = change->value.size > LONGEST_VALUE ? "..." : printable(message, change->value);
        wmem_strbuf_append_printf(line, ", %s=%s", short_key(message, change->key), value);
        if (change + 1 == end || !is_same_text(change[1].section, change->section))
            wmem_strbuf_append_printf(line, " of %s", printable(message, change->section));
    }
}

/* The changes if they are few, else ", readiness=READY of node-0, 4 more keys" or ", 57 keys of 10 nodes (leader, ...)".
 * Deleted keys are only counted: the flag of Info names them. */
static void append_delta(const message_t *message, wmem_strbuf_t *line, const char *at_least)
{
    const struct checks *checks = message->checks;
    if (!checks || !checks->sections || (*at_least && checks->keys == 0)) {
        wmem_strbuf_append(line, *at_least ? "" : ", no changes");
        return;
    }
    const changes_t *shown = checks->keys <= MAX_CHANGES ? &checks->changes : &checks->highlighted;
    if (!*at_least && shown->count && !look_alike(message, shown)) {
        append_changes(message, line, shown);
        if (checks->keys > shown->count)
            wmem_strbuf_append_printf(line, ", %s", plural(message, checks->keys - shown->count, "more key"));
        return;
    }
    const unsigned count = wmem_array_get_count(checks->sections);
    const text_t *first = (text_t *)wmem_array_index(checks->sections, 0);
    const char *whose = count == 1 && first->size ? printable(message, *first) : plural(message, count, "node");
    wmem_strbuf_append_printf(line, ", %s%s of %s", at_least, plural(message, checks->keys, "key"), whose);
    if (checks->changes.count)
        wmem_strbuf_append_printf(line, " (%s%s)", short_key(message, checks->changes.items[0].key),
                                  checks->keys > 1 ? ", ..." : "");
}

/* The words before the count of a list: none if it is complete; NULL if nothing is known of it. */
static const char *qualifier(const message_t *message, list_id_t list)
{
    return is_complete(message, list) ? "" : item_count(message, list) > 0 ? "at least " : NULL;
}

/* "SynAck V1, 5 nodes, readiness=READY of node-0" */
static const char *summary(const message_t *message)
{
    wmem_strbuf_t *line = wmem_strbuf_new(message->pinfo->pool, "");
    wmem_strbuf_append_printf(line, "%s %s", try_val_to_str((uint32_t)message->values.type, NAMES_type),
                              try_val_to_str((uint32_t)message->values.version, NAMES_version));
    if (message->values.cluster_id.bytes)
        wmem_strbuf_append_printf(line, ", cluster %s", printable(message, message->values.cluster_id));
    const char *digest = qualifier(message, LIST_DIGEST), *delta = qualifier(message, LIST_DELTA);
    if (digest)
        wmem_strbuf_append_printf(line, ", %s%s", digest, describe_digest(message));
    if (delta)
        append_delta(message, line, delta);
    return wmem_strbuf_get_str(line);
}
