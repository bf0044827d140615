/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Notices when a node starts over, in the first pass:
 *
 * - A *restart*: a digest lists a known node ID with a new generation ID. If the old generation keeps sending from
 *   another address, then two running nodes have the same ID.
 * - A *reset*: a delta tells its receiver to discard what it knows about a generation's keys.
 */

/* The number of restarts to report per message. */
#define MAX_RESTARTS @MAX_NAMED@

/* --- restarts and duplicate node IDs --- */

/* Nodes are looked up by node ID and cluster. Packing those into an identity_t lets us reuse its hash functions.
 * There is only one copy of each cluster ID, so its address identifies it. */
static identity_t node_key(text_t node_id, const text_t *cluster)
{
    const text_t no_ip = { (const uint8_t *)"", 0 };
    return (identity_t){ .node_id = node_id, .generation_id = (uintptr_t)cluster, .ip = no_ip };
}

/* Returns a generation's node in its cluster, creating it if necessary. Returns NULL once MAX_KEPT is reached. */
static node_t *intern_node(generation_t *generation, uint32_t order)
{
    const identity_t key = node_key(generation->identity.node_id, generation->cluster);
    node_t *node = (node_t *)wmem_map_lookup(nodes, &key);
    if (node || bytes_kept > MAX_KEPT)
        return node;
    bytes_kept += sizeof *node;
    node = wmem_new(wmem_file_scope(), node_t);
    *node = (node_t){ .key = key, .latest = generation, .latest_since = order };
    wmem_map_insert(nodes, &node->key, node);
    return node;
}

/* Whether a generation replaces its node's latest one. A lower generation ID normally belongs to an old run that others
 * still remember. But if that generation is the sender, the node has restarted with its clock set back. */
static bool supersedes_latest(const generation_t *generation, const generation_t *sender)
{
    const uint64_t latest_id = generation->node->latest->identity.generation_id;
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

/* Files a generation under its node. Returns it if this reveals a restart, or else NULL. */
static generation_t *add_to_node(generation_t *generation, uint32_t order, const generation_t *sender)
{
    node_t *node = intern_node(generation, order);
    generation->node = node;
    if (!node || !supersedes_latest(generation, sender))
        return NULL;
    /* Generations that first appear in the same digest aren't a restart that we witnessed. */
    const bool has_restarted = node->latest_since < order;
    node->latest = generation;
    node->latest_since = order;
    return has_restarted ? generation : NULL;
}

/* Like add_to_node(), for a generation whose cluster ID was replaced (aliases.c). Either it or the node's latest
 * generation may be the restart, so we compare the two in the order in which they first appeared. */
static generation_t *move_to_node(generation_t *generation)
{
    node_t *node = intern_node(generation, generation->first_order);
    if (!node || node->latest->first_order == generation->first_order) {
        add_to_node(generation, generation->first_order, NULL);
        return NULL;
    }
    generation->node = node;
    const bool appeared_later = generation->first_order > node->latest->first_order;
    generation_t *earlier = appeared_later ? node->latest : generation;
    generation_t *later = appeared_later ? generation : node->latest;
    const bool has_restarted = is_younger(later, earlier) || (later->was_announced && is_younger(earlier, later));
    node->latest = has_restarted ? later : earlier;
    node->latest_since = node->latest->first_order;
    return has_restarted && !later->is_marked ? later : NULL;
}

/* Files a generation under a cluster that it isn't in yet. Returns the generation that is a restart, or NULL. */
static generation_t *add_to_cluster(
    const text_t *cluster, generation_t *generation, uint32_t order, const generation_t *sender)
{
    const text_t *previous = generation->cluster;
    generation->cluster = cluster;
    if (!previous) {
        generation->first_order = order;
        generation->was_announced = generation == sender;
    }
    if (cluster_name(previous) != previous)
        return move_to_node(generation);
    return add_to_node(generation, order, sender);
}

/* Assigns a digest's generations to their nodes. Returns the identities of those that reveal a restart, or NULL.
 * `order` is that of the digest's sighting. */
static wmem_array_t *note_restarts(
    const digest_t *digest, const text_t *cluster, uint32_t order, const generation_t *sender)
{
    wmem_array_t *restarts = NULL;
    for (unsigned index = 0; index < digest->count; index++) {
        generation_t *generation = digest->entries[index].generation;
        if (generation->cluster == cluster || generation == &untracked_generation)
            continue;
        generation_t *restarted = add_to_cluster(cluster, generation, order, sender);
        if (restarted) {
            restarted->is_marked = true;
            add_restart(&restarts, &restarted->identity);
        }
    }
    return restarts;
}

/* Notes that a generation has sent a digest. If another generation with the same node ID has sent from another address
 * since this one last did, both must be running. Returns that other generation, or NULL. */
static const generation_t *note_sender(generation_t *generation, uint32_t frame, uint32_t order)
{
    const uint32_t sent_before = generation->sent_order;
    generation->last_sent = frame;
    generation->sent_order = order;
    node_t *node = generation->node;
    if (!node)
        return NULL;
    const generation_t *other = node->last_sender;
    node->last_sender = generation;
    if (sent_before && other && other->speaker != generation->speaker && other->sent_order > sent_before)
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

/* A reset is idle if its receiver has nothing to discard: it has no such keys, or it has had this reset before. */
typedef enum { RESET_MAY_DISCARD_KEYS, RESET_IS_IDLE } reset_effect_t;

/* Notes that `receiver` was told to discard a generation's keys. `entries` is its last digest, by generation. */
static reset_effect_t note_reset(
    speaker_t *receiver, wmem_map_t *entries, const identity_t *identity, uint64_t gc_version)
{
    const generation_t *generation = (const generation_t *)wmem_map_lookup(generations, identity);
    const entry_t *entry = (const entry_t *)wmem_map_lookup(entries, generation);
    if (!entry) /* without a digest, we can't tell what it has */
        return receiver->digest.count > 0 ? RESET_IS_IDLE : RESET_MAY_DISCARD_KEYS;
    if (!receiver->resets)
        receiver->resets = wmem_map_new(wmem_file_scope(), g_direct_hash, g_direct_equal);
    void *version = GSIZE_TO_POINTER(gc_version);
    void *previous_version = wmem_map_insert(receiver->resets, entry->generation, version);
    const bool is_idle = previous_version == version || entry->max_version == 0;
    return is_idle ? RESET_IS_IDLE : RESET_MAY_DISCARD_KEYS;
}
