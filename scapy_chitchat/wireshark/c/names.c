/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Works out which node is at each address, and notices when nodes restart.
 *
 * A message doesn't say who sent it. But each Syn and SynAck has a digest, which lists every node that the sender knows,
 * including itself, with an address and a heartbeat. So the job is to pick out the sender's own entry.
 *
 * A *speaker* is an IP address and port. A *generation* is one run of a node, from start to exit. A speaker's *owner* is
 * the generation that we believe is there. Owners change, so each speaker keeps a *history* of them. The rules:
 *
 * 1. The sender is the entry that advertises the packet's source address. If none does (behind NAT, say), it is the only
 *    entry whose heartbeat has increased in every digest, since a node increases its own before sending each one.
 * 2. Until an address sends something, its owner is the latest generation that other nodes list there.
 * 3. An address loses its owner whenever another node may have taken it over. No name is better than a wrong one.
 * 4. What an answer reveals about its sender also applies back to the time of the request.
 * 5. An address from which two generations send in turn never has an owner.
 *
 * For example, 10.0.0.1:7280 sends a Syn that lists alice at 10.0.0.1:7280 and bob at 10.0.0.2:7280. The source is alice
 * (rule 1), and 10.0.0.2:7280 is bob (rule 2). If a later digest lists bob with a higher generation ID, he has restarted.
 *
 * All of this happens in the first pass. checks.c calls intern_generation() for each digest entry, and conversation.c then
 * calls identify_sender(). The Lua dissector follows the same rules, which the top of lua/names.lua states in full.
 */

#define MAX_KEPT (256 * 1024 * 1024) /* bytes about nodes: hostile digests may name any number */

/* The fields that identify a generation on the wire. */
typedef struct {
    text_t node_id;
    uint64_t generation_id;
    text_t ip;
    uint64_t port;
} identity_t;

typedef struct speaker speaker_t;

/* A generation of a node. */
typedef struct {
    identity_t identity;
    speaker_t *speaker; /* at the address of its identity */
    uint64_t stated; /* its highest heartbeat from that address */
    uint32_t last_sent; /* its last frame with a digest, or 0 */
    uint32_t succeeded_in; /* the frame from which it has a successor at another address, or 0 */
    const text_t *cluster; /* in which it was last met, or NULL */
    struct node *node; /* in that cluster, or NULL */
} generation_t;

