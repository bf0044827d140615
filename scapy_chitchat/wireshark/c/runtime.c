/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * The building blocks for reading a message: reporting findings, and reading single fields.
 *
 * An out-of-bounds read here would crash Wireshark. So every field is read through take(), which checks that enough
 * bytes are left before it advances the reader.
 *
 * There are two kinds of errors. If only a value is invalid, we report it and keep reading. If we can no longer tell
 * where the next field starts, the function also returns false, and TRY passes that up to a point where reading can
 * resume.
 */

static text_t captured_bytes(const message_t *message)
{
    const unsigned size = tvb_captured_length(message->tvb);
    return (text_t){ tvb_get_ptr(message->tvb, 0, (int)size), size };
}

/* Returns the length of an array that is created on demand, and so may still be NULL. */
static unsigned length_of(wmem_array_t *array)
{
    return array ? wmem_array_get_count(array) : 0;
}

/* --- findings --- */

/* Marks an item as computed rather than read from the packet. If nobody needs a field, Wireshark skips creating the
 * item and returns its parent instead, which we must leave alone. */
static void show_generated(const proto_tree *tree, proto_item *item)
{
    if (item != tree)
        proto_item_set_generated(item);
}

static void show_hidden(const message_t *message, proto_tree *tree, int field, const char *text)
{
    proto_item *item = proto_tree_add_string(tree, field, message->tvb, 0, 0, text);
    if (item != tree)
        proto_item_set_hidden(item);
}

static const char *plural(const message_t *message, unsigned count, const char *noun)
{
    return wmem_strdup_printf(message->pinfo->pool, "%u %s%s", count, noun, count == 1 ? "" : "s");
}

/* Adds a finding's tag to the Info column, unless it is already there. `node` and `more` may be NULL. With both, the
 * tag "[Late response] " becomes "[Late response: node-0, 2.5 s] ". */
static void add_flag(message_t *message, code_t code, const char *node, const char *more)
{
    wmem_allocator_t *pool = message->pinfo->pool;
    const char *flag = FINDINGS[code].flag;
    if (node) {
        message->flag_counts[code]++;
        if (message->flag_counts[code] > @MAX_NAMED@)
            return;
        const int opening_length = (int)(strlen(flag) - strlen("] "));
        if (more)
            flag = wmem_strdup_printf(pool, "%.*s: %s, %s] ", opening_length, flag, node, more);
        else
            flag = wmem_strdup_printf(pool, "%.*s: %s] ", opening_length, flag, node);
    }
    if (!strstr(message->flags, flag))
        message->flags = wmem_strdup_printf(pool, "%s%s", message->flags, flag);
}

/* Attaches a finding to a tree item (the root if `item` is NULL), and tags the Info column as in add_flag(). The
 * `detail` goes in a field of its own, because Wireshark groups expert infos by their text. */
static void report_about(
    message_t *message, code_t code, proto_item *item, const char *detail, const char *node, const char *more)
{
    if (message->pinfo->flags.in_error_pkt)
        return; /* an ICMP error only quotes the start of a message */
    add_flag(message, code, node, more);
    proto_item *on = item ? item : message->root;
    finding_t *known = &FINDINGS[code];
    expert_add_info(message->pinfo, on, &known->expert);
    if (!on)
        return;
    proto_tree *below = proto_item_get_subtree(on);
    if (!below)
        below = proto_item_add_subtree(on, branch_finding);
    show_hidden(message, below, field_finding, known->code);
    show_hidden(message, below, field_finding_severity, known->severity);
    if (known->is_error)
        show_hidden(message, below, field_malformed, known->code);
    show_generated(below, proto_tree_add_string(below, field_finding_meaning, message->tvb, 0, 0, known->meaning));
    if (node)
        show_generated(below, proto_tree_add_string(below, field_finding_node, message->tvb, 0, 0, node));
    if (detail)
        show_generated(below, proto_tree_add_string(below, field_finding_detail, message->tvb, 0, 0, detail));
}

static void report(message_t *message, code_t code, proto_item *item, const char *detail)
{
    report_about(message, code, item, detail, NULL, NULL);
}

/* Reports something that makes the message unreadable. Only the first error is shown, because a node stops there. */
static void report_error(message_t *message, code_t code, proto_item *item, const char *detail, ...)
    G_GNUC_PRINTF(4, 5);
static void report_error(message_t *message, code_t code, proto_item *item, const char *detail, ...)
{
    message->error_count++;
    if (message->error != NO_FINDING)
        return;
    message->error = code;
    va_list values;
    va_start(values, detail);
    report(message, code, item, wmem_strdup_vprintf(message->pinfo->pool, detail, values));
    va_end(values);
}

