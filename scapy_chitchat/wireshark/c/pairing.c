/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Works out which message answers which, and which requests went unanswered.
 *
 * A handshake is a Syn, a SynAck and an Ack. The Syn and the SynAck are *requests*; the SynAck, the Ack and a
 * BadCluster are *answers*. Nothing on the wire ties them together, and captures lose and duplicate packets, so we
 * infer the links from order, timing and heartbeats. A false warning is worse than none: whenever the evidence is
 * ambiguous, we mark the request as *in doubt*, and it gets neither a link nor a warning.
 *
 * In the first pass, note_message() keeps a *sighting* of each message and queues each request in its *flow* (one per
 * sender, receiver and message type). When a frame is displayed, verdict() says what became of its request. The rules:
 *
 * 1. Candidates. A SynAck that repeats a waiting Syn's heartbeat is for that Syn. Otherwise, timing decides.
 * 2. Links. If there are as many answers as candidates, they are linked in order. If not, all are in doubt.
 * 3. Copies. The same bytes sent to the same destination a moment later are a copy, which needs no partner of its own.
 * 4. Other addresses. A node may answer from a different address than the one that was asked.
 * 5. Indirect evidence. An Ack proves that there was a SynAck, even if the capture doesn't have it.
 * 6. Silence. A node that leaves several requests in a row unanswered is silent.
 * 7. Gaps. An answer without a request proves that the capture loses packets, which can explain missing answers nearby.
 *
 * For example:
 *
 *   frame 1   0.000 s   A → B   Syn, A's heartbeat is 7      waits in the flow (A, B, Syn)
 *   frame 2   1.000 s   A → B   Syn, A's heartbeat is 8      waits behind frame 1
 *   frame 3   1.002 s   B → A   SynAck, repeats heartbeat 8  answers frame 2, and waits in the flow (B, A, SynAck)
 *   frame 4   1.003 s   A → B   Ack                          answers frame 3, which came just before it
 *
 * Frame 1 was *passed over*, and nothing suggests that the capture lost packets, so it is reported as unanswered.
 *
 * The Lua dissector follows the same rules, and the top of lua/pairing.lua states them in full. Change both files
 * together: tests/wireshark/test_pairing.py runs each of its scenarios against both dissectors.
 */

/* Messages at most this many seconds apart count as sent together. Too low, and a nearby node's answer no longer looks
 * prompt. Too high, and more requests compete for each answer, so fewer are linked. */
#define TOGETHER @TOGETHER@

/* A copy follows its original within this many seconds and messages. Too low, and copies look like unanswered requests.
 * Too high, and a message that really was sent twice is mistaken for a copy. */
#define COPIED_WITHIN @COPIED_WITHIN@
#define MAX_BETWEEN @MAX_BETWEEN@

/* The number of requests that can wait in a flow. It bounds the work per answer; older requests can't be linked. */
#define MAX_WAITING @MAX_WAITING@

/* For this many seconds at the start, an answer may be for a request from before the capture, so it proves no gap. */
#define WARM_UP @WARM_UP@

/* How many seconds the clocks of merged captures may differ. With more skew, repeated Syns look unanswered. */
#define MAX_SKEW @MAX_SKEW@

/* The number of unanswered requests in a row that make a node silent. Too low, and ordinary packet loss is enough. */
#define SILENT_AFTER @SILENT_AFTER@

/* How many seconds away a gap can be and still explain one missing answer, or a whole silence. Higher values hide real
 * failures, and lower ones blame nodes for packets that only the capture lost. */
#define EXCUSES_LOSS @EXCUSES_LOSS@
#define EXCUSES_SILENCE @EXCUSES_SILENCE@

#define NO_TYPE UINT64_MAX

static unsigned late_after_ms = @LATE_AFTER@; /* a preference */

/* --- state --- */

