/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Checks the items of a digest or delta against each other, and collects what the Info column says about them.
 *
 * layers.c calls check_item() for each well-formed item, with `reader->tree` set to the item's branch. check_message()
 * runs at the end. A digest should be sorted and free of duplicates. A delta must be a series of sections, one per node,
 * each with a Node operation followed by key-values in increasing version order.
 */

#define MAX_CHANGES @MAX_CHANGES@ /* the number of key-values that the Info column spells out */
#define TELLING_KEY "@TELLING_KEY@" /* the key that it spells out even if there are more */

/* A key-value, and the name of its node. */
typedef struct {
    text_t section, key, value;
} change_t;

typedef struct {
    unsigned count;
    change_t items[MAX_CHANGES];
} changes_t;

struct checks {
    identity_t last; /* of the entries of the digest */
    proto_item *last_item; /* and its branch */
    unsigned earlier; /* entries that are followed by a later generation of their node */
    wmem_array_t *entries;
    wmem_array_t *identities;
    wmem_map_t *seen; /* from the first entry on that is out of order: the identities of all */
    wmem_array_t *sections; /* of the delta: the names of their nodes */
    wmem_map_t *nodes; /* the identities that these are of */
    wmem_map_t *receiver_entries; /* from the first reset on: the receiver's last digest, by generation */
    unsigned keys; /* in all sections */
    changes_t changes, highlighted; /* the first that are no deletions; and the first of TELLING_KEY */
    bool has_deletion; /* in the present section */
    uint64_t version; /* the highest of the present section */
    code_t error; /* the first thing that a node refuses of the delta as a whole */
    proto_item *item;
    const char *detail;
};

static struct checks *checks_of(message_t *message)
{
    if (!message->checks) {
        message->checks = wmem_new0(message->pinfo->pool, struct checks);
        message->checks->error = NO_FINDING;
    }
    return message->checks;
}

/* Byte by byte: below 0, 0, or above. */
static int compare_texts(text_t left, text_t right)
{
    const int order = memcmp(left.bytes, right.bytes, MIN(left.size, right.size));
    return order ? order : (left.size > right.size) - (left.size < right.size);
}

/* How a node sorts: by node_id, generation_id, IPv4 before IPv6, address, port. */
static int compare_identities(const identity_t *left, const identity_t *right)
{
    const int order = compare_texts(left->node_id, right->node_id);
    if (order)
        return order;
    if (left->generation_id != right->generation_id)
        return left->generation_id < right->generation_id ? -1 : 1;
    if (left->ip.size != right->ip.size)
        return left->ip.size < right->ip.size ? -1 : 1;
    const int by_address = compare_texts(left->ip, right->ip);
    return by_address ? by_address : (left->port > right->port) - (left->port < right->port);
}

/* Adds an identity to a set, creating the set if necessary. Returns true if the identity was already in it. */
static bool add_identity(const message_t *message, wmem_map_t **set, const identity_t *identity)
{
    if (!*set)
        *set = wmem_map_new(message->pinfo->pool, hash_identity, is_same_identity);
    if (wmem_map_contains(*set, identity))
        return true;
    identity_t *copy = (identity_t *)wmem_memdup(message->pinfo->pool, identity, sizeof *identity);
    wmem_map_insert(*set, copy, copy);
    return false;
}

/* In the first pass, saves a digest entry for names.c. */
static void note_entry(const message_t *message, const node_digest_t *entry, const identity_t *identity)
{
    struct checks *checks = message->checks;
    if (PINFO_FD_VISITED(message->pinfo))
        return;
    if (!checks->entries)
        checks->entries = wmem_array_new(message->pinfo->pool, sizeof(entry_t));
    const entry_t noted = { intern_generation(message, identity), entry->heartbeat, entry->max_version };
    wmem_array_append_one(checks->entries, noted);
}

static digest_t digest_of(const message_t *message)
{
    wmem_array_t *entries = message->checks ? message->checks->entries : NULL;
    return entries ? (digest_t){ wmem_array_get_count(entries), (entry_t *)wmem_array_get_raw(entries) }
                   : (digest_t){ 0, NULL };
}

/* "5 nodes", or "5 nodes in 7 generations" */
static const char *describe_digest(const message_t *message)
{
    const unsigned earlier = message->checks ? message->checks->earlier : 0, total = item_count(message, LIST_DIGEST);
    const char *words = plural(message, total - earlier, "node");
    return earlier ? wmem_strdup_printf(message->pinfo->pool, "%s in %u generations", words, total) : words;
}

