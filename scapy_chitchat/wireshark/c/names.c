/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Works out which node is at each address, and notices when nodes restart.
 *
 * A message doesn't say who sent it. But each Syn and SynAck has a digest, which lists every node that the sender
 * knows, including itself, with an address and a heartbeat. So the job is to pick out the sender's own entry.
 *
 * A *speaker* is an IP address and port. A *generation* is one run of a node, from start to exit. A speaker's *owner*
 * is the generation that we believe is there. Owners change, so each speaker keeps a *history* of them. The rules:
 *
 * 1. The sender is the entry that advertises the packet's source address. If none does (behind NAT, say), it is the
 *    only
 *    entry whose heartbeat has increased in every digest, since a node increases its own before sending each one.
 * 2. Until an address sends something, its owner is the latest generation that other nodes list there.
 * 3. An address loses its owner whenever another node may have taken it over. No name is better than a wrong one.
 * 4. What an answer reveals about its sender also applies back to the time of the request.
 * 5. An address from which two generations send in turn never has an owner.
 *
 * For example, 10.0.0.1:7280 sends a Syn that lists alice at 10.0.0.1:7280 and bob at 10.0.0.2:7280. The source is
 * alice (rule 1), and 10.0.0.2:7280 is bob (rule 2). If a later digest lists bob with a higher generation ID, he has
 * restarted.
 *
 * All of this happens in the first pass. checks.c calls intern_generation() for each digest entry, and conversation.c
 * then calls identify_sender(). The Lua dissector follows the same rules, which the top of lua/names.lua states in
 * full.
 */

/* The memory limit for generations, nodes and digests, because hostile digests can invent any number of nodes. Nodes
 * that appear after it is reached get no name. */
#define MAX_KEPT (256 * 1024 * 1024)

/* An address that is quiet for more seconds than this may have changed hands. Too low, and truncated captures lose
 * names between ordinary gossip rounds. Too high, and a replacement node inherits the old name. */
#define LONGEST_PAUSE @LONGEST_PAUSE@

/* How many seconds a node may take to start. If it is missing for longer, requests to it count as unanswered. */
#define LONGEST_START @LONGEST_START@

/* Generation IDs from this value up are assumed to be timestamps. */
#define EARLIEST_TIME @EARLIEST_TIME@

/* The number of restarts to report per message. */
#define MAX_RESTARTS @MAX_NAMED@

#define NO_INDEX (-1)

/* The fields that identify a generation on the wire. */
typedef struct {
    text_t node_id;
    uint64_t generation_id;
    text_t ip;
    uint64_t port;
} identity_t;

typedef struct speaker speaker_t;

/* One run of a node. */
typedef struct {
    identity_t identity;
    speaker_t *speaker; /* the address that it advertises; NULL only for `untracked_generation` */
    uint64_t own_heartbeat; /* its highest heartbeat in a digest from that address */
    uint32_t last_sent; /* the last frame in which it sent a digest, or 0 */
    uint32_t succeeded_in; /* the first frame that lists a successor at another address, or 0 */
    const text_t *cluster; /* the cluster in which it was last listed, or NULL */
    struct node *node; /* its node in that cluster, or NULL */
} generation_t;

/* A node ID within a cluster, across all of its generations. */
typedef struct node {
    identity_t key; /* see node_key() */
    uint64_t latest_generation_id;
    uint32_t latest_since; /* the frame in which that generation first appeared */
    const generation_t *last_sender;
} node_t;

/* One entry of a digest. */
typedef struct {
    generation_t *generation;
    uint64_t heartbeat, max_version;
} entry_t;

typedef struct {
    unsigned count;
    entry_t *entries;
} digest_t;

/* A value that changes over time, as a linked list with the newest value first. */
typedef struct history {
    struct history *previous;
    uint32_t frame; /* the value applies from this frame on */
    const void *value;
} history_t;

typedef struct {
    uint8_t ip[16];
    uint32_t size;
    uint32_t port;
} endpoint_t;

