/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Which message answers which. The top of lua/pairing.lua states the rules, and the functions have the same names.
 */

#define TOGETHER @TOGETHER@ /* seconds within which a near node answers */
#define COPIED_WITHIN @COPIED_WITHIN@ /* seconds from a message to its copy */
#define MAX_BETWEEN @MAX_BETWEEN@ /* and messages */
#define MAX_WAITING @MAX_WAITING@ /* requests in a flow */
#define WARM_UP @WARM_UP@ /* seconds in which an answer may be for a request from before the capture */
#define MAX_SKEW @MAX_SKEW@ /* seconds between the clocks of merged captures */
#define SILENT_AFTER @SILENT_AFTER@ /* requests */
#define EXCUSES_LOSS @EXCUSES_LOSS@ /* seconds around a gap */
#define EXCUSES_SILENCE @EXCUSES_SILENCE@
#define NO_TYPE UINT64_MAX

/* What is known of a frame's message from other messages. */
typedef struct sighting {
    speaker_t *from;
    speaker_t *to;
    uint64_t type;
    uint32_t frame;
    nstime_t time;
    bool has_digest, is_truncated;
    bool has_heartbeat, repeats_heartbeat; /* a Syn that of its sender, an answer that of its receiver */
    uint64_t heartbeat, repeated;
    struct sighting *request, *response; /* those that it is linked with, or NULL */
    bool is_in_doubt; /* it may have been answered */
    bool meets_silence; /* it is among the requests that make up a silence */
    bool is_guessed; /* neither its time nor a heartbeat proves that it answers its request */
    bool is_rejected; /* by a read filter, so that the next frame has its number */
    const char *sign; /* the words before `sign_frame`, or NULL */
    uint32_t sign_frame;
    uint32_t fragment_in; /* the frame with the first fragment of its answer, or 0 */
    struct sighting *original; /* the message that it is a copy of, or NULL */
    struct flow *flow;
    struct sighting *next; /* in that flow of requests */
    struct sighting *passed_over_before; /* among the requests that an answer has passed over */
    struct sighting *next_answer; /* among the answers of a flow */
    struct sighting *next_in_round; /* among the Syns that its sender has sent together */
    uint32_t silent_since; /* the first frame to which its destination has not answered, or 0 */
    wmem_array_t *restarts; /* the generations that are new here, or NULL */
    const generation_t *namesake; /* another one with the name of its sender that is running too, or NULL */
} sighting_t;

typedef struct {
    const speaker_t *from;
    const speaker_t *to;
    uint64_t type;
} direction_t;

/* The requests since the last answer. */
typedef struct {
    unsigned count;
    sighting_t **requests;
    unsigned room; /* for so many */
    const generation_t *generation; /* of their destination */
} silence_t;

/* What the rules know about a speaker. */
typedef struct {
    struct {
        sighting_t *first, *last;
        unsigned count;
    } round; /* the last Syns that it has sent together */
    uint32_t has_read; /* the frame of the latest request that it has answered */
    silence_t silence;
    wmem_array_t *gaps; /* the answers to it whose requests are missing */
    const sighting_t *after_reading; /* its first Syn whose heartbeat has counted more than a round, or NULL */
} peer_t;

/* Waiting requests of one type and direction, the oldest first; and the messages that answer the first of them. */
typedef struct flow {
    direction_t direction;
    sighting_t *first, *last, *first_answer, *last_answer;
    unsigned count, answers;
    sighting_t *passed_over; /* the last of the requests that the last answer has passed over, or NULL */
    const sighting_t *newest_answered; /* the Syn with the highest heartbeat, or NULL */
    const generation_t *answered_generation; /* its sender */
    silence_t silence;
} flow_t;

static wmem_map_t *flows, *peers;
static sighting_t *first_sighting, *last_sighting;
static sighting_t *last_of_ended_frames; /* the last message of a frame that has ended */
static wmem_array_t *gaps; /* the sightings that prove one */
static bool has_answers;
static unsigned late_after_ms = @LATE_AFTER@; /* a preference */