/* What we remember about one message. Frame numbers start at 1, so 0 means "no frame". Unset pointers are NULL. */
typedef struct sighting {
    /* The message itself, filled in by conversation.c. */
    speaker_t *from;
    speaker_t *to;
    uint64_t type;
    uint32_t frame;
    nstime_t time;
    bool has_digest;
    bool is_truncated;
    bool has_heartbeat; /* it is a Syn, and we found the sender's own `heartbeat` in its digest */
    uint64_t heartbeat;
    bool repeats_heartbeat; /* it is a SynAck, and its digest lists the receiver with `repeated_heartbeat` */
    uint64_t repeated_heartbeat;
    wmem_array_t *restarts; /* the identities of the restarted nodes that first appear here */
    const generation_t *namesake; /* another running node that has the sender's name */

    /* What the rules have concluded. */
    struct sighting *request;
    struct sighting *response;
    struct sighting *original; /* the message that this one is a copy of */
    bool is_in_doubt; /* it may have been answered */
    bool is_guessed; /* neither timing nor a heartbeat proves that it answers its request */
    bool is_part_of_silence;
    bool is_filtered_out; /* a read filter dropped it, so the next frame has taken its number */
    uint32_t silent_since; /* the first request that its destination left unanswered, if that was silent already */
    uint32_t answer_fragment_frame; /* the first IP fragment of its answer */
    const char *evidence; /* rule 5: a phrase that is completed by `evidence_frame` */
    uint32_t evidence_frame;

    /* The linked lists that it is in. */
    struct flow *flow;
    struct sighting *next; /* flow_t.first */
    struct sighting *next_answer; /* flow_t.first_answer */
    struct sighting *next_passed_over; /* flow_t.passed_over */
    struct sighting *next_in_round; /* peer_t.round */
} sighting_t;

/* A run of unanswered requests to one generation of a node. */
typedef struct {
    sighting_t **requests;
    unsigned count;
    unsigned capacity;
    const generation_t *generation;
} silence_t;

/* What the rules know about a speaker. */
typedef struct {
    struct {
        sighting_t *first, *last;
        unsigned count;
    } round; /* the Syns of its latest gossip round */
    uint32_t last_answered_frame; /* the latest request that it has answered */
    silence_t silence; /* counts the requests from all senders */
    wmem_array_t *gaps; /* the answers to this speaker whose requests are missing */
    const sighting_t *first_syn_after_reading; /* its first Syn whose heartbeat shows that it has received something */
} peer_t;

typedef struct {
    const speaker_t *from;
    const speaker_t *to;
    uint64_t type;
} flow_key_t;

/* The requests of one type from one speaker to another. An answered request stays in the queue until its burst of
 * answers is over, because one more answer can still change the links. */
typedef struct flow {
    flow_key_t key;
    sighting_t *first, *last; /* the queue of requests, oldest first */
    unsigned request_count;
    sighting_t *first_answer, *last_answer; /* the current burst of answers, for the requests at the front */
    unsigned answer_count;
    sighting_t *passed_over; /* the requests that this burst skipped, newest first */
    const sighting_t *newest_answered; /* the answered Syn with the highest heartbeat */
    const generation_t *answered_generation; /* the sender of that Syn */
    silence_t silence; /* counts only this flow's requests */
} flow_t;

static wmem_map_t *flows; /* flow_key_t → flow_t */
static wmem_map_t *peers; /* speaker_t → peer_t */
static wmem_array_t *gaps; /* all answers that prove a gap, in frame order */
static sighting_t *first_sighting, *last_sighting;
static sighting_t *last_of_ended_frames; /* `last_sighting` as it was when the previous frame ended */
static bool capture_has_answers;

/* A ring buffer of the latest messages, for finding copies. The newest is at `recent_count % MAX_BETWEEN`. */
static struct {
    sighting_t *sighting;
    text_t bytes;
} recent[MAX_BETWEEN];
static unsigned recent_count;

static unsigned hash_flow_key(const void *key)
{
    return wmem_strong_hash((const uint8_t *)key, sizeof(flow_key_t));
}

static gboolean is_same_flow_key(const void *left, const void *right)
{
    return memcmp(left, right, sizeof(flow_key_t)) == 0;
}

static void forget_sightings(void)
{
    flows = wmem_map_new(wmem_file_scope(), hash_flow_key, is_same_flow_key);
    memset(recent, 0, sizeof recent);
    recent_count = 0;
    peers = wmem_map_new(wmem_file_scope(), g_direct_hash, g_direct_equal);
    gaps = wmem_array_new(wmem_file_scope(), sizeof(sighting_t *));
    capture_has_answers = false;
    first_sighting = last_sighting = last_of_ended_frames = NULL;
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
    const flow_key_t key = { from, to, type };
    flow_t *flow = (flow_t *)wmem_map_lookup(flows, &key);
    if (!flow) {
        flow = wmem_new0(wmem_file_scope(), flow_t);
        flow->key = key;
        wmem_map_insert(flows, &flow->key, flow);
    }
    return flow;
}