/* Queues a finding that doesn't make the message invalid. It is only reported if no error turns up later. Returns NULL
 * if there are too many. */
static remark_t *remark(message_t *message, code_t code, proto_item *item, const char *detail, ...)
    G_GNUC_PRINTF(4, 5);
static remark_t *remark(message_t *message, code_t code, proto_item *item, const char *detail, ...)
{
    if (message->remark_count == MAX_REMARKS)
        return NULL;
    va_list values;
    va_start(values, detail);
    remark_t *pending = wmem_new(message->pinfo->pool, remark_t);
    *pending = (remark_t){ NULL, code, item, wmem_strdup_vprintf(message->pinfo->pool, detail, values), NULL, NULL };
    va_end(values);
    *message->last_remark = pending;
    message->last_remark = &pending->next;
    message->remark_count++;
    return pending;
}

/* Adds the `node` and `more` arguments of report_about() to a remark, which may be NULL. */
static void set_remark_node(remark_t *pending, const char *node, const char *more)
{
    if (pending) {
        pending->node = node;
        pending->more = more;
    }
}

static void report_remarks(message_t *message)
{
    for (const remark_t *pending = message->remarks; pending; pending = pending->next)
        report_about(message, pending->code, pending->item, pending->detail, pending->node, pending->more);
}

/* Returns " (at byte 12 of the decompressed delta)" inside a stream, and "" elsewhere. */
static const char *stream_position(const reader_t *reader, unsigned at)
{
    if (!reader->stream)
        return "";
    return wmem_strdup_printf(reader->message->pinfo->pool, " (at byte %u of the decompressed %s)", at, reader->stream);
}

/* Reports that a field needs more bytes than are left. */
static void report_too_short(reader_t *reader, code_t code, const char *name, uint64_t size)
{
    if (reader->message->is_truncated && !reader->stream)
        code = CODE_CUT; /* the capture is to blame, not the sender */
    report_error(reader->message, code, reader->tree, "%s needs %" PRIu64 " byte%s, found %u%s", name, size,
                 size == 1 ? "" : "s", reader->stop - reader->at, stream_position(reader, reader->at));
}

/* "0 (V0), 1 (V1)" */
static const char *known_values(const message_t *message, const value_string *names)
{
    wmem_strbuf_t *line = wmem_strbuf_new(message->pinfo->pool, "");
    for (const value_string *name = names; name->strptr; name++)
        wmem_strbuf_append_printf(line, "%s%u (%s)", name == names ? "" : ", ", name->value, name->strptr);
    return wmem_strbuf_get_str(line);
}

/* --- fields: each take_…() function reads one, adds it to the tree and advances the reader --- */

static inline bool take(reader_t *reader, const char *name, uint64_t size, code_t code, unsigned *at)
{
    if (size > reader->stop - reader->at) {
        report_too_short(reader, code, name, size);
        return false;
    }
    *at = reader->at;
    reader->at += (unsigned)size;
    return true;
}

static inline uint64_t little_endian(const uint8_t *bytes, unsigned size)
{
    uint64_t value = 0;
    if (size == 8) { /* the common case, where a constant size lets the compiler emit a single load */
        memcpy(&value, bytes, 8);
        return GUINT64_FROM_LE(value);
    }
    for (unsigned index = 0; index < size; index++)
        value |= (uint64_t)bytes[index] << 8 * index;
    return value;
}

static inline proto_item *show(const reader_t *reader, int field, unsigned at, unsigned size, unsigned encoding)
{
    return reader->tree ? proto_tree_add_item(reader->tree, field, reader->tvb, (int)at, (int)size, encoding) : NULL;
}

static inline bool take_number(reader_t *reader, int field, const char *name, unsigned size, uint64_t *value)
{
    unsigned at;
    TRY(take(reader, name, size, CODE_FIELD_SHORT, &at));
    *value = little_endian(reader->bytes + at, size);
    show(reader, field, at, size, ENC_LITTLE_ENDIAN);
    return true;
}

/* Reads bytes that Wireshark can display without our help. */
static inline bool take_bytes(
    reader_t *reader, int field, const char *name, uint64_t size, code_t code, text_t *value)
{
    unsigned at;
    TRY(take(reader, name, size, code, &at));
    *value = (text_t){ reader->bytes + at, (unsigned)size };
    show(reader, field, at, (unsigned)size, ENC_NA);
    return true;
}

