/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Finds the cluster IDs that name one cluster, as they do while it is renamed with chitchat's `extra_cluster_ids`.
 *
 * Separate clusters can share addresses and even members, so we only trust heartbeats. Two IDs are linked once a SynAck
 * continues its sender's own last Syn, which had one ID, and echoes the Syn that it answers, which had the other. Both
 * Syns must be from the SynAck's VLAN. A link is never undone.
 *
 * lua/nodes/aliases.lua implements the same rule, so change both files together.
 */

/* A cluster ID. */
typedef struct alias {
    const text_t *id;
    struct alias *replaced_by; /* NULL if this ID stands for its cluster */
    uint64_t syn_count; /* including the Syns of the IDs that it has replaced */
} alias_t;

/* The last Syn from an address on one VLAN. */
typedef struct {
    alias_t *cluster;
    entry_t sender;
    digest_t digest; /* empty if the Syn is useless as evidence */
} last_syn_t;

static wmem_map_t *aliases; /* the result of intern_cluster() → alias_t */

static void forget_aliases(void)
{
    aliases = wmem_map_new(wmem_file_scope(), g_direct_hash, g_direct_equal);
}

static alias_t *root_of(alias_t *alias)
{
    while (alias->replaced_by)
        alias = alias->replaced_by;
    return alias;
}

/* Returns the ID that stands for all the IDs of a cluster, or NULL for NULL. */
static const text_t *cluster_name(const text_t *cluster)
{
    alias_t *alias = (alias_t *)wmem_map_lookup(aliases, cluster);
    return alias ? root_of(alias)->id : cluster;
}

static alias_t *intern_alias(const text_t *cluster)
{
    alias_t *alias = (alias_t *)wmem_map_lookup(aliases, cluster);
    if (!alias) {
        bytes_kept += sizeof *alias;
        alias = wmem_new0(wmem_file_scope(), alias_t);
        alias->id = cluster;
        wmem_map_insert(aliases, cluster, alias);
    }
    return alias;
}

/* Returns the last Syn from a speaker on the VLAN of `message`, or NULL. */
static last_syn_t *last_syn_of(const message_t *message, const speaker_t *speaker)
{
    if (!speaker->last_syns)
        return NULL;
    return (last_syn_t *)wmem_tree_lookup32(speaker->last_syns, message->pinfo->vlan_id);
}

/* Makes a Syn the last one from its address. `sender` is its sender's entry, or NULL if that is unknown or the Syn is
 * invalid. Such a Syn is useless as evidence, but still replaces the previous one. */
static void keep_syn(const message_t *message, speaker_t *from, const digest_t *digest, const entry_t *sender)
{
    last_syn_t *syn = last_syn_of(message, from);
    if (syn) {
        free_digest(&syn->digest);
        syn->digest = EMPTY_DIGEST;
    }
    if (!sender || bytes_kept > MAX_KEPT)
        return;
    if (!syn) {
        bytes_kept += sizeof *syn;
        syn = wmem_new(wmem_file_scope(), last_syn_t);
        if (!from->last_syns)
            from->last_syns = wmem_tree_new(wmem_file_scope());
        wmem_tree_insert32(from->last_syns, message->pinfo->vlan_id, syn);
    }
    *syn = (last_syn_t){ intern_alias(intern_cluster(message->values.cluster_id)), *sender, keep_digest(digest) };
    root_of(syn->cluster)->syn_count++;
}

/* Whether a SynAck lists the asker with the heartbeat from its Syn. A probe's heartbeat is 0, which proves nothing. */
static bool echoes_syn(const digest_t *answer, const last_syn_t *syn)
{
    for (unsigned index = 0; index < answer->count; index++) {
        if (answer->entries[index].generation == syn->sender.generation)
            return syn->sender.heartbeat > 0 && answer->entries[index].heartbeat == syn->sender.heartbeat;
    }
    return false;
}

/* Whether a SynAck is from the same member as an earlier Syn, which has moved on since and has forgotten nothing. */
static bool continues_syn(const message_t *message, const digest_t *answer, const entry_t *sender, const last_syn_t *syn)
{
    if (sender->generation != syn->sender.generation || sender->heartbeat <= syn->sender.heartbeat)
        return false;
    if (answer->count < syn->digest.count)
        return false;
    wmem_map_t *listed = wmem_map_new(message->pinfo->pool, g_direct_hash, g_direct_equal);
    for (unsigned index = 0; index < answer->count; index++)
        wmem_map_insert(listed, answer->entries[index].generation, &answer->entries[index]);
    for (unsigned index = 0; index < syn->digest.count; index++) {
        const entry_t *before = &syn->digest.entries[index];
        const entry_t *now = (const entry_t *)wmem_map_lookup(listed, before->generation);
        if (!now || now->generation == &untracked_generation || now->heartbeat < before->heartbeat)
            return false;
    }
    return true;
}

/* Links two IDs if a valid SynAck proves that they name one cluster. The ID with more Syns stands for both. `sender` is
 * its sender's entry, and `request_heartbeat` is from the Syn that pairing.c has found for it. */
static void link_if_proven(const message_t *message, const speaker_t *from, const speaker_t *to, const digest_t *digest,
                           const entry_t *sender, uint64_t request_heartbeat)
{
    const last_syn_t *own = last_syn_of(message, from);
    const last_syn_t *asked = last_syn_of(message, to);
    if (!own || !asked || own->digest.count == 0 || asked->digest.count == 0)
        return;
    alias_t *one = root_of(own->cluster);
    alias_t *other = root_of(asked->cluster);
    if (one == other || request_heartbeat != asked->sender.heartbeat)
        return;
    if (!echoes_syn(digest, asked) || !continues_syn(message, digest, sender, own))
        return;
    alias_t *kept = one->syn_count < other->syn_count ? other : one;
    alias_t *discarded = kept == one ? other : one;
    discarded->replaced_by = kept;
    kept->syn_count += discarded->syn_count;
}
