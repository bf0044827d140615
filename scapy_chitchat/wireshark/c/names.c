/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Works out which node is at each address. speakers.c defines the terms, and holds the results.
 *
 * A message doesn't say who sent it. But each Syn and SynAck has a digest, which lists every node that the sender
 * knows, including itself, with an address and a heartbeat. So the job is to pick out the sender's own entry:
 *
 * 1. The sender is the entry that advertises the packet's source address. If several do, we prefer the newest one whose
 *    heartbeat has increased, since a node increases its own before sending each digest. If none does (behind NAT,
 *    say), it is the digest's only entry, or else the only one whose heartbeat has increased in every digest.
 * 2. An address belongs to the latest generation that other nodes list there (*hearsay*), until rule 1 identifies its
 *    sender or rule 3 clears its owner.
 * 3. An address loses its owner whenever another node may have taken it over. No name is better than a wrong one.
 * 4. What an answer reveals about its sender also applies back to the time of the request.
 * 5. An address from which two generations send in turn never has an owner.
 *
 * For example, 10.0.0.1:7280 sends a Syn that lists alice at 10.0.0.1:7280 and bob at 10.0.0.2:7280. The source is
 * alice (rule 1), and 10.0.0.2:7280 is bob (rule 2).
 *
 * Rule 3 is harder if the capture truncates packets, because a new node's entry may be in the missing part. So if a
 * truncated digest follows a pause, the owner that it suggests is *provisional* until the next digest confirms it:
 *
 *   frame 1    0 s   lists alice with heartbeat 40   alice owns the address
 *   frame 2   10 s   lists alice with heartbeat 41   she is the provisional owner: a successor could be repeating the
 *                                                    last heartbeat that she reached
 *   frame 3   11 s   lists alice with heartbeat 41   she would have sent 42, so there is no owner from frame 2 on
 *
 * All of this happens in the first pass. checks.c calls intern_generation() for each digest entry, and conversation.c
 * then calls identify_sender(). lua/nodes/names.lua implements the same rules, so change both files together.
 */

/* An address that is quiet for more seconds than this may have changed hands. Too low, and truncated captures lose
 * names between ordinary gossip rounds. Too high, and a replacement node inherits the old name. */
#define LONGEST_PAUSE @LONGEST_PAUSE@

/* Generation IDs from this value up are assumed to be timestamps. */
#define EARLIEST_TIME @EARLIEST_TIME@

/* --- rules 2 to 4: gaining and losing an owner --- */

static void set_owner(speaker_t *speaker, generation_t *generation, uint32_t frame)
{
    speaker->owner = generation;
    record_value(&speaker->owner_history, generation, frame);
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
    speaker->must_reread_digest = true;
}

/* Rules 2 and 3: some digest lists a new generation at the speaker's address. */
static void note_hearsay(generation_t *generation, speaker_t *speaker, const message_t *message)
{
    note_mention(speaker, message);
    const generation_t *owner = speaker->owner;
    const bool is_order_known = !owner || are_comparable(generation, owner);
    if (owner && is_order_known && !is_younger(generation, owner))
        return; /* a predecessor that the cluster still remembers */

    /* The part that wasn't captured might list an even later generation at this address. */
    const bool is_fully_captured = tvb_reported_length(message->tvb) <= tvb_captured_length(message->tvb);
    if (is_order_known && is_fully_captured && !speaker->ignores_hearsay)
        set_owner(speaker, generation, message->pinfo->num);
    else if (owner && !is_same_node(owner, generation))
        clear_owner(speaker, message->pinfo->num);
}

/* Notes that a generation's address has rejected a Syn. Returns whether it has sent a digest since the first time. */
static bool note_refusal(generation_t *generation)
{
    if (!generation->has_refused)
        generation->refused_after = generation->sent_order;
    generation->has_refused = true;
    return generation->sent_order > generation->refused_after;
}

/* Rule 3: `speaker` has answered a Syn from `rejected` with BadCluster. Its owner wouldn't reject its own cluster ID.
 * If it is missing `extra_cluster_ids`, it does reject the other ID. We believe that once it has kept on gossiping. */
static void note_rejection(speaker_t *speaker, const speaker_t *rejected, uint32_t frame)
{
    const text_t *cluster = value_at(speaker->clusters, frame);
    if (!cluster && speaker->owner)
        cluster = speaker->owner->cluster;
    const text_t *rejected_cluster = value_at(rejected->clusters, frame);
    const bool is_still_running = speaker->owner && note_refusal(speaker->owner);
    const bool is_same_cluster = cluster_name(cluster) == cluster_name(rejected_cluster);
    if (!cluster || cluster == rejected_cluster || (is_same_cluster && !is_still_running)) {
        clear_owner(speaker, frame);
        record_value(&speaker->clusters, NULL, frame);
    }
}

