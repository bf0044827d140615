/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Finishes a message after its bytes have been read, by relating it to the rest of the capture.
 *
 * In the first pass, we feed the message to names.c and pairing.c. In every pass, we then show what they know so far: the
 * Exchange subtree, findings such as late or missing responses, and the Info column. finish_message() is the entry point.
 */

/* Clears all state when a new first pass begins. */
static void forget_conversations(void)
{
    forget_names();
    forget_sightings();
}

/* Only a Syn names its cluster. This is the cluster of the speaker whose Syn began the exchange, or NULL. */
static const text_t *cluster_of(const sighting_t *sighting)
{
    const uint64_t asked = answered_type(sighting->type);
    const speaker_t *initiator = asked != NO_TYPE && answered_type(asked) == NO_TYPE ? sighting->to : sighting->from;
    return value_at(initiator->clusters, sighting->frame);
}

/* `own`: the sender's entry, or NULL. */
static void learn_from_digest(const message_t *message, sighting_t *sighting, const digest_t *digest, const entry_t *own)
{
    sighting->has_digest = true;
    sighting->has_heartbeat = own && !is_answer(sighting);
    sighting->heartbeat = sighting->has_heartbeat ? own->heartbeat : 0;
    for (unsigned index = 0; is_answer(sighting) && !sighting->repeats_heartbeat && index < digest->count; index++) {
        sighting->repeats_heartbeat = digest->entries[index].generation == sighting->to->generation;
        sighting->repeated = digest->entries[index].heartbeat;
    }
    const text_t *cluster = message->error == NO_FINDING ? cluster_of(sighting) : NULL;
    if (cluster)
        sighting->restarts = note_restarts(digest, cluster, sighting->frame, sighting->from->generation);
    if (own)
        sighting->namesake = note_sender(own->generation, sighting->frame);
}

/* Updates the names first, because the pairing rules use them. */
static void learn_from_message(const message_t *message, sighting_t *sighting)
{
    const digest_t digest = digest_of(message);
    note_mention(sighting->from, message);
    note_mention(sighting->to, message);
    if (message->values.cluster_id.bytes && message->error == NO_FINDING)
        set_cluster(sighting->from, message->values.cluster_id, sighting->frame);
    else if (sighting->type == BAD_CLUSTER)
        note_rejection(sighting->from, sighting->to, sighting->frame);
    const entry_t *own = is_request(sighting) ? identify_sender(message, sighting->from, &digest) : NULL;
    if (digest.count)
        learn_from_digest(message, sighting, &digest, own);
    const unsigned size = tvb_captured_length(message->tvb);
    note_message(sighting, (text_t){ tvb_get_ptr(message->tvb, 0, (int)size), size });
    if (sighting->request && !is_answer(sighting->request))
        backdate_to_request(sighting->from, sighting->frame, sighting->request->frame);
}

/* Returns the frame's sighting. In the first pass, this creates it and learns from the message. */
static const sighting_t *sighting_for(const message_t *message)
{
    packet_info *pinfo = message->pinfo;
    sighting_t *sighting = (sighting_t *)p_get_proto_data(wmem_file_scope(), pinfo, protocol, 0);
    if (!sighting && !PINFO_FD_VISITED(pinfo)) {
        sighting = wmem_new0(wmem_file_scope(), sighting_t);
        sighting->from = speaker_of(&pinfo->src, pinfo->srcport);
        sighting->to = speaker_of(&pinfo->dst, pinfo->destport);
        sighting->type = message->values.type;
        sighting->frame = pinfo->num;
        sighting->time = pinfo->abs_ts;
        sighting->is_truncated = message->error == CODE_CUT;
        p_add_proto_data(wmem_file_scope(), pinfo, protocol, 0, sighting);
        learn_from_message(message, sighting);
    }
    return sighting;
}

static void show_text(const message_t *message, int field, const text_t *name)
{
    if (name)
        show_generated(message->exchange, proto_tree_add_string(
                                              message->exchange, field, message->tvb, 0, 0, (const char *)name->bytes));
}

static bool has_frame(const sighting_t *message)
{
    return message && !message->is_rejected;
}

static void show_frame(const message_t *message, int field, const sighting_t *other)
{
    if (has_frame(other))
        show_generated(message->exchange, proto_tree_add_uint(message->exchange, field, message->tvb, 0, 0, other->frame));
}

