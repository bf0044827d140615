/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Works out which message answers which. Read flows.c first, for the terms and the data.
 *
 * Nothing on the wire ties a request to its answer, and captures lose and duplicate packets, so we infer the links from
 * order, timing and heartbeats. A false warning is worse than none: whenever the evidence is ambiguous, we mark the
 * request as *in doubt*, and it is never reported as unanswered.
 *
 * In the first pass, note_message() applies these rules to each message. Each has its own section below. When a frame
 * is displayed, verdicts.c turns the results into findings.
 *
 * 1. Candidates. A SynAck that echoes a waiting Syn's heartbeat is for that Syn. Otherwise, timing decides.
 * 2. Links. If a burst has as many answers as candidates, they are linked in order. If not, all are in doubt.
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
 *   frame 3   1.002 s   B → A   SynAck, echoes heartbeat 8   answers frame 2, and waits in the flow (B, A, SynAck)
 *   frame 4   1.003 s   A → B   Ack                          answers frame 3, which came just before it
 *
 * Frame 1 was *skipped*, and nothing suggests that the capture lost packets, so it is reported as unanswered.
 *
 * lua/pairing/pairing.lua implements the same rules, with the same numbers and terms. Change both files together:
 * tests/wireshark/test_pairing.py runs each of its scenarios against both dissectors. They also share the values of
 * their constants, which are in wireshark/shared_constants.py.
 */

/* A copy follows its original within this many seconds and messages. Too low, and copies look like unanswered requests.
 * Too high, and a message that really was sent twice is mistaken for a copy. */
#define COPIED_WITHIN @COPIED_WITHIN@
#define COPY_LOOKBACK @COPY_LOOKBACK@

/* For this many seconds at the start, an answer may be for a request from before the capture, so it proves no gap. */
#define WARM_UP @WARM_UP@

/* How many seconds the clocks of merged captures may differ. With more skew, repeated Syns look unanswered. */
#define MAX_SKEW @MAX_SKEW@

/* The number of unanswered requests in a row that make a node silent. Too low, and ordinary packet loss is enough. */
#define SILENT_AFTER @SILENT_AFTER@

/* --- state --- */

static wmem_array_t *gaps; /* all answers that prove a gap, in frame order */
static sighting_t *first_sighting, *last_sighting;
static sighting_t *last_of_ended_frames; /* `last_sighting` as it was when the previous frame ended */
static bool capture_has_answers;

/* A ring buffer of the latest messages, for finding copies. The newest is at `recent_count % COPY_LOOKBACK`. */
static struct {
    sighting_t *sighting;
    text_t bytes;
} recent[COPY_LOOKBACK];
static unsigned recent_count;

static void forget_sightings(void)
{
    forget_flows();
    memset(recent, 0, sizeof recent);
    recent_count = 0;
    gaps = wmem_array_new(wmem_file_scope(), sizeof(sighting_t *));
    capture_has_answers = false;
    first_sighting = last_sighting = last_of_ended_frames = NULL;
}

/* --- doubt --- */

static void end_silence(flow_t *flow)
{
    flow->silence.count = 0;
    peer_of(flow->key.to)->silence.count = 0;
}

static bool may_be_answered(const sighting_t *request)
{
    return request->response || request->is_in_doubt;
}

/* Notes that a request may have been answered. The same then goes for its original, and its destination no longer
 * counts as silent. */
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
 *   [0, first)     too old, so the answer skips them
 *   [first, end)   the candidates
 *   [end, ...)     too new: their heartbeat is higher than the one that the answer echoes
 */
typedef struct {
    sighting_t *requests[MAX_WAITING];
    unsigned first;
    unsigned end;
} candidates_t;

static bool echoes_heartbeat_of(const sighting_t *answer, const sighting_t *request)
{
    return answer->echoes_heartbeat && request->has_heartbeat && request->heartbeat == answer->echoed_heartbeat;
}

static bool is_too_new(const sighting_t *request, const sighting_t *answer)
{
    return answer->echoes_heartbeat && request->heartbeat > answer->echoed_heartbeat;
}

/* Judges by timing whether an answer can be for `request`. `newest` is the newest request that isn't too new. */
static bool is_too_old(const sighting_t *request, const sighting_t *newest, const sighting_t *answer)
{
    if (are_together(request, answer))
        return false;
    /* An older Syn may have been sent before any node was listening at that address. */
    if (is_syn(newest) && (answer->echoes_heartbeat || are_together(newest, answer)))
        return true;
    /* A node reads its socket in order, so it won't go back to a request from before one that it has answered. */
    return request->order < peer_of(answer->from)->last_answered_order;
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
    while (first > 0 && echoes_heartbeat_of(answer, requests[first - 1]))
        first--;
    const bool heartbeat_matches = first < end;
    if (!heartbeat_matches) {
        while (first > 0 && !is_too_old(requests[first - 1], requests[end - 1], answer))
            first--;
    }
    found->first = first;
    found->end = end;
}

