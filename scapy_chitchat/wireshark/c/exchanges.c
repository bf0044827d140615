/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Which message answers which, and which requests have no response. The top of lua/exchanges.lua explains the rules.
 */

#define TOGETHER @TOGETHER@ /* seconds within which a near node answers */
#define PATIENCE @PATIENCE@ /* seconds after which a request has no response */
#define MOST_WAITING 64 /* for one type of answer, between two addresses */
#define NO_TYPE UINT64_MAX

/* What is known of a frame's message from other messages. */
typedef struct exchange {
    speaker_t *from;
    speaker_t *to;
    uint32_t frame;
    nstime_t time;
    struct exchange *request, *response; /* those that it is linked with, or NULL */
    struct exchange *next; /* in its queue of requests */
    struct exchange *next_answer; /* among the answers of a queue */
    bool is_request;
    bool may_be_answered; /* also without a link */
    bool states_heartbeat; /* its sender's own */
    uint64_t heartbeat;
    uint32_t silent_since; /* the first frame to which its destination has not answered, or 0 */
    wmem_array_t *restarts; /* the generations that are new here, or NULL */
} exchange_t;

typedef struct {
    const speaker_t *from;
    const speaker_t *to;
    uint64_t type;
} direction_t;

/* Requests of one type and direction, the oldest first; and the messages that may answer the first of them. */
typedef struct {
    direction_t direction;
    exchange_t *first, *first_answer, *last_answer;
    unsigned count, answers, candidates;
    bool is_answered;
} queue_t;

static wmem_map_t *queues;
static nstime_t last_time;

static unsigned hash_direction(const void *direction)
{
    return wmem_strong_hash((const uint8_t *)direction, sizeof(direction_t));
}

static gboolean is_same_direction(const void *left, const void *right)
{
    return memcmp(left, right, sizeof(direction_t)) == 0;
}

