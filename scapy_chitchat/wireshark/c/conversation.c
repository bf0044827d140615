/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Finishes a message after its bytes have been read, by relating it to the rest of the capture.
 *
 * In the first pass, we feed the message to names.c and pairing.c. In every pass, we then show what they know so far:
 * the Exchange subtree, findings such as late or missing responses, and the Info column. finish_message() is the entry
 * point.
 */

/* Clears all state when a new first pass begins. */
static void forget_conversations(void)
{
    forget_names();
    forget_aliases();
    forget_sightings();
}

/* Returns the cluster of the node that started a message's handshake, or NULL. Only Syns carry a cluster ID. */
static const text_t *cluster_of(const sighting_t *sighting)
{
    const bool answers_syn = answered_type(sighting->type) == TYPE_SYN;
    const speaker_t *initiator = answers_syn ? sighting->to : sighting->from;
    return value_at(initiator->clusters, sighting->frame);
}

/* --- the first pass --- */

/* Looks up the receiver's heartbeat in a SynAck's digest, which helps pairing.c to find the Syn. */
static void note_echoed_heartbeat(sighting_t *answer, const digest_t *digest)
{
    for (unsigned index = 0; index < digest->count; index++) {
        if (digest->entries[index].generation == answer->to->owner) {
            answer->echoes_heartbeat = true;
            answer->echoed_heartbeat = digest->entries[index].heartbeat;
            return;
        }
    }
}

/* `own` is the sender's entry in the digest, or NULL. */
static void learn_from_digest(
    const message_t *message, sighting_t *sighting, const digest_t *digest, const entry_t *own)
{
    sighting->has_digest = true;
    if (is_answer(sighting)) {
        note_echoed_heartbeat(sighting, digest);
    } else if (own) {
        sighting->has_heartbeat = true;
        sighting->heartbeat = own->heartbeat;
    }
    const text_t *cluster = cluster_of(sighting);
    if (cluster && message->error == NO_FINDING)
        sighting->restarts = note_restarts(digest, cluster_name(cluster), sighting->order, sighting->from->owner);
    if (own)
        sighting->namesake = note_sender(own->generation, sighting->frame, sighting->order);
}

/* Passes on the messages that can show two cluster IDs to name one cluster. `own` is the sender's entry, or NULL. */
static void note_cluster_ids(
    const message_t *message, const sighting_t *sighting, const digest_t *digest, const entry_t *own)
{
    const entry_t *sender = message->error == NO_FINDING ? own : NULL;
    if (is_syn(sighting))
        keep_syn(message, sighting->from, digest, sender);
    else if (sender && sighting->request)
        link_if_proven(message, sighting->from, sighting->to, digest, sender, sighting->request->heartbeat);
}

/* Updates the names first, because the pairing rules use them. */
static void learn_from_message(const message_t *message, sighting_t *sighting)
{
    const digest_t digest = digest_of(message);
    if (sighting->from != sighting->to)
        sighting->from->has_peer = sighting->to->has_peer = true;
    note_mention(sighting->from, message);
    note_mention(sighting->to, message);
    if (message->values.cluster_id.bytes && message->error == NO_FINDING)
        set_cluster(sighting->from, message->values.cluster_id, sighting->frame);
    else if (sighting->type == TYPE_BAD_CLUSTER)
        note_rejection(sighting->from, sighting->to, sighting->frame);
    const entry_t *own = is_request(sighting) ? identify_sender(message, sighting->from, &digest) : NULL;
    if (digest.count)
        learn_from_digest(message, sighting, &digest, own);
    note_message(sighting, captured_bytes(message));
    if (sighting->request && is_syn(sighting->request))
        backdate_to_request(sighting->from, sighting->frame, sighting->request->frame);
    note_cluster_ids(message, sighting, &digest, own);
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
        sighting->order = last_sighting ? last_sighting->order + 1 : 1;
        sighting->time = pinfo->abs_ts;
        sighting->is_truncated = message->error == CODE_CUT;
        p_add_proto_data(wmem_file_scope(), pinfo, protocol, 0, sighting);
        learn_from_message(message, sighting);
    }
    return sighting;
}

