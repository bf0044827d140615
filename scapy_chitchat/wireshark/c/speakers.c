/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * What we remember about the addresses and nodes in a capture. names.c and restarts.c fill it in.
 *
 * A *speaker* is an IP address and port. A *generation* is one run of a node, from start to exit. A speaker's *owner*
 * is the generation that we believe is there. Owners change, and Wireshark can display any frame at any time, so each
 * speaker keeps a *history* of them.
 */

/* The memory limit for generations, nodes and digests, because hostile digests can invent any number of nodes. Nodes
 * that appear after it is reached get no name. */
#define MAX_KEPT (256 * 1024 * 1024)

/* How many seconds a node may take to start. If it is missing for longer, requests to it count as unanswered. */
#define LONGEST_START @LONGEST_START@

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
    uint32_t sent_order; /* the `order` of that sighting (flows.c), or 0 */
    bool has_refused; /* its address has rejected a Syn */
    uint32_t refused_after; /* its `sent_order` when that first happened */
    uint32_t first_order; /* the `order` of the first digest that listed it in any cluster */
    bool was_announced; /* it sent that digest itself */
    bool is_marked; /* we have reported it as a restart */
    uint32_t succeeded_in; /* the first frame that lists a successor at another address, or 0 */
    const text_t *cluster; /* the cluster in which it was last listed, or NULL */
    struct node *node; /* its node in that cluster, or NULL */
} generation_t;