static const char *address_and_port(const message_t *message, const speaker_t *speaker)
{
    const endpoint_t *endpoint = &speaker->endpoint;
    const char *host = endpoint->size == 4 || endpoint->size == 16 ? address_text(message, (text_t){ endpoint->ip, endpoint->size }) : "";
    return wmem_strdup_printf(message->pinfo->pool, "%s:%u", host, endpoint->port);
}

/* Returns the name of the node at an address if we know it, or else the address and port. */
static text_t name_or_address(const message_t *message, const speaker_t *speaker)
{
    const text_t *name = name_at(speaker, message->pinfo->num);
    if (name)
        return *name;
    const char *text = address_and_port(message, speaker);
    return (text_t){ (const uint8_t *)text, (unsigned)strlen(text) };
}

static const char *speaker_label(const message_t *message, const speaker_t *speaker)
{
    return printable(message, name_or_address(message, speaker));
}

static void show_ends(const message_t *message, proto_tree *tree, const speaker_t *from, const speaker_t *to)
{
    show_hidden(message, tree, field_src, (const char *)name_or_address(message, from).bytes);
    show_hidden(message, tree, field_dst, (const char *)name_or_address(message, to).bytes);
}

static void show_exchange(const message_t *message, const sighting_t *sighting, const sighting_t *original)
{
    proto_tree *tree = message->exchange;
    const sighting_t *linked = original ? original : sighting; /* a copy has the links of its original */
    const sighting_t *answer = sighting->request ? sighting : linked, *asker = sighting->response ? sighting : linked;
    const sighting_t *request = are_linked(answer->request, answer) ? answer->request : NULL;
    const sighting_t *response = are_linked(asker, asker->response) ? asker->response : NULL;
    const sighting_t *first = has_frame(request) ? request : linked;
    if (first == request && are_linked(request->request, request) && has_frame(request->request))
        first = request->request;
    const bool may_have_answer = may_be_answered(sighting) || may_be_answered(linked);
    show_ends(message, tree, sighting->from, sighting->to);
    show_frame(message, field_exchange_id, first);
    show_text(message, field_cluster, cluster_of(sighting));
    show_text(message, field_src_node, name_at(sighting->from, sighting->frame));
    show_text(message, field_dst_node, name_at(sighting->to, sighting->frame));
    show_frame(message, field_copy_of, original);
    show_frame(message, field_response_in, response);
    show_frame(message, field_response_to, request);
    if (request) {
        nstime_t response_time;
        nstime_delta(&response_time, &sighting->time, &request->time);
        show_generated(tree, proto_tree_add_time(tree, field_response_time, message->tvb, 0, 0, &response_time));
    }
    if (!message->is_visible)
        return;
    proto_item_append_text(tree, ": %s → %s", speaker_label(message, sighting->from), speaker_label(message, sighting->to));
    if (has_frame(request))
        proto_item_append_text(tree, ", request in %u", request->frame);
    if (has_frame(response))
        proto_item_append_text(tree, ", response in %u", response->frame);
    if ((may_have_answer && !response && !sighting->sign) || (is_answer(sighting) && !request))
        proto_item_append_text(tree, "@NO_LINK@");
}

static const char *duration(const message_t *message, double seconds)
{
    wmem_allocator_t *pool = message->pinfo->pool;
    return seconds < 1 ? wmem_strdup_printf(pool, "%.0f ms", seconds * 1000) : wmem_strdup_printf(pool, "%.1f s", seconds);
}

/* Reports that a speaker has not answered as it should. `seconds`: those of a late answer, or 0. Its generation is old if it
 * has a successor, and has stopped sending. */
static void report_response_problem(message_t *message, const sighting_t *sighting, code_t code, const speaker_t *speaker, double seconds)
{
    wmem_allocator_t *pool = message->pinfo->pool;
    const uint32_t frame = sighting->frame, since = sighting->silent_since;
    const generation_t *generation = value_at(speaker->generations, frame);
    const char *more = NULL, *detail = NULL;
    if (seconds > 0) {
        more = duration(message, seconds);
        detail = wmem_strdup_printf(pool, "after %s, and the limit is %s", more, duration(message, late_after()));
    } else if (code == CODE_RESPONSE_NOT_CAPTURED) {
        detail = why_not_captured(pool, sighting);
    } else {
        const bool has_successor = generation && generation->succeeded_in && generation->succeeded_in <= frame;
        more = has_successor && generation->last_sent < (since ? since : frame) ? "old generation" : NULL;
        detail = since ? wmem_strdup_printf(pool, "since frame %u", since) : NULL;
    }
    report_about(message, code, message->exchange, detail, speaker_label(message, speaker), more);
}

