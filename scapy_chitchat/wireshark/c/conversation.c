/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Which message answers which, and the end of a message's dissection.
 */

/* Gossip has no transaction number, but an answer shows what it answers. A SynAck repeats the heartbeat that the Syn's
 * sender stated of itself; the sections of an Ack start where the SynAck's digest stood, or at 0. A socket is read in order,
 * so what is older than an answered message and was not answered was lost.
 *
 * Where that leaves a choice, or there is nothing to go by, it is the oldest of the messages that came together at last: a
 * node answers at once, and after a pause in the order in which they came. If a message was read only in part, the
 * choice is a guess, so older messages go on waiting. */
#define TOGETHER 0.05 /* seconds */
#define MOST_WAITING 64 /* for one answer, between two addresses */

/* What answers a frame's message, and what that answers. */
typedef struct {
    speaker_t *from;
    speaker_t *to;
    bool expects_response;
    uint32_t response_in; /* frame numbers, or 0 */
    uint32_t response_to;
    nstime_t response_time;
} exchange_t;

/* An unanswered message. */
typedef struct waiting {
    struct waiting *next;
    exchange_t *exchange;
    uint32_t frame;
    nstime_t time;
    bool is_partial; /* it was not read to its end */
    bool states_heartbeat; /* its sender's own */
    uint64_t heartbeat;
    digest_t digest;
} waiting_t;

/* Who could be answered with what type of message; and what waits for it, the oldest first. */
typedef struct {
    const speaker_t *from;
    const speaker_t *to;
    uint64_t type;
} direction_t;

typedef struct {
    direction_t direction;
    waiting_t *first;
    unsigned count;
} queue_t;

static wmem_map_t *queues;

static unsigned hash_direction(const void *direction)
{
    return wmem_strong_hash((const uint8_t *)direction, sizeof(direction_t));
}

static gboolean is_same_direction(const void *left, const void *right)
{
    return memcmp(left, right, sizeof(direction_t)) == 0;
}

/* When another file is opened. */
static void forget_conversations(void)
{
    forget_names();
    queues = wmem_map_new(wmem_file_scope(), hash_direction, is_same_direction);
}

static queue_t *queue_of(const speaker_t *from, const speaker_t *to, uint64_t type)
{
    const direction_t direction = { from, to, type };
    queue_t *queue = (queue_t *)wmem_map_lookup(queues, &direction);
    if (!queue) {
        queue = wmem_new0(wmem_file_scope(), queue_t);
        queue->direction = direction;
        wmem_map_insert(queues, &queue->direction, queue);
    }
    return queue;
}

/* Removes the message that `link` points to. */
static void drop(queue_t *queue, waiting_t **link)
{
    waiting_t *dropped = *link;
    *link = dropped->next;
    queue->count--;
    drop_digest(&dropped->digest);
    wmem_free(wmem_file_scope(), dropped);
}

/* The Syn that is answered with this heartbeat. The answering node may know a higher one than the Syn stated; then it is the
 * latest below, or the latest whose heartbeat was not read. */
static waiting_t *answered_syn(const queue_t *queue, uint64_t heartbeat)
{
    waiting_t *best = NULL;
    for (waiting_t *each = queue->first; each; each = each->next) {
        if (each->states_heartbeat && each->heartbeat == heartbeat)
            return each;
        if (each->states_heartbeat ? each->heartbeat < heartbeat : each->is_partial)
            best = each;
    }
    return best;
}

/* The sections of a delta that start behind a version, by the run that they are about. */
static wmem_map_t *sections_behind(const message_t *message)
{
    wmem_map_t *behind = wmem_map_new(message->pinfo->pool, g_direct_hash, g_direct_equal);
    wmem_array_t *sections = message->checks ? message->checks->sections : NULL;
    for (unsigned index = 0; sections && index < wmem_array_get_count(sections); index++) {
        delta_section_t *section = (delta_section_t *)wmem_array_index(sections, index);
        if (section->from > 0)
            wmem_map_insert(behind, wmem_map_lookup(runs, &section->identity), section);
    }
    return behind;
}

/* Whether all these sections start where a digest stood. */
static bool start_there(wmem_map_t *behind, const digest_t *digest)
{
    unsigned found = 0;
    for (unsigned index = 0; index < digest->count && found < wmem_map_size(behind); index++) {
        const delta_section_t *section = (delta_section_t *)wmem_map_lookup(behind, digest->entries[index].run);
        if (section && section->from != digest->entries[index].max_version)
            return false;
        found += section != NULL;
    }
    return found == wmem_map_size(behind);
}

static waiting_t *answered_last(const message_t *message, const queue_t *queue)
{
    wmem_map_t *behind = sections_behind(message);
    const waiting_t *last = queue->first;
    while (last && last->next)
        last = last->next;
    waiting_t *best = NULL;
    for (waiting_t *each = queue->first; each; each = each->next) {
        if (!each->is_partial && !start_there(behind, &each->digest))
            continue;
        nstime_t between;
        nstime_delta(&between, &last->time, &each->time);
        best = each;
        if (nstime_to_sec(&between) <= TOGETHER)
            break;
    }
    return best;
}

