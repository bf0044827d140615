/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Reads lists that are sent as a stream of blocks, each of which may be compressed.
 *
 * An item can straddle two blocks, so this takes two steps. read_blocks() shows the blocks and joins their contents,
 * and read_stream_items() then reads the items from the result, which gets its own tab in Wireshark's bytes pane.
 */

#define MAX_BLOCK_OUTPUT 65535 /* a node's limit for the decompressed size of one block */

static ws_bool_t decompress_streams = true; /* preferences */
static unsigned stream_limit = @STREAM_LIMIT@;

static int decompress(text_t packed, uint8_t *into, unsigned room, decompress_error_t *failure);

/* Makes room for `more` bytes, and returns where they go. */
static uint8_t *grow(const message_t *message, block_stream_t *stream, size_t more)
{
    if (stream->size + more > stream->capacity) {
        stream->capacity = 2 * stream->capacity + more;
        stream->bytes = (uint8_t *)wmem_realloc(message->pinfo->pool, stream->bytes, stream->capacity);
    }
    return stream->bytes + stream->size;
}

/* Adds a block's contents to its stream. `start` is the block's offset, for error messages. */
static void append_block(reader_t *reader, const field_t *blocks, text_t data, bool is_compressed, unsigned start)
{
    block_stream_t *stream = &reader->message->streams[blocks->holds];
    const char *list = LISTS[blocks->holds].name;
    if (stream->is_stopped)
        return;
    stream->blocks++;
    message_t *message = reader->message;
    if (is_compressed) {
        decompress_error_t failure = { "", blocks->refused_as };
        const int size = decompress(data, grow(message, stream, MAX_BLOCK_OUTPUT), MAX_BLOCK_OUTPUT, &failure);
        if (size < 0) {
            stream->is_stopped = true;
            report_error(message, failure.code, reader->tree, "%s: %s (block at byte %u)", list, failure.why, start);
            return;
        }
        stream->size += (size_t)size;
        stream->is_compressed = true;
        if (message->is_visible)
            proto_item_append_text(message->last_item, ", %d decompressed", size);
    } else if (data.size > 0) {
        memcpy(grow(message, stream, data.size), data.bytes, data.size);
        stream->size += data.size;
        stream->raw_offset = (unsigned)(data.bytes - reader->bytes);
    }
    const size_t limit = (size_t)stream_limit * 1024;
    if (stream->size > limit) {
        stream->size = limit;
        stream->is_stopped = true;
        report_error(message, CODE_STREAM_LIMIT, reader->tree,
                     "%s holds more than %zu bytes, so the rest was not decoded", list, limit);
    }
}

/* Returns a buffer through which Wireshark can show a stream's bytes. */
static tvbuff_t *stream_tvb(const message_t *message, const block_stream_t *stream, const char *name)
{
    const int size = (int)stream->size;
    const bool is_verbatim_in_message = stream->blocks == 1 && !stream->is_compressed && !stream->is_stopped;
    if (is_verbatim_in_message)
        return tvb_new_subset_length(message->tvb, (int)stream->raw_offset, size);
    const char *origin = stream->is_compressed ? "Decompressed" : "Reassembled";
    tvbuff_t *tvb = tvb_new_child_real_data(message->tvb, stream->bytes, (unsigned)size, size);
    add_new_data_source(message->pinfo, tvb, wmem_strdup_printf(message->pinfo->pool, "%s %s", origin, name));
    return tvb;
}

/* Reads the items in a stream. It always returns true, because a broken stream doesn't affect what follows its
 * blocks. */
static bool read_stream_items(reader_t *reader, list_id_t list)
{
    message_t *message = reader->message;
    const block_stream_t *stream = &message->streams[list];
    if (!decompress_streams)
        return true;
    message->was_read[list] = true;
    const bool has_all_blocks = stream->is_closed && !stream->is_stopped;
    message->was_read_completely[list] = has_all_blocks;
    if (stream->size == 0)
        return true;
    const unsigned size = (unsigned)stream->size;
    reader_t inner = {
        .message = message, .bytes = guarded_bytes(message, stream->bytes, size), .stop = size,
        .stream = LISTS[list].name,
    };
    if (reader->tree && is_wanted(message, LISTS[list].fields)) {
        inner.tree = reader->tree;
        inner.tvb = stream_tvb(message, stream, inner.stream);
    }
    const bool has_all_items = read_items(&inner, list, ALL_ITEMS);
    message->was_read_completely[list] = has_all_blocks && has_all_items;
    return true;
}

static bool read_each_block(reader_t *reader, const field_t *blocks)
{
    item_t block;
    uint64_t type;
    do {
        const unsigned start = reader->at;
        TRY(read_item(reader, LISTS[blocks->list].only, &block));
        type = *number_at(&block, blocks->type);
        if (type != blocks->last && decompress_streams)
            append_block(reader, blocks, *text_at(&block, blocks->data), type == blocks->compressed, start);
    } while (type != blocks->last);
    return true;
}

/* Reads blocks up to and including the closing one, and collects their contents in `message->streams`. */
static bool read_blocks(reader_t *reader, const field_t *blocks)
{
    proto_tree *tree = reader->tree;
    const unsigned start = reader->at;
    const list_t *list = &LISTS[blocks->list];
    reader->message->streams[blocks->holds] = (block_stream_t){ .is_present = true, .start = start };
    proto_tree *branch = NULL;
    if (tree && is_wanted(reader->message, list->fields))
        branch = open_branch(reader, *list->field, *list->branch);
    reader->tree = branch;
    const bool succeeded = read_each_block(reader, blocks);
    reader->tree = tree;
    close_branch(reader, branch, start);
    reader->message->ends[blocks->holds] = reader->at;
    reader->message->streams[blocks->holds].is_closed = succeeded;
    if (!succeeded) /* our caller will give up, so show the items that we have now */
        read_stream_items(reader, blocks->holds);
    return succeeded;
}