/* An entry of a digest: a node sorts them and has each once. */
static void check_node_digest(reader_t *reader, unsigned start, const node_digest_t *entry)
{
    message_t *message = reader->message;
    struct checks *checks = checks_of(message);
    const identity_t identity = { entry->node_id, entry->generation_id, entry->ip, entry->port };
    note_entry(message, entry, &identity);
    if (!checks->identities)
        checks->identities = wmem_array_new(message->pinfo->pool, sizeof identity);
    const unsigned before = wmem_array_get_count(checks->identities);
    const bool is_in_order = before == 0 || compare_identities(&checks->last, &identity) < 0;
    if (before > 0 && is_same_text(checks->last.node_id, identity.node_id)
        && identity.generation_id > checks->last.generation_id) {
        const digest_t digest = digest_of(message); /* empty after the first pass */
        generation_t *earlier = digest.count > before ? digest.entries[before - 1].generation : NULL;
        if (earlier && !earlier->succeeded_in && earlier->speaker != digest.entries[before].generation->speaker)
            earlier->succeeded_in = message->pinfo->num;
        checks->earlier++;
        if (message->is_visible)
            proto_item_append_text(checks->last_item, " [not its highest generation]");
    }
    if (!is_in_order && !checks->seen) {
        for (unsigned index = 0; index < before; index++)
            add_identity(message, &checks->seen, (identity_t *)wmem_array_index(checks->identities, index));
    }
    if (checks->seen) {
        const char *counted_in = reader->stream ? "decompressed digest" : "message";
        const bool was_there = add_identity(message, &checks->seen, &identity);
        if (was_there)
            remark(message, CODE_DUPLICATE_DIGEST, reader->tree, "node '%s' (at byte %u of the %s)",
                   printable(message, entry->node_id), start, counted_in);
        else if (!is_in_order)
            remark(message, CODE_UNSORTED_DIGEST, reader->tree, "'%s' is out of order (at byte %u of the %s)",
                   printable(message, entry->node_id), start, counted_in);
    }
    wmem_array_append_one(checks->identities, identity);
    checks->last = identity;
    checks->last_item = reader->tree;
}

/* Saves an error in the order of a delta's operations for check_message(). A node parses all operations before it looks at
 * their order, so a parse error further on takes precedence. */
static void defer_error(struct checks *checks, code_t code, proto_item *item, const char *detail)
{
    if (checks->error == NO_FINDING) {
        checks->error = code;
        checks->item = item;
        checks->detail = detail;
    }
}

#define IDLE_RESETS 1 /* the key under which a frame keeps the set of these sections; its exchange has the key 0 */

/* Returns true if the current section's reset is *idle*, meaning that the receiver has nothing to discard. That depends on
 * earlier frames, so the first pass decides, and stores the result with the frame. */
static bool classify_reset(const message_t *message, const identity_t *identity, uint64_t collected)
{
    packet_info *pinfo = message->pinfo;
    struct checks *checks = message->checks;
    void *section = GUINT_TO_POINTER(wmem_array_get_count(checks->sections));
    wmem_map_t *idle = (wmem_map_t *)p_get_proto_data(wmem_file_scope(), pinfo, protocol, IDLE_RESETS);
    if (!idle) {
        idle = wmem_map_new(wmem_file_scope(), g_direct_hash, g_direct_equal);
        p_add_proto_data(wmem_file_scope(), pinfo, protocol, IDLE_RESETS, idle);
    }
    if (!PINFO_FD_VISITED(pinfo)) {
        speaker_t *receiver = speaker_of(&pinfo->dst, pinfo->destport);
        if (!checks->receiver_entries)
            checks->receiver_entries = entries_by_generation(message, &receiver->digest);
        if (note_reset(receiver, checks->receiver_entries, identity, collected))
            wmem_map_insert(idle, section, section);
    }
    return wmem_map_contains(idle, section);
}

/* Opens the section of a node, which no section was of before. */
static void check_node_op(reader_t *reader, unsigned start, const node_op_t *op)
{
    message_t *message = reader->message;
    struct checks *checks = checks_of(message);
    const identity_t identity = { op->node_id, op->generation_id, op->ip, op->port };
    if (add_identity(message, &checks->nodes, &identity) && checks->error == NO_FINDING)
        defer_error(checks, CODE_DUPLICATE_NODE, reader->tree,
                        wmem_strdup_printf(message->pinfo->pool, "a second section for node '%s'%s",
                                           printable(message, op->node_id), stream_position(reader, start)));
    checks->version = 0;
    checks->has_deletion = false;
    if (!checks->sections)
        checks->sections = wmem_array_new(message->pinfo->pool, sizeof(text_t));
    wmem_array_append_one(checks->sections, op->node_id);
    if (op->from_version_excluded == 0 && op->last_gc_version > 0 && !classify_reset(message, &identity, op->last_gc_version)) {
        message->section.flag = " [Reset]";
        const char *node = printable(message, op->node_id);
        set_remark_node(remark(message, CODE_RESET, reader->tree, "node '%s', garbage-collected up to version %" PRIu64 "%s", node,
                     op->last_gc_version, stream_position(reader, start)),
              node, NULL);
    }
}