/* The last messages, as a ring. */
static struct {
    sighting_t *sighting;
    text_t bytes;
} recent[MAX_BETWEEN];
static unsigned recent_count;

static unsigned hash_direction(const void *direction)
{
    return wmem_strong_hash((const uint8_t *)direction, sizeof(direction_t));
}

static gboolean is_same_direction(const void *left, const void *right)
{
    return memcmp(left, right, sizeof(direction_t)) == 0;
}

static void forget_sightings(void)
{
    flows = wmem_map_new(wmem_file_scope(), hash_direction, is_same_direction);
    memset(recent, 0, sizeof recent);
    recent_count = 0;
    peers = wmem_map_new(wmem_file_scope(), g_direct_hash, g_direct_equal);
    gaps = wmem_array_new(wmem_file_scope(), sizeof(sighting_t *));
    has_answers = false;
    first_sighting = last_sighting = last_of_ended_frames = NULL;
}

/* Ends a frame of the first pass. If a message before it had its number, a read filter has rejected that one. */
static void end_frame(uint32_t frame)
{
    if (last_of_ended_frames && last_of_ended_frames->frame == frame)
        last_of_ended_frames->is_rejected = true;
    last_of_ended_frames = last_sighting;
}

static peer_t *peer_of(const speaker_t *speaker)
{
    peer_t *peer = (peer_t *)wmem_map_lookup(peers, speaker);
    if (!peer) {
        peer = wmem_new0(wmem_file_scope(), peer_t);
        peer->gaps = wmem_array_new(wmem_file_scope(), sizeof(sighting_t *));
        wmem_map_insert(peers, speaker, peer);
    }
    return peer;
}

