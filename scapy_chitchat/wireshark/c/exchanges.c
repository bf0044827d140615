/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Which message answers which, and what has become of each request. The top of lua/exchanges.lua explains the rules.
 */

#define TOGETHER @TOGETHER@ /* seconds within which a near node answers */
#define PATIENCE @PATIENCE@ /* seconds after which an answer is late */
#define COPIED_WITHIN @COPIED_WITHIN@ /* seconds from a request to its copy */
#define MOST_BETWEEN @MOST_BETWEEN@ /* and requests */
#define MOST_WAITING 64 /* for one type of answer, between two addresses */
#define NO_TYPE UINT64_MAX

/* What is known of a frame's message from other messages. */
typedef struct exchange {
    speaker_t *from;
    speaker_t *to;
    uint32_t frame;
    nstime_t time;
    struct exchange *request, *response; /* those that it is linked with, or NULL */
    struct exchange *original; /* the request that it is a copy of, or NULL */
    const generation_t *generation; /* of its destination, when it was sent */
    struct queue *queue;
    struct exchange *next; /* in that queue of requests */
    struct exchange *next_answer; /* among the answers of a queue */
    bool is_request;
    bool may_be_answered; /* also without a link, or through a copy */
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
typedef struct queue {
    direction_t direction;
    exchange_t *first, *first_answer, *last_answer;
    unsigned count, answers, candidates;
    bool is_answered;
    silence_t silence;
} queue_t;

static wmem_map_t *queues;
static nstime_t last_time;

/* The last requests, as a ring. */
static struct {
    exchange_t *request;
    text_t bytes;
} recent[MOST_BETWEEN];
static unsigned recent_count;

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
    memset(recent, 0, sizeof recent);
    recent_count = 0;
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

static void note_answered(exchange_t *request)
{
    exchange_t *original = request->original;
    request->may_be_answered = true;
    if (original) {
        original->may_be_answered = true;
        original->to->silence.count = original->queue->silence.count = 0;
    }
}

/* Links the first `count` requests of a queue with its answers, in their order; or else leaves them in doubt. */
static void settle(const queue_t *queue, unsigned count, bool is_certain)
{
    exchange_t *request = queue->first, *answer = queue->first_answer;
    for (unsigned index = 0; index < count || answer; index++) {
        if (answer)
            answer->request = is_certain ? request : NULL;
        if (index < count) {
            note_answered(request);
            request->response = is_certain ? answer : NULL;
            request = request->next;
        }
        answer = answer ? answer->next_answer : NULL;
    }
}

static void note_answer(exchange_t *answer, uint64_t asked, const entry_t *repeated)
{
    queue_t *queue = queue_of(answer->to, answer->from, asked);
    answer->from->silence.count = queue->silence.count = 0;
    drop_answered(queue, &answer->time);
    exchange_t *requests[MOST_WAITING];
    unsigned end = 0;
    for (exchange_t *each = queue->first; each && end < MOST_WAITING; each = each->next)
        requests[end++] = each;
    const unsigned first = candidates(requests, &end, answer, answered_type(asked) == NO_TYPE, repeated);
    if (first == end) {
        if (end > 0)
            note_answered(requests[end - 1]);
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

/* The request that this one is a copy of, or NULL. A node sends one Syn to several others: of these, it is the one with the
 * same destination, or else the last. */
static exchange_t *original_of(exchange_t *request, text_t bytes)
{
    exchange_t *found = NULL;
    for (unsigned back = 0; back < MIN(recent_count, MOST_BETWEEN); back++) {
        const unsigned place = (recent_count - back) % MOST_BETWEEN;
        exchange_t *other = recent[place].request;
        if (seconds_between(&other->time, &request->time) > COPIED_WITHIN)
            break;
        if (!is_same_text(recent[place].bytes, bytes))
            continue;
        if (other->from == request->from)
            break;
        if (other->to == request->to)
            return other;
        found = found ? found : other;
    }
    if (!found && request->states_heartbeat) {
        const unsigned place = ++recent_count % MOST_BETWEEN;
        wmem_free(wmem_file_scope(), (void *)recent[place].bytes.bytes);
        recent[place].request = request;
        recent[place].bytes = kept(bytes);
    }
    return found;
}

/* Counts a request. Gives the frame since which its destination is silent, or 0. One request may have been lost, and a new
 * generation is not to blame for the requests to an old one. */
static uint32_t count_unanswered(silence_t *silence, const exchange_t *request)
{
    if (silence->count == 0 || silence->first->generation != request->generation)
        *silence = (silence_t){ 0, request };
    return ++silence->count > 2 && seconds_between(&silence->first->time, &request->time) > PATIENCE ? silence->first->frame : 0;
}

static void note_request(exchange_t *request, uint64_t type, text_t bytes)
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
    request->queue = queue;
    request->generation = request->to->generation;
    request->original = original_of(request, bytes);
    if (request->original)
        return;
    const uint32_t to_anybody = count_unanswered(&request->to->silence, request);
    const uint32_t to_sender = count_unanswered(&queue->silence, request);
    request->silent_since = to_anybody ? to_anybody : to_sender;
}

/* Notes a message in the first pass. `own` and `repeated`: its entries of its sender and its receiver, or NULL. */
static void note_exchange(exchange_t *exchange, uint64_t type, const entry_t *own, const entry_t *repeated, text_t bytes)
{
    last_time = exchange->time;
    exchange->states_heartbeat = own != NULL;
    exchange->heartbeat = own ? own->heartbeat : 0;
    if (answered_type(type) != NO_TYPE)
        note_answer(exchange, answered_type(type), repeated);
    for (size_t index = 0; index < array_length(ANSWERS); index++)
        exchange->is_request |= ANSWERS[index][0] == type;
    if (exchange->is_request)
        note_request(exchange, type, bytes);
}

/* The seconds between a request and its response if that is late; otherwise, or if one of them is NULL, 0. */
static double lateness(const exchange_t *request, const exchange_t *response)
{
    const double seconds = request && response ? seconds_between(&request->time, &response->time) : 0;
    return seconds > PATIENCE ? seconds : 0;
}

/* The finding about a request, or NO_TROUBLE: outcome() and verdict() of the Lua dissector in one. */
static code_t verdict(const exchange_t *request, bool is_visited)
{
    if (lateness(request, request->response) > 0)
        return CODE_LATE_RESPONSE;
    const double waited = seconds_between(&request->time, &last_time);
    const bool is_over = waited > PATIENCE || waited < -PATIENCE || (is_visited && request->silent_since);
    if (is_over && !request->may_be_answered && !request->original)
        return !request->silent_since && begins_after(request->to->names, request->frame) ? CODE_NOT_YET_SEEN : CODE_NO_RESPONSE;
    return request->silent_since ? CODE_DESTINATION_SILENT : NO_TROUBLE;
}