/* --- message types and times --- */

/* Returns the type of the request that a message of this type answers, or NO_TYPE. */
static uint64_t answered_type(uint64_t type)
{
    for (size_t index = 0; index < array_length(ANSWERS); index++) {
        if (ANSWERS[index].answer == type)
            return ANSWERS[index].request;
    }
    return NO_TYPE;
}

static bool is_request(const sighting_t *sighting)
{
    for (size_t index = 0; index < array_length(ANSWERS); index++) {
        if (ANSWERS[index].request == sighting->type)
            return true;
    }
    return false;
}

static bool is_answer(const sighting_t *sighting)
{
    return answered_type(sighting->type) != NO_TYPE;
}

static bool is_syn(const sighting_t *sighting)
{
    return sighting->type == TYPE_SYN;
}

static bool is_ack(uint64_t type)
{
    return answered_type(type) == TYPE_SYN_ACK;
}

/* Returns the flow that runs the opposite way to an answer, where its request normally waits. */
static flow_t *opposite_flow(const sighting_t *answer)
{
    return flow_of(answer->to, answer->from, answered_type(answer->type));
}

static bool has_same_ends(const sighting_t *one, const sighting_t *other)
{
    return one->from == other->from && one->to == other->to;
}

static double seconds_between(const sighting_t *earlier, const sighting_t *later)
{
    nstime_t delta;
    nstime_delta(&delta, &later->time, &earlier->time);
    return nstime_to_sec(&delta);
}

static bool are_together(const sighting_t *earlier, const sighting_t *later)
{
    return seconds_between(earlier, later) <= TOGETHER;
}

static bool are_within(const sighting_t *one, const sighting_t *other, double seconds)
{
    const double delta = seconds_between(one, other);
    return -seconds <= delta && delta <= seconds;
}

static double late_after(void)
{
    return late_after_ms / 1000.0;
}

/* --- the queues of a flow --- */

static void enqueue_request(flow_t *flow, sighting_t *request)
{
    if (flow->last)
        flow->last->next = request;
    else
        flow->first = request;
    flow->last = request;
    flow->request_count++;
}

static void enqueue_answer(flow_t *flow, sighting_t *answer)
{
    if (flow->last_answer)
        flow->last_answer->next_answer = answer;
    else
        flow->first_answer = answer;
    flow->last_answer = answer;
    flow->answer_count++;
}

/* Removes the oldest `count` requests, which makes their links final, and ends the current burst of answers. */
static void retire_requests(flow_t *flow, unsigned count)
{
    for (unsigned retired = 0; retired < count && flow->first; retired++) {
        flow->first = flow->first->next;
        flow->request_count--;
    }
    if (!flow->first)
        flow->last = NULL;
    flow->first_answer = flow->last_answer = flow->passed_over = NULL;
    flow->answer_count = 0;
}

/* A pause ends a burst of answers. Each answer in it has then used up one request. */
static void end_burst_after_pause(flow_t *flow, const sighting_t *now)
{
    if (flow->last_answer && !are_together(flow->last_answer, now))
        retire_requests(flow, flow->answer_count);
}

static void end_silence(flow_t *flow)
{
    flow->silence.count = 0;
    peer_of(flow->key.to)->silence.count = 0;
}

static bool may_be_answered(const sighting_t *request)
{
    return request->response || request->is_in_doubt;
}

static void mark_in_doubt(sighting_t *request)
{
    request->is_in_doubt = true;
    end_silence(request->flow);
    if (request->original)
        mark_in_doubt(request->original);
}

/* --- rule 1: candidates --- */

/* A snapshot of a flow's queue, sorted out for one answer:
 *
 *   [0, first)     too old, so the answer passes over them
 *   [first, end)   the candidates
 *   [end, ...)     too new: their heartbeat is higher than the one that the answer repeats
 */
typedef struct {
    sighting_t *requests[MAX_WAITING];
    unsigned first;
    unsigned end;
} candidates_t;

static bool repeats_heartbeat_of(const sighting_t *answer, const sighting_t *request)
{
    return answer->repeats_heartbeat && request->has_heartbeat && request->heartbeat == answer->repeated_heartbeat;
}