static flow_t *flow_of(const speaker_t *from, const speaker_t *to, uint64_t type)
{
    const direction_t direction = { from, to, type };
    flow_t *flow = (flow_t *)wmem_map_lookup(flows, &direction);
    if (!flow) {
        flow = wmem_new0(wmem_file_scope(), flow_t);
        flow->direction = direction;
        wmem_map_insert(flows, &flow->direction, flow);
    }
    return flow;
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

static bool is_request(const sighting_t *sighting)
{
    for (size_t index = 0; index < array_length(ANSWERS); index++) {
        if (ANSWERS[index][0] == sighting->type)
            return true;
    }
    return false;
}

static bool is_answer(const sighting_t *sighting)
{
    return answered_type(sighting->type) != NO_TYPE;
}

static bool has_same_ends(const sighting_t *one, const sighting_t *other)
{
    return one->from == other->from && one->to == other->to;
}

static double seconds_between(const nstime_t *earlier, const nstime_t *later)
{
    nstime_t between;
    nstime_delta(&between, later, earlier);
    return nstime_to_sec(&between);
}

static bool are_together(const sighting_t *earlier, const sighting_t *later)
{
    return seconds_between(&earlier->time, &later->time) <= TOGETHER;
}

static bool are_within(const sighting_t *one, const sighting_t *other, double seconds)
{
    const double between = seconds_between(&one->time, &other->time);
    return -seconds <= between && between <= seconds;
}

static double late_after(void)
{
    return late_after_ms / 1000.0;
}

static void drop(flow_t *flow, unsigned requests)
{
    for (; requests > 0 && flow->first; requests--, flow->count--)
        flow->first = flow->first->next;
    if (!flow->first)
        flow->last = NULL;
    flow->first_answer = flow->last_answer = flow->passed_over = NULL;
    flow->answers = 0;
}

/* Answers that come together end with a pause. Each has then used up one request. */
static void drop_answered(flow_t *flow, const sighting_t *now)
{
    if (flow->last_answer && !are_together(flow->last_answer, now))
        drop(flow, flow->answers);
}

static void end_silence(flow_t *flow)
{
    flow->silence.count = peer_of(flow->direction.to)->silence.count = 0;
}

/* Rule 6: counts a request. Gives the frame since which its destination is silent, or 0. A new generation starts from zero. */
static uint32_t count_unanswered(silence_t *silence, sighting_t *request)
{
    silence->count = silence->generation == request->to->generation ? MIN(silence->count + 1, MAX_WAITING) : 1;
    silence->generation = request->to->generation;
    if (silence->count > silence->room) {
        silence->room = 2 * silence->count;
        silence->requests = (sighting_t **)wmem_realloc(wmem_file_scope(), silence->requests, silence->room * sizeof request);
    }
    silence->requests[silence->count - 1] = request;
    if (silence->count < SILENT_AFTER || seconds_between(&silence->requests[0]->time, &request->time) <= late_after())
        return 0;
    for (unsigned index = 0; index < silence->count; index++)
        silence->requests[index]->meets_silence = true;
    return silence->requests[0]->frame;
}

/* The destination may be silent to everybody, or only to this sender. */
static void note_silence(sighting_t *request)
{
    if (request->original && has_same_ends(request->original, request))
        request->silent_since = request->original->silent_since;
    if (request->original || request->is_in_doubt)
        return;
    const uint32_t to_everybody = count_unanswered(&peer_of(request->to)->silence, request);
    const uint32_t to_sender = count_unanswered(&request->flow->silence, request);
    request->silent_since = to_everybody ? to_everybody : to_sender;
}

static bool may_be_answered(const sighting_t *request)
{
    return request->response || request->is_in_doubt;
}

/* Notes that a request may have been answered. That also holds for its original. */
static void doubt(sighting_t *request)
{
    request->is_in_doubt = true;
    end_silence(request->flow);
    if (request->original)
        doubt(request->original);
}

/* Rule 1: the requests that an answer may be for begin at the place that this gives, and end before `*end`. */
static unsigned candidates(sighting_t *const *requests, unsigned *end, const sighting_t *answer)
{
    while (answer->repeats_heartbeat && *end > 0 && requests[*end - 1]->heartbeat > answer->repeated)
        --*end;
    unsigned first = *end;
    while (answer->repeats_heartbeat && first > 0 && requests[first - 1]->has_heartbeat
           && requests[first - 1]->heartbeat == answer->repeated)
        first--;
    if (first < *end || *end == 0)
        return first;
    /* an older Syn may have gone to the address before a node was there */
    const sighting_t *last = requests[*end - 1];
    const bool only_recent = !is_answer(last) && (answer->repeats_heartbeat || are_together(last, answer));
    for (; first > 0; first--) {
        const sighting_t *request = requests[first - 1];
        if (!are_together(request, answer) && (only_recent || request->frame < peer_of(answer->from)->has_read))
            break;
    }
    return first;
}

/* Rule 2: adds an answer for the first `waiting` requests of a flow, which are `requests`. */
static void link_answer(flow_t *flow, sighting_t *const *requests, unsigned waiting, sighting_t *answer, bool is_doubtful)
{
    *(flow->last_answer ? &flow->last_answer->next_answer : &flow->first_answer) = answer;
    flow->last_answer = answer;
    flow->answers++;
    bool is_certain = !is_doubtful && flow->answers <= waiting;
    for (unsigned index = flow->answers; index < waiting; index++)
        is_certain = is_certain && requests[index]->original;
    for (unsigned index = 0; index < waiting; index++) {
        if (!is_certain || index >= flow->answers || requests[index]->original)
            doubt(requests[index]);
        requests[index]->response = NULL;
    }
    unsigned index = 0;
    for (sighting_t *each = flow->first_answer; each; each = each->next_answer) {
        each->request = is_certain ? requests[index++] : NULL;
        if (each->request)
            each->request->response = each;
    }
    if (flow->answers > waiting && flow->passed_over) {
        doubt(flow->passed_over);
        flow->passed_over = flow->passed_over->passed_over_before;
    }
    peer_of(answer->from)->has_read = MAX(peer_of(answer->from)->has_read, requests[0]->frame);
    if (flow->answers > MAX_WAITING)
        drop(flow, waiting);
}

/* Rule 5: the Ack in `frame` is a sign for the last requests of a flow. Gives whether it is the only trace of their answer. */
static bool note_sign(const flow_t *flow, uint32_t frame)
{
    if (!flow->last || may_be_answered(flow->last))
        return false;
    const uint32_t fragment_in = flow->last->fragment_in;
    for (sighting_t *request = flow->first; request; request = request->next) {
        if (are_together(request, flow->last) && !may_be_answered(request)) {
            request->sign = fragment_in ? "its first fragment is in frame " : "the Ack for it is in frame ";
            request->sign_frame = fragment_in ? fragment_in : frame;
            doubt(request);
        }
    }
    return !fragment_in;
}

static void note_fragment(const speaker_t *from, const speaker_t *to, uint64_t type, uint32_t frame)
{
    const uint64_t asked = answered_type(type);
    const uint64_t syn_type = answered_type(asked); /* only for an Ack */
    if (asked == NO_TYPE)
        return;
    has_answers = true;
    const flow_t *flow = flow_of(to, from, asked);
    const bool is_awaited = flow->last && !may_be_answered(flow->last);
    if (is_awaited && !flow->last->fragment_in)
        flow->last->fragment_in = frame;
    if (syn_type != NO_TYPE)
        note_sign(is_awaited ? flow : flow_of(from, to, syn_type), frame);
}

/* Rule 4: the requests that wait for an answer, at its source address or else at the one that its sender advertises. */
static flow_t *asking_flow(const sighting_t *answer)
{
    flow_t *flow = flow_of(answer->to, answer->from, answered_type(answer->type));
    drop_answered(flow, answer);
    if (!flow->first && answer->from->generation && !answer->original) {
        flow = flow_of(answer->to, answer->from->generation->speaker, answered_type(answer->type));
        drop_answered(flow, answer);
    }
    return flow;
}

static void doubt_last_round(const sighting_t *answer)
{
    for (sighting_t *syn = peer_of(answer->to)->round.first; syn; syn = syn->next_in_round) {
        if (!(answer->from->generation && syn->to->generation))
            doubt(syn);
    }
}

/* Rule 7. */
static void note_gap(const sighting_t *answer)
{
    if (!answer->original) {
        wmem_array_append(gaps, &answer, 1);
        wmem_array_append(peer_of(answer->to)->gaps, &answer, 1);
    }
}

/* The gap just before or after a sighting, if that is within so many seconds; or NULL. */
static const sighting_t *gap_near(wmem_array_t *list, const sighting_t *sighting, double seconds)
{
    sighting_t *const *all = (sighting_t **)wmem_array_get_raw(list);
    const int count = (int)wmem_array_get_count(list);
    int before = -1, after = count;
    while (after - before > 1) {
        const int middle = (before + after) / 2;
        if (all[middle]->frame <= sighting->frame)
            before = middle;
        else
            after = middle;
    }
    if (before >= 0 && are_within(all[before], sighting, seconds))
        return all[before];
    return after < count && are_within(all[after], sighting, seconds) ? all[after] : NULL;
}

/* The sighting which shows that the capture may lack the answer to a request, or NULL. */
static const sighting_t *excuse_for(const sighting_t *request)
{
    const peer_t *receiver = peer_of(request->to);
    if (!has_answers)
        return receiver->after_reading;
    if (request->silent_since || (!is_answer(request) && (request->original ? request->original : request)->meets_silence))
        return gap_near(receiver->gaps, request, EXCUSES_SILENCE);
    return gap_near(gaps, request, EXCUSES_LOSS);
}

/* Rule 3. The request of a copied answer may be a copy that was not recognized. */
static void note_copied_answer(sighting_t *answer)
{
    answer->is_in_doubt = is_request(answer);
    const flow_t *flow = flow_of(answer->to, answer->from, answered_type(answer->type));
    for (sighting_t *request = flow->first; request; request = request->next) {
        if (are_together(request, answer) && !request->response)
            doubt(request);
    }
}

/* A new generation counts its heartbeats from the start. */
static bool is_outdated(const sighting_t *syn)
{
    const sighting_t *newest = syn->flow->answered_generation == syn->from->generation ? syn->flow->newest_answered : NULL;
    return newest && syn->heartbeat <= newest->heartbeat && are_within(syn, newest, MAX_SKEW);
}

static void note_answer(sighting_t *answer)
{
    flow_t *flow = asking_flow(answer);
    has_answers = true;
    end_silence(flow);
    sighting_t *requests[MAX_WAITING];
    unsigned end = 0;
    for (sighting_t *each = flow->first; each && end < MAX_WAITING; each = each->next)
        requests[end++] = each;
    const unsigned first = candidates(requests, &end, answer);
    const uint64_t syn_type = answered_type(answered_type(answer->type)); /* only for an Ack */
    const bool is_prompt = end > 0 && are_together(requests[end - 1], answer);
    const bool lacks_syn_ack = syn_type != NO_TYPE && !is_prompt
        && note_sign(flow_of(answer->from, answer->to, syn_type), answer->frame);
    const bool lacks_request = end == 0 || (first == 0 && end <= flow->answers && !flow->passed_over);
    if (lacks_syn_ack || (lacks_request && seconds_between(&first_sighting->time, &answer->time) > WARM_UP))
        note_gap(answer);
    if (first < end) {
        if (first > 0)
            drop(flow, first);
        for (unsigned index = 0; index < first; index++) {
            requests[index]->passed_over_before = flow->passed_over;
            flow->passed_over = requests[index];
        }
        const sighting_t *request = requests[first];
        const bool is_repeated = answer->repeats_heartbeat && request->has_heartbeat && request->heartbeat == answer->repeated;
        answer->is_guessed = !are_together(request, answer) && !is_repeated;
        if (request->has_heartbeat && !is_outdated(request)) {
            flow->newest_answered = request;
            flow->answered_generation = request->from->generation;
        }
        link_answer(flow, requests + first, end - first, answer, lacks_syn_ack);
    } else if (end > 0) {
        doubt(requests[end - 1]);
    } else if (syn_type == NO_TYPE && !answer->original) {
        doubt_last_round(answer);
    }
}

/* Rule 3. Only a digest makes bytes unique. Without one, a copy must have the same source, and no request may wait. */
static sighting_t *find_original(const sighting_t *sighting, text_t bytes)
{
    for (unsigned back = 0; back < MIN(recent_count, MAX_BETWEEN); back++) {
        const unsigned place = (recent_count - back) % MAX_BETWEEN;
        sighting_t *other = recent[place].sighting;
        if (seconds_between(&other->time, &sighting->time) > COPIED_WITHIN)
            return NULL;
        if (other->to != sighting->to || !is_same_text(recent[place].bytes, bytes))
            continue;
        if (!sighting->has_digest && other->from != sighting->from)
            continue;
        if (is_answer(sighting) && !sighting->has_digest) {
            const flow_t *flow = flow_of(sighting->to, sighting->from, answered_type(sighting->type));
            if (flow->count > flow->answers)
                return NULL;
        }
        return other->original ? other->original : other;
    }
    return NULL;
}

static void add_to_round(sighting_t *syn)
{
    peer_t *sender = peer_of(syn->from);
    const sighting_t *first = sender->round.first;
    if (first && are_together(first, syn) && sender->round.count < MAX_WAITING) {
        sender->round.last->next_in_round = syn;
    } else {
        sender->round.first = syn;
        sender->round.count = 0;
        if (!sender->after_reading && first && first->has_heartbeat && syn->heartbeat > first->heartbeat + 1)
            sender->after_reading = syn; /* for rule 7 */
    }
    sender->round.last = syn;
    sender->round.count++;
}

static void note_request(sighting_t *request)
{
    flow_t *flow = flow_of(request->from, request->to, request->type);
    drop_answered(flow, request);
    if ((flow->first && flow->answers >= flow->count) || flow->count == MAX_WAITING)
        drop(flow, MAX(flow->answers, 1));
    request->flow = flow;
    if (request->has_heartbeat && is_outdated(request)) {
        request->is_in_doubt = true;
        if (flow->last && request->heartbeat < flow->last->heartbeat)
            return; /* rule 1 needs the Syns in their order */
    }
    *(flow->last ? &flow->last->next : &flow->first) = request;
    flow->last = request;
    flow->count++;
    if (!is_answer(request))
        add_to_round(request);
    /* the answer of a node to itself need not pass the place of the capture */
    if (request->from->generation && request->from->generation == request->to->generation)
        doubt(request);
    note_silence(request);
}

/* Notes a message in the first pass. */
static void note_message(sighting_t *sighting, text_t bytes)
{
    last_sighting = sighting;
    if (!first_sighting)
        first_sighting = sighting;
    sighting->original = sighting->is_truncated ? NULL : find_original(sighting, bytes);
    if (is_answer(sighting) && sighting->original && has_same_ends(sighting->original, sighting)) {
        note_copied_answer(sighting);
        return;
    }
    const unsigned place = ++recent_count % MAX_BETWEEN;
    wmem_free(wmem_file_scope(), (void *)recent[place].bytes.bytes);
    recent[place].sighting = sighting;
    recent[place].bytes = keep_text(bytes);
    if (is_answer(sighting))
        note_answer(sighting);
    if (is_request(sighting))
        note_request(sighting);
}

/* The message that this one is a copy of, or NULL. A node may also send one Syn twice: then both get an answer, or none. */
static const sighting_t *original_of(const sighting_t *sighting, bool is_visited)
{
    if (!sighting->original || sighting->original->is_rejected)
        return NULL;
    const bool may_be_sent_twice = !is_answer(sighting) && has_same_ends(sighting->original, sighting);
    return may_be_sent_twice && (!is_visited || sighting->response || !sighting->is_in_doubt) ? NULL : sighting->original;
}

/* Whether a request and its response are shown as a pair. Near a gap, only heartbeats can prove a late one. Either may be
 * NULL. */
static bool are_linked(const sighting_t *request, const sighting_t *response)
{
    if (!request || !response)
        return false;
    const bool is_late = seconds_between(&request->time, &response->time) > late_after();
    return !(response->is_guessed && is_late && gap_near(gaps, response, EXCUSES_LOSS));
}

/* The seconds between a request and its response if that is late; otherwise 0. */
static double lateness(const sighting_t *request, const sighting_t *response)
{
    const double seconds = are_linked(request, response) ? seconds_between(&request->time, &response->time) : 0;
    return seconds > late_after() ? seconds : 0;
}

/* The finding about a request, or NO_FINDING: outcome() and verdict() of the Lua dissector in one. */
static code_t verdict(const sighting_t *request, bool is_visited)
{
    const sighting_t *original = request->original;
    if (lateness(request, request->response) > 0)
        return CODE_LATE_RESPONSE;
    if (request->sign && !request->response && !(original && original->response))
        return CODE_RESPONSE_NOT_CAPTURED;
    if (may_be_answered(request) || (original && !has_same_ends(original, request)))
        return NO_FINDING;
    if (!are_within(request, last_sighting, late_after()) || (is_visited && request->silent_since)) {
        if (excuse_for(request))
            return CODE_RESPONSE_NOT_CAPTURED;
        return starts_after(request->to, request->frame) ? CODE_NOT_YET_SEEN : CODE_NO_RESPONSE;
    }
    return request->silent_since && !excuse_for(request) ? CODE_DESTINATION_SILENT : NO_FINDING;
}

/* The words that explain CODE_RESPONSE_NOT_CAPTURED. */
static const char *why_not_captured(wmem_allocator_t *pool, const sighting_t *request)
{
    if (request->sign)
        return wmem_strdup_printf(pool, "%s%u", request->sign, request->sign_frame);
    return wmem_strdup_printf(pool, "%s%u", has_answers ? "@LACKS_REQUEST@" : "@LACKS_ANSWERS@", excuse_for(request)->frame);
}
