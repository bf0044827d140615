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

/* An item opens a section. Gives whether the others want to know what to say of it. */
static bool open_section(reader_t *reader, unsigned start, kind_id_t kind)
{
    if (!reader->tree)
        return false;
    const bool is_repeating = is_wanted(reader->message, KINDS[kind].opens);
    reader->message->section = (section_t){ .tree = reader->tree, .start = start, .is_repeating = is_repeating };
    return is_repeating;
}

/* "10 nodes, 57 keys": the items of a list by kind. `before`: earlier counts, to count only the items of one section. */
static const char *describe_counts(const message_t *message, list_id_t id, const unsigned *before)
{
    const list_t *list = &LISTS[id];
    wmem_strbuf_t *line = wmem_strbuf_new(message->pinfo->pool, "");
    for (unsigned tag = 0; tag < MAX(list->tags, 1); tag++) {
        const kind_id_t kind = list->tags ? list->by_tag[tag] : list->only;
        if (kind == KIND_COUNT || !KINDS[kind].noun || (before && KINDS[kind].opens))
            continue;
        const unsigned count = message->counts[id][kind] - (before ? before[kind] : 0);
        wmem_strbuf_append_printf(line, "%s%s", wmem_strbuf_get_len(line) ? ", " : "", plural(message, count, KINDS[kind].noun));
    }
    return wmem_strbuf_get_str(line);
}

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

/* Shows the bytes that couldn't be parsed, and skips them. */
static void show_rest(reader_t *reader)
{
    if (reader->at < reader->stop)
        show(reader, field_malformed_load, reader->at, reader->stop - reader->at, ENC_NA);
    reader->at = reader->stop;
}

/* Reads one item into its own branch. If that fails, the fields so far stay in the branch and the rest is shown after it. */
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
        proto_item_set_hidden(branch);
    if (!succeeded)
        show_rest(reader);
    return succeeded;
}

/* The kind of the item that starts here, or KIND_COUNT. */
static kind_id_t kind_at(reader_t *reader, const list_t *list)
{
    if (list->only != KIND_COUNT)
        return list->only;
    if (reader->at == reader->stop) {
        report_too_short(reader, CODE_FIELD_SHORT, "tag", 1);
        return KIND_COUNT;
    }
    const unsigned tag = reader->bytes[reader->at];
    if (tag < list->tags && list->by_tag[tag] != KIND_COUNT) {
        const unsigned since = KINDS[list->by_tag[tag]].since;
        if (reader->message->values.version >= since)
            return list->by_tag[tag];
        report_error(reader->message, list->refused_as, reader->tree, "tag %u needs version %u%s", tag, since,
               stream_position(reader, reader->at));
        return KIND_COUNT;
    }
    wmem_strbuf_t *known = wmem_strbuf_new(reader->message->pinfo->pool, "");
    for (unsigned other_tag = 0; other_tag < list->tags; other_tag++) {
        if (list->by_tag[other_tag] != KIND_COUNT)
            wmem_strbuf_append_printf(known, "%s%u (%s)", wmem_strbuf_get_len(known) ? ", " : "", other_tag,
                                      KINDS[list->by_tag[other_tag]].name);
    }
    report_error(reader->message, list->refused_as, reader->tree, "tag %u; expected one of %s%s", tag,
           wmem_strbuf_get_str(known), stream_position(reader, reader->at));
    return KIND_COUNT;
}

/* Whether nothing more is to be shown of a message that has used up its budget. All items count, shown or not, so that each
 * pass has the same finding. A filter asks for few of them, and so may go further. */
static bool handle_tree_limit(message_t *message, proto_tree *branch)
{
    if (message->is_over_limit)
        return true;
    message->is_over_limit = true;
    report(message, CODE_TREE_LIMIT, branch, wmem_strdup_printf(message->pinfo->pool, "more than %u items", tree_items));
    if (!message->is_visible)
        message->budget = (int64_t)tree_items * @MORE_FOR_FILTERS@;
    return message->is_visible;
}

/* Reads `count` items, or all remaining ones if `count` is ALL_ITEMS. */
static bool read_each_item(reader_t *reader, list_id_t list, uint64_t count)
{
    message_t *message = reader->message;
    proto_tree *branch = reader->tree;
    item_t item;
    for (uint64_t read = 0; count == ALL_ITEMS ? reader->at < reader->stop : read < count; read++) {
        const kind_id_t kind = kind_at(reader, &LISTS[list]);
        if (kind == KIND_COUNT) {
            show_rest(reader);
            return false;
        }
        if (reader->tree && KINDS[kind].opens)
            close_section(reader, branch, list);
        TRY(read_item(reader, kind, &item));
        if (reader->tree && KINDS[kind].opens) {
            reader->tree = message->section.tree;
            memcpy(message->section.before, message->counts[list], sizeof message->section.before);
        }
        message->counts[list][kind]++;
        message->budget -= KINDS[kind].leaves;
        if (message->budget < 0 && handle_tree_limit(message, branch) && reader->tree) {
            close_section(reader, branch, list);
            reader->tree = NULL;
        }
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
    const char *words = branch && message->is_visible ? describe_counts(message, list, NULL) : "";
    if (*words)
        proto_item_append_text(branch, " (%s)", list == LIST_DIGEST ? describe_digest(message) : words);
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
