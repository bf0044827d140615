/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * The data that pairing.c works on: what we remember about each message, and the queues in which requests wait.
 *
 * A handshake is a Syn, a SynAck and an Ack. The Syn and the SynAck are *requests*; the SynAck, the Ack and a
 * BadCluster are *answers*. We keep a *sighting* of each message, and queue each request in its *flow* (one per sender,
 * receiver and message type). Answers that arrive in quick succession form a *burst*. An answered request stays in the
 * queue until the burst is over, because one more answer can still change the links.
 *
 * Here is a flow with four Syns, after two SynAcks have arrived that were too late for Syn 1:
 *
 *   burst.skipped       Syn 1
 *   the queue           Syn 2      Syn 3      Syn 4      `request_count` is 3
 *   the burst           SynAck     SynAck                `burst.count` is 2
 *
 * When the burst ends, Syn 4 is all that is left.
 */

/* Messages at most this many seconds apart count as sent together. Too low, and a nearby node's answer no longer looks
 * prompt. Too high, and more requests compete for each answer, so fewer are linked. */
#define BURST_WINDOW @BURST_WINDOW@

/* The number of requests that can wait in a flow. It bounds the work per answer; older requests can't be linked. */
#define MAX_WAITING @MAX_WAITING@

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
    uint32_t order; /* its position among all sightings, since the frames that a read filter drops share a number */
    nstime_t time;
    bool has_digest;
    bool is_truncated;
    bool has_heartbeat; /* it is a Syn, and we found the sender's own `heartbeat` in its digest */
    uint64_t heartbeat;
    bool echoes_heartbeat; /* it is a SynAck, and its digest lists the receiver with `echoed_heartbeat` */
    uint64_t echoed_heartbeat;
    wmem_array_t *restarts; /* the identities of the restarted nodes that first appear here */
    const generation_t *namesake; /* another running node that has the sender's name */

    /* What the rules in pairing.c have concluded. */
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
    struct sighting *next_answer; /* burst_t.first */
    struct sighting *next_skipped; /* burst_t.skipped */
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
    uint32_t last_answered_order; /* the `order` of the latest request that it has answered */
    silence_t silence; /* counts the requests from all senders */
    wmem_array_t *gaps; /* the answers to this speaker whose requests are missing */
    const sighting_t *first_syn_after_receiving; /* its first Syn whose heartbeat shows that it received a message */
} peer_t;

typedef struct {
    const speaker_t *from;
    const speaker_t *to;
    uint64_t type;
} flow_key_t;

/* Answers in quick succession. They are for the requests at the front of their flow's queue. */
typedef struct {
    sighting_t *first, *last;
    unsigned count;
    sighting_t *skipped; /* the requests that were too old for these answers, newest first */
} burst_t;

/* The requests of one type from one speaker to another. */
typedef struct flow {
    flow_key_t key;
    sighting_t *first, *last; /* the queue of requests, oldest first */
    unsigned request_count;
    burst_t burst;
    const sighting_t *newest_answered; /* the answered Syn with the highest heartbeat */
    const generation_t *answered_generation; /* the sender of that Syn */
    silence_t silence; /* counts only this flow's requests */
} flow_t;

static wmem_map_t *flows; /* flow_key_t → flow_t */
static wmem_map_t *peers; /* speaker_t → peer_t */

static unsigned hash_flow_key(const void *key)
{
    return wmem_strong_hash((const uint8_t *)key, sizeof(flow_key_t));
}

static gboolean is_same_flow_key(const void *left, const void *right)
{
    return memcmp(left, right, sizeof(flow_key_t)) == 0;
}

static void forget_flows(void)
{
    flows = wmem_map_new(wmem_file_scope(), hash_flow_key, is_same_flow_key);
    peers = wmem_map_new(wmem_file_scope(), g_direct_hash, g_direct_equal);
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
    return seconds_between(earlier, later) <= BURST_WINDOW;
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
    if (flow->burst.last)
        flow->burst.last->next_answer = answer;
    else
        flow->burst.first = answer;
    flow->burst.last = answer;
    flow->burst.count++;
}

static bool has_unanswered_request(const flow_t *flow)
{
    return flow->request_count > flow->burst.count;
}

/* Removes the oldest `count` requests from the queue, so that no later answer can be linked to them. */
static void drop_oldest_requests(flow_t *flow, unsigned count)
{
    for (unsigned dropped = 0; dropped < count && flow->first; dropped++) {
        flow->first = flow->first->next;
        flow->request_count--;
    }
    if (!flow->first)
        flow->last = NULL;
}

static void clear_burst(flow_t *flow)
{
    flow->burst = (burst_t){ .count = 0 };
}

/* Ends the current burst, in which each answer has used up one request. */
static void end_burst(flow_t *flow)
{
    drop_oldest_requests(flow, flow->burst.count);
    clear_burst(flow);
}

static void end_burst_after_pause(flow_t *flow, const sighting_t *now)
{
    if (flow->burst.last && !are_together(flow->burst.last, now))
        end_burst(flow);
}

/* Prepares the queue for one more request. */
static void make_room_for_request(flow_t *flow, const sighting_t *request)
{
    end_burst_after_pause(flow, request);
    const bool are_all_answered = flow->first && !has_unanswered_request(flow);
    const bool is_full = flow->request_count == MAX_WAITING;
    if (are_all_answered || (is_full && flow->burst.count > 0))
        end_burst(flow);
    else if (is_full)
        drop_oldest_requests(flow, 1);
}
