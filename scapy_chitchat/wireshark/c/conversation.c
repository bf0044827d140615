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
static const text_t *cluster_of(const exchange_t *exchange)
{
    const uint64_t asked = answered_type(exchange->type);
    const speaker_t *initiator = asked != NO_TYPE && answered_type(asked) == NO_TYPE ? exchange->to : exchange->from;
    return told_at(initiator->clusters, exchange->frame);
}

static void learn_from_digest(const message_t *message, exchange_t *exchange, const digest_t *digest)
{
    const entry_t *own = hear_digest(message, exchange->from, digest);
    exchange->has_digest = true;
    exchange->states_heartbeat = own != NULL;
    exchange->heartbeat = own ? own->heartbeat : 0;
    for (unsigned index = 0; is_answer(exchange) && !exchange->repeats_heartbeat && index < digest->count; index++) {
        exchange->repeats_heartbeat = digest->entries[index].generation == exchange->to->generation;
        exchange->repeated = digest->entries[index].heartbeat;
    }
    const text_t *cluster = message->trouble == NO_TROUBLE ? cluster_of(exchange) : NULL;
    if (cluster)
        exchange->restarts = restarts_in(digest, cluster, exchange->frame, exchange->from->generation);
    if (own)
        exchange->namesake = note_sender(own->generation, exchange->frame);
}

