/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Which message answers which. The top of lua/exchanges.lua states the rules, and the functions have the same names.
 */

#define TOGETHER @TOGETHER@ /* seconds within which a near node answers */
#define COPIED_WITHIN @COPIED_WITHIN@ /* seconds from a message to its copy */
#define MOST_BETWEEN @MOST_BETWEEN@ /* and messages */
#define MOST_WAITING @MOST_WAITING@ /* requests in a queue */
#define WARM_UP @WARM_UP@ /* seconds in which an answer may be for a request from before the capture */
#define NO_TYPE UINT64_MAX

/* What is known of a frame's message from other messages. */
typedef struct exchange {
    speaker_t *from;
    speaker_t *to;
    uint64_t type;
    uint32_t frame;
    nstime_t time;
    bool has_digest;
    bool states_heartbeat, repeats_heartbeat; /* its sender's own, and its receiver's */
    uint64_t heartbeat, repeated;
    struct exchange *request, *response; /* those that it is linked with, or NULL */
    bool may_be_answered; /* it has a link, a doubt or a sign */
    bool is_guessed; /* neither its time nor a heartbeat proves that it answers its request */
    bool is_rejected; /* by a read filter, so that the next frame has its number */
    const char *sign; /* the words before `sign_frame`, or NULL */
    uint32_t sign_frame;
    struct exchange *original; /* the message that it is a copy of, or NULL */
    struct queue *queue;
    struct exchange *next; /* in that queue of requests */
    struct exchange *skipped_before; /* among the requests that an answer has passed over */
    struct exchange *next_answer; /* among the answers of a queue */
    struct exchange *next_in_round; /* among the Syns that its sender has sent together */
    const generation_t *generation; /* of its destination, when it was sent */
    uint32_t silent_since; /* the first frame to which its destination has not answered, or 0 */
    wmem_array_t *restarts; /* the generations that are new here, or NULL */
    const generation_t *namesake; /* another one with the name of its sender that is running too, or NULL */
} exchange_t;

typedef struct {
    const speaker_t *from;
    const speaker_t *to;
    uint64_t type;
} direction_t;

/* Waiting requests of one type and direction, the oldest first; and the messages that answer the first of them. */
typedef struct queue {
    direction_t direction;
    exchange_t *first, *last, *first_answer, *last_answer;
    unsigned count, answers;
    exchange_t *skipped; /* the last of the requests that the last answer has passed over, or NULL */
    silence_t silence;
} queue_t;

static wmem_map_t *queues;
static exchange_t *first_message, *last_message;
static exchange_t *settled; /* the last message of a frame that has ended */
static const exchange_t *lacks_request_of; /* the first answer that proves rule 6, or NULL */

/* The last messages, as a ring. */
static struct {
    exchange_t *message;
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
    lacks_request_of = first_message = last_message = settled = NULL;
}