/* The name of the node in whose section an operation is, or NULL. */
static const text_t *require_section(reader_t *reader, struct checks *checks, unsigned start)
{
    if (checks->sections)
        return (text_t *)wmem_array_index(checks->sections, wmem_array_get_count(checks->sections) - 1);
    if (checks->error == NO_FINDING)
        defer_error(checks, CODE_NO_NODE, reader->tree,
                        wmem_strdup_printf(reader->message->pinfo->pool, "there is no Node operation before this one%s",
                                           stream_position(reader, start)));
    return NULL;
}

static void add_change(changes_t *changes, change_t change)
{
    if (changes->count < MAX_CHANGES)
        changes->items[changes->count++] = change;
}

/* Notes what Info says of a key-value of the node `section`. */
static void note_change(reader_t *reader, struct checks *checks, text_t section, const key_value_op_t *op)
{
    checks->keys++;
    if (op->status != STATUS_DELETE) {
        add_change(&checks->changes, (change_t){ section, op->key, op->value });
        if (is_same_text(op->key, (text_t){ (const uint8_t *)TELLING_KEY, sizeof TELLING_KEY - 1 }))
            add_change(&checks->highlighted, (change_t){ section, op->key, op->value });
    } else if (!checks->has_deletion) {
        const char *node = printable(reader->message, section), *key = printable(reader->message, op->key);
        checks->has_deletion = true;
        set_remark_node(remark(reader->message, CODE_DELETION, reader->tree, "key '%s' of node '%s'", key, node), node,
              short_key(reader->message, op->key));
    }
}

/* The versions of a section's key-values rise, from above 0 or above the SetMaxVersion before them. */
static void check_key_value_op(reader_t *reader, unsigned start, const key_value_op_t *op)
{
    message_t *message = reader->message;
    struct checks *checks = checks_of(message);
    const text_t *section = require_section(reader, checks, start);
    if (section)
        note_change(reader, checks, *section, op);
    if (section && op->version <= checks->version && checks->error == NO_FINDING)
        defer_error(checks, CODE_VERSION_ORDER, reader->tree,
                        wmem_strdup_printf(message->pinfo->pool, "version %" PRIu64 " of key '%s' is not higher than the previous version%s",
                                           op->version, printable(message, op->key), stream_position(reader, start)));
    if (op->key.size > 0 && op->key.bytes[0] >= 0x80)
        remark(message, CODE_NON_ASCII_KEY, reader->tree, "the key is '%s'%s", printable(message, op->key),
               stream_position(reader, start));
    checks->version = op->version;
}

static void check_set_max_version_op(reader_t *reader, unsigned start, const set_max_version_op_t *op)
{
    struct checks *checks = checks_of(reader->message);
    if (require_section(reader, checks, start) && op->max_version < checks->version)
        remark(reader->message, CODE_LOWERED_MAX_VERSION, reader->tree, "max version set to %" PRIu64 "%s", op->max_version,
               stream_position(reader, start));
    checks->version = op->max_version;
}

static void check_item(reader_t *reader, unsigned start, kind_id_t kind, const item_t *item)
{
    switch (kind) {
    case KIND_NODE_DIGEST:
        check_node_digest(reader, start, &item->node_digest);
        break;
    case KIND_NODE_OP:
        check_node_op(reader, start, &item->node_op);
        break;
    case KIND_KEY_VALUE_OP:
        check_key_value_op(reader, start, &item->key_value_op);
        break;
    case KIND_SET_MAX_VERSION_OP:
        check_set_max_version_op(reader, start, &item->set_max_version_op);
        break;
    default:
        break;
    }
}

/* Runs the checks that need the whole message. */
static void check_message(message_t *message)
{
    const struct checks *checks = message->checks;
    if (checks && checks->error != NO_FINDING) {
        report_error(message, checks->error, checks->item, "%s", checks->detail);
        return;
    }
    const unsigned size = MAX(message->ends[LIST_DIGEST], HEADER_SIZE) - HEADER_SIZE;
    if (size <= DIGEST_NEAR_LIMIT)
        return;
    if (message->was_read[LIST_DIGEST])
        remark(message, CODE_DIGEST_NEAR_LIMIT, NULL, "%u bytes, entries: %u", size, item_count(message, LIST_DIGEST));
    else
        remark(message, CODE_DIGEST_NEAR_LIMIT, NULL, "%u bytes", size);
    show_hidden(message, message->root, field_near_datagram_limit, "chitchat.digest_near_limit");
}