/* Returns the newest request that isn't too new, even if it is too old. Returns NULL if there is none. */
static sighting_t *newest_possible_request(const candidates_t *candidates)
{
    return candidates->end > 0 ? candidates->requests[candidates->end - 1] : NULL;
}

/* Moves the requests that are too old out of the queue, and starts a new burst that has skipped them. */
static void skip_old_requests(flow_t *flow, const candidates_t *candidates)
{
    if (candidates->first == 0)
        return;
    drop_oldest_requests(flow, candidates->first);
    clear_burst(flow);
    for (unsigned index = 0; index < candidates->first; index++) {
        candidates->requests[index]->next_skipped = flow->burst.skipped;
        flow->burst.skipped = candidates->requests[index];
    }
}

/* --- rule 2: links --- */

/* Whether there is exactly one answer per request. Requests left over at the end don't count if they are copies. */
static bool answers_add_up(const flow_t *flow, sighting_t *const *requests, unsigned count)
{
    if (flow->burst.count > count)
        return false;
    for (unsigned index = flow->burst.count; index < count; index++) {
        if (!requests[index]->original)
            return false;
    }
    return true;
}

static void link_in_order(const flow_t *flow, sighting_t *const *requests, unsigned count)
{
    sighting_t *answer = flow->burst.first;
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
    for (sighting_t *answer = flow->burst.first; answer; answer = answer->next_answer)
        answer->request = NULL;
}

/* Adds an answer to the current burst, and redoes all of the burst's links. With two Syns, for example, the first
 * SynAck leaves both in doubt, and the second one then links both. */
static void link_answer(flow_t *flow, const candidates_t *candidates, sighting_t *answer, bool may_link)
{
    sighting_t *const *requests = candidates->requests + candidates->first;
    const unsigned count = candidates->end - candidates->first;

    enqueue_answer(flow, answer);
    if (may_link && answers_add_up(flow, requests, count))
        link_in_order(flow, requests, count);
    else
        unlink_all(flow, requests, count);

    /* A surplus answer may be for one of the requests that we thought were too old. */
    if (flow->burst.count > count && flow->burst.skipped) {
        mark_in_doubt(flow->burst.skipped);
        flow->burst.skipped = flow->burst.skipped->next_skipped;
    }
    /* An endless burst would make each answer slower than the last. */
    if (flow->burst.count > MAX_WAITING) {
        drop_oldest_requests(flow, count);
        clear_burst(flow);
    }
}

/* --- rule 3: copies --- */

/* Returns the message that this one is a copy of, or NULL.
 *
 * Only a digest makes a message's bytes unique. Without one (two empty Acks, say), the source has to match as well, and
 * the message must not be the answer that another request is waiting for. */
static sighting_t *find_original(const sighting_t *sighting, text_t bytes)
{
    for (unsigned age = 0; age < MIN(recent_count, COPY_LOOKBACK); age++) {
        const unsigned slot = (recent_count - age) % COPY_LOOKBACK;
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
    const unsigned slot = recent_count % COPY_LOOKBACK;
    wmem_free(wmem_file_scope(), (void *)recent[slot].bytes.bytes);
    recent[slot].sighting = sighting;
    recent[slot].bytes = keep_text(bytes);
}

/* If an answer was captured twice, its request may have been too, without our recognizing that copy. */
static void note_copied_answer(sighting_t *answer)
{
    /* A SynAck is a request too. Its copy never joins a flow, so mark_in_doubt() can't be used on it. */
    if (is_request(answer))
        answer->is_in_doubt = true;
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
    if (syn->flow->answered_generation != syn->from->owner)
        return false; /* heartbeats start again after a restart */
    return syn->heartbeat <= answered->heartbeat && are_within(syn, answered, MAX_SKEW);
}

/* --- rule 4: other addresses --- */

/* Returns the flow in which an answer's request should be waiting. If nothing is waiting at the answer's source
 * address, we try the address that its sender advertises. A copy doesn't get that second chance. */
static flow_t *select_request_flow(const sighting_t *answer)
{
    flow_t *flow = opposite_flow(answer);
    end_burst_after_pause(flow, answer);
    const generation_t *sender = answer->from->owner;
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
        const bool are_both_known = answer->from->owner && syn->to->owner;
        if (!are_both_known)
            mark_in_doubt(syn);
    }
}

/* Rule 7: a round adds only one to a node's heartbeat, so a bigger jump shows that it has received messages. We keep
 * the first such Syn for verdicts.c. */
static void note_heartbeat_jump(peer_t *sender, const sighting_t *previous_syn, const sighting_t *syn)
{
    const bool has_jumped = previous_syn->has_heartbeat && syn->heartbeat > previous_syn->heartbeat + 1;
    if (has_jumped && !sender->first_syn_after_receiving)
        sender->first_syn_after_receiving = syn;
}