struct speaker {
    endpoint_t endpoint;
    generation_t *generation; /* the current owner, or NULL */
    history_t *generations; /* of generation_t */
    history_t *clusters; /* of text_t: the cluster IDs in its Syns */
    bool ignores_hearsay; /* rule 2 no longer applies, so only its own digests can give it an owner */

    /* The times of the first and last messages that mentioned it before it had an owner. */
    bool is_mentioned;
    double unknown_since, unknown_until;

    /* Rule 1: the entries whose heartbeat has increased in every digest so far. */
    digest_t candidates;

    /* Rule 5: the last two different generations that sent from here, or NULL. */
    const generation_t *sender, *previous_sender;
    bool is_shared;

    /* The last message with a digest that it sent. */
    text_t last_bytes;
    nstime_t last_time;
    digest_t digest; /* empty unless the whole digest was read */
    int own_index; /* the sender's entry in the digest, or NO_INDEX */
    uint32_t resumed_in; /* if the message was truncated and followed a pause, its frame or its request's; or else 0 */

    wmem_map_t *resets; /* generation_t → the version of the last reset that it received; may be NULL */
};

/* --- the tables of generations, speakers and nodes --- */

static wmem_map_t *generations; /* identity_t → generation_t */
static wmem_map_t *speakers; /* endpoint_t → speaker_t */
static wmem_map_t *nodes; /* node_key() → node_t */
static generation_t untracked_generation; /* stands in for all new generations once MAX_KEPT is reached */
static size_t bytes_kept;

static const digest_t EMPTY_DIGEST = { 0, NULL };

static unsigned hash_identity(const void *key)
{
    const identity_t *identity = (const identity_t *)key;
    unsigned hash = wmem_strong_hash(identity->node_id.bytes, identity->node_id.size);
    hash = 31 * hash + wmem_strong_hash((const uint8_t *)&identity->generation_id, sizeof identity->generation_id);
    return 31 * hash + wmem_strong_hash(identity->ip.bytes, identity->ip.size) + (unsigned)identity->port;
}

static bool is_same_text(text_t left, text_t right)
{
    return left.size == right.size && memcmp(left.bytes, right.bytes, left.size) == 0;
}

static gboolean is_same_identity(const void *left, const void *right)
{
    const identity_t *one = (const identity_t *)left, *other = (const identity_t *)right;
    return one->generation_id == other->generation_id && one->port == other->port && is_same_text(one->ip, other->ip)
        && is_same_text(one->node_id, other->node_id);
}

static unsigned hash_endpoint(const void *place)
{
    return wmem_strong_hash((const uint8_t *)place, sizeof(endpoint_t));
}

static gboolean is_same_endpoint(const void *left, const void *right)
{
    return memcmp(left, right, sizeof(endpoint_t)) == 0;
}

static void forget_names(void)
{
    generations = wmem_map_new(wmem_file_scope(), hash_identity, is_same_identity);
    speakers = wmem_map_new(wmem_file_scope(), hash_endpoint, is_same_endpoint);
    nodes = wmem_map_new(wmem_file_scope(), hash_identity, is_same_identity);
    bytes_kept = 0;
}

/* Returns the speaker for an address and port, creating it if necessary. */
static speaker_t *speaker_at(const uint8_t *ip, unsigned size, unsigned port)
{
    endpoint_t endpoint = { .size = MIN(size, sizeof endpoint.ip), .port = port };
    if (endpoint.size > 0)
        memcpy(endpoint.ip, ip, endpoint.size);
    speaker_t *speaker = (speaker_t *)wmem_map_lookup(speakers, &endpoint);
    if (!speaker) {
        speaker = wmem_new0(wmem_file_scope(), speaker_t);
        speaker->endpoint = endpoint;
        wmem_map_insert(speakers, &speaker->endpoint, speaker);
    }
    return speaker;
}

static speaker_t *speaker_of(const address *address, uint32_t port)
{
    return speaker_at((const uint8_t *)address->data, (unsigned)address->len, port);
}