/* Rule 4: whoever sent an answer was already there when the request arrived. */
static void backdate_to_request(speaker_t *speaker, uint32_t answer_frame, uint32_t request_frame)
{
    backdate_value(speaker->owner_history, request_frame);
    if (speaker->provisional_since == answer_frame)
        speaker->provisional_since = request_frame;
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

/* --- rule 1: finding the sender in a digest --- */

static bool has_truncated_digest(const message_t *message)
{
    return message->error == CODE_CUT && !is_complete(message, LIST_DIGEST);
}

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
static ranked_entry_t note_entries_at_address(const speaker_t *speaker, const digest_t *digest)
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
            else if (is_younger(generation, rival))
                best.index = index;
        }
        generation->own_heartbeat = MAX(generation->own_heartbeat, entry->heartbeat);
    }
    if (is_tied)
        best.index = NO_INDEX;
    return best;
}

/* Maps each generation to its entry, or to its last one if it has several. The map lasts until the packet ends. */
static wmem_map_t *candidates_by_generation(const message_t *message, const digest_t *digest)
{
    wmem_map_t *entries = wmem_map_new(message->pinfo->pool, g_direct_hash, g_direct_equal);
    for (unsigned index = 0; index < digest->count; index++)
        wmem_map_insert(entries, digest->entries[index].generation, &digest->entries[index]);
    return entries;
}

/* Whether an entry can be the sender's own. `previous_candidates` is NULL if there is nothing to compare it with. */
static bool is_still_candidate(const entry_t *entry, wmem_map_t *previous_candidates)
{
    if (entry->generation == &untracked_generation)
        return false;
    if (entry->heartbeat < entry->generation->own_heartbeat)
        return false; /* a node is never out of date about itself */
    if (!previous_candidates)
        return true;
    const entry_t *earlier = (const entry_t *)wmem_map_lookup(previous_candidates, entry->generation);
    return earlier && entry->heartbeat > earlier->heartbeat;
}

/* Finds the sender by elimination, when no entry advertises the source address. Returns the index of its entry once
 * only one candidate is left, or else NO_INDEX. For example, with three digests from a node behind NAT:
 *
 *   alice 10, bob 20, carol 30   all three are candidates
 *   alice 11, bob 21, carol 30   alice and bob are left
 *   alice 12, bob 21, carol 31   alice is the sender
 */
static int narrow_candidates(const message_t *message, speaker_t *speaker, const digest_t *digest)
{
    const bool is_only_entry = digest->count == 1; /* a node always lists itself, so this needs no comparison */
    const bool has_history = speaker->candidates.count > 0;
    wmem_map_t *previous_candidates = NULL;
    if (has_history && !is_only_entry)
        previous_candidates = candidates_by_generation(message, &speaker->candidates);

    digest_t remaining = { 0, wmem_alloc_array(message->pinfo->pool, entry_t, digest->count) };
    int last_index = NO_INDEX;
    for (unsigned index = 0; index < digest->count; index++) {
        if (is_still_candidate(&digest->entries[index], previous_candidates)) {
            remaining.entries[remaining.count++] = digest->entries[index];
            last_index = (int)index;
        }
    }
    free_digest(&speaker->candidates);
    speaker->candidates = keep_digest(&remaining);

    const bool is_conclusive = remaining.count == 1 && (has_history || is_only_entry);
    return is_conclusive ? last_index : NO_INDEX;
}

/* Takes in the heartbeats of a digest. Returns the index of the sender's entry, or NO_INDEX if we can't tell yet. */
static int find_sender(const message_t *message, speaker_t *speaker, const digest_t *digest)
{
    const ranked_entry_t best = note_entries_at_address(speaker, digest);
    if (best.rank == NOT_LISTED && message->error == NO_FINDING)
        return narrow_candidates(message, speaker, digest);
    if (has_truncated_digest(message) && best.rank != HEARTBEAT_INCREASED)
        return NO_INDEX; /* a better entry may be in the missing part */
    return best.index;
}

/* --- rule 5: shared addresses --- */

/* Notices when a sender comes back after another one has used its address. */
static void track_alternation(speaker_t *speaker, const generation_t *sender)
{
    if (sender == speaker->sender)
        return;
    if (sender == speaker->previous_sender)
        speaker->is_shared = true;
    speaker->previous_sender = speaker->sender;
    speaker->sender = sender;
}