/* Reads a byte that must be one of the field's `names`, and exist in the message's protocol version. */
static inline bool take_known_byte(reader_t *reader, const field_t *field, uint64_t *value)
{
    unsigned at;
    TRY(take(reader, field->name, 1, field->short_as, &at));
    *value = reader->bytes[at];
    if (try_val_to_str((uint32_t)*value, field->names)) {
        proto_item *item = show(reader, *field->field, at, 1, ENC_NA);
        if (field->since && reader->message->values.version < field->since[*value])
            report_error(reader->message, field->refused_as, item, "%s %u needs version %u%s", field->name,
                         (unsigned)*value, field->since[*value], stream_position(reader, at));
        return true;
    }
    proto_item *item = reader->tree;
    if (field->breaks)
        reader->at = at; /* the byte will be shown as part of the unparsed rest */
    else
        item = show(reader, *field->field, at, 1, ENC_NA);
    report_error(reader->message, field->refused_as, item, "%s is %u; expected one of %s%s", field->name,
                 (unsigned)*value, known_values(reader->message, field->names), stream_position(reader, at));
    return !field->breaks;
}

/* Reads the magic number. A node first checks that the message has at least `room` bytes, so we do too. */
static bool take_magic(reader_t *reader, int field, const char *name, unsigned size, uint64_t expected, unsigned room,
                       code_t short_as, code_t refused_as, uint64_t *value)
{
    unsigned at;
    const unsigned left = reader->stop - reader->at;
    if (left < room && !reader->message->is_truncated)
        report_error(reader->message, short_as, reader->tree, "a header needs at least %u bytes, found %u", room, left);
    TRY(take(reader, name, size, short_as, &at));
    *value = little_endian(reader->bytes + at, size);
    proto_item *item = show(reader, field, at, size, ENC_LITTLE_ENDIAN);
    if (*value != expected)
        report_error(reader->message, refused_as, item, "%s is %" PRIu64 ", not %" PRIu64, name, *value, expected);
    return true;
}

/* Reads a string of known length. If `is_checked` is set, invalid UTF-8 is an error. */
static inline bool take_text(
    reader_t *reader, int field, const char *name, uint64_t size, code_t code, bool is_checked, text_t *value)
{
    unsigned at;
    TRY(take(reader, name, size, code, &at));
    *value = (text_t){ reader->bytes + at, (unsigned)size };
    proto_item *item = show(reader, field, at, (unsigned)size, ENC_UTF_8);
    if (item && reader->message->is_visible && memchr(value->bytes, 0, value->size))
        proto_item_append_text(item, "@AFTER_NUL@");
    const unsigned invalid_at = is_checked ? utf8_error(*value) : value->size;
    if (invalid_at < value->size)
        report_error(reader->message, CODE_BAD_UTF8, item, "%s is not valid UTF-8%s", name,
                     stream_position(reader, at + invalid_at));
    return true;
}

static inline bool take_ip_version(reader_t *reader, int field, const char *name, code_t refused_as, uint64_t *value)
{
    unsigned at;
    TRY(take(reader, name, 1, CODE_FIELD_SHORT, &at));
    *value = reader->bytes[at];
    if (*value != 4 && *value != 6) {
        reader->at = at;
        report_error(reader->message, refused_as, reader->tree, "%s is %u, not 4 or 6%s", name, (unsigned)*value,
               stream_position(reader, at));
        return false;
    }
    show(reader, field, at, 1, ENC_NA);
    return true;
}

static inline bool take_address(
    reader_t *reader, int ipv4, int ipv6, const char *name, uint64_t version, text_t *value)
{
    const bool is_v4 = version == 4;
    return take_bytes(reader, is_v4 ? ipv4 : ipv6, name, is_v4 ? 4 : 16, CODE_FIELD_SHORT, value);
}

/* Returns the bytes for a reader. Under AddressSanitizer, it makes an exact-size copy so that any overread is
 * caught. */
static const uint8_t *guarded_bytes(const message_t *message, const uint8_t *bytes, unsigned size)
{
#ifdef __SANITIZE_ADDRESS__
    return (const uint8_t *)wmem_memdup(message->pinfo->pool, bytes, size);
#else
    (void)message, (void)size;
    return bytes;
#endif
}

/* Also shows a number as a date, if it has as many digits as a current Unix time in seconds (10) or nanoseconds
 * (19). */
static void show_time(const reader_t *reader, int field, uint64_t number)
{
    if (!reader->tree)
        return;
    const uint64_t billion = 1000000000;
    nstime_t time;
    if (number >= billion && number < 10 * billion)
        time = (nstime_t){ (time_t)number, 0 };
    else if (number >= billion * billion && number < 10 * billion * billion)
        time = (nstime_t){ (time_t)(number / billion), (int)(number % billion) };
    else
        return;
    show_generated(reader->tree, proto_tree_add_time(reader->tree, field, reader->tvb, 0, 0, &time));
}
