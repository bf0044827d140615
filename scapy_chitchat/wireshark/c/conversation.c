/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * The end of a message's dissection: what other messages tell about it, and its columns.
 */

/* When another file is opened. */
static void forget_conversations(void)
{
    forget_names();
    forget_exchanges();
}

/* Only a Syn names its cluster. This is the cluster of the speaker whose Syn began the exchange, or NULL. */
static const text_t *cluster_of(const exchange_t *exchange, uint64_t type)
{
    const uint64_t asked = answered_type(type);
    const speaker_t *initiator = asked != NO_TYPE && answered_type(asked) == NO_TYPE ? exchange->to : exchange->from;
    return told_at(initiator->clusters, exchange->frame);
}

/* Learns from a message in the first pass. */
static void track(const message_t *message, exchange_t *exchange)
{
    const uint64_t type = message->values.type;
    const digest_t digest = digest_of(message);
    if (message->values.cluster_id.bytes && message->trouble == NO_TROUBLE)
        tell(&exchange->from->clusters, message->values.cluster_id, exchange->frame);
    const entry_t *own = digest.count ? hear_digest(message, exchange->from, &digest) : NULL;
    const entry_t *repeated = NULL;
    for (unsigned index = 0; exchange->to->generation && !repeated && index < digest.count; index++) {
        if (digest.entries[index].generation == exchange->to->generation)
            repeated = &digest.entries[index];
    }
    const text_t *cluster = message->trouble == NO_TROUBLE ? cluster_of(exchange, type) : NULL;
    if (cluster)
        exchange->restarts = restarts_in(&digest, cluster, exchange->frame, exchange->from->generation);
    const unsigned size = tvb_captured_length(message->tvb);
    note_exchange(exchange, type, own, repeated, (text_t){ tvb_get_ptr(message->tvb, 0, (int)size), size });
}

static speaker_t *speaker_of(const address *address, uint32_t port)
{
    return speaker_at((const uint8_t *)address->data, (unsigned)address->len, port);
}

/* On the first pass notes who speaks and what answers what. Gives what is known. */
static const exchange_t *follow_conversation(const message_t *message)
{
    packet_info *pinfo = message->pinfo;
    exchange_t *exchange = (exchange_t *)p_get_proto_data(wmem_file_scope(), pinfo, protocol, 0);
    if (!exchange && !PINFO_FD_VISITED(pinfo)) {
        exchange = wmem_new0(wmem_file_scope(), exchange_t);
        exchange->from = speaker_of(&pinfo->src, pinfo->srcport);
        exchange->to = speaker_of(&pinfo->dst, pinfo->destport);
        exchange->frame = pinfo->num;
        exchange->time = pinfo->abs_ts;
        p_add_proto_data(wmem_file_scope(), pinfo, protocol, 0, exchange);
        track(message, exchange);
    }
    return exchange;
}

static void show_text(const message_t *message, int field, const text_t *name)
{
    if (name)
        show_generated(message->exchange, proto_tree_add_string(
                                              message->exchange, field, message->tvb, 0, 0, (const char *)name->bytes));
}

static void show_frame(const message_t *message, int field, const exchange_t *other)
{
    if (other)
        show_generated(message->exchange, proto_tree_add_uint(message->exchange, field, message->tvb, 0, 0, other->frame));
}

/* The name of one end of a message, or else its address and port. */
static text_t end_text(const message_t *message, const text_t *name, const address *ip, uint32_t port)
{
    if (name)
        return *name;
    const char *host = address_to_str(message->pinfo->pool, ip);
    const char *text = wmem_strdup_printf(message->pinfo->pool, strchr(host, ':') ? "[%s]:%u" : "%s:%u", host, port);
    return (text_t){ (const uint8_t *)text, (unsigned)strlen(text) };
}

/* Shows one end of a message that belongs to no exchange. */
static void show_end(const message_t *message, int field, const address *ip, uint32_t port)
{
    const text_t *name = told_at(speaker_of(ip, port)->names, message->pinfo->num);
    show_hidden(message, message->root, field, (const char *)end_text(message, name, ip, port).bytes);
}

static void show_exchange(const message_t *message, const exchange_t *exchange, const text_t *from, const text_t *to)
{
    const packet_info *pinfo = message->pinfo;
    proto_tree *tree = message->exchange;
    const text_t source = end_text(message, from, &pinfo->src, pinfo->srcport);
    const text_t destination = end_text(message, to, &pinfo->dst, pinfo->destport);
    show_hidden(message, tree, field_src, (const char *)source.bytes);
    show_hidden(message, tree, field_dst, (const char *)destination.bytes);
    const exchange_t *request = exchange->request, *response = exchange->response;
    show_frame(message, field_exchange_id, !request ? exchange : request->request ? request->request : request);
    show_text(message, field_cluster, cluster_of(exchange, message->values.type));
    show_text(message, field_src_node, from);
    show_text(message, field_dst_node, to);
    show_frame(message, field_copy_of, exchange->original);
    show_frame(message, field_response_in, response);
    show_frame(message, field_response_to, request);
    if (request) {
        nstime_t response_time;
        nstime_delta(&response_time, &exchange->time, &request->time);
        show_generated(tree, proto_tree_add_time(tree, field_response_time, message->tvb, 0, 0, &response_time));
    }
    if (!message->is_visible)
        return;
    proto_item_append_text(tree, ": %s → %s", printable(message, source), printable(message, destination));
    if (request)
        proto_item_append_text(tree, ", request in %u", request->frame);
    if (response)
        proto_item_append_text(tree, ", response in %u", response->frame);
}

