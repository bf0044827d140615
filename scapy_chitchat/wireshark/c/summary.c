/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * The text of the Info column, without the two ends of the message.
 */

static bool has_header(const message_t *message)
{
    return try_val_to_str((uint32_t)message->values.type, NAMES_type)
        && try_val_to_str((uint32_t)message->values.version, NAMES_version) && message->trouble != CODE_BAD_MAGIC;
}

/* ", 3 keys of node-0 (readiness, ...)", ", 57 keys of 10 nodes (readiness, ...)" */
static void add_delta_words(const message_t *message, wmem_strbuf_t *line, const char *at_least)
{
    const struct checks *checks = message->checks;
    if (!checks || !checks->sections) {
        wmem_strbuf_append(line, *at_least ? "" : ", no changes");
        return;
    }
    const unsigned count = wmem_array_get_count(checks->sections);
    const delta_section_t *first = (delta_section_t *)wmem_array_index(checks->sections, 0);
    const char *whose = count == 1 ? printable(message, first->identity.node_id) : plural(message, count, "node");
    wmem_strbuf_append_printf(line, ", %s%s of %s", at_least, plural(message, checks->keys, "key"), whose);
    if (checks->keys)
        wmem_strbuf_append_printf(line, " (%s%s)", printable(message, checks->first_key), checks->keys > 1 ? ", ..." : "");
}

/* Whether a node refuses the message or nothing can be said of that; otherwise, what the delta does to a node's state. */
static void add_flags(const message_t *message, wmem_strbuf_t *line)
{
    if (message->trouble != NO_TROUBLE) {
        const finding_t *finding = &FINDINGS[message->trouble];
        wmem_strbuf_append_printf(line, finding->is_error ? " [Malformed: %s]" : " [%s]", finding->code);
    } else if (message->checks) {
        wmem_strbuf_append(line, message->checks->has_reset ? " [Reset]" : "");
        wmem_strbuf_append(line, message->checks->has_deletion ? " [Deleted]" : "");
    }
}

/* The words before the count of a list: none if it is complete; NULL if nothing is known of it. */
static const char *qualifier(const message_t *message, list_id_t list)
{
    return is_complete(message, list) ? "" : counted(message, list) > 0 ? "at least " : NULL;
}

/* "SynAck V1 [Deleted], 5 nodes, 3 keys of node-0 (readiness, ...)" */
static const char *summary(const message_t *message)
{
    wmem_strbuf_t *line = wmem_strbuf_new(message->pinfo->pool, "");
    if (!has_header(message)) {
        wmem_strbuf_append(line, "Chitchat");
        add_flags(message, line);
        return wmem_strbuf_get_str(line);
    }
    wmem_strbuf_append_printf(line, "%s %s", try_val_to_str((uint32_t)message->values.type, NAMES_type),
                              try_val_to_str((uint32_t)message->values.version, NAMES_version));
    add_flags(message, line);
    if (message->values.cluster_id.bytes)
        wmem_strbuf_append_printf(line, ", cluster %s", printable(message, message->values.cluster_id));
    const char *digest = qualifier(message, LIST_DIGEST), *delta = qualifier(message, LIST_DELTA);
    if (digest)
        wmem_strbuf_append_printf(line, ", %s%s", digest, plural(message, counted(message, LIST_DIGEST), "node"));
    if (delta)
        add_delta_words(message, line, delta);
    return wmem_strbuf_get_str(line);
}