/* Returns a NUL-terminated copy that lives until the capture file is closed. */
static text_t keep_text(text_t text)
{
    uint8_t *bytes = (uint8_t *)wmem_alloc0(wmem_file_scope(), text.size + 1);
    return (text_t){ (const uint8_t *)memcpy(bytes, text.bytes, text.size), text.size };
}

/* Copies a digest so that it outlives its packet. The copy is empty if it would exceed MAX_KEPT. */
static digest_t keep_digest(const digest_t *digest)
{
    const size_t size = digest->count * sizeof(entry_t);
    if (size == 0 || bytes_kept + size > MAX_KEPT)
        return EMPTY_DIGEST;
    bytes_kept += size;
    return (digest_t){ digest->count, (entry_t *)wmem_memdup(wmem_file_scope(), digest->entries, size) };
}

static void free_digest(const digest_t *digest)
{
    bytes_kept -= digest->count * sizeof(entry_t);
    wmem_free(wmem_file_scope(), digest->entries);
}

/* --- histories --- */

/* Records that `value` applies from `frame` on. If the newest record isn't older than that, it is overwritten. */
static void record_value(history_t **history, const void *value, uint32_t frame)
{
    history_t *newest = *history;
    if (newest && newest->frame >= frame) {
        newest->value = value;
        return;
    }
    if (newest && newest->value == value)
        return;
    history_t *record = wmem_new(wmem_file_scope(), history_t);
    *record = (history_t){ .previous = newest, .frame = frame, .value = value };
    *history = record;
}

/* Returns the value at a frame, or NULL. Frames from before the first record get the first value. */
static const void *value_at(const history_t *history, uint32_t frame)
{
    if (!history)
        return NULL;
    while (history->previous && history->frame > frame)
        history = history->previous;
    return history->value;
}

static const text_t *name_at(const speaker_t *speaker, uint32_t frame)
{
    const generation_t *generation = value_at(speaker->generations, frame);
    return generation ? &generation->identity.node_id : NULL;
}

static void set_cluster(speaker_t *speaker, text_t cluster, uint32_t frame)
{
    const text_t *current = speaker->clusters ? speaker->clusters->value : NULL;
    if (current && is_same_text(*current, cluster))
        return;
    const text_t copy = keep_text(cluster);
    record_value(&speaker->clusters, wmem_memdup(wmem_file_scope(), &copy, sizeof copy), frame);
}

/* Notes that a message mentions an address, so that starts_after() knows how long it went without an owner. */
static void note_mention(speaker_t *speaker, const message_t *message)
{
    if (speaker->generations)
        return;
    speaker->unknown_until = nstime_to_sec(&message->pinfo->abs_ts);
    if (!speaker->is_mentioned)
        speaker->unknown_since = speaker->unknown_until;
    speaker->is_mentioned = true;
}

/* Whether the first node at an address was still starting up at `frame`. */
static bool starts_after(const speaker_t *speaker, uint32_t frame)
{
    const history_t *oldest = speaker->generations;
    if (!oldest)
        return false;
    while (oldest->previous)
        oldest = oldest->previous;
    const double seconds_unknown = speaker->unknown_until - speaker->unknown_since;
    return oldest->frame > frame && seconds_unknown <= LONGEST_START;
}

/* --- rules 2 to 4: gaining and losing an owner --- */

static void set_owner(speaker_t *speaker, generation_t *generation, uint32_t frame)
{
    speaker->generation = generation;
    record_value(&speaker->generations, generation, frame);
}

static bool is_younger(const generation_t *generation, const generation_t *other)
{
    return generation->identity.generation_id > other->identity.generation_id;
}

static bool is_same_node(const generation_t *generation, const generation_t *other)
{
    return is_same_text(generation->identity.node_id, other->identity.node_id);
}

/* Whether is_younger() is meaningful. Different nodes' generation IDs can only be compared if they are timestamps. */
static bool are_comparable(const generation_t *generation, const generation_t *other)
{
    if (is_same_node(generation, other))
        return true;
    return MIN(generation->identity.generation_id, other->identity.generation_id) >= EARLIEST_TIME;
}