/* Notes which message this one answers: those before it were lost. */
static void answer(const message_t *message, exchange_t *exchange, queue_t *queue, const waiting_t *answered)
{
    const packet_info *pinfo = message->pinfo;
    answered->exchange->response_in = pinfo->num;
    exchange->response_to = answered->frame;
    nstime_delta(&exchange->response_time, &pinfo->abs_ts, &answered->time);
    const bool is_guess = message->trouble != NO_TROUBLE || answered->is_partial;
    waiting_t **link = &queue->first;
    while (*link != answered) {
        if (is_guess)
            link = &(*link)->next;
        else
            drop(queue, link);
    }
    drop(queue, link);
}

static void wait_for_answer(
    const message_t *message, exchange_t *exchange, queue_t *queue, const entry_t *own, const digest_t *digest)
{
    const packet_info *pinfo = message->pinfo;
    waiting_t *waiting = wmem_new0(wmem_file_scope(), waiting_t);
    waiting->exchange = exchange;
    waiting->frame = pinfo->num;
    waiting->time = pinfo->abs_ts;
    waiting->is_partial = message->trouble != NO_TROUBLE;
    waiting->states_heartbeat = own != NULL;
    waiting->heartbeat = own ? own->heartbeat : 0;
    waiting->digest = keep_digest(digest);
    waiting_t **end = &queue->first;
    while (*end)
        end = &(*end)->next;
    *end = waiting;
    if (++queue->count > MOST_WAITING)
        drop(queue, &queue->first);
}

/* Notes who speaks, what a message answers, and that it may be answered. */
static void track(const message_t *message, exchange_t *exchange)
{
    const uint64_t type = message->values.type;
    const digest_t digest = digest_of(message);
    const entry_t *own = digest.count ? hear_digest(message, exchange->from, &digest) : NULL;
    const entry_t *repeated = NULL; /* what it says of whom it is sent to */
    for (unsigned index = 0; exchange->to->run && !repeated && index < digest.count; index++) {
        if (digest.entries[index].run == exchange->to->run)
            repeated = &digest.entries[index];
    }
    for (size_t index = 0; index < array_length(ANSWERS); index++) {
        exchange->expects_response |= ANSWERS[index][0] == type;
        if (ANSWERS[index][1] != type)
            continue;
        queue_t *queue = queue_of(exchange->to, exchange->from, ANSWERS[index][0]);
        const waiting_t *answered =
            repeated ? answered_syn(queue, repeated->heartbeat) : answered_last(message, queue);
        if (answered)
            answer(message, exchange, queue, answered);
    }
    if (exchange->expects_response)
        wait_for_answer(message, exchange, queue_of(exchange->from, exchange->to, type), own, &digest);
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
        p_add_proto_data(wmem_file_scope(), pinfo, protocol, 0, exchange);
        track(message, exchange);
    }
    return exchange;
}

static void show_node(const message_t *message, int field, const text_t *name)
{
    if (name)
        show_generated(message->exchange, proto_tree_add_string(
                                              message->exchange, field, message->tvb, 0, 0, (const char *)name->bytes));
}

static void show_frame(const message_t *message, int field, uint32_t frame)
{
    if (frame)
        show_generated(message->exchange, proto_tree_add_uint(message->exchange, field, message->tvb, 0, 0, frame));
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

static void show_exchange(const message_t *message, const exchange_t *exchange, const text_t *from, const text_t *to)
{
    const packet_info *pinfo = message->pinfo;
    proto_tree *tree = message->exchange;
    const text_t source = end_text(message, from, &pinfo->src, pinfo->srcport);
    const text_t destination = end_text(message, to, &pinfo->dst, pinfo->destport);
    show_hidden(message, tree, field_src, (const char *)source.bytes);
    show_hidden(message, tree, field_dst, (const char *)destination.bytes);
    show_node(message, field_src_node, from);
    show_node(message, field_dst_node, to);
    show_frame(message, field_response_in, exchange->response_in);
    show_frame(message, field_response_to, exchange->response_to);
    if (exchange->response_to)
        show_generated(tree, proto_tree_add_time(tree, field_response_time, message->tvb, 0, 0, &exchange->response_time));
    if (!message->is_visible)
        return;
    proto_item_append_text(tree, ": %s → %s", printable(message, source), printable(message, destination));
    if (exchange->response_to)
        proto_item_append_text(tree, ", request in %u", exchange->response_to);
    if (exchange->response_in)
        proto_item_append_text(tree, ", response in %u", exchange->response_in);
}

static void describe(message_t *message)
{
    packet_info *pinfo = message->pinfo;
    const exchange_t *exchange = has_header(message) && !pinfo->flags.in_error_pkt ? follow_conversation(message) : NULL;
    const text_t *from = exchange ? name_at(exchange->from, pinfo->num) : NULL;
    const text_t *to = exchange ? name_at(exchange->to, pinfo->num) : NULL;
    const char *text = summary(message);
    proto_item_append_text(message->root, ", %s", text);
    col_add_str(pinfo->cinfo, COL_INFO, text);
    if (from || to)
        col_append_fstr(pinfo->cinfo, COL_INFO, ", %s → %s", from ? printable(message, *from) : "?",
                        to ? printable(message, *to) : "?");
    if (exchange && message->exchange)
        show_exchange(message, exchange, from, to);
    if (exchange && message->values.type == BAD_CLUSTER) {
        report(message, CODE_BAD_CLUSTER, message->exchange, NULL);
    } else if (exchange && PINFO_FD_VISITED(pinfo) && exchange->expects_response && !exchange->response_in) {
        report(message, CODE_NO_RESPONSE, message->exchange, NULL);
        col_append_str(pinfo->cinfo, COL_INFO, " (no response)");
    }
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
