/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Reads lists, such as the entries of a digest or the operations of a delta.
 *
 * Each list and each item gets its own branch (subtree), and items may be grouped into sections (see section_t):
 *
 *   delta                the list
 *     node operation     opens a section
 *       key-value        nested under it, although on the wire it is simply the next item
 *
 * Building the tree is the slow part, so we set `reader->tree` to NULL wherever nobody will look at it. The items are
 * still read and checked.
 */

#define NO_KIND KIND_COUNT /* how the generated tables say "none", as for a tag that isn't in use */

static unsigned tree_items = @TREE_ITEMS@; /* a preference */

static const char *describe_digest(const message_t *message); /* checks.c */

/* Whether any of these fields will be displayed or filtered on. */
static bool is_wanted(const message_t *message, int *const *fields)
{
    if (message->is_visible)
        return true;
    for (; *fields; fields++) {
        if (proto_field_is_referenced(message->parent, **fields))
            return true;
    }
    return false;
}

/* Adds a branch at the reader's position. It covers all remaining bytes until close_branch() sets its real length. */
static proto_tree *open_branch(const reader_t *reader, int field, int branch)
{
    return proto_item_add_subtree(show(reader, field, reader->at, reader->stop - reader->at, ENC_NA), branch);
}

/* If nobody needed the branch, Wireshark gave us its parent instead, whose length we must not change. */
static void close_branch(const reader_t *reader, proto_tree *branch, unsigned start)
{
    if (branch && branch != reader->tree)
        proto_item_set_len(branch, (int)(reader->at - start));
}

/* Starts a section under the item that was just read. */
static void open_section(reader_t *reader, unsigned start, kind_id_t kind)
{
    const bool is_repeating = is_wanted(reader->message, KINDS[kind].opens);
    reader->message->section = (section_t){ .tree = reader->tree, .start = start, .is_repeating = is_repeating };
}

/* Returns a list's item counts, such as "10 nodes, 57 keys". To count just one section, pass the counts from `before`
 * it. */
static const char *describe_counts(const message_t *message, list_id_t id, const unsigned *before)
{
    const list_t *list = &LISTS[id];
    const kind_id_t *kinds = list->tags ? list->by_tag : &list->only;
    const unsigned kind_count = list->tags ? list->tags : 1;
    wmem_strbuf_t *line = wmem_strbuf_new(message->pinfo->pool, "");
    for (unsigned index = 0; index < kind_count; index++) {
        const kind_id_t kind = kinds[index];
        if (kind == NO_KIND || !KINDS[kind].noun)
            continue;
        unsigned count = message->counts[id][kind];
        if (before) {
            if (KINDS[kind].opens)
                continue; /* a section doesn't count its own heading */
            count -= before[kind];
        }
        if (wmem_strbuf_get_len(line) > 0)
            wmem_strbuf_append(line, ", ");
        wmem_strbuf_append(line, plural(message, count, KINDS[kind].noun));
    }
    return wmem_strbuf_get_str(line);
}

/* Completes the current section's label and length, if there is one, and goes back to the list's `tree`. */
static void close_section(reader_t *reader, proto_tree *tree, list_id_t list)
{
    section_t *section = &reader->message->section;
    reader->tree = tree;
    if (section->tree && reader->message->is_visible)
        proto_item_append_text(section->tree, ", %s%s", describe_counts(reader->message, list, section->before),
                               section->flag ? section->flag : "");
    close_branch(reader, section->tree, section->start);
    *section = (section_t){ 0 };
}

/* Nests the following items under the section that has just been opened, and starts counting them. */
static void enter_section(reader_t *reader, list_id_t list)
{
    message_t *message = reader->message;
    reader->tree = message->section.tree;
    memcpy(message->section.before, message->counts[list], sizeof message->section.before);
}

/* Shows the bytes that couldn't be parsed, and skips them. */
static void show_rest(reader_t *reader)
{
    if (reader->at < reader->stop)
        show(reader, field_malformed_load, reader->at, reader->stop - reader->at, ENC_NA);
    reader->at = reader->stop;
}

/* Reads one item into its own branch. If that fails, the fields so far stay in the branch and the rest is shown after
 * it. */
static bool read_item(reader_t *reader, kind_id_t id, item_t *item)
{
    const kind_t *kind = &KINDS[id];
    proto_tree *tree = reader->tree;
    const unsigned start = reader->at;
    proto_tree *branch = tree ? open_branch(reader, *kind->field, *kind->branch) : NULL;
    reader->tree = branch;
    const bool succeeded = read_item_fields(reader, id, item);
    reader->tree = tree;
    reader->message->last_item = branch;
    close_branch(reader, branch, start);
    if (reader->at == start && branch != tree)
        proto_item_set_hidden(branch); /* not even its first field could be read */
    if (!succeeded)
        show_rest(reader);
    return succeeded;
}