static bool is_too_new(const sighting_t *request, const sighting_t *answer)
{
    return answer->repeats_heartbeat && request->heartbeat > answer->repeated_heartbeat;
}

/* Judges by timing whether an answer can be for `request`. `newest` is the newest request that isn't too new. */
static bool is_too_old(const sighting_t *request, const sighting_t *newest, const sighting_t *answer)
{
    if (are_together(request, answer))
        return false;
    /* An older Syn may have been sent before any node was listening at that address. */
    if (is_syn(newest) && (answer->repeats_heartbeat || are_together(newest, answer)))
        return true;
    /* A node reads its socket in order, so it won't go back to a request from before one that it has answered. */
    return request->frame < peer_of(answer->from)->last_answered_frame;
}

static void find_candidates(const flow_t *flow, const sighting_t *answer, candidates_t *found)
{
    sighting_t **requests = found->requests;
    unsigned end = 0;
    for (sighting_t *request = flow->first; request && end < MAX_WAITING; request = request->next)
        requests[end++] = request;
    while (end > 0 && is_too_new(requests[end - 1], answer))
        end--;

    unsigned first = end;
    while (first > 0 && repeats_heartbeat_of(answer, requests[first - 1]))
        first--;
    const bool heartbeat_matches = first < end;
    if (!heartbeat_matches) {
        while (first > 0 && !is_too_old(requests[first - 1], requests[end - 1], answer))
            first--;
    }
    found->first = first;
    found->end = end;
}

/* Moves the requests that are too old from the queue to the flow's `passed_over` list. */
static void pass_over_old_requests(flow_t *flow, const candidates_t *candidates)
{
    if (candidates->first == 0)
        return;
    retire_requests(flow, candidates->first);
    for (unsigned index = 0; index < candidates->first; index++) {
        candidates->requests[index]->next_passed_over = flow->passed_over;
        flow->passed_over = candidates->requests[index];
    }
}

/* --- rule 2: links --- */

/* Whether there is exactly one answer per request. Requests left over at the end don't count if they are copies. */
static bool counts_match(const flow_t *flow, sighting_t *const *requests, unsigned count)
{
    if (flow->answer_count > count)
        return false;
    for (unsigned index = flow->answer_count; index < count; index++) {
        if (!requests[index]->original)
            return false;
    }
    return true;
}

static void link_in_order(const flow_t *flow, sighting_t *const *requests, unsigned count)
{
    sighting_t *answer = flow->first_answer;
    for (unsigned index = 0; index < count; index++) {
        sighting_t *request = requests[index];
        request->response = answer; /* NULL once the answers have run out */
        if (request->original)
            mark_in_doubt(request);
        if (answer) {
            answer->request = request;
            answer = answer->next_answer;
        }
    }
}

static void unlink_all(const flow_t *flow, sighting_t *const *requests, unsigned count)
{
    for (unsigned index = 0; index < count; index++) {
        requests[index]->response = NULL;
        mark_in_doubt(requests[index]);
    }
    for (sighting_t *answer = flow->first_answer; answer; answer = answer->next_answer)
        answer->request = NULL;
}

/* Adds an answer to the current burst, and redoes all of the burst's links. With two Syns, for example, the first
 * SynAck leaves both in doubt, and the second one then links both. */
static void link_answer(flow_t *flow, const candidates_t *candidates, sighting_t *answer, bool may_link)
{
    sighting_t *const *requests = candidates->requests + candidates->first;
    const unsigned count = candidates->end - candidates->first;

    enqueue_answer(flow, answer);
    if (may_link && counts_match(flow, requests, count))
        link_in_order(flow, requests, count);
    else
        unlink_all(flow, requests, count);

    /* A surplus answer must be for one of the requests that we thought were too old. */
    if (flow->answer_count > count && flow->passed_over) {
        mark_in_doubt(flow->passed_over);
        flow->passed_over = flow->passed_over->next_passed_over;
    }
    if (flow->answer_count > MAX_WAITING)
        retire_requests(flow, count);
}

/* --- rule 3: copies --- */

static bool has_unanswered_request(const flow_t *flow)
{
    return flow->request_count > flow->answer_count;
}

/* Returns the message that this one is a copy of, or NULL.
 *
 * Only a digest makes a message's bytes unique. Without one (two empty Acks, say), the source has to match as well, and
 * the message must not be the answer that another request is waiting for. */