/* Learns from a message in the first pass. */
static void track(const message_t *message, exchange_t *exchange)
{
    const digest_t digest = digest_of(message);
    if (message->values.cluster_id.bytes && message->trouble == NO_TROUBLE)
        tell_cluster(exchange->from, message->values.cluster_id, exchange->frame);
    if (digest.count)
        learn_from_digest(message, exchange, &digest);
    const unsigned size = tvb_captured_length(message->tvb);
    note_exchange(exchange, (text_t){ tvb_get_ptr(message->tvb, 0, (int)size), size });
    if (is_request(exchange))
        note_silence(exchange);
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
        exchange->type = message->values.type;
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

static bool has_frame(const exchange_t *message)
{
    return message && !message->is_rejected;
}

static void show_frame(const message_t *message, int field, const exchange_t *other)
{
    if (has_frame(other))
        show_generated(message->exchange, proto_tree_add_uint(message->exchange, field, message->tvb, 0, 0, other->frame));
}

static const char *speaker_text(const message_t *message, const speaker_t *speaker)
{
    const place_t *place = &speaker->place;
    const char *host = place->size == 4 || place->size == 16 ? address_text(message, (text_t){ place->ip, place->size }) : "";
    return wmem_strdup_printf(message->pinfo->pool, "%s:%u", host, place->port);
}

/* The name of one end of a message, or else its address and port. */
static text_t end_text(const message_t *message, const speaker_t *speaker)
{
    const text_t *name = name_at(speaker, message->pinfo->num);
    if (name)
        return *name;
    const char *text = speaker_text(message, speaker);
    return (text_t){ (const uint8_t *)text, (unsigned)strlen(text) };
}

static const char *end_words(const message_t *message, const speaker_t *speaker)
{
    return printable(message, end_text(message, speaker));
}

static void show_ends(const message_t *message, proto_tree *tree, const speaker_t *from, const speaker_t *to)
{
    show_hidden(message, tree, field_src, (const char *)end_text(message, from).bytes);
    show_hidden(message, tree, field_dst, (const char *)end_text(message, to).bytes);
}

static void show_exchange(const message_t *message, const exchange_t *exchange, const exchange_t *original)
{
    proto_tree *tree = message->exchange;
    const exchange_t *linked = original ? original : exchange; /* a copy has the links of its original */
    const exchange_t *answer = exchange->request ? exchange : linked, *asker = exchange->response ? exchange : linked;
    const exchange_t *request = are_linked(answer->request, answer) ? answer->request : NULL;
    const exchange_t *response = are_linked(asker, asker->response) ? asker->response : NULL;
    const exchange_t *first = has_frame(request) ? request : linked;
    if (first == request && are_linked(request->request, request) && has_frame(request->request))
        first = request->request;
    const bool may_be_answered = exchange->may_be_answered || linked->may_be_answered;
    show_ends(message, tree, exchange->from, exchange->to);
    show_frame(message, field_exchange_id, first);
    show_text(message, field_cluster, cluster_of(exchange));
    show_text(message, field_src_node, name_at(exchange->from, exchange->frame));
    show_text(message, field_dst_node, name_at(exchange->to, exchange->frame));
    show_frame(message, field_copy_of, original);
    show_frame(message, field_response_in, response);
    show_frame(message, field_response_to, request);
    if (request) {
        nstime_t response_time;
        nstime_delta(&response_time, &exchange->time, &request->time);
        show_generated(tree, proto_tree_add_time(tree, field_response_time, message->tvb, 0, 0, &response_time));
    }
    if (!message->is_visible)
        return;
    proto_item_append_text(tree, ": %s → %s", end_words(message, exchange->from), end_words(message, exchange->to));
    if (has_frame(request))
        proto_item_append_text(tree, ", request in %u", request->frame);
    if (has_frame(response))
        proto_item_append_text(tree, ", response in %u", response->frame);
    if ((may_be_answered && !response && !exchange->sign) || (is_answer(exchange) && !request))
        proto_item_append_text(tree, "@NO_LINK@");
}

static const char *duration(const message_t *message, double seconds)
{
    wmem_allocator_t *pool = message->pinfo->pool;
    return seconds < 1 ? wmem_strdup_printf(pool, "%.0f ms", seconds * 1000) : wmem_strdup_printf(pool, "%.1f s", seconds);
}

/* Reports that a speaker has not answered as it should. `seconds`: those of a late answer, or 0. Its generation is old if it
 * has a successor, and has stopped sending. */
static void report_answer(message_t *message, const exchange_t *exchange, code_t code, const speaker_t *speaker, double seconds)
{
    wmem_allocator_t *pool = message->pinfo->pool;
    const uint32_t frame = exchange->frame, since = exchange->silent_since;
    const generation_t *generation = told_at(speaker->generations, frame);
    const char *more = NULL, *detail = NULL;
    if (seconds > 0) {
        more = duration(message, seconds);
        detail = wmem_strdup_printf(pool, "after %s, where %s is late", more, duration(message, late_after()));
    } else if (code == CODE_RESPONSE_NOT_CAPTURED && exchange->sign) {
        detail = wmem_strdup_printf(pool, "%s%u", exchange->sign, exchange->sign_frame);
    } else if (code == CODE_RESPONSE_NOT_CAPTURED) {
        detail = wmem_strdup_printf(pool, "the capture lacks the request of frame %u", proof_of_lack(exchange)->frame);
    } else {
        const bool has_successor = generation && generation->succeeded_in && generation->succeeded_in <= frame;
        more = has_successor && generation->last_sent < (since ? since : frame) ? "old generation" : NULL;
        detail = since ? wmem_strdup_printf(pool, "since frame %u", since) : NULL;
    }
    report_about(message, code, message->exchange, detail, end_words(message, speaker), more);
}

/* "[Refused: alice, cluster prod, by bob of cluster test]", as far as their Syns have told the clusters. */
static void report_refusal(message_t *message, const exchange_t *exchange)
{
    const text_t *refused = told_at(exchange->to->clusters, exchange->frame);
    const text_t *refusing = told_at(exchange->from->clusters, exchange->frame);
    wmem_strbuf_t *more = wmem_strbuf_new(message->pinfo->pool, "");
    if (refused)
        wmem_strbuf_append_printf(more, "cluster %s, ", printable(message, *refused));
    wmem_strbuf_append_printf(more, "by %s", end_words(message, exchange->from));
    if (refusing)
        wmem_strbuf_append_printf(more, " of cluster %s", printable(message, *refusing));
    report_about(message, CODE_BAD_CLUSTER, message->exchange, NULL, end_words(message, exchange->to), wmem_strbuf_get_str(more));
}

static void report_events(message_t *message, const exchange_t *exchange, const exchange_t *original)
{
    packet_info *pinfo = message->pinfo;
    for (unsigned index = 0; exchange->restarts && index < wmem_array_get_count(exchange->restarts); index++) {
        const identity_t *node = (identity_t *)wmem_array_index(exchange->restarts, index);
        const char *name = printable(message, node->node_id);
        const char *detail = wmem_strdup_printf(pinfo->pool, "node '%s', generation %" PRIu64, name, node->generation_id);
        report_about(message, CODE_RESTART, message->exchange, detail, name, NULL);
    }
    if (exchange->namesake && name_at(exchange->from, exchange->frame)) {
        const char *more = wmem_strdup_printf(pinfo->pool, "also at %s", speaker_text(message, exchange->namesake->speaker));
        report_about(message, CODE_SHARED_NODE_ID, message->exchange, NULL, end_words(message, exchange->from), more);
    }
    const double late = lateness(exchange->request, exchange);
    if (late > 0)
        report_answer(message, exchange, CODE_LATE_RESPONSE, exchange->from, late);
    if (exchange->type == BAD_CLUSTER)
        report_refusal(message, exchange);
    const code_t code = is_request(exchange) ? verdict(exchange, PINFO_FD_VISITED(pinfo)) : NO_TROUBLE;
    if (code != NO_TROUBLE)
        report_answer(message, exchange, code, exchange->to, lateness(exchange, exchange->response));
    if (original)
        message->flags = wmem_strdup_printf(pinfo->pool, "%s[Copy of %u] ", message->flags, original->frame);
}

static void describe(message_t *message)
{
    packet_info *pinfo = message->pinfo;
    const exchange_t *exchange = has_header(message) && !pinfo->flags.in_error_pkt ? follow_conversation(message) : NULL;
    const text_t *from = exchange ? name_at(exchange->from, pinfo->num) : NULL;
    const text_t *to = exchange ? name_at(exchange->to, pinfo->num) : NULL;
    const exchange_t *original = exchange ? original_of(exchange, PINFO_FD_VISITED(pinfo)) : NULL;
    if (exchange && message->exchange)
        show_exchange(message, exchange, original);
    if (!exchange && !pinfo->flags.in_error_pkt && message->root)
        show_ends(message, message->root, speaker_of(&pinfo->src, pinfo->srcport), speaker_of(&pinfo->dst, pinfo->destport));
    if (exchange)
        report_events(message, exchange, original);
    char *text = wmem_strdup_printf(pinfo->pool, "%s%s", message->flags, has_header(message) ? summary(message) : "");
    proto_item_append_text(message->root, ", %s", has_header(message) ? text : g_strchomp(text));
    col_add_str(pinfo->cinfo, COL_INFO, text);
    /* other columns may have the two names, as in our profile */
    const bool has_columns = message->root && !message->is_visible && proto_field_is_referenced(message->root, field_src)
        && proto_field_is_referenced(message->root, field_dst);
    if ((from || to) && !has_columns)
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