static void report_unknown_tag(reader_t *reader, const list_t *list, unsigned tag)
{
    wmem_strbuf_t *expected = wmem_strbuf_new(reader->message->pinfo->pool, "");
    for (unsigned valid_tag = 0; valid_tag < list->tags; valid_tag++) {
        const kind_id_t kind = list->by_tag[valid_tag];
        if (kind == NO_KIND)
            continue;
        if (wmem_strbuf_get_len(expected) > 0)
            wmem_strbuf_append(expected, ", ");
        wmem_strbuf_append_printf(expected, "%u (%s)", valid_tag, KINDS[kind].name);
    }
    report_error(reader->message, list->refused_as, reader->tree, "tag %u; expected one of %s%s", tag,
                 wmem_strbuf_get_str(expected), stream_position(reader, reader->at));
}

/* Returns the kind of the next item without consuming its tag. On failure, reports an error and returns NO_KIND. */
static kind_id_t peek_kind(reader_t *reader, const list_t *list)
{
    if (list->only != NO_KIND)
        return list->only;
    if (reader->at == reader->stop) {
        report_too_short(reader, CODE_FIELD_SHORT, "tag", 1);
        return NO_KIND;
    }
    const unsigned tag = reader->bytes[reader->at];
    if (tag >= list->tags || list->by_tag[tag] == NO_KIND) {
        report_unknown_tag(reader, list, tag);
        return NO_KIND;
    }
    const kind_id_t kind = list->by_tag[tag];
    if (reader->message->values.version < KINDS[kind].since) {
        report_error(reader->message, list->refused_as, reader->tree, "tag %u needs version %u%s", tag,
                     KINDS[kind].since, stream_position(reader, reader->at));
        return NO_KIND;
    }
    return kind;
}

/* Stops adding to the tree once the message has used up its budget. Items count whether or not they are shown, so that
 * every pass reports the same finding. */
static void handle_tree_limit(reader_t *reader, proto_tree *branch, list_id_t list)
{
    message_t *message = reader->message;
    if (!message->is_over_limit) {
        message->is_over_limit = true;
        const char *detail = wmem_strdup_printf(message->pinfo->pool, "more than %u items", tree_items);
        report(message, CODE_TREE_LIMIT, branch, detail);
        if (!message->is_visible) { /* a filter only creates the few items that it needs, so it gets one extension */
            message->budget = (int64_t)tree_items * @MORE_FOR_FILTERS@;
            return;
        }
    }
    if (reader->tree) {
        close_section(reader, branch, list);
        reader->tree = NULL;
    }
}

static inline bool has_more_items(const reader_t *reader, uint64_t items_read, uint64_t count)
{
    return count == ALL_ITEMS ? reader->at < reader->stop : items_read < count;
}

/* Reads `count` items, or all remaining ones if `count` is ALL_ITEMS. */
static bool read_each_item(reader_t *reader, list_id_t list, uint64_t count)
{
    message_t *message = reader->message;
    proto_tree *branch = reader->tree;
    item_t item;
    int heading_cost = 0; /* in tree items; the items of a section repeat values from its heading, which may be long */
    for (uint64_t items_read = 0; has_more_items(reader, items_read, count); items_read++) {
        const kind_id_t kind = peek_kind(reader, &LISTS[list]);
        if (kind == NO_KIND) {
            show_rest(reader);
            return false;
        }
        if (reader->tree && KINDS[kind].opens)
            close_section(reader, branch, list);
        const unsigned start = reader->at;
        TRY(read_item(reader, kind, &item));
        if (reader->tree && KINDS[kind].opens)
            enter_section(reader, list);
        message->counts[list][kind]++;
        if (KINDS[kind].opens)
            heading_cost = (int)((reader->at - start) / @BYTES_PER_ITEM@);
        message->budget -= KINDS[kind].leaves + heading_cost;
        if (message->budget < 0)
            handle_tree_limit(reader, branch, list);
    }
    return true;
}

/* Reads the items of a list into a branch of their own. */
static bool read_items(reader_t *reader, list_id_t list, uint64_t count)
{
    message_t *message = reader->message;
    proto_tree *tree = reader->tree;
    const unsigned start = reader->at;
    proto_tree *branch = NULL;
    if (tree && is_wanted(message, LISTS[list].fields))
        branch = open_branch(reader, *LISTS[list].field, *LISTS[list].branch);
    message->was_read[list] = true;
    const section_t outer_section = message->section;
    message->section = (section_t){ 0 };
    reader->tree = branch;
    const bool succeeded = read_each_item(reader, list, count);
    close_section(reader, branch, list);
    message->section = outer_section;
    reader->tree = tree;
    close_branch(reader, branch, start);
    if (branch && message->is_visible) {
        const char *counts = describe_counts(message, list, NULL);
        if (*counts)
            proto_item_append_text(branch, " (%s)", list == LIST_DIGEST ? describe_digest(message) : counts);
    }
    message->was_read_completely[list] = succeeded;
    if (!reader->stream)
        message->ends[list] = reader->at;
    return succeeded;
}

/* Whether a list was read to its end, so that item_count() is its full length. */
static bool is_complete(const message_t *message, list_id_t list)
{
    return message->was_read_completely[list];
}

/* How many items of a list were read. */
static unsigned item_count(const message_t *message, list_id_t list)
{
    unsigned sum = 0;
    for (int kind = 0; kind < KIND_COUNT; kind++)
        sum += message->counts[list][kind];
    return sum;
}