/* Reports a BadCluster as "[Refused: alice, cluster prod, by bob of cluster test]", leaving out any unknown cluster. */
static void report_rejection(message_t *message, const sighting_t *sighting)
{
    const text_t *refused = value_at(sighting->to->clusters, sighting->frame);
    const text_t *refusing = value_at(sighting->from->clusters, sighting->frame);
    wmem_strbuf_t *more = wmem_strbuf_new(message->pinfo->pool, "");
    if (refused)
        wmem_strbuf_append_printf(more, "cluster %s, ", printable(message, *refused));
    wmem_strbuf_append_printf(more, "by %s", speaker_label(message, sighting->from));
    if (refusing)
        wmem_strbuf_append_printf(more, " of cluster %s", printable(message, *refusing));
    report_about(message, CODE_BAD_CLUSTER, message->exchange, NULL, speaker_label(message, sighting->to), wmem_strbuf_get_str(more));
}

static void report_events(message_t *message, const sighting_t *sighting, const sighting_t *original)
{
    packet_info *pinfo = message->pinfo;
    for (unsigned index = 0; sighting->restarts && index < wmem_array_get_count(sighting->restarts); index++) {
        const identity_t *node = (identity_t *)wmem_array_index(sighting->restarts, index);
        const char *name = printable(message, node->node_id);
        const char *detail = wmem_strdup_printf(pinfo->pool, "node '%s', generation %" PRIu64, name, node->generation_id);
        report_about(message, CODE_RESTART, message->exchange, detail, name, NULL);
    }
    if (sighting->namesake && name_at(sighting->from, sighting->frame)) {
        const char *more = wmem_strdup_printf(pinfo->pool, "also at %s", address_and_port(message, sighting->namesake->speaker));
        report_about(message, CODE_SHARED_NODE_ID, message->exchange, NULL, speaker_label(message, sighting->from), more);
    }
    const double late = lateness(sighting->request, sighting);
    if (late > 0)
        report_response_problem(message, sighting, CODE_LATE_RESPONSE, sighting->from, late);
    if (sighting->type == BAD_CLUSTER)
        report_rejection(message, sighting);
    const code_t code = is_request(sighting) ? verdict(sighting, PINFO_FD_VISITED(pinfo)) : NO_FINDING;
    if (code != NO_FINDING)
        report_response_problem(message, sighting, code, sighting->to, lateness(sighting, sighting->response));
    if (original)
        message->flags = wmem_strdup_printf(pinfo->pool, "%s[Copy of %u] ", message->flags, original->frame);
}

static void describe_message(message_t *message)
{
    packet_info *pinfo = message->pinfo;
    const sighting_t *sighting = has_header(message) && !pinfo->flags.in_error_pkt ? sighting_for(message) : NULL;
    const text_t *from = sighting ? name_at(sighting->from, pinfo->num) : NULL;
    const text_t *to = sighting ? name_at(sighting->to, pinfo->num) : NULL;
    const sighting_t *original = sighting ? original_of(sighting, PINFO_FD_VISITED(pinfo)) : NULL;
    if (sighting && message->exchange)
        show_exchange(message, sighting, original);
    if (!sighting && !pinfo->flags.in_error_pkt && message->root)
        show_ends(message, message->root, speaker_of(&pinfo->src, pinfo->srcport), speaker_of(&pinfo->dst, pinfo->destport));
    if (sighting)
        report_events(message, sighting, original);
    char *text = wmem_strdup_printf(pinfo->pool, "%s%s", message->flags, has_header(message) ? summary(message) : "");
    proto_item_append_text(message->root, ", %s", has_header(message) ? text : g_strchomp(text));
    col_add_str(pinfo->cinfo, COL_INFO, text);
    if (from || to)
        col_append_fstr(pinfo->cinfo, COL_INFO, ", %s → %s", from ? printable(message, *from) : "?",
                        to ? printable(message, *to) : "?");
    if (message->root)
        show_computed(message, from, to);
}

/* Adds everything that has to wait until the whole message has been read. */
static void finish_message(message_t *message)
{
    if (message->is_valid)
        check_message(message);
    if (message->error == NO_FINDING)
        report_remarks(message);
    describe_message(message);
}