/* A node of a cluster. */
typedef struct node {
    identity_t key; /* its name, with the cluster in place of generation and address */
    uint64_t youngest; /* generation_id */
    uint32_t frame; /* that had the youngest generation first */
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

/* A history: a value from a frame on, and what was before. */
typedef struct history {
    struct history *before;
    uint32_t frame;
    const void *value;
} history_t;

typedef struct {
    uint8_t ip[16];
    uint32_t size;
    uint32_t port;
} endpoint_t;

struct speaker {
    endpoint_t endpoint;
    generation_t *generation;
    history_t *generations, *clusters;
    const generation_t *sender, *sender_before; /* the last two that have sent from here, or NULL */
    bool is_shared; /* by two that send in turn */
    bool has_spoken, is_mentioned;
    double unknown_since, unknown_until; /* the times of its first mention, and of the last one without `generations` */
    digest_t candidates; /* those entries that have risen with each statement */
    digest_t digest; /* its last one, if that was read to its end */
    wmem_map_t *resets; /* the version of the last reset that it has got, by generation; or NULL */
    text_t heard; /* its last message with a digest */
    nstime_t heard_at;
    uint32_t back_in; /* if that message was cut and ended a pause, its frame or that of its request; otherwise 0 */
    int own; /* the place of its own entry there, or -1 */
};

static generation_t stranger; /* all generations behind MAX_KEPT */
static wmem_map_t *generations, *speakers, *nodes;
static size_t bytes_kept;

static unsigned hash_identity(const void *identity)
{
    const identity_t *of = (const identity_t *)identity;
    unsigned hash = wmem_strong_hash(of->node_id.bytes, of->node_id.size);
    hash = 31 * hash + wmem_strong_hash((const uint8_t *)&of->generation_id, sizeof of->generation_id);
    return 31 * hash + wmem_strong_hash(of->ip.bytes, of->ip.size) + (unsigned)of->port;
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

static void record_value(history_t **history, const void *value, uint32_t frame)
{
    if (*history && (*history)->frame >= frame)
        (*history)->value = value;
    if (*history && (*history)->value == value)
        return;
    history_t *history = wmem_new(wmem_file_scope(), history_t);
    *history = (history_t){ *history, frame, value };
    *history = history;
}

/* The value at the time of a frame, or NULL; one that was not known yet is taken from later. */
static const void *value_at(const history_t *history, uint32_t frame)
{
    while (history && history->before && history->frame > frame)
        history = history->before;
    return history ? history->value : NULL;
}

static const text_t *name_at(const speaker_t *speaker, uint32_t frame)
{
    const generation_t *generation = value_at(speaker->generations, frame);
    return generation ? &generation->identity.node_id : NULL;
}

static void set_cluster(speaker_t *speaker, text_t cluster, uint32_t frame)
{
    if (speaker->clusters && speaker->clusters->value && is_same_text(*(const text_t *)speaker->clusters->value, cluster))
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

/* Whether the first node at an address appears only after a frame, and was missing no longer than a start takes. */
static bool starts_after(const speaker_t *speaker, uint32_t frame)
{
    const history_t *history = speaker->generations;
    while (history && history->before)
        history = history->before;
    return history && history->frame > frame && speaker->unknown_until - speaker->unknown_since <= @LONGEST_START@;
}

static void name_speaker(speaker_t *speaker, generation_t *generation, uint32_t frame)
{
    speaker->generation = generation;
    record_value(&speaker->generations, generation, frame);
}

static bool is_younger(const generation_t *generation, const generation_t *other)
{
    return generation->identity.generation_id > other->identity.generation_id;
}

/* Whether is_younger() tells which came later. The generation IDs of different nodes do so only if they are times. */
static bool are_ordered(const generation_t *generation, const generation_t *other)
{
    return is_same_text(generation->identity.node_id, other->identity.node_id)
        || MIN(generation->identity.generation_id, other->identity.generation_id) >= @EARLIEST_TIME@;
}

/* Rule 3. Only a digest from the address itself gives it an owner again. */
static void disown(speaker_t *speaker, uint32_t frame)
{
    name_speaker(speaker, NULL, frame);
    speaker->has_spoken = true;
    speaker->heard.size = 0;
}

/* Rules 2 and 3: a digest places a new generation at an address. One that is cut may lack a later generation there. */
static void hear_of(generation_t *generation, speaker_t *speaker, const message_t *message)
{
    note_mention(speaker, message);
    const generation_t *owner = speaker->generation;
    const bool is_later = !owner || (are_ordered(generation, owner) && is_younger(generation, owner));
    const bool is_other_node = owner && !is_same_text(owner->identity.node_id, generation->identity.node_id);
    const bool is_captured_short = tvb_reported_length(message->tvb) > tvb_captured_length(message->tvb);
    if (is_later && !speaker->has_spoken && !is_captured_short)
        name_speaker(speaker, generation, message->pinfo->num);
    else if (is_other_node && (is_later || !are_ordered(generation, owner)))
        disown(speaker, message->pinfo->num);
}

/* Rule 3: a speaker refuses the Syn of another. Its owner keeps the address only if that is of a different cluster. */
static void note_rejection(speaker_t *speaker, const speaker_t *refused, uint32_t frame)
{
    const text_t *cluster = value_at(speaker->clusters, frame), *refused_cluster = value_at(refused->clusters, frame);
    if (!cluster && speaker->generation)
        cluster = speaker->generation->cluster;
    if (!cluster || (refused_cluster && is_same_text(*cluster, *refused_cluster))) {
        disown(speaker, frame);
        record_value(&speaker->clusters, NULL, frame);
    }
}

/* Rule 4: a speaker answers in `frame` the request in `asked_in`. */
static void backdate_to_request(speaker_t *speaker, uint32_t frame, uint32_t asked_in)
{
    if (speaker->generations && speaker->generations->frame > asked_in)
        speaker->generations->frame = asked_in;
    if (speaker->back_in == frame)
        speaker->back_in = asked_in;
}

/* Copies what a digest says, to be dropped later; nothing where there is no room for it. */
static digest_t keep_digest(const digest_t *digest)
{
    const size_t size = digest->count * sizeof(entry_t);
    if (size == 0 || bytes_kept + size > MAX_KEPT)
        return (digest_t){ 0, NULL };
    bytes_kept += size;
    return (digest_t){ digest->count, (entry_t *)wmem_memdup(wmem_file_scope(), digest->entries, size) };
}

static void drop_digest(const digest_t *digest)
{
    bytes_kept -= digest->count * sizeof(entry_t);
    wmem_free(wmem_file_scope(), digest->entries);
}

/* The generation of a node that an entry of a digest is about. */
static generation_t *intern_generation(const message_t *message, const identity_t *identity)
{
    generation_t *generation = (generation_t *)wmem_map_lookup(generations, identity);
    if (generation || bytes_kept > MAX_KEPT)
        return generation ? generation : &stranger;
    bytes_kept += sizeof(generation_t) + sizeof(speaker_t) + identity->node_id.size;
    generation = wmem_new0(wmem_file_scope(), generation_t);
    generation->identity = *identity;
    generation->identity.node_id = keep_text(identity->node_id);
    generation->speaker = speaker_at(identity->ip.bytes, identity->ip.size, (unsigned)identity->port);
    generation->identity.ip.bytes = generation->speaker->endpoint.ip;
    wmem_map_insert(generations, &generation->identity, generation);
    hear_of(generation, generation->speaker, message);
    return generation;
}

/* The first entry of each generation in a digest. */
static wmem_map_t *entries_by_generation(const message_t *message, const digest_t *digest)
{
    wmem_map_t *entries = wmem_map_new(message->pinfo->pool, g_direct_hash, g_direct_equal);
    for (unsigned index = digest->count; index-- > 0;)
        wmem_map_insert(entries, digest->entries[index].generation, &digest->entries[index]);
    return entries;
}

/* Notes a reset of a generation up to the version `collected`. Gives whether the speaker has nothing to discard: its last digest
 * shows no keys of that generation, or it has got this reset before. `entries`: those of that digest, by generation. */
static bool note_reset(speaker_t *speaker, wmem_map_t *entries, const identity_t *identity, uint64_t collected)
{
    const entry_t *entry = (const entry_t *)wmem_map_lookup(entries, wmem_map_lookup(generations, identity));
    if (!entry)
        return speaker->digest.count > 0;
    if (!speaker->resets)
        speaker->resets = wmem_map_new(wmem_file_scope(), g_direct_hash, g_direct_equal);
    void *now = GSIZE_TO_POINTER(collected);
    return wmem_map_insert(speaker->resets, entry->generation, now) == now || entry->max_version == 0;
}

/* The place of the only entry that has risen in each digest from here, and is not behind what its node has stated; or -1. */
static int only_rising(const message_t *message, speaker_t *speaker, const digest_t *digest)
{
    const digest_t before = speaker->candidates;
    const bool has_before = before.count > 0 && digest->count > 1;
    wmem_map_t *heartbeats = wmem_map_new(message->pinfo->pool, g_direct_hash, g_direct_equal);
    for (unsigned index = 0; index < before.count; index++)
        wmem_map_insert(heartbeats, before.entries[index].generation, &before.entries[index]);
    digest_t now = { 0, wmem_alloc_array(message->pinfo->pool, entry_t, digest->count) };
    int last = -1;
    for (unsigned index = 0; index < digest->count; index++) {
        const entry_t *entry = &digest->entries[index];
        const entry_t *earlier = (const entry_t *)wmem_map_lookup(heartbeats, entry->generation);
        if (!entry->generation->speaker || entry->heartbeat < entry->generation->stated)
            continue;
        if (has_before && !(earlier && entry->heartbeat > earlier->heartbeat))
            continue;
        now.entries[now.count++] = *entry;
        last = (int)index;
    }
    drop_digest(&before);
    speaker->candidates = keep_digest(&now);
    return now.count == 1 && (has_before || digest->count == 1) ? last : -1;
}

typedef enum { NO_ENTRY, LISTED, LAST_SENDER, RISEN } rank_t; /* how much speaks for an entry */

typedef struct {
    int place; /* -1 if there is none, or if two nodes are equally good */
    rank_t rank;
} ranked_t;

/* The best entry with the address of the speaker. Notes the heartbeat that each such generation has stated. */
static ranked_t advertised(const speaker_t *speaker, const digest_t *digest)
{
    ranked_t best = { -1, NO_ENTRY };
    bool is_tied = false;
    for (int index = 0; index < (int)digest->count; index++) {
        generation_t *generation = digest->entries[index].generation;
        if (generation->speaker != speaker)
            continue;
        const uint64_t heartbeat = digest->entries[index].heartbeat;
        const rank_t rank = heartbeat > generation->stated ? RISEN : generation == speaker->sender ? LAST_SENDER : LISTED;
        if (rank > best.rank) {
            best = (ranked_t){ index, rank };
            is_tied = false;
        } else if (rank == best.rank) {
            const generation_t *rival = digest->entries[best.place].generation;
            is_tied |= !are_ordered(generation, rival);
            best.place = is_younger(generation, rival) ? index : best.place;
        }
        generation->stated = MAX(generation->stated, heartbeat);
    }
    return (ranked_t){ is_tied ? -1 : best.place, best.rank };
}

/* The place of the sender's entry in a digest, or -1. In one that was read in part, only the address counts. */
static int own_entry(const message_t *message, speaker_t *speaker, const digest_t *digest, bool is_truncated)
{
    const ranked_t best = advertised(speaker, digest);
    int own = is_truncated && best.rank != RISEN ? -1 : best.place;
    if (best.rank == NO_ENTRY && message->error == NO_FINDING)
        own = only_rising(message, speaker, digest);
    const generation_t *sender = own < 0 ? NULL : digest->entries[own].generation;
    if (sender && sender != speaker->sender) {
        speaker->is_shared |= sender == speaker->sender_before;
        speaker->sender_before = speaker->sender;
        speaker->sender = sender;
    }
    if (!speaker->is_shared)
        return own;
    speaker->generations = NULL;
    speaker->generation = NULL;
    return -1;
}

/* Learns from a digest who sends it. Gives the sender's own entry, or NULL. Nodes send the same Syn to several others in a
 * round: it says nothing new. */
static const entry_t *identify_sender(const message_t *message, speaker_t *speaker, const digest_t *digest)
{
    const unsigned size = tvb_captured_length(message->tvb), frame = message->pinfo->num;
    const text_t heard = { tvb_get_ptr(message->tvb, 0, (int)size), size };
    const bool is_truncated = message->error == CODE_CUT && !is_complete(message, LIST_DIGEST);
    if (!digest->count && !is_truncated)
        return NULL;
    nstime_t pause;
    nstime_delta(&pause, &message->pinfo->abs_ts, &speaker->heard_at);
    const bool is_back = is_truncated && (!speaker->heard.bytes || nstime_to_sec(&pause) > @LONGEST_PAUSE@);
    speaker->heard_at = message->pinfo->abs_ts;
    if (!speaker->heard.bytes || is_back || !is_same_text(speaker->heard, heard)) {
        speaker->own = digest->count ? own_entry(message, speaker, digest, is_truncated) : -1;
        if (speaker->own >= 0) {
            speaker->has_spoken = true;
            name_speaker(speaker, digest->entries[speaker->own].generation, frame);
        } else if (is_back || (is_truncated && speaker->back_in)) {
            disown(speaker, speaker->back_in ? speaker->back_in : frame);
        } else if (speaker->generation && message->error == NO_FINDING) {
            disown(speaker, frame);
        }
        wmem_free(wmem_file_scope(), (void *)speaker->heard.bytes);
        speaker->heard = (text_t){ (const uint8_t *)wmem_memdup(wmem_file_scope(), heard.bytes, size), size };
        speaker->back_in = is_back ? frame : 0;
        drop_digest(&speaker->digest);
        speaker->digest = keep_digest(is_complete(message, LIST_DIGEST) ? digest : &(digest_t){ 0, NULL });
    }
    return speaker->own >= 0 && (unsigned)speaker->own < digest->count ? &digest->entries[speaker->own] : NULL;
}

#define MAX_RESTARTS @MAX_NAMED@ /* of one message */

/* The identities in a digest that are new for a node that an earlier frame had in this cluster, or NULL. An older one is
 * new only if it is the sender's `own`, as after a clock was set back: others may just remember it. */
static wmem_array_t *note_restarts(const digest_t *digest, const text_t *cluster, uint32_t frame, const generation_t *own)
{
    wmem_array_t *found = NULL;
    for (unsigned index = 0; index < digest->count; index++) {
        generation_t *generation = digest->entries[index].generation;
        if (!generation->speaker || (generation->cluster && is_same_text(*generation->cluster, *cluster)))
            continue;
        generation->cluster = cluster;
        const identity_t *identity = &generation->identity;
        const identity_t key = { identity->node_id, wmem_strong_hash(cluster->bytes, cluster->size), *cluster, 0 };
        node_t *node = (node_t *)wmem_map_lookup(nodes, &key);
        if (!node && bytes_kept <= MAX_KEPT) {
            bytes_kept += sizeof *node;
            node = wmem_new(wmem_file_scope(), node_t);
            *node = (node_t){ key, identity->generation_id, frame, NULL };
            wmem_map_insert(nodes, &node->key, node);
        } else if (node && identity->generation_id != node->youngest
                   && (identity->generation_id > node->youngest || generation == own)) {
            if (node->frame < frame && !found)
                found = wmem_array_new(wmem_file_scope(), sizeof(identity_t));
            if (node->frame < frame && wmem_array_get_count(found) < MAX_RESTARTS)
                wmem_array_append(found, identity, 1);
            node->youngest = identity->generation_id;
            node->frame = frame;
        }
        generation->node = node;
    }
    return found;
}

/* Notes that a generation sends. Gives another one with its name, at another address, that has sent since its last message. */
static const generation_t *note_sender(generation_t *generation, uint32_t frame)
{
    const generation_t *other = generation->node && generation->last_sent ? generation->node->last_sender : NULL;
    generation->last_sent = frame;
    if (generation->node)
        generation->node->last_sender = generation;
    return other && other->speaker != generation->speaker ? other : NULL;
}