static void start_round(peer_t *sender, sighting_t *syn)
{
    if (sender->round.first)
        note_heartbeat_jump(sender, sender->round.first, syn);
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

/* An Ack's first fragment vouches for the SynAck or, if the capture missed that as well, for the Syn. */
static void note_ack_fragment(const speaker_t *initiator, const speaker_t *responder, uint32_t frame)
{
    const flow_t *syn_acks = flow_of(responder, initiator, TYPE_SYN_ACK);
    if (is_awaiting_answer(syn_acks)) {
        note_evidence(syn_acks, frame);
        return;
    }
    const flow_t *syns = flow_of(initiator, responder, TYPE_SYN);
    if (is_awaiting_answer(syns))
        note_evidence(syns, frame);
}

/* Notes the first IP fragment of a message. A SynAck's first fragment isn't evidence by itself, because only the Ack
 * shows that the other fragments arrived. */
static void note_fragment(const speaker_t *from, const speaker_t *to, uint64_t type, uint32_t frame)
{
    const uint64_t request_type = answered_type(type);
    if (request_type == NO_TYPE)
        return;
    capture_has_answers = true;
    const flow_t *requests = flow_of(to, from, request_type);
    if (is_awaiting_answer(requests) && !requests->last->answer_fragment_frame)
        requests->last->answer_fragment_frame = frame;
    if (is_ack(type))
        note_ack_fragment(from, to, frame);
}

/* --- rule 6: silence --- */

static void extend_silence(silence_t *silence, sighting_t *request)
{
    if (silence->generation != request->to->owner) { /* a restarted node gets a clean slate */
        silence->generation = request->to->owner;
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

/* Whether an answer proves that the capture missed its request. The answer must not be in the burst yet. */
static bool is_request_missing(const flow_t *flow, const candidates_t *candidates, const sighting_t *answer)
{
    if (seconds_between(first_sighting, answer) <= WARM_UP)
        return false;
    if (candidates->end == 0)
        return true;
    const bool has_older_requests = candidates->first > 0 || flow->burst.skipped;
    const bool are_all_answered = candidates->end <= flow->burst.count;
    return are_all_answered && !has_older_requests;
}

static void note_gap(const sighting_t *answer)
{
    if (answer->original)
        return;
    wmem_array_append(gaps, &answer, 1);
    wmem_array_append(peer_of(answer->to)->gaps, &answer, 1);
}

/* --- the first pass --- */

/* Notes what we learn from knowing that `request` is the oldest candidate for `answer`. */
static void note_oldest_candidate(flow_t *flow, const sighting_t *request, sighting_t *answer)
{
    answer->is_guessed = !are_together(request, answer) && !echoes_heartbeat_of(answer, request);
    if (request->has_heartbeat && !is_outdated(request)) {
        flow->newest_answered = request;
        flow->answered_generation = request->from->owner;
    }
    peer_t *responder = peer_of(answer->from);
    responder->last_answered_order = MAX(responder->last_answered_order, request->order);
}

/* Rules 1, 2 and 4: links an answer to one of its candidates, or else marks whatever it might be for as in doubt. */
static void assign_answer(flow_t *flow, const candidates_t *candidates, sighting_t *answer, bool may_link)
{
    sighting_t *newest = newest_possible_request(candidates);
    if (candidates->first < candidates->end) {
        skip_old_requests(flow, candidates); /* `candidates` is a copy of the queue, so its indexes stay valid */
        note_oldest_candidate(flow, candidates->requests[candidates->first], answer);
        link_answer(flow, candidates, answer, may_link);
    } else if (newest) {
        mark_in_doubt(newest); /* it looks too old, but nothing else explains the answer */
    } else if (!is_ack(answer->type) && !answer->original) {
        mark_round_in_doubt(answer);
    }
}

static void note_answer(sighting_t *answer)
{
    flow_t *flow = select_request_flow(answer);
    capture_has_answers = true;
    end_silence(flow);

    candidates_t candidates;
    find_candidates(flow, answer, &candidates);

    /* Rule 5: an Ack that doesn't directly follow a SynAck may be answering one that the capture lost. */
    const sighting_t *newest = newest_possible_request(&candidates);
    const bool is_prompt = newest && are_together(newest, answer);
    bool is_syn_ack_missing = false;
    if (is_ack(answer->type) && !is_prompt)
        is_syn_ack_missing = infer_missing_syn_ack(answer);

    /* Rule 7 has to see the flow before the answer changes it. */
    if (is_syn_ack_missing || is_request_missing(flow, &candidates, answer))
        note_gap(answer);

    assign_answer(flow, &candidates, answer, !is_syn_ack_missing);
}

static void note_request(sighting_t *request)
{
    flow_t *flow = flow_of(request->from, request->to, request->type);
    request->flow = flow;
    make_room_for_request(flow, request);

    if (is_outdated(request)) { /* rule 3 */
        request->is_in_doubt = true; /* not mark_in_doubt(), because an old Syn must not end a silence */
        if (flow->last && request->heartbeat < flow->last->heartbeat)
            return; /* rule 1 needs the queue to be sorted by heartbeat */
    }
    enqueue_request(flow, request);
    if (is_syn(request))
        add_to_round(request);

    /* A node's answer to itself may never pass the point of capture. */
    const generation_t *sender = request->from->owner;
    if (sender && sender == request->to->owner)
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