static void clear_owner(speaker_t *speaker, uint32_t frame)
{
    set_owner(speaker, NULL, frame);
    speaker->ignores_hearsay = true;
    speaker->last_bytes.size = 0; /* so that its next digest is examined even if it is a repeat */
}

/* Rules 2 and 3: some digest lists a new generation at the speaker's address. */
static void note_hearsay(generation_t *generation, speaker_t *speaker, const message_t *message)
{
    note_mention(speaker, message);
    const generation_t *owner = speaker->generation;
    if (owner && are_comparable(generation, owner) && !is_younger(generation, owner))
        return; /* a predecessor that the cluster still remembers */

    const bool is_latest = !owner || are_comparable(generation, owner);
    /* The part that wasn't captured might list an even later generation at this address. */
    const bool is_fully_captured = tvb_reported_length(message->tvb) <= tvb_captured_length(message->tvb);
    if (is_latest && is_fully_captured && !speaker->ignores_hearsay)
        set_owner(speaker, generation, message->pinfo->num);
    else if (owner && !is_same_node(owner, generation))
        clear_owner(speaker, message->pinfo->num);
}

/* Rule 3: `speaker` has answered a Syn from `rejected` with BadCluster. Its owner wouldn't reject its own cluster. */
static void note_rejection(speaker_t *speaker, const speaker_t *rejected, uint32_t frame)
{
    const text_t *cluster = value_at(speaker->clusters, frame);
    if (!cluster && speaker->generation)
        cluster = speaker->generation->cluster;
    const text_t *rejected_cluster = value_at(rejected->clusters, frame);
    const bool rejects_own_cluster = cluster && rejected_cluster && is_same_text(*cluster, *rejected_cluster);
    if (!cluster || rejects_own_cluster) {
        clear_owner(speaker, frame);
        record_value(&speaker->clusters, NULL, frame);
    }
}

/* Rule 4: whoever sent an answer was already there when the request arrived. */
static void backdate_to_request(speaker_t *speaker, uint32_t answer_frame, uint32_t request_frame)
{
    if (speaker->generations && speaker->generations->frame > request_frame)
        speaker->generations->frame = request_frame;
    if (speaker->resumed_in == answer_frame)
        speaker->resumed_in = request_frame;
}

/* Returns the one generation_t for an identity, so that generations can be compared by pointer. */
static generation_t *intern_generation(const message_t *message, const identity_t *identity)
{
    generation_t *generation = (generation_t *)wmem_map_lookup(generations, identity);
    if (generation)
        return generation;
    if (bytes_kept > MAX_KEPT)
        return &untracked_generation;

    bytes_kept += sizeof(generation_t) + sizeof(speaker_t) + identity->node_id.size;
    generation = wmem_new0(wmem_file_scope(), generation_t);
    generation->speaker = speaker_at(identity->ip.bytes, identity->ip.size, (unsigned)identity->port);
    /* The identity's strings point into the packet, so swap them for copies that last. */
    generation->identity = *identity;
    generation->identity.node_id = keep_text(identity->node_id);
    generation->identity.ip.bytes = generation->speaker->endpoint.ip;
    wmem_map_insert(generations, &generation->identity, generation);
    note_hearsay(generation, generation->speaker, message);
    return generation;
}

/* --- rules 1 and 5: finding the sender in a digest --- */

/* How strongly a digest suggests that an entry with the source address is the sender, weakest first. */
typedef enum { NOT_LISTED, LISTED, SENT_LAST_TIME, HEARTBEAT_INCREASED } rank_t;

typedef struct {
    int index; /* NO_INDEX if there is no such entry, or if there is a tie */
    rank_t rank;
} ranked_entry_t;

static rank_t rank_of(const speaker_t *speaker, const entry_t *entry)
{
    if (entry->heartbeat > entry->generation->own_heartbeat)
        return HEARTBEAT_INCREASED;
    if (entry->generation == speaker->sender)
        return SENT_LAST_TIME;
    return LISTED;
}