static sighting_t *find_original(const sighting_t *sighting, text_t bytes)
{
    for (unsigned age = 0; age < MIN(recent_count, MAX_BETWEEN); age++) {
        const unsigned slot = (recent_count - age) % MAX_BETWEEN;
        sighting_t *earlier = recent[slot].sighting;
        if (seconds_between(earlier, sighting) > COPIED_WITHIN)
            return NULL;
        if (earlier->to != sighting->to || !is_same_text(recent[slot].bytes, bytes))
            continue;
        if (!sighting->has_digest) {
            if (earlier->from != sighting->from)
                continue;
            if (is_answer(sighting) && has_unanswered_request(opposite_flow(sighting)))
                return NULL;
        }
        return earlier->original ? earlier->original : earlier;
    }
    return NULL;
}

static void remember_bytes(sighting_t *sighting, text_t bytes)
{
    recent_count++;
    const unsigned slot = recent_count % MAX_BETWEEN;
    wmem_free(wmem_file_scope(), (void *)recent[slot].bytes.bytes);
    recent[slot].sighting = sighting;
    recent[slot].bytes = keep_text(bytes);
}

/* If an answer was captured twice, its request may have been too, without our recognizing that copy. */
static void note_copied_answer(sighting_t *answer)
{
    answer->is_in_doubt = is_request(answer);
    for (sighting_t *request = opposite_flow(answer)->first; request; request = request->next) {
        if (are_together(request, answer) && !request->response)
            mark_in_doubt(request);
    }
}

/* Whether a Syn is no newer than one that was already answered. Merged captures repeat Syns like this. */
static bool is_outdated(const sighting_t *syn)
{
    const sighting_t *answered = syn->flow->newest_answered;
    if (!syn->has_heartbeat || !answered)
        return false;
    if (syn->flow->answered_generation != syn->from->generation)
        return false; /* heartbeats start again after a restart */
    return syn->heartbeat <= answered->heartbeat && are_within(syn, answered, MAX_SKEW);
}

/* --- rule 4: other addresses --- */

/* Returns the flow in which an answer's request should be waiting. If nothing was sent to the answer's source address,
 * we try the address that its sender advertises. */
static flow_t *select_request_flow(const sighting_t *answer)
{
    flow_t *flow = opposite_flow(answer);
    end_burst_after_pause(flow, answer);
    const generation_t *sender = answer->from->generation;
    if (flow->first || !sender || answer->original)
        return flow;
    flow = flow_of(answer->to, sender->speaker, answered_type(answer->type));
    end_burst_after_pause(flow, answer);
    return flow;
}

/* An answer came from an address that wasn't asked. It may be for any Syn of the receiver's latest round, unless we
 * know the nodes at both addresses. */
static void mark_round_in_doubt(const sighting_t *answer)
{
    for (sighting_t *syn = peer_of(answer->to)->round.first; syn; syn = syn->next_in_round) {
        const bool are_both_known = answer->from->generation && syn->to->generation;
        if (!are_both_known)
            mark_in_doubt(syn);
    }
}

static void start_round(peer_t *sender, sighting_t *syn)
{
    /* For rule 7: a round adds only one to the heartbeat, so a bigger jump means that the node has received
     * messages. */
    const sighting_t *previous = sender->round.first;
    const bool has_jumped = previous && previous->has_heartbeat && syn->heartbeat > previous->heartbeat + 1;
    if (has_jumped && !sender->first_syn_after_reading)
        sender->first_syn_after_reading = syn;
    sender->round.first = syn;
    sender->round.count = 0;
}

static void add_to_round(sighting_t *syn)
{
    peer_t *sender = peer_of(syn->from);
    const bool is_same_round = sender->round.first && are_together(sender->round.first, syn);
    if (is_same_round && sender->round.count < MAX_WAITING)
        sender->round.last->next_in_round = syn;
    else
        start_round(sender, syn);
    sender->round.last = syn;
    sender->round.count++;
}

/* --- rule 5: indirect evidence --- */

static bool is_awaiting_answer(const flow_t *flow)
{
    return flow->last && !may_be_answered(flow->last);
}

/* Treats the Ack in `ack_frame` as evidence that the flow's latest requests were answered. The flow must be awaiting an
 * answer. */