/* Ends a frame of the first pass. If a message before it had its number, a read filter has rejected that one. */
static void end_frame(uint32_t frame)
{
    if (settled && settled->frame == frame)
        settled->is_rejected = true;
    settled = last_message;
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

static bool is_request(const exchange_t *message)
{
    for (size_t index = 0; index < array_length(ANSWERS); index++) {
        if (ANSWERS[index][0] == message->type)
            return true;
    }
    return false;
}

static bool is_answer(const exchange_t *message)
{
    return answered_type(message->type) != NO_TYPE;
}

static bool is_same_link(const exchange_t *one, const exchange_t *other)
{
    return one->from == other->from && one->to == other->to;
}

static double seconds_between(const nstime_t *earlier, const nstime_t *later)
{
    nstime_t between;
    nstime_delta(&between, later, earlier);
    return nstime_to_sec(&between);
}

static bool are_together(const exchange_t *earlier, const exchange_t *later)
{
    return seconds_between(&earlier->time, &later->time) <= TOGETHER;
}

static void drop(queue_t *queue, unsigned requests)
{
    for (; requests > 0 && queue->first; requests--, queue->count--)
        queue->first = queue->first->next;
    if (!queue->first)
        queue->last = NULL;
    queue->first_answer = queue->last_answer = queue->skipped = NULL;
    queue->answers = 0;
}

/* Answers that come together end with a pause. Each has then used up one request. */
static void drop_answered(queue_t *queue, const exchange_t *now)
{
    if (queue->last_answer && !are_together(queue->last_answer, now))
        drop(queue, queue->answers);
}

/* Notes that a request was answered, or may have been. That also holds for its original, and ends the silence. */
static void note_answered(exchange_t *request)
{
    request->may_be_answered = true;
    request->queue->silence.count = request->to->silence.count = 0;
    if (request->original)
        note_answered(request->original);
}

/* Rule 1: the requests that an answer may be for begin at the place that this gives, and end before `*end`. */
static unsigned candidates(exchange_t *const *requests, unsigned *end, const exchange_t *answer)
{
    while (answer->repeats_heartbeat && *end > 0 && requests[*end - 1]->heartbeat > answer->repeated)
        --*end;
    unsigned first = *end;
    while (answer->repeats_heartbeat && first > 0 && requests[first - 1]->states_heartbeat
           && requests[first - 1]->heartbeat == answer->repeated)
        first--;
    if (first < *end || *end == 0)
        return first;
    /* an older Syn may have gone to the address before a node was there */
    const exchange_t *last = requests[*end - 1];
    const bool only_recent = !is_answer(last) && (answer->repeats_heartbeat || are_together(last, answer));
    for (; first > 0; first--) {
        const exchange_t *request = requests[first - 1];
        if (!are_together(request, answer) && (only_recent || request->frame < answer->from->has_read))
            break;
    }
    return first;
}

/* Rule 2: adds an answer for the first `waiting` requests of a queue, which are `requests`. */
static void settle(queue_t *queue, exchange_t *const *requests, unsigned waiting, exchange_t *answer, bool is_doubtful)
{
    *(queue->last_answer ? &queue->last_answer->next_answer : &queue->first_answer) = answer;
    queue->last_answer = answer;
    queue->answers++;
    bool is_certain = !is_doubtful && queue->answers <= waiting;
    for (unsigned index = queue->answers; index < waiting; index++)
        is_certain = is_certain && requests[index]->original;
    for (unsigned index = 0; index < waiting; index++) {
        note_answered(requests[index]);
        requests[index]->response = NULL;
    }
    unsigned index = 0;
    for (exchange_t *each = queue->first_answer; each; each = each->next_answer) {
        each->request = is_certain ? requests[index++] : NULL;
        if (each->request)
            each->request->response = each;
    }
    if (queue->answers > waiting && queue->skipped) {
        note_answered(queue->skipped);
        queue->skipped = queue->skipped->skipped_before;
    }
    answer->from->has_read = MAX(answer->from->has_read, requests[0]->frame);
    if (queue->answers > MOST_WAITING)
        drop(queue, waiting);
}

/* Rule 5. Gives whether a request was waiting for a sign. */
static bool note_sign(const queue_t *queue, const char *sign, uint32_t frame)
{
    if (!queue->last || queue->last->may_be_answered)
        return false;
    for (exchange_t *request = queue->first; request; request = request->next) {
        if (are_together(request, queue->last) && !request->may_be_answered) {
            request->sign = sign;
            request->sign_frame = frame;
            note_answered(request);
        }
    }
    return true;
}

static void note_fragment(const speaker_t *from, const speaker_t *to, uint64_t type, uint32_t frame)
{
    if (answered_type(type) != NO_TYPE)
        note_sign(queue_of(to, from, answered_type(type)), "its first fragment is in frame ", frame);
}

/* Rule 4: the requests that wait for an answer, at its source address or else at the one that its sender advertises. */
static queue_t *queue_for(const exchange_t *answer)
{
    queue_t *queue = queue_of(answer->to, answer->from, answered_type(answer->type));
    drop_answered(queue, answer);
    if (!queue->first && answer->from->generation && !answer->original) {
        queue = queue_of(answer->to, answer->from->generation->speaker, answered_type(answer->type));
        drop_answered(queue, answer);
    }
    return queue;
}

static void doubt_last_round(const exchange_t *answer)
{
    for (exchange_t *syn = answer->to->round.first; syn; syn = syn->next_in_round) {
        if (!(answer->from->generation && syn->to->generation))
            note_answered(syn);
    }
}

static bool is_at_home(const speaker_t *speaker)
{
    return speaker->generation && speaker->generation->speaker == speaker;
}

/* Rule 6. Where addresses are translated, the request may have had others. */
static void note_lack(const exchange_t *answer)
{
    if (!is_at_home(answer->from) || !is_at_home(answer->to) || answer->original)
        return;
    if (!answer->to->lacks_request_of)
        answer->to->lacks_request_of = answer;
    if (!lacks_request_of)
        lacks_request_of = answer;
}

static void note_answer(exchange_t *answer)
{
    queue_t *queue = queue_for(answer);
    answer->from->silence.count = queue->silence.count = 0;
    exchange_t *requests[MOST_WAITING];
    unsigned end = 0;
    for (exchange_t *each = queue->first; each && end < MOST_WAITING; each = each->next)
        requests[end++] = each;
    const unsigned first = candidates(requests, &end, answer);
    const uint64_t syn_type = answered_type(answered_type(answer->type)); /* only for an Ack */
    const bool is_prompt = end > 0 && are_together(requests[end - 1], answer);
    const bool lacks_syn_ack = syn_type != NO_TYPE && !is_prompt
        && note_sign(queue_of(answer->from, answer->to, syn_type), "the Ack for it is in frame ", answer->frame);
    if (lacks_syn_ack || (end == 0 && seconds_between(&first_message->time, &answer->time) > WARM_UP))
        note_lack(answer);
    if (first < end) {
        if (first > 0)
            drop(queue, first);
        for (unsigned index = 0; index < first; index++) {
            requests[index]->skipped_before = queue->skipped;
            queue->skipped = requests[index];
        }
        const exchange_t *request = requests[first];
        const bool is_repeated = answer->repeats_heartbeat && request->states_heartbeat && request->heartbeat == answer->repeated;
        answer->is_guessed = !are_together(request, answer) && !is_repeated;
        settle(queue, requests + first, end - first, answer, lacks_syn_ack);
    } else if (end > 0) {
        note_answered(requests[end - 1]);
    } else if (syn_type == NO_TYPE && !answer->original) {
        doubt_last_round(answer);
    }
}

/* Rule 3. Only a digest makes bytes unique. Without one, a copy must have the same source, and no request may wait. */
static exchange_t *find_original(const exchange_t *message, text_t bytes)
{
    for (unsigned back = 0; back < MIN(recent_count, MOST_BETWEEN); back++) {
        const unsigned place = (recent_count - back) % MOST_BETWEEN;
        exchange_t *other = recent[place].message;
        if (seconds_between(&other->time, &message->time) > COPIED_WITHIN)
            return NULL;
        if (other->to != message->to || !is_same_text(recent[place].bytes, bytes))
            continue;
        if (!message->has_digest && other->from != message->from)
            continue;
        if (is_answer(message) && !message->has_digest) {
            const queue_t *queue = queue_of(message->to, message->from, answered_type(message->type));
            if (queue->count > queue->answers)
                return NULL;
        }
        return other->original ? other->original : other;
    }
    return NULL;
}

static void add_to_round(exchange_t *syn)
{
    round_t *round = &syn->from->round;
    if (round->first && are_together(round->first, syn) && round->count < MOST_WAITING)
        round->last->next_in_round = syn;
    else
        *round = (round_t){ .first = syn };
    round->last = syn;
    round->count++;
}

static void note_request(exchange_t *request)
{
    queue_t *queue = queue_of(request->from, request->to, request->type);
    drop_answered(queue, request);
    if ((queue->first && queue->answers >= queue->count) || queue->count == MOST_WAITING)
        drop(queue, MAX(queue->answers, 1));
    *(queue->last ? &queue->last->next : &queue->first) = request;
    queue->last = request;
    queue->count++;
    request->queue = queue;
    if (!is_answer(request))
        add_to_round(request);
    /* the answer of a node to itself need not pass the place of the capture */
    if (request->from == request->to || (request->from->generation && request->from->generation == request->to->generation))
        note_answered(request);
}

/* Notes a message in the first pass. */
static void note_exchange(exchange_t *message, text_t bytes)
{
    last_message = message;
    if (!first_message)
        first_message = message;
    message->original = find_original(message, bytes);
    if (is_answer(message) && message->original && is_same_link(message->original, message)) {
        message->may_be_answered = is_request(message);
        return;
    }
    const unsigned place = ++recent_count % MOST_BETWEEN;
    wmem_free(wmem_file_scope(), (void *)recent[place].bytes.bytes);
    recent[place].message = message;
    recent[place].bytes = kept(bytes);
    if (is_answer(message))
        note_answer(message);
    if (is_request(message))
        note_request(message);
}

/* The message that this one is a copy of, or NULL. A node may also send one Syn twice: then both get an answer, or none. */
static const exchange_t *original_of(const exchange_t *message, bool is_visited)
{
    if (!message->original || message->original->is_rejected)
        return NULL;
    const bool may_be_sent_twice = !is_answer(message) && is_same_link(message->original, message);
    return may_be_sent_twice && (!is_visited || message->response || !message->may_be_answered) ? NULL : message->original;
}
