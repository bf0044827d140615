/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Compressed streams: blocks on the wire, and the items that they hold.
 *
 * The blocks stay where they are in the message. What they hold, decompressed and put together, becomes a data source of
 * its own, named after the list; items are read there, so that an item may straddle blocks.
 */

#define MAX_BLOCK_OUTPUT 65535 /* the most bytes that a reader lets one packed block grow to */

static truth_t decompress_streams = true; /* preferences */
static unsigned stream_limit = @STREAM_LIMIT@;

static int decompress(text_t packed, uint8_t *into, unsigned room, refusal_t *refusal);

/* Makes room for one more block. */
static uint8_t *grow(const message_t *message, held_t *held, size_t more)
{
    if (held->size + more > held->room) {
        held->room = 2 * held->room + more;
        held->bytes = (uint8_t *)wmem_realloc(message->pinfo->pool, held->bytes, held->room);
    }
    return held->bytes + held->size;
}

/* Adds what a block holds, as far as it can be unpacked. */
static void hold(reader_t *reader, const field_t *blocks, text_t data, bool is_compressed, unsigned start)
{
    held_t *held = &reader->message->held[blocks->holds];
    const char *list = LISTS[blocks->holds].name;
    if (held->is_stopped)
        return;
    held->blocks++;
    message_t *message = reader->message;
    if (is_compressed) {
        refusal_t refusal = { "", blocks->refused_as };
        const int size = decompress(data, grow(message, held, MAX_BLOCK_OUTPUT), MAX_BLOCK_OUTPUT, &refusal);
        if (size < 0) {
            held->is_stopped = true;
            refuse(message, refusal.code, reader->tree, "%s: %s (block at byte %u)", list, refusal.why, start);
            return;
        }
        held->size += (size_t)size;
        held->is_compressed = true;
        if (message->is_visible)
            proto_item_append_text(message->last_item, ", %d decompressed", size);
    } else if (data.size > 0) {
        memcpy(grow(message, held, data.size), data.bytes, data.size);
        held->size += data.size;
        held->raw_at = (unsigned)(data.bytes - reader->bytes);
    }
    const size_t limit = (size_t)stream_limit * 1024;
    if (held->size > limit) {
        held->size = limit;
        held->is_stopped = true;
        refuse(message, CODE_STREAM_LIMIT, reader->tree, "%s holds more than %zu bytes, so the rest was not decoded", list, limit);
    }
}

/* Reads the items that the blocks hold, in a data source of their own. What breaks off there ends the stream alone. */
static bool read_held(reader_t *reader, list_id_t list)
{
    message_t *message = reader->message;
    const held_t *held = &message->held[list];
    if (!decompress_streams)
        return true;
    message->was_read[list] = true;
    const bool has_all = held->is_closed && !held->is_stopped;
    message->was_read_whole[list] = has_all;
    if (held->size == 0)
        return true;
    reader_t within = {
        .message = message, .bytes = fenced(message, held->bytes, (unsigned)held->size), .stop = (unsigned)held->size,
        .stream = LISTS[list].name,
    };
    if (reader->tree && is_wanted(message, LISTS[list].fields)) {
        within.tree = reader->tree;
        if (held->blocks == 1 && !held->is_compressed && !held->is_stopped) { /* its items are shown in the message itself */
            within.tvb = tvb_new_subset_length(message->tvb, (int)held->raw_at, (int)within.stop);
        } else {
            const char *made = held->is_compressed ? "Decompressed" : "Reassembled";
            within.tvb = tvb_new_child_real_data(message->tvb, held->bytes, within.stop, (int)within.stop);
            add_new_data_source(
                message->pinfo, within.tvb, wmem_strdup_printf(message->pinfo->pool, "%s %s", made, within.stream));
        }
    }
    message->was_read_whole[list] = read_items(&within, list, ALL_ITEMS) && has_all;
    return true;
}

static bool read_blocks_within(reader_t *reader, const field_t *blocks)
{
    item_t block;
    uint64_t type;
    do {
        const unsigned start = reader->at;
        TRY(read_item(reader, LISTS[blocks->list].only, &block));
        type = *number_at(&block, blocks->type);
        if (type != blocks->last && decompress_streams)
            hold(reader, blocks, *text_at(&block, blocks->data), type == blocks->compressed, start);
    } while (type != blocks->last);
    return true;
}

/* Reads the blocks of a list, to the closing one. What they hold is kept in the message. */
static bool read_blocks(reader_t *reader, const field_t *blocks)
{
    proto_tree *tree = reader->tree;
    const unsigned start = reader->at;
    const list_t *list = &LISTS[blocks->list];
    reader->message->held[blocks->holds] = (held_t){ .is_there = true };
    proto_tree *branch = NULL;
    if (tree && is_wanted(reader->message, list->fields))
        branch = open_branch(reader, *list->field, *list->branch);
    reader->tree = branch;
    const bool is_whole = read_blocks_within(reader, blocks);
    reader->tree = tree;
    close_branch(reader, branch, start);
    reader->message->ends[blocks->holds] = reader->at;
    reader->message->held[blocks->holds].is_closed = is_whole;
    if (!is_whole)
        read_held(reader, blocks->holds);
    return is_whole;
}