/* Unlike clear_owner(), this also takes the names off all earlier frames. */
static void erase_all_owners(speaker_t *speaker)
{
    speaker->owner_history = NULL;
    speaker->owner = NULL;
}

/* --- applying the rules to a digest --- */

/* Rules 1 and 5: returns the index of the entry that owns the speaker's address, or NO_INDEX. */
static int find_owner(const message_t *message, speaker_t *speaker, const digest_t *digest)
{
    if (digest->count == 0)
        return NO_INDEX;
    const int index = find_sender(message, speaker, digest);
    if (index != NO_INDEX)
        track_alternation(speaker, digest->entries[index].generation);
    if (speaker->is_shared) {
        erase_all_owners(speaker);
        return NO_INDEX;
    }
    return index;
}

/* Whether this is the speaker's first digest, or its first after a pause. */
static bool follows_pause(const message_t *message, const speaker_t *speaker)
{
    if (!speaker->has_sent_digest)
        return true;
    nstime_t pause;
    nstime_delta(&pause, &message->pinfo->abs_ts, &speaker->last_time);
    return nstime_to_sec(&pause) > LONGEST_PAUSE;
}

/* Rule 3: a digest from the speaker didn't show who sent it. Clears the owner if the digest should have. */
static void doubt_owner(const message_t *message, speaker_t *speaker, bool resumes_after_pause)
{
    const bool fails_to_confirm = speaker->provisional_since && has_truncated_digest(message);
    if (fails_to_confirm) {
        clear_owner(speaker, speaker->provisional_since);
        return;
    }
    /* An ordinary truncated digest proves nothing, because the owner may be in the missing part. */
    const bool is_owner_missing = speaker->owner && message->error == NO_FINDING;
    if (resumes_after_pause || is_owner_missing)
        clear_owner(speaker, message->pinfo->num);
}

/* Makes the digest's `own_entry` the speaker's owner, or doubts the current owner if it is NULL. `resumes_after_pause`
 * makes the owner provisional. */
static void update_owner(const message_t *message, speaker_t *speaker, const entry_t *own_entry,
                         bool resumes_after_pause)
{
    const uint32_t frame = message->pinfo->num;
    if (own_entry) {
        speaker->ignores_hearsay = true;
        set_owner(speaker, own_entry->generation, frame);
    } else {
        doubt_owner(message, speaker, resumes_after_pause);
    }
    speaker->provisional_since = resumes_after_pause ? frame : 0;
}

static void remember_digest(const message_t *message, speaker_t *speaker, const digest_t *digest, text_t bytes)
{
    speaker->has_sent_digest = true;
    speaker->must_reread_digest = false;
    wmem_free(wmem_file_scope(), (void *)speaker->last_bytes.bytes);
    speaker->last_bytes = (text_t){ wmem_memdup(wmem_file_scope(), bytes.bytes, bytes.size), bytes.size };
    free_digest(&speaker->digest);
    speaker->digest = is_complete(message, LIST_DIGEST) ? keep_digest(digest) : EMPTY_DIGEST;
}

/* Returns NULL for NO_INDEX. The upper bound is a precaution, because the index may come from an earlier message. */
static const entry_t *entry_or_null(const digest_t *digest, int index)
{
    if (index == NO_INDEX || (unsigned)index >= digest->count)
        return NULL;
    return &digest->entries[index];
}

/* Learns from a digest who is at `speaker`, the source of the message. Returns the sender's own entry, or NULL. */
static const entry_t *identify_sender(const message_t *message, speaker_t *speaker, const digest_t *digest)
{
    const bool is_truncated = has_truncated_digest(message);
    if (digest->count == 0 && !is_truncated)
        return NULL;
    const bool resumes_after_pause = is_truncated && follows_pause(message, speaker);
    speaker->last_time = message->pinfo->abs_ts;

    /* A node sends the same Syn to several peers in each round. Only the first one tells us anything. */
    const text_t bytes = captured_bytes(message);
    const bool is_repeat = speaker->has_sent_digest && is_same_text(speaker->last_bytes, bytes);
    if (!is_repeat || resumes_after_pause || speaker->must_reread_digest) {
        speaker->own_index = find_owner(message, speaker, digest); /* kept for the repeats */
        update_owner(message, speaker, entry_or_null(digest, speaker->own_index), resumes_after_pause);
        remember_digest(message, speaker, digest, bytes);
    }
    return entry_or_null(digest, speaker->own_index);
}