/* Reports that the node at one end, called `name` if that is known, has not answered as it should. `seconds`: those of a
 * late answer, or 0. */
static void report_answer(
    message_t *message, const exchange_t *exchange, code_t code, bool is_sender, const text_t *name, double seconds)
{
    const packet_info *pinfo = message->pinfo;
    wmem_allocator_t *pool = pinfo->pool;
    const text_t node = end_text(message, name, is_sender ? &pinfo->src : &pinfo->dst, is_sender ? pinfo->srcport : pinfo->destport);
    const uint32_t old_since = (is_sender ? exchange->from : exchange->to)->old_since;
    const char *has_left = old_since && old_since <= exchange->frame ? "old generation" : NULL;
    const char *late = seconds > 0 ? wmem_strdup_printf(pool, "%.1f s", seconds) : NULL;
    const char *since = exchange->silent_since ? wmem_strdup_printf(pool, "since frame %u", exchange->silent_since) : NULL;
    const char *detail = late ? wmem_strdup_printf(pool, "after %s", late) : since;
    report_about(message, code, message->exchange, detail, printable(message, node), late ? late : has_left);
}

/* `from` and `to`: the names of the two ends, or NULL. */
static void report_events(message_t *message, const exchange_t *exchange, const text_t *from, const text_t *to)
{
    packet_info *pinfo = message->pinfo;
    for (unsigned index = 0; exchange->restarts && index < wmem_array_get_count(exchange->restarts); index++) {
        const identity_t *node = (identity_t *)wmem_array_index(exchange->restarts, index);
        const char *name = printable(message, node->node_id);
        const char *detail = wmem_strdup_printf(pinfo->pool, "node '%s', generation %" PRIu64, name, node->generation_id);
        report_about(message, CODE_RESTART, message->exchange, detail, name, NULL);
    }
    const double late = lateness(exchange->request, exchange);
    if (late > 0)
        report_answer(message, exchange, CODE_LATE_RESPONSE, true, from, late);
    if (message->values.type == BAD_CLUSTER) {
        const char *refusing = printable(message, end_text(message, from, &pinfo->src, pinfo->srcport));
        const char *refused = printable(message, end_text(message, to, &pinfo->dst, pinfo->destport));
        report_about(message, CODE_BAD_CLUSTER, message->exchange, NULL, refused, wmem_strdup_printf(pinfo->pool, "by %s", refusing));
    }
    const code_t code = exchange->is_request ? verdict(exchange, PINFO_FD_VISITED(pinfo)) : NO_TROUBLE;
    if (code != NO_TROUBLE)
        report_answer(message, exchange, code, false, to, lateness(exchange, exchange->response));
    if (exchange->original)
        message->flags = wmem_strdup_printf(pinfo->pool, "%s[Copy of %u] ", message->flags, exchange->original->frame);
}

static void describe(message_t *message)
{
    packet_info *pinfo = message->pinfo;
    const exchange_t *exchange = has_header(message) && !pinfo->flags.in_error_pkt ? follow_conversation(message) : NULL;
    const text_t *from = exchange ? told_at(exchange->from->names, pinfo->num) : NULL;
    const text_t *to = exchange ? told_at(exchange->to->names, pinfo->num) : NULL;
    if (exchange && message->exchange)
        show_exchange(message, exchange, from, to);
    if (!has_header(message) && !pinfo->flags.in_error_pkt && message->root) {
        show_end(message, field_src, &pinfo->src, pinfo->srcport);
        show_end(message, field_dst, &pinfo->dst, pinfo->destport);
    }
    if (exchange)
        report_events(message, exchange, from, to);
    char *text = wmem_strdup_printf(pinfo->pool, "%s%s", message->flags, has_header(message) ? summary(message) : "");
    proto_item_append_text(message->root, ", %s", has_header(message) ? text : g_strchomp(text));
    col_add_str(pinfo->cinfo, COL_INFO, text);
    if (from || to)
        col_append_fstr(pinfo->cinfo, COL_INFO, ", %s → %s", from ? printable(message, *from) : "?",
                        to ? printable(message, *to) : "?");
    if (message->root)
        show_computed(message, from, to);
}

/* What there is to say of a message when it was read. */
static void finish(message_t *message)
{
    if (message->is_done)
        check_message(message);
    if (message->trouble == NO_TROUBLE)
        report_remarks(message);
    describe(message);
}