/* Picks the likeliest sender among the entries that advertise the speaker's address, and updates their `own_heartbeat`.
 * There can be several, because a digest still lists the generations that used the address before. */
static ranked_entry_t match_by_address(const speaker_t *speaker, const digest_t *digest)
{
    ranked_entry_t best = { NO_INDEX, NOT_LISTED };
    bool is_tied = false;
    for (int index = 0; index < (int)digest->count; index++) {
        const entry_t *entry = &digest->entries[index];
        generation_t *generation = entry->generation;
        if (generation->speaker != speaker)
            continue;
        const rank_t rank = rank_of(speaker, entry);
        if (rank > best.rank) {
            best = (ranked_entry_t){ index, rank };
            is_tied = false;
        } else if (rank == best.rank) {
            const generation_t *rival = digest->entries[best.index].generation;
            if (!are_comparable(generation, rival))
                is_tied = true;
            if (is_younger(generation, rival))
                best.index = index;
        }
        generation->own_heartbeat = MAX(generation->own_heartbeat, entry->heartbeat);
    }
    if (is_tied)
        best.index = NO_INDEX;
    return best;
}

/* Narrows the speaker's candidates down to the entries whose heartbeat has increased again. Returns the index of the
 * sender's entry once only one is left, or else NO_INDEX. */
static int match_by_heartbeat(const message_t *message, speaker_t *speaker, const digest_t *digest)
{
    const digest_t previous = speaker->candidates;
    wmem_map_t *previous_entries = wmem_map_new(message->pinfo->pool, g_direct_hash, g_direct_equal);
    for (unsigned index = 0; index < previous.count; index++)
        wmem_map_insert(previous_entries, previous.entries[index].generation, &previous.entries[index]);

    const bool is_only_entry = digest->count == 1; /* a node always lists itself */
    const bool must_increase = previous.count > 0 && !is_only_entry;
    digest_t remaining = { 0, wmem_alloc_array(message->pinfo->pool, entry_t, digest->count) };
    int last_index = NO_INDEX;
    for (unsigned index = 0; index < digest->count; index++) {
        const entry_t *entry = &digest->entries[index];
        if (entry->generation == &untracked_generation)
            continue;
        if (entry->heartbeat < entry->generation->own_heartbeat)
            continue; /* a node is never out of date about itself */
        const entry_t *earlier = (const entry_t *)wmem_map_lookup(previous_entries, entry->generation);
        const bool has_increased = earlier && entry->heartbeat > earlier->heartbeat;
        if (must_increase && !has_increased)
            continue;
        remaining.entries[remaining.count++] = *entry;
        last_index = (int)index;
    }
    free_digest(&previous);
    speaker->candidates = keep_digest(&remaining);

    const bool is_conclusive = must_increase || is_only_entry;
    return is_conclusive && remaining.count == 1 ? last_index : NO_INDEX;
}

/* Rule 5: notices when a sender comes back after another one has used its address. */
static void track_alternation(speaker_t *speaker, const generation_t *sender)
{
    if (sender == speaker->sender)
        return;
    if (sender == speaker->previous_sender)
        speaker->is_shared = true;
    speaker->previous_sender = speaker->sender;
    speaker->sender = sender;
}

/* Applies rules 1 and 5. Returns the index of the sender's entry in a digest, or NO_INDEX. */
static int match_sender(const message_t *message, speaker_t *speaker, const digest_t *digest, bool is_truncated)
{
    if (digest->count == 0)
        return NO_INDEX;
    const ranked_entry_t best = match_by_address(speaker, digest);
    int index = best.index;
    if (is_truncated && best.rank != HEARTBEAT_INCREASED)
        index = NO_INDEX; /* a better entry may be in the missing part */
    if (best.rank == NOT_LISTED && message->error == NO_FINDING)
        index = match_by_heartbeat(message, speaker, digest);

    if (index != NO_INDEX)
        track_alternation(speaker, digest->entries[index].generation);
    if (speaker->is_shared) {
        speaker->generations = NULL;
        speaker->generation = NULL;
        return NO_INDEX;
    }
    return index;
}