static void note_evidence(const flow_t *flow, uint32_t ack_frame)
{
    const uint32_t fragment_frame = flow->last->answer_fragment_frame;
    for (sighting_t *request = flow->first; request; request = request->next) {
        if (!are_together(request, flow->last) || may_be_answered(request))
            continue;
        if (fragment_frame) {
            request->evidence = "its first fragment is in frame ";
            request->evidence_frame = fragment_frame;
        } else {
            request->evidence = "the Ack for it is in frame ";
            request->evidence_frame = ack_frame;
        }
        mark_in_doubt(request);
    }
}

/* Credits an Ack to the unanswered Syns of its sender, if any. Returns true if the capture has no trace of their
 * SynAck, not even a fragment. */
static bool infer_missing_syn_ack(const sighting_t *ack)
{
    const flow_t *syns = flow_of(ack->from, ack->to, TYPE_SYN);
    if (!is_awaiting_answer(syns))
        return false;
    note_evidence(syns, ack->frame);
    return !syns->last->answer_fragment_frame;
}

/* Notes the first IP fragment of a message. A SynAck's first fragment isn't evidence by itself, because only the Ack
 * shows that the other fragments arrived. */
static void note_fragment(const speaker_t *from, const speaker_t *to, uint64_t type, uint32_t frame)
{
    const uint64_t request_type = answered_type(type);
    if (request_type == NO_TYPE)
        return;
    capture_has_answers = true;
    const flow_t *flow = flow_of(to, from, request_type);
    if (is_awaiting_answer(flow) && !flow->last->answer_fragment_frame)
        flow->last->answer_fragment_frame = frame;
    if (!is_ack(type))
        return;
    if (!is_awaiting_answer(flow))
        flow = flow_of(from, to, TYPE_SYN); /* the SynAck may be missing too */
    if (is_awaiting_answer(flow))
        note_evidence(flow, frame);
}

/* --- rule 6: silence --- */

static void extend_silence(silence_t *silence, sighting_t *request)
{
    if (silence->generation != request->to->generation) { /* a restarted node gets a clean slate */
        silence->generation = request->to->generation;
        silence->count = 0;
    }
    if (silence->count < MAX_WAITING) /* after that, each request replaces the last one */
        silence->count++;
    if (silence->count > silence->capacity) {
        silence->capacity = 2 * silence->count;
        const size_t size = silence->capacity * sizeof(sighting_t *);
        silence->requests = (sighting_t **)wmem_realloc(wmem_file_scope(), silence->requests, size);
    }
    silence->requests[silence->count - 1] = request;
}

/* Counts one more unanswered request. Returns the frame since which its destination has been silent, or 0. */
static uint32_t count_unanswered(silence_t *silence, sighting_t *request)
{
    extend_silence(silence, request);
    const sighting_t *oldest = silence->requests[0];
    if (silence->count < SILENT_AFTER || seconds_between(oldest, request) <= late_after())
        return 0;
    for (unsigned index = 0; index < silence->count; index++)
        silence->requests[index]->is_part_of_silence = true;
    return oldest->frame;
}

static void note_silence(sighting_t *request)
{
    if (request->original) {
        if (has_same_ends(request->original, request))
            request->silent_since = request->original->silent_since;
        return;
    }
    if (request->is_in_doubt)
        return;
    const uint32_t silent_to_everybody = count_unanswered(&peer_of(request->to)->silence, request);
    const uint32_t silent_to_sender = count_unanswered(&request->flow->silence, request);
    request->silent_since = silent_to_everybody ? silent_to_everybody : silent_to_sender;
}

/* --- rule 7: gaps --- */

/* Whether an answer proves that the capture missed its request. */
static bool is_request_missing(const flow_t *flow, const candidates_t *candidates, const sighting_t *answer)
{
    if (seconds_between(first_sighting, answer) <= WARM_UP)
        return false;
    if (candidates->end == 0)
        return true;
    const bool has_older_requests = candidates->first > 0 || flow->passed_over;
    const bool are_all_answered = candidates->end <= flow->answer_count;
    return are_all_answered && !has_older_requests;
}

static void note_gap(const sighting_t *answer)
{
    if (answer->original)
        return;
    wmem_array_append(gaps, &answer, 1);
    wmem_array_append(peer_of(answer->to)->gaps, &answer, 1);
}

