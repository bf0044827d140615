/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Reads a message by walking the tables that generator.py makes from the Scapy layers. types.h describes the tables.
 */

@LAYERS@
@HEADER@
static const field_t *const BODIES[] = { @BODIES@ }; /* indexed by message type */
static const unsigned SINCE[] = { @SINCE@ }; /* the first protocol version that has the type */

static const kind_t KINDS[KIND_COUNT] = {
@KINDS@
};
static const list_t LISTS[LIST_COUNT] = {
@LISTS@
};

static void check_item(reader_t *reader, unsigned start, kind_id_t kind, const item_t *item);

/* Reads one field, and stores its value in the `values` struct of its layer. */
static inline bool read_field(reader_t *reader, const field_t *field, void *values)
{
    uint64_t *number = number_at(values, field->value);
    text_t *text = text_at(values, field->value);
    const uint64_t size = *number_at(values, field->size_from);
    switch (field->kind) {
    case NUMBER:
        TRY(take_number(reader, *field->field, field->name, field->size, number));
        if (field->time)
            show_time(reader, *field->time, *number);
        return true;
    case KNOWN:
        return take_known_byte(reader, field, number);
    case MAGIC:
        return take_magic(reader, *field->field, field->name, field->size, field->expected, field->room,
                          field->short_as, field->refused_as, number);
    case TEXT:
        return take_text(reader, *field->field, field->name, size, CODE_STRING_SHORT, true, text);
    case PACKED:
        return take_bytes(reader, *field->field, field->name, size, CODE_BLOCK_SHORT, text);
    case IP_VERSION:
        return take_ip_version(reader, *field->field, field->name, field->refused_as, number);
    case ADDRESS:
        return take_address(reader, *field->field, *field->field_v6, field->name, size, text);
    case BLOCKS:
        return read_blocks(reader, field);
    case ITEMS:
        if (reader->message->streams[field->list].is_present)
            return read_stream_items(reader, field->list);
        return read_items(reader, field->list, field->is_counted ? size : ALL_ITEMS);
    }
    return true;
}

static inline bool is_field_present(message_t *message, const field_t *field, void *values)
{
    if (field->presence == ALWAYS)
        return true;
    void *owner = field->of_message ? &message->values : values;
    const uint64_t other = *number_at(owner, field->other);
    const bool is_equal = field->is_minimum ? other >= field->equals : other == field->equals;
    return field->presence == ONLY_IF ? is_equal : !is_equal;
}

static bool read_fields(reader_t *reader, const field_t *fields, void *values)
{
    for (const field_t *field = fields; field->name; field++) {
        if (is_field_present(reader->message, field, values))
            TRY(read_field(reader, field, values));
    }
    return true;
}

/* Adds the values that an item repeats from its section, such as the node ID. */
static void show_section_fields(const reader_t *reader, int *const *fields)
{
    const section_t *section = &reader->message->section;
    for (unsigned index = 0; fields[index]; index++) {
        const char *text = section->repeated[index].text;
        proto_item *item = text ? proto_tree_add_string(reader->tree, *fields[index], reader->tvb, 0, 0, text)
                                : proto_tree_add_uint64(reader->tree, *fields[index], reader->tvb, 0, 0,
                                                        section->repeated[index].number);
        show_generated(reader->tree, item);
    }
}

/* Saves the values of a section's first item for show_section_fields(). */
static void keep_repeated(reader_t *reader, const field_t *field, item_t *item)
{
    section_t *section = &reader->message->section;
    for (; field->name; field++) {
        if (field->repeated == 0)
            continue;
        if (field->kind == TEXT) {
            const text_t text = *text_at(item, field->value);
            const int at = (int)(text.bytes - reader->bytes), size = (int)text.size;
            section->repeated[field->repeated - 1].text =
                (const char *)tvb_get_string_enc(reader->message->pinfo->pool, reader->tvb, at, size, ENC_UTF_8);
        } else {
            section->repeated[field->repeated - 1].number = *number_at(item, field->value);
        }
    }
}