static bool has_truncated_digest(const message_t *message)
{
    return message->error == CODE_CUT && !is_complete(message, LIST_DIGEST);
}

/* Whether this is the speaker's first digest, or its first after a pause. */
static bool follows_pause(const message_t *message, const speaker_t *speaker)
{
    if (!speaker->last_bytes.bytes)
        return true;
    nstime_t pause;
    nstime_delta(&pause, &message->pinfo->abs_ts, &speaker->last_time);
    return nstime_to_sec(&pause) > LONGEST_PAUSE;
}

/* Sets or clears a speaker's owner from a digest that it sent. `resumes`: the digest is truncated and follows a
 * pause. */
static void update_owner(const message_t *message, speaker_t *speaker, const digest_t *digest, bool resumes)
{
    const uint32_t frame = message->pinfo->num;
    const bool is_truncated = has_truncated_digest(message);
    speaker->own_index = match_sender(message, speaker, digest, is_truncated);
    if (speaker->own_index != NO_INDEX) {
        speaker->ignores_hearsay = true;
        set_owner(speaker, digest->entries[speaker->own_index].generation, frame);
    } else if (is_truncated && speaker->resumed_in) {
        /* After a pause, the owner's heartbeat has to increase twice. Once isn't enough, because a new node at the
         * address repeats the old node's last heartbeat. */
        clear_owner(speaker, speaker->resumed_in);
    } else if (resumes) {
        clear_owner(speaker, frame);
    } else if (speaker->generation && message->error == NO_FINDING) {
        clear_owner(speaker, frame); /* even the complete digest doesn't confirm the owner */
    }
    speaker->resumed_in = resumes ? frame : 0;
}

static void remember_digest(const message_t *message, speaker_t *speaker, const digest_t *digest, text_t bytes)
{
    wmem_free(wmem_file_scope(), (void *)speaker->last_bytes.bytes);
    speaker->last_bytes = (text_t){ wmem_memdup(wmem_file_scope(), bytes.bytes, bytes.size), bytes.size };
    free_digest(&speaker->digest);
    speaker->digest = is_complete(message, LIST_DIGEST) ? keep_digest(digest) : EMPTY_DIGEST;
}

/* Learns from a digest who is at `speaker`, the source of the message. Returns the sender's own entry, or NULL. */
static const entry_t *identify_sender(const message_t *message, speaker_t *speaker, const digest_t *digest)
{
    const bool is_truncated = has_truncated_digest(message);
    if (digest->count == 0 && !is_truncated)
        return NULL;
    const bool resumes = is_truncated && follows_pause(message, speaker);
    speaker->last_time = message->pinfo->abs_ts;

    /* A node sends the same Syn to several peers in each round. Only the first one tells us anything. */
    const text_t bytes = captured_bytes(message);
    const bool is_repeat = speaker->last_bytes.bytes && is_same_text(speaker->last_bytes, bytes);
    if (resumes || !is_repeat) {
        update_owner(message, speaker, digest, resumes);
        remember_digest(message, speaker, digest, bytes);
    }
    if (speaker->own_index == NO_INDEX || (unsigned)speaker->own_index >= digest->count)
        return NULL;
    return &digest->entries[speaker->own_index];
}

/* --- restarts and duplicate node IDs --- */

/* Nodes are looked up by node ID and cluster. Packing those into an identity_t lets us reuse its hash functions. */
static identity_t node_key(text_t node_id, text_t cluster)
{
    const uint64_t cluster_hash = wmem_strong_hash(cluster.bytes, cluster.size);
    return (identity_t){ .node_id = node_id, .generation_id = cluster_hash, .ip = cluster };
}

/* Returns a generation's node in its cluster, creating it if necessary. Returns NULL once MAX_KEPT is reached. */
static node_t *intern_node(const generation_t *generation, uint32_t frame)
{
    const identity_t key = node_key(generation->identity.node_id, *generation->cluster);
    node_t *node = (node_t *)wmem_map_lookup(nodes, &key);
    if (node || bytes_kept > MAX_KEPT)
        return node;
    bytes_kept += sizeof *node;
    node = wmem_new(wmem_file_scope(), node_t);
    *node = (node_t){ .key = key, .latest_generation_id = generation->identity.generation_id, .latest_since = frame };
    wmem_map_insert(nodes, &node->key, node);
    return node;
}