/* A node ID within a cluster, across all of its generations. */
typedef struct node {
    identity_t key; /* see node_key() in restarts.c */
    generation_t *latest;
    uint32_t latest_since; /* the `order` of the sighting (flows.c) in which that generation first appeared */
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

typedef struct {
    uint32_t frame; /* the value applies from this frame on */
    const void *value;
} dated_value_t;

/* A value that changes over time, with the oldest value first. It is NULL until it has a value. */
typedef struct {
    unsigned count;
    unsigned capacity;
    dated_value_t *values;
} history_t;

typedef struct {
    uint8_t ip[16];
    uint32_t size;
    uint32_t port;
} endpoint_t;

/* An IP address and port. The rules that the comments refer to are those in names.c. */
struct speaker {
    endpoint_t endpoint;
    generation_t *owner; /* NULL if we don't know who is there now */
    history_t *owner_history; /* of generation_t */
    history_t *clusters; /* of text_t: the cluster IDs in its Syns */
    wmem_tree_t *last_syns; /* VLAN → last_syn_t (aliases.c); may be NULL */
    bool has_peer; /* it has sent to or received from another speaker */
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
    bool has_sent_digest;
    bool must_reread_digest; /* it has lost its owner since, so even a repeat of that message is worth examining */
    text_t last_bytes;
    nstime_t last_time;
    digest_t digest; /* empty unless the whole digest was read */
    int own_index; /* the sender's entry in the digest, or NO_INDEX */
    uint32_t provisional_since; /* rule 3: the frame from which the next digest can revoke the owner, or 0 */

    wmem_map_t *resets; /* generation_t → the version of the last reset that it received; may be NULL */
};

/* --- the tables of generations, speakers and nodes --- */

static wmem_map_t *generations; /* identity_t → generation_t */
static wmem_map_t *speakers; /* endpoint_t → speaker_t */
static wmem_map_t *nodes; /* node_key() → node_t */
static wmem_map_t *cluster_ids; /* a set of text_t */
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

static unsigned hash_cluster_id(const void *key)
{
    const text_t *cluster = (const text_t *)key;
    return wmem_strong_hash(cluster->bytes, cluster->size);
}

static gboolean is_same_cluster_id(const void *left, const void *right)
{
    return is_same_text(*(const text_t *)left, *(const text_t *)right);
}

static void forget_names(void)
{
    generations = wmem_map_new(wmem_file_scope(), hash_identity, is_same_identity);
    speakers = wmem_map_new(wmem_file_scope(), hash_endpoint, is_same_endpoint);
    nodes = wmem_map_new(wmem_file_scope(), hash_identity, is_same_identity);
    cluster_ids = wmem_map_new(wmem_file_scope(), hash_cluster_id, is_same_cluster_id);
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

static dated_value_t *newest_of(const history_t *history)
{
    return &history->values[history->count - 1];
}

static void append_value(history_t *history, dated_value_t value)
{
    if (history->count == history->capacity) {
        history->capacity = 2 * history->capacity + 1;
        const size_t size = history->capacity * sizeof value;
        history->values = (dated_value_t *)wmem_realloc(wmem_file_scope(), history->values, size);
    }
    history->values[history->count++] = value;
}

/* Records that `value` applies from `frame` on. If the newest record isn't older than that, it is overwritten. */
static void record_value(history_t **history, const void *value, uint32_t frame)
{
    dated_value_t *newest = *history ? newest_of(*history) : NULL;
    if (newest && newest->frame >= frame) {
        newest->value = value;
        return;
    }
    if (newest && newest->value == value)
        return;
    if (!*history)
        *history = wmem_new0(wmem_file_scope(), history_t);
    append_value(*history, (dated_value_t){ .frame = frame, .value = value });
}

/* Makes the newest value apply from an earlier frame on, in place of the values since then. The first always stays. */
static void backdate_value(history_t *history, uint32_t frame)
{
    if (!history || newest_of(history)->frame <= frame)
        return;
    const void *value = newest_of(history)->value;
    while (history->count > 2 && history->values[history->count - 2].frame >= frame)
        history->count--;
    *newest_of(history) = (dated_value_t){ .frame = frame, .value = value };
}

/* Returns the value at a frame, or NULL. Frames from before the first record get the first value. */
static const void *value_at(const history_t *history, uint32_t frame)
{
    if (!history)
        return NULL;
    unsigned found = 0;
    unsigned after = history->count;
    while (after - found > 1) { /* a binary search, because a fuzzer can change the value in every frame */
        const unsigned middle = found + (after - found) / 2;
        if (history->values[middle].frame <= frame)
            found = middle;
        else
            after = middle;
    }
    return history->values[found].value;
}

static const text_t *name_at(const speaker_t *speaker, uint32_t frame)
{
    /* With no addresses and the same port at both ends, as after `text2pcap -P`, all the nodes are one speaker. We
     * still infer its owner, because pairing uses it, but showing the name would label both ends as the same node. */
    if (speaker->endpoint.size == 0 && !speaker->has_peer)
        return NULL;
    const generation_t *generation = value_at(speaker->owner_history, frame);
    return generation ? &generation->identity.node_id : NULL;
}

/* Returns the one copy of a cluster ID, so that a long one needn't be compared again for each entry of a digest. */
static const text_t *intern_cluster(text_t cluster)
{
    text_t *kept = (text_t *)wmem_map_lookup(cluster_ids, &cluster);
    if (!kept) {
        kept = wmem_new(wmem_file_scope(), text_t);
        *kept = keep_text(cluster);
        wmem_map_insert(cluster_ids, kept, kept);
    }
    return kept;
}

static void set_cluster(speaker_t *speaker, text_t cluster, uint32_t frame)
{
    const text_t *current = speaker->clusters ? newest_of(speaker->clusters)->value : NULL;
    if (current && is_same_text(*current, cluster))
        return;
    record_value(&speaker->clusters, intern_cluster(cluster), frame);
}

/* Notes that a message mentions an address, so that starts_after() knows how long it went without an owner. */
static void note_mention(speaker_t *speaker, const message_t *message)
{
    if (speaker->owner_history)
        return;
    speaker->unknown_until = nstime_to_sec(&message->pinfo->abs_ts);
    if (!speaker->is_mentioned)
        speaker->unknown_since = speaker->unknown_until;
    speaker->is_mentioned = true;
}

/* Whether the first node at an address was still starting up at `frame`. */
static bool starts_after(const speaker_t *speaker, uint32_t frame)
{
    if (!speaker->owner_history)
        return false;
    const dated_value_t *oldest = &speaker->owner_history->values[0];
    const double seconds_unknown = speaker->unknown_until - speaker->unknown_since;
    return oldest->frame > frame && seconds_unknown <= LONGEST_START;
}