/* Formats an IP address so that a port can follow: 10.0.0.1 or [::1]. */
static const char *address_text(const message_t *message, text_t ip)
{
    address ip_address;
    set_address(&ip_address, ip.size == 4 ? AT_IPv4 : AT_IPv6, (int)ip.size, ip.bytes);
    const char *text = address_to_str(message->pinfo->pool, &ip_address);
    return ip.size == 4 ? text : wmem_strdup_printf(message->pinfo->pool, "[%s]", text);
}

/* "leader = node-1 (version 7)" */
static void show_summary(const reader_t *reader, const kind_t *kind, item_t *item)
{
    const summary_t *form = kind->summaries;
    while (form->when && *number_at(item, form->when->value) != form->equals)
        form++;
    wmem_strbuf_t *line = wmem_strbuf_new(reader->message->pinfo->pool, "");
    for (const summary_part_t *part = form->parts;; part++) {
        wmem_strbuf_append(line, part->text);
        if (!part->field)
            break;
        if (part->field->kind == TEXT)
            wmem_strbuf_append(line, printable(reader->message, *text_at(item, part->field->value)));
        else if (part->field->kind != ADDRESS)
            wmem_strbuf_append_printf(line, "%" PRIu64, *number_at(item, part->field->value));
        else if (text_at(item, part->field->value)->size)
            wmem_strbuf_append(line, address_text(reader->message, *text_at(item, part->field->value)));
    }
    proto_item_set_text(reader->tree, "%s", wmem_strbuf_get_str(line));
}

static bool read_item_fields(reader_t *reader, kind_id_t id, item_t *item)
{
    message_t *message = reader->message;
    const kind_t *kind = &KINDS[id];
    const unsigned start = reader->at, error_count = message->error_count;
    memset(item, 0, sizeof *item);
    if (kind->section_fields && reader->tree && message->section.is_repeating)
        show_section_fields(reader, kind->section_fields);
    TRY(read_fields(reader, kind->fields, item));
    if (reader->tree && message->is_visible)
        show_summary(reader, kind, item);
    if (kind->opens && reader->tree) {
        open_section(reader, start, id);
        if (message->section.is_repeating)
            keep_repeated(reader, kind->fields, item);
    }
    const bool is_item_valid = error_count == message->error_count;
    if (is_item_valid)
        check_item(reader, start, id, item);
    return true;
}

/* Reads the header, and then the body for its message type. After an invalid header, the rest is shown as bytes. */
static bool read_layers(reader_t *reader)
{
    message_t *message = reader->message;
    TRY(read_fields(reader, FIELDS_OF_CHITCHAT, &message->values));
    const unsigned type = (unsigned)message->values.type;
    const bool is_type_too_new = type < array_length(SINCE) && message->values.version < SINCE[type];
    if (message->error == NO_FINDING && is_type_too_new)
        report_error(message, CODE_BAD_TYPE, reader->tree, "type %u needs version %u", type, SINCE[type]);
    if (message->error != NO_FINDING) {
        show_rest(reader);
        return true;
    }
    if (!message->pinfo->flags.in_error_pkt) { /* reserve its position above the body */
        message->exchange = proto_item_add_subtree(show(reader, field_exchange, 0, 0, ENC_NA), branch_exchange);
        show_generated(message->root, message->exchange);
    }
    const bool has_body = type < array_length(BODIES) && BODIES[type];
    if (!has_body)
        return true;
    return read_fields(reader, BODIES[type], &message->values);
}

/* --- recognizing a message --- */

static bool has_magic(tvbuff_t *tvb)
{
    return tvb_captured_length(tvb) >= 2 && tvb_get_letohs(tvb, 0) == FIELDS_OF_CHITCHAT[0].expected;
}

static bool looks_like_message(tvbuff_t *tvb)
{
    int at = 0;
    if (tvb_captured_length(tvb) < HEADER_SIZE || !has_magic(tvb))
        return false;
    for (const field_t *field = FIELDS_OF_CHITCHAT; field->name; field++) {
        if (field->kind == KNOWN && !try_val_to_str(tvb_get_ptr(tvb, at, 1)[0], field->names))
            return false;
        at += (int)field->size;
    }
    return true;
}