/* --- the Exchange subtree --- */

static void show_text(const message_t *message, int field, const text_t *text)
{
    if (!text)
        return;
    proto_item *item = proto_tree_add_string(message->exchange, field, message->tvb, 0, 0, (const char *)text->bytes);
    show_generated(message->exchange, item);
}

/* Whether we can refer to a message by its frame number. */
static bool has_frame(const sighting_t *sighting)
{
    return sighting && !sighting->is_filtered_out;
}

static void show_frame(const message_t *message, int field, const sighting_t *other)
{
    if (!other)
        return;
    proto_item *item = proto_tree_add_uint(message->exchange, field, message->tvb, 0, 0, other->frame);
    show_generated(message->exchange, item);
}

static const char *address_and_port(const message_t *message, const speaker_t *speaker)
{
    const endpoint_t *endpoint = &speaker->endpoint;
    const bool is_ip = endpoint->size == 4 || endpoint->size == 16;
    const char *host = is_ip ? address_text(message, (text_t){ endpoint->ip, endpoint->size }) : "";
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

/* A message's partners in its handshake. Either may be NULL. */
typedef struct {
    const sighting_t *request;
    const sighting_t *response;
} links_t;

/* `original` is the message that this one is a copy of, or else the message itself. A copy borrows any links of its
 * original that it doesn't have itself. */
static links_t links_of(const sighting_t *sighting, const sighting_t *original)
{
    links_t links = { NULL, NULL };
    const sighting_t *as_answer = sighting->request ? sighting : original;
    if (are_linked(as_answer->request, as_answer))
        links.request = as_answer->request;
    const sighting_t *as_request = sighting->response ? sighting : original;
    if (are_linked(as_request, as_request->response))
        links.response = as_request->response;
    return links;
}

/* Follows the links back to the earliest message of a handshake that we have. */
static const sighting_t *handshake_start(const sighting_t *sighting, const sighting_t *request)
{
    if (!has_frame(request))
        return sighting;
    const sighting_t *syn = request->request;
    if (has_frame(syn) && are_linked(syn, request))
        return syn;
    return request;
}

/* Completes the subtree's label, as in "Exchange: alice → bob, request in 7, response in 9". */
static void label_exchange(
    const message_t *message, const sighting_t *sighting, const sighting_t *original, links_t links)
{
    proto_tree *tree = message->exchange;
    const char *from = speaker_label(message, sighting->from);
    const char *to = speaker_label(message, sighting->to);
    proto_item_append_text(tree, ": %s → %s", from, to);
    if (has_frame(links.request))
        proto_item_append_text(tree, ", request in %u", links.request->frame);
    if (has_frame(links.response))
        proto_item_append_text(tree, ", response in %u", links.response->frame);

    const bool may_have_response = may_be_answered(sighting) || may_be_answered(original);
    const bool is_response_unclear = may_have_response && !links.response && !sighting->evidence;
    const bool is_request_unclear = is_answer(sighting) && !links.request;
    if (is_response_unclear || is_request_unclear)
        proto_item_append_text(tree, "@NO_LINK@");
}

/* Shows the heartbeat of the sender's own generation. Its name won't do, since a digest also lists earlier ones. */
static void show_heartbeat(const message_t *message, const sighting_t *sighting)
{
    int *const fields[] = { &field_src_heartbeat, NULL };
    if (!is_wanted(message, fields) || !name_at(sighting->from, sighting->frame))
        return;
    const generation_t *sender = value_at(sighting->from->owner_history, sighting->frame);
    const uint64_t *heartbeat = heartbeat_of(message, &sender->identity);
    if (!heartbeat)
        return;
    proto_item *item = proto_tree_add_uint64(message->exchange, field_src_heartbeat, message->tvb, 0, 0, *heartbeat);
    show_generated(message->exchange, item);
}

/* `copy_of` is NULL unless the message is a copy. */
static void show_exchange(const message_t *message, const sighting_t *sighting, const sighting_t *copy_of)
{
    proto_tree *tree = message->exchange;
    const sighting_t *original = copy_of ? copy_of : sighting;
    const links_t links = links_of(sighting, original);
    show_ends(message, tree, sighting->from, sighting->to);
    show_frame(message, field_exchange_id, handshake_start(original, links.request));
    show_text(message, field_cluster, cluster_of(sighting));
    show_text(message, field_src_node, name_at(sighting->from, sighting->frame));
    show_heartbeat(message, sighting);
    show_text(message, field_dst_node, name_at(sighting->to, sighting->frame));
    show_frame(message, field_copy_of, copy_of);
    if (has_frame(links.response))
        show_frame(message, field_response_in, links.response);
    if (has_frame(links.request))
        show_frame(message, field_response_to, links.request);
    if (links.request) {
        nstime_t response_time;
        nstime_delta(&response_time, &sighting->time, &links.request->time);
        show_generated(tree, proto_tree_add_time(tree, field_response_time, message->tvb, 0, 0, &response_time));
        proto_item_set_hidden(proto_tree_add_time(tree, field_time, message->tvb, 0, 0, &response_time));
    }
    if (message->is_visible)
        label_exchange(message, sighting, original, links);
}

/* --- findings --- */

static const char *duration(const message_t *message, double seconds)
{
    wmem_allocator_t *pool = message->pinfo->pool;
    if (seconds < 1)
        return wmem_strdup_printf(pool, "%.0f ms", seconds * 1000);
    return wmem_strdup_printf(pool, "%.1f s", seconds);
}

static void report_late_response(message_t *message, const speaker_t *responder, double seconds)
{
    const char *delay = duration(message, seconds);
    const char *limit = duration(message, late_after());
    const char *detail = wmem_strdup_printf(message->pinfo->pool, "after %s, and the limit is %s", delay, limit);
    report_about(message, CODE_LATE_RESPONSE, message->exchange, detail, speaker_label(message, responder), delay);
}

/* Whether a request went to a generation that has stopped sending, and has a successor at another address. */
static bool went_to_old_generation(const sighting_t *request)
{
    const generation_t *generation = value_at(request->to->owner_history, request->frame);
    if (!generation || !generation->succeeded_in || generation->succeeded_in > request->frame)
        return false;
    const uint32_t unanswered_since = request->silent_since ? request->silent_since : request->frame;
    return generation->last_sent < unanswered_since;
}

/* Reports a request whose response was late or is missing. */
static void report_verdict(message_t *message, const sighting_t *request)
{
    wmem_allocator_t *pool = message->pinfo->pool;
    const code_t code = verdict(request, PINFO_FD_VISITED(message->pinfo));
    if (code == NO_FINDING)
        return;
    if (code == CODE_LATE_RESPONSE) {
        report_late_response(message, request->to, lateness(request, request->response));
        return;
    }
    const char *detail = NULL;
    const char *more = NULL;
    if (code == CODE_RESPONSE_NOT_CAPTURED) {
        detail = why_not_captured(pool, request);
    } else {
        if (request->silent_since)
            detail = wmem_strdup_printf(pool, "since frame %u", request->silent_since);
        if (went_to_old_generation(request))
            more = "old generation";
    }
    report_about(message, code, message->exchange, detail, speaker_label(message, request->to), more);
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
    const char *node = speaker_label(message, sighting->to);
    report_about(message, CODE_BAD_CLUSTER, message->exchange, NULL, node, wmem_strbuf_get_str(more));
}

static void report_restarts(message_t *message, const sighting_t *sighting)
{
    wmem_allocator_t *pool = message->pinfo->pool;
    for (unsigned index = 0; index < length_of(sighting->restarts); index++) {
        const identity_t *node = (identity_t *)wmem_array_index(sighting->restarts, index);
        const char *name = printable(message, node->node_id);
        const char *detail = wmem_strdup_printf(pool, "node '%s', generation %" PRIu64, name, node->generation_id);
        report_about(message, CODE_RESTART, message->exchange, detail, name, NULL);
    }
}

static void report_shared_node_id(message_t *message, const sighting_t *sighting)
{
    const char *other_address = address_and_port(message, sighting->namesake->speaker);
    const char *more = wmem_strdup_printf(message->pinfo->pool, "also at %s", other_address);
    report_about(message, CODE_SHARED_NODE_ID, message->exchange, NULL, speaker_label(message, sighting->from), more);
}

/* Reports the findings that depend on other messages. `original` is NULL unless the message is a copy. */
static void report_events(message_t *message, const sighting_t *sighting, const sighting_t *original)
{
    report_restarts(message, sighting);
    if (sighting->namesake && name_at(sighting->from, sighting->frame))
        report_shared_node_id(message, sighting);
    const double seconds_late = lateness(sighting->request, sighting);
    if (seconds_late > 0)
        report_late_response(message, sighting->from, seconds_late);
    if (sighting->type == TYPE_BAD_CLUSTER)
        report_rejection(message, sighting);
    if (is_request(sighting))
        report_verdict(message, sighting);
    if (original)
        message->flags = wmem_strdup_printf(message->pinfo->pool, "%s[Copy of %u] ", message->flags, original->frame);
}

/* --- the Info column --- */

/* Sets the Info column and the label of the root item. `from` and `to` are node names, or NULL if they are unknown. */
static void show_info(const message_t *message, const text_t *from, const text_t *to)
{
    packet_info *pinfo = message->pinfo;
    char *text;
    if (has_header(message))
        text = wmem_strdup_printf(pinfo->pool, "%s%s", message->flags, summary(message));
    else
        text = g_strchomp(wmem_strdup(pinfo->pool, message->flags));
    proto_item_append_text(message->root, ", %s", text);
    col_add_str(pinfo->cinfo, COL_INFO, text);
    if (from || to) {
        const char *source = from ? printable(message, *from) : "?";
        const char *destination = to ? printable(message, *to) : "?";
        col_append_fstr(pinfo->cinfo, COL_INFO, ", %s → %s", source, destination);
    }
}

/* With the analyze_conversations preference off, all we know about the nodes is their addresses. */
static void show_unanalyzed(message_t *message)
{
    packet_info *pinfo = message->pinfo;
    speaker_t *from = speaker_of(&pinfo->src, pinfo->srcport);
    speaker_t *to = speaker_of(&pinfo->dst, pinfo->destport);
    if (message->exchange)
        show_ends(message, message->exchange, from, to);
    if (message->is_visible)
        proto_item_append_text(message->exchange, ": %s → %s [conversation analysis is off]",
                               address_and_port(message, from), address_and_port(message, to));
    if (message->values.type == TYPE_BAD_CLUSTER)
        report_rejection(message, &(sighting_t){ .from = from, .to = to });
}

static void describe_message(message_t *message)
{
    packet_info *pinfo = message->pinfo;
    const bool is_quoted_by_icmp = pinfo->flags.in_error_pkt;
    const bool is_in_handshake = has_header(message) && !is_quoted_by_icmp;
    const sighting_t *sighting = NULL;
    if (is_in_handshake && analyze_conversations)
        sighting = sighting_for(message);

    const text_t *from = NULL;
    const text_t *to = NULL;
    if (sighting) {
        from = name_at(sighting->from, pinfo->num);
        to = name_at(sighting->to, pinfo->num);
        const sighting_t *original = original_of(sighting, PINFO_FD_VISITED(pinfo));
        if (message->exchange)
            show_exchange(message, sighting, original);
        report_events(message, sighting, original);
    } else if (is_in_handshake && !analyze_conversations) {
        show_unanalyzed(message);
    } else if (message->root && !is_quoted_by_icmp) {
        const speaker_t *source = speaker_of(&pinfo->src, pinfo->srcport);
        const speaker_t *destination = speaker_of(&pinfo->dst, pinfo->destport);
        show_ends(message, message->root, source, destination);
    }
    show_info(message, from, to);
    if (message->root) {
        show_computed(message, from, to);
        show_member(message);
    }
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