/* Whether a generation replaces its node's latest one. A lower generation ID normally belongs to an old run that others
 * still remember. But if that generation is the sender, the node has restarted with its clock set back. */
static bool supersedes_latest(const generation_t *generation, const generation_t *sender)
{
    const uint64_t latest_id = generation->node->latest_generation_id;
    if (generation == sender)
        return generation->identity.generation_id != latest_id;
    return generation->identity.generation_id > latest_id;
}

static void add_restart(wmem_array_t **restarts, const identity_t *identity)
{
    if (!*restarts)
        *restarts = wmem_array_new(wmem_file_scope(), sizeof(identity_t));
    if (wmem_array_get_count(*restarts) < MAX_RESTARTS)
        wmem_array_append(*restarts, identity, 1);
}

/* Assigns a digest's generations to their nodes. Returns the identities of those that reveal a restart, or NULL. */
static wmem_array_t *note_restarts(
    const digest_t *digest, const text_t *cluster, uint32_t frame, const generation_t *sender)
{
    wmem_array_t *restarts = NULL;
    for (unsigned index = 0; index < digest->count; index++) {
        generation_t *generation = digest->entries[index].generation;
        const bool is_known = generation->cluster && is_same_text(*generation->cluster, *cluster);
        if (is_known || generation == &untracked_generation)
            continue;
        generation->cluster = cluster;
        node_t *node = intern_node(generation, frame);
        generation->node = node;
        if (!node || !supersedes_latest(generation, sender))
            continue;
        /* Generations that first appear in the same frame aren't a restart that we witnessed. */
        if (node->latest_since < frame)
            add_restart(&restarts, &generation->identity);
        node->latest_generation_id = generation->identity.generation_id;
        node->latest_since = frame;
    }
    return restarts;
}

/* Notes that a generation has sent a digest. If another generation with the same node ID has sent from another address
 * since this one last did, both must be running. Returns that other generation, or NULL. */
static const generation_t *note_sender(generation_t *generation, uint32_t frame)
{
    const bool has_sent_before = generation->last_sent != 0;
    generation->last_sent = frame;
    node_t *node = generation->node;
    if (!node)
        return NULL;
    const generation_t *other = node->last_sender;
    node->last_sender = generation;
    if (has_sent_before && other && other->speaker != generation->speaker)
        return other;
    return NULL;
}

/* --- resets --- */

/* Returns a map from each generation to its first entry in a digest. */
static wmem_map_t *entries_by_generation(const message_t *message, const digest_t *digest)
{
    wmem_map_t *entries = wmem_map_new(message->pinfo->pool, g_direct_hash, g_direct_equal);
    for (unsigned index = digest->count; index-- > 0;) /* backwards, so that the first entry wins */
        wmem_map_insert(entries, digest->entries[index].generation, &digest->entries[index]);
    return entries;
}

/* Notes that `receiver` was told to discard a generation's keys. `entries` is its last digest, by generation. Returns
 * true if it has nothing to discard, either because it has no such keys or because it has had this reset before. */
static bool note_reset(speaker_t *receiver, wmem_map_t *entries, const identity_t *identity, uint64_t gc_version)
{
    const generation_t *generation = (const generation_t *)wmem_map_lookup(generations, identity);
    const entry_t *entry = (const entry_t *)wmem_map_lookup(entries, generation);
    if (!entry)
        return receiver->digest.count > 0; /* without a digest, we can't tell what it has */
    if (!receiver->resets)
        receiver->resets = wmem_map_new(wmem_file_scope(), g_direct_hash, g_direct_equal);
    void *version = GSIZE_TO_POINTER(gc_version);
    void *previous_version = wmem_map_insert(receiver->resets, entry->generation, version);
    return previous_version == version || entry->max_version == 0;
}