/* Returns the gap just before or after a sighting if it is at most `seconds` away, or else NULL. */
static const sighting_t *gap_near(wmem_array_t *list, const sighting_t *sighting, double seconds)
{
    sighting_t *const *sorted = (sighting_t **)wmem_array_get_raw(list);
    const int count = (int)wmem_array_get_count(list);
    int before = -1;
    int after = count;
    while (after - before > 1) { /* binary search */
        const int middle = (before + after) / 2;
        if (sorted[middle]->frame <= sighting->frame)
            before = middle;
        else
            after = middle;
    }
    if (before >= 0 && are_within(sorted[before], sighting, seconds))
        return sorted[before];
    if (after < count && are_within(sorted[after], sighting, seconds))
        return sorted[after];
    return NULL;
}

/* Whether a request went to a silent node. That includes the Syns that began the silence, but not such SynAcks: the
 * capture may just have lost their Acks, which leaves no evidence. */
static bool went_to_silent_node(const sighting_t *request)
{
    if (request->silent_since)
        return true;
    const sighting_t *original = request->original ? request->original : request;
    return is_syn(request) && original->is_part_of_silence;
}

/* Returns a message that suggests that the capture lost the answer to a request, or NULL. */
static const sighting_t *sign_of_capture_loss(const sighting_t *request)
{
    const peer_t *receiver = peer_of(request->to);
    if (!capture_has_answers)
        return receiver->first_syn_after_reading;
    /* Random loss doesn't explain a whole silence. That takes a gap close by, in the silent node's own messages. */
    if (went_to_silent_node(request))
        return gap_near(receiver->gaps, request, EXCUSES_SILENCE);
    return gap_near(gaps, request, EXCUSES_LOSS);
}

/* --- the first pass --- */

/* Notes what we learn from knowing that `request` is the oldest candidate for `answer`. */
static void note_oldest_candidate(flow_t *flow, const sighting_t *request, sighting_t *answer)
{
    answer->is_guessed = !are_together(request, answer) && !repeats_heartbeat_of(answer, request);
    if (request->has_heartbeat && !is_outdated(request)) {
        flow->newest_answered = request;
        flow->answered_generation = request->from->generation;
    }
    peer_t *responder = peer_of(answer->from);
    responder->last_answered_frame = MAX(responder->last_answered_frame, request->frame);
}

static void note_answer(sighting_t *answer)
{
    flow_t *flow = select_request_flow(answer);
    capture_has_answers = true;
    end_silence(flow);

    candidates_t candidates;
    find_candidates(flow, answer, &candidates);
    sighting_t *newest = candidates.end > 0 ? candidates.requests[candidates.end - 1] : NULL;

    /* An Ack that doesn't directly follow a SynAck may be answering one that the capture lost. */
    const bool is_prompt = newest && are_together(newest, answer);
    bool is_syn_ack_missing = false;
    if (is_ack(answer->type) && !is_prompt)
        is_syn_ack_missing = infer_missing_syn_ack(answer);
    if (is_syn_ack_missing || is_request_missing(flow, &candidates, answer))
        note_gap(answer);

    if (candidates.first < candidates.end) {
        pass_over_old_requests(flow, &candidates);
        note_oldest_candidate(flow, candidates.requests[candidates.first], answer);
        link_answer(flow, &candidates, answer, !is_syn_ack_missing);
    } else if (newest) {
        mark_in_doubt(newest); /* it looks too old, but nothing else explains the answer */
    } else if (!is_ack(answer->type) && !answer->original) {
        mark_round_in_doubt(answer);
    }
}

static void note_request(sighting_t *request)
{
    flow_t *flow = flow_of(request->from, request->to, request->type);
    request->flow = flow;
    end_burst_after_pause(flow, request);
    const bool are_all_answered = flow->first && !has_unanswered_request(flow);
    if (are_all_answered || flow->request_count == MAX_WAITING)
        retire_requests(flow, MAX(flow->answer_count, 1));

    if (is_outdated(request)) {
        request->is_in_doubt = true;
        if (flow->last && request->heartbeat < flow->last->heartbeat)
            return; /* rule 1 needs the queue to be sorted by heartbeat */
    }
    enqueue_request(flow, request);
    if (is_syn(request))
        add_to_round(request);

    /* A node's answer to itself may never pass the point of capture. */
    const generation_t *sender = request->from->generation;
    if (sender && sender == request->to->generation)
        mark_in_doubt(request);
    note_silence(request);
}