static void forget_exchanges(void)
{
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

/* The type of the messages that one of this type answers, or NO_TYPE. */
static uint64_t answered_type(uint64_t type)
{
    for (size_t index = 0; index < array_length(ANSWERS); index++) {
        if (ANSWERS[index][1] == type)
            return ANSWERS[index][0];
    }
    return NO_TYPE;
}

static double seconds_between(const nstime_t *earlier, const nstime_t *later)
{
    nstime_t between;
    nstime_delta(&between, later, earlier);
    return nstime_to_sec(&between);
}

static void drop(queue_t *queue, unsigned count)
{
    for (; count > 0 && queue->first; count--, queue->count--)
        queue->first = queue->first->next;
    queue->first_answer = queue->last_answer = NULL;
    queue->answers = 0;
    queue->is_answered = false;
}

/* Answers that come together end with a pause. Each has then used up one request. */
static void drop_answered(queue_t *queue, const nstime_t *time)
{
    if (queue->last_answer && seconds_between(&queue->last_answer->time, time) > TOGETHER)
        drop(queue, queue->answers);
}

/* The requests that an answer may be for begin at the place that this gives, and end before `*end`. `repeated`: the
 * answer's entry of its receiver, or NULL. */
static unsigned candidates(
    exchange_t *const *requests, unsigned *end, const exchange_t *answer, bool is_syn, const entry_t *repeated)
{
    while (repeated && *end > 0 && requests[*end - 1]->heartbeat > repeated->heartbeat)
        --*end;
    unsigned first = *end;
    while (repeated && first > 0 && requests[first - 1]->states_heartbeat
           && requests[first - 1]->heartbeat == repeated->heartbeat)
        first--;
    if (first < *end || *end == 0)
        return first;
    /* a Syn may have waited at an address where no node was, so a recent one is more likely */
    const bool has_recent_syn = is_syn && seconds_between(&requests[*end - 1]->time, &answer->time) <= TOGETHER;
    for (; first > 0; first--) {
        const exchange_t *request = requests[first - 1];
        const bool may_be_slow =
            request->frame >= answer->from->has_read && !has_recent_syn && !(repeated && request->states_heartbeat);
        if (seconds_between(&request->time, &answer->time) > TOGETHER && !may_be_slow)
            break;
    }
    return first;
}

/* How many of its own Syns the sender of an Ack has open. Their SynAcks may be missing in the capture. For a prompt Ack
 * only the round counts that was just answered: later Syns may be on their way to a far node. */
static unsigned open_syns(const exchange_t *answer, uint64_t syn, bool is_prompt)
{
    const queue_t *queue = syn == NO_TYPE ? NULL : queue_of(answer->from, answer->to, syn);
    if (!queue)
        return 0;
    const unsigned count = is_prompt && queue->answers ? queue->candidates : queue->count;
    return count > queue->answers ? count - queue->answers : 0;
}

/* Links the first `count` requests of a queue with its answers, in their order; or else leaves them in doubt. */
static void settle(const queue_t *queue, unsigned count, bool is_certain)
{
    exchange_t *request = queue->first, *answer = queue->first_answer;
    for (unsigned index = 0; index < count || answer; index++) {
        if (answer)
            answer->request = is_certain ? request : NULL;
        if (index < count) {
            request->may_be_answered = true;
            request->response = is_certain ? answer : NULL;
            request = request->next;
        }
        answer = answer ? answer->next_answer : NULL;
    }
}

static void note_answer(exchange_t *answer, uint64_t asked, const entry_t *repeated)
{
    queue_t *queue = queue_of(answer->to, answer->from, asked);
    answer->from->unanswered = 0;
    drop_answered(queue, &answer->time);
    exchange_t *requests[MOST_WAITING];
    unsigned end = 0;
    for (exchange_t *each = queue->first; each && end < MOST_WAITING; each = each->next)
        requests[end++] = each;
    const unsigned first = candidates(requests, &end, answer, answered_type(asked) == NO_TYPE, repeated);
    if (first == end) {
        if (end > 0)
            requests[end - 1]->may_be_answered = true;
        return;
    }
    if (first > 0 && queue->answers == first && queue->candidates > first) /* a paused node catches up */
        settle(queue, first, true);
    if (first > 0)
        drop(queue, first);
    *(queue->last_answer ? &queue->last_answer->next_answer : &queue->first_answer) = answer;
    queue->last_answer = answer;
    queue->answers++;
    const unsigned count = queue->candidates = end - first;
    const bool is_prompt = seconds_between(&requests[end - 1]->time, &answer->time) <= TOGETHER;
    const unsigned expected = count + open_syns(answer, answered_type(asked), is_prompt);
    settle(queue, count, queue->answers == count && count == expected);
    queue->is_answered = queue->answers >= expected;
    answer->from->has_read = MAX(answer->from->has_read, requests[first]->frame);
    if (queue->answers > MOST_WAITING)
        drop(queue, count);
}

static void note_request(exchange_t *request, uint64_t type)
{
    queue_t *queue = queue_of(request->from, request->to, type);
    if (queue->is_answered)
        drop(queue, queue->answers);
    else if (queue->count == MOST_WAITING)
        drop(queue, 1);
    drop_answered(queue, &request->time);
    exchange_t **end = &queue->first;
    while (*end)
        end = &(*end)->next;
    *end = request;
    queue->count++;
    speaker_t *to = request->to;
    if (to->unanswered == 0) {
        to->asked_in = request->frame;
        to->asked_at = request->time;
    } else if (to->unanswered > 1 && seconds_between(&to->asked_at, &request->time) > PATIENCE) {
        request->silent_since = to->asked_in; /* one request may have been lost */
    }
    to->unanswered++;
}

/* Notes a message in the first pass. `own` and `repeated`: its entries of its sender and its receiver, or NULL. */
static void note_exchange(exchange_t *exchange, uint64_t type, const entry_t *own, const entry_t *repeated)
{
    last_time = exchange->time;
    exchange->states_heartbeat = own != NULL;
    exchange->heartbeat = own ? own->heartbeat : 0;
    if (answered_type(type) != NO_TYPE)
        note_answer(exchange, answered_type(type), repeated);
    for (size_t index = 0; index < array_length(ANSWERS); index++)
        exchange->is_request |= ANSWERS[index][0] == type;
    if (exchange->is_request)
        note_request(exchange, type);
}

/* The finding about a request, or NO_TROUBLE. "No response" waits until the capture has moved on. */
static code_t verdict(const exchange_t *exchange)
{
    if (!exchange->is_request || exchange->may_be_answered)
        return NO_TROUBLE;
    const double waited = seconds_between(&exchange->time, &last_time);
    if (waited > PATIENCE || waited < -PATIENCE)
        return CODE_NO_RESPONSE;
    return exchange->silent_since ? CODE_DESTINATION_SILENT : NO_TROUBLE;
}
