/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Which node speaks at an address, as the digests on the first pass tell it.
 *
 * An entry of a digest says where its node is reached: who sends from there is that node, and of several runs it is the
 * youngest, since a restarted node has the address of its earlier run. Behind address translation no entry has the source
 * address. Then it is the only entry (a node's first digest), or the only one whose heartbeat rises with each statement.
 */

#define MOST_KEPT (256 * 1024 * 1024) /* bytes about nodes: hostile digests may name any number */

/* Who a node is, as in its identity on the wire. */
typedef struct {
    text_t node_id;
    uint64_t generation_id;
    text_t ip;
    uint64_t port;
} identity_t;

typedef struct speaker speaker_t;

/* A run of a node. */
typedef struct {
    identity_t identity;
    speaker_t *speaker; /* at the address of its identity */
    bool is_home; /* it has spoken */
} run_t;

/* What an entry of a digest says. */
typedef struct {
    run_t *run;
    uint64_t heartbeat;
    uint64_t max_version;
} entry_t;

typedef struct {
    unsigned count;
    entry_t *entries;
} digest_t;

/* The name that a speaker had from a frame on. */
typedef struct told {
    struct told *before;
    uint32_t frame;
    text_t name;
} told_t;

typedef struct {
    uint8_t ip[16];
    uint32_t size;
    uint32_t port;
} place_t;

struct speaker {
    place_t place;
    run_t *run;
    told_t *told;
    bool has_spoken;
    digest_t candidates; /* those entries that have risen with each statement */
    text_t heard; /* its last message with a digest */
    int own; /* the place of its own entry there, or -1 */
};

static run_t stranger = { .is_home = true }; /* all runs behind MOST_KEPT */
static wmem_map_t *runs, *speakers;
static size_t bytes_kept;

static unsigned hash_identity(const void *identity)
{
    const identity_t *of = (const identity_t *)identity;
    return wmem_strong_hash(of->node_id.bytes, of->node_id.size) ^ (unsigned)of->generation_id ^ (unsigned)of->port;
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

static unsigned hash_place(const void *place)
{
    return wmem_strong_hash((const uint8_t *)place, sizeof(place_t));
}

static gboolean is_same_place(const void *left, const void *right)
{
    return memcmp(left, right, sizeof(place_t)) == 0;
}

static void forget_names(void)
{
    runs = wmem_map_new(wmem_file_scope(), hash_identity, is_same_identity);
    speakers = wmem_map_new(wmem_file_scope(), hash_place, is_same_place);
    bytes_kept = 0;
}

/* Who speaks at an address. */
static speaker_t *speaker_at(const uint8_t *ip, unsigned size, unsigned port)
{
    place_t place = { .size = MIN(size, sizeof place.ip), .port = port };
    if (place.size > 0)
        memcpy(place.ip, ip, place.size);
    speaker_t *speaker = (speaker_t *)wmem_map_lookup(speakers, &place);
    if (!speaker) {
        speaker = wmem_new0(wmem_file_scope(), speaker_t);
        speaker->place = place;
        wmem_map_insert(speakers, &speaker->place, speaker);
    }
    return speaker;
}

static void tell(speaker_t *speaker, run_t *run, uint32_t frame)
{
    speaker->run = run;
    if (speaker->told && is_same_text(speaker->told->name, run->identity.node_id))
        return;
    told_t *told = wmem_new(wmem_file_scope(), told_t);
    *told = (told_t){ speaker->told, frame, run->identity.node_id };
    speaker->told = told;
}

/* A copy that stays, with a NUL behind it. */
static text_t kept(text_t text)
{
    return (text_t){ (const uint8_t *)wmem_strndup(wmem_file_scope(), (const char *)text.bytes, text.size), text.size };
}

/* Copies what a digest says, to be dropped later; nothing where there is no room for it. */
static digest_t keep_digest(const digest_t *digest)
{
    const size_t size = digest->count * sizeof(entry_t);
    if (size == 0 || bytes_kept + size > MOST_KEPT)
        return (digest_t){ 0, NULL };
    bytes_kept += size;
    return (digest_t){ digest->count, (entry_t *)wmem_memdup(wmem_file_scope(), digest->entries, size) };
}

static void drop_digest(const digest_t *digest)
{
    bytes_kept -= digest->count * sizeof(entry_t);
    wmem_free(wmem_file_scope(), digest->entries);
}

/* The run of a node that an entry of a digest is about. */
static run_t *meet_run(const message_t *message, const identity_t *identity)
{
    run_t *run = (run_t *)wmem_map_lookup(runs, identity);
    if (run || bytes_kept > MOST_KEPT)
        return run ? run : &stranger;
    bytes_kept += sizeof(run_t) + sizeof(speaker_t) + identity->node_id.size;
    run = wmem_new0(wmem_file_scope(), run_t);
    run->identity = *identity;
    run->identity.node_id = kept(identity->node_id);
    run->speaker = speaker_at(identity->ip.bytes, identity->ip.size, (unsigned)identity->port);
    run->identity.ip.bytes = run->speaker->place.ip;
    wmem_map_insert(runs, &run->identity, run);
    speaker_t *speaker = run->speaker;
    if (!speaker->run || (!speaker->has_spoken && identity->generation_id > speaker->run->identity.generation_id))
        tell(speaker, run, message->pinfo->num);
    return run;
}

/* The name of the node at an address at the time of a frame; one that was not known yet is taken from later. */
static const text_t *name_at(const speaker_t *speaker, uint32_t frame)
{
    const told_t *told = speaker->told;
    while (told && told->before && told->frame > frame)
        told = told->before;
    return told ? &told->name : NULL;
}

/* The place of the only entry that rose with each statement from here, of a node that speaks nowhere else, or -1. */
static int only_rising(const message_t *message, speaker_t *speaker, const digest_t *digest)
{
    const digest_t before = speaker->candidates;
    wmem_map_t *heartbeats = wmem_map_new(message->pinfo->pool, g_direct_hash, g_direct_equal);
    for (unsigned index = 0; index < before.count; index++)
        wmem_map_insert(heartbeats, before.entries[index].run, &before.entries[index]);
    digest_t now = { 0, wmem_alloc_array(message->pinfo->pool, entry_t, digest->count) };
    int last = -1;
    for (unsigned index = 0; index < digest->count; index++) {
        const entry_t *entry = &digest->entries[index];
        const entry_t *earlier = (const entry_t *)wmem_map_lookup(heartbeats, entry->run);
        if (entry->run->is_home || (before.count && !(earlier && entry->heartbeat > earlier->heartbeat)))
            continue;
        now.entries[now.count++] = *entry;
        last = (int)index;
    }
    drop_digest(&before);
    speaker->candidates = keep_digest(&now);
    return before.count && now.count == 1 ? last : -1;
}

static int own_entry(const message_t *message, speaker_t *speaker, const digest_t *digest)
{
    int best = -1;
    for (unsigned index = 0; index < digest->count; index++) {
        const run_t *run = digest->entries[index].run;
        if (run->speaker == speaker) {
            if (best < 0 || run->identity.generation_id > digest->entries[best].run->identity.generation_id)
                best = (int)index;
        } else if (run == speaker->run) {
            return (int)index;
        }
    }
    if (best >= 0 || message->trouble != NO_TROUBLE) /* the sender's entry may be among those that were not read */
        return best;
    return digest->count == 1 && digest->entries[0].run != &stranger ? 0 : only_rising(message, speaker, digest);
}

/* Learns from a digest who sends it. Gives the sender's own entry, or NULL. Nodes send the same Syn to several others in a
 * round: it says nothing new. */
static const entry_t *hear_digest(const message_t *message, speaker_t *speaker, const digest_t *digest)
{
    const unsigned size = tvb_captured_length(message->tvb);
    const text_t heard = { tvb_get_ptr(message->tvb, 0, (int)size), size };
    if (!speaker->heard.bytes || !is_same_text(speaker->heard, heard)) {
        wmem_free(wmem_file_scope(), (void *)speaker->heard.bytes);
        speaker->heard = (text_t){ (const uint8_t *)wmem_memdup(wmem_file_scope(), heard.bytes, size), size };
        speaker->own = own_entry(message, speaker, digest);
        if (speaker->own >= 0) {
            run_t *run = digest->entries[speaker->own].run;
            tell(speaker, run, message->pinfo->num);
            speaker->has_spoken = run->is_home = true;
        }
    }
    return speaker->own >= 0 && (unsigned)speaker->own < digest->count ? &digest->entries[speaker->own] : NULL;
}