/* Applies the rules to a new message. Call it once per message, in the first pass. */
static void note_message(sighting_t *sighting, text_t bytes)
{
    last_sighting = sighting;
    if (!first_sighting)
        first_sighting = sighting;

    if (!sighting->is_truncated)
        sighting->original = find_original(sighting, bytes);
    const bool is_exact_copy = sighting->original && has_same_ends(sighting->original, sighting);
    if (is_exact_copy && is_answer(sighting)) {
        note_copied_answer(sighting);
        return;
    }
    remember_bytes(sighting, bytes);

    if (is_answer(sighting))
        note_answer(sighting);
    if (is_request(sighting))
        note_request(sighting);
}

/* Call this after each frame of the first pass. Wireshark doesn't tell us when a read filter drops a frame, but it
 * reuses the number for the next one. */
static void end_frame(uint32_t frame)
{
    if (last_of_ended_frames && last_of_ended_frames->frame == frame)
        last_of_ended_frames->is_filtered_out = true;
    last_of_ended_frames = last_sighting;
}

/* --- results; `is_visited` means that the first pass is over --- */

/* Returns the message that this one should be shown as a copy of, or NULL. */
static const sighting_t *original_of(const sighting_t *sighting, bool is_visited)
{
    const sighting_t *original = sighting->original;
    if (!original || original->is_filtered_out)
        return NULL;
    if (is_answer(sighting) || !has_same_ends(original, sighting))
        return original;
    /* A node can really send the same Syn twice. Then both get an answer, or neither does, whereas a copy ends up in
     * doubt. */
    const bool had_to_share_answer = is_visited && sighting->is_in_doubt && !sighting->response;
    return had_to_share_answer ? original : NULL;
}

/* Whether a request and its response should be shown as a pair. Either may be NULL. */
static bool are_linked(const sighting_t *request, const sighting_t *response)
{
    if (!request || !response)
        return false;
    const bool is_late = seconds_between(request, response) > late_after();
    if (!is_late || !response->is_guessed)
        return true;
    /* Near a gap, what looks like a late answer may be a prompt answer to a request that wasn't captured. */
    return !gap_near(gaps, response, EXCUSES_LOSS);
}

/* Returns the response time in seconds if the response was late, or else 0. */
static double lateness(const sighting_t *request, const sighting_t *response)
{
    if (!are_linked(request, response))
        return 0;
    const double seconds = seconds_between(request, response);
    return seconds > late_after() ? seconds : 0;
}

/* Returns the finding for a request of whose answer there is no trace, or NO_FINDING. */
static code_t verdict_without_answer(const sighting_t *request, bool is_visited)
{
    const bool is_overdue = !are_within(request, last_sighting, late_after());
    const bool stayed_silent = is_visited && request->silent_since;
    if (!is_overdue && !stayed_silent) { /* the answer may still come */
        if (request->silent_since && !sign_of_capture_loss(request))
            return CODE_DESTINATION_SILENT;
        return NO_FINDING;
    }
    if (sign_of_capture_loss(request))
        return CODE_RESPONSE_NOT_CAPTURED;
    if (starts_after(request->to, request->frame))
        return CODE_NOT_YET_SEEN;
    return CODE_NO_RESPONSE;
}

/* Returns the finding to report for a request, or NO_FINDING. */
static code_t verdict(const sighting_t *request, bool is_visited)
{
    if (lateness(request, request->response) > 0)
        return CODE_LATE_RESPONSE;
    const sighting_t *original = request->original;
    const bool has_response = request->response || (original && original->response);
    if (request->evidence && !has_response)
        return CODE_RESPONSE_NOT_CAPTURED;
    const bool is_copy_from_other_address = original && !has_same_ends(original, request);
    if (may_be_answered(request) || is_copy_from_other_address)
        return NO_FINDING;
    return verdict_without_answer(request, is_visited);
}

/* Returns the explanation for CODE_RESPONSE_NOT_CAPTURED. */
static const char *why_not_captured(wmem_allocator_t *pool, const sighting_t *request)
{
    if (request->evidence)
        return wmem_strdup_printf(pool, "%s%u", request->evidence, request->evidence_frame);
    const char *reason = capture_has_answers ? "@LACKS_REQUEST@" : "@LACKS_ANSWERS@";
    return wmem_strdup_printf(pool, "%s%u", reason, sign_of_capture_loss(request)->frame);
}
