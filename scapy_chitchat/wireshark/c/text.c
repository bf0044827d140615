/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Validates untrusted strings, and makes them safe to display.
 */

/* Returns the length of the UTF-8 sequence at `at`, or 0 if it is invalid. Like Rust, we don't allow surrogates or
 * overlong encodings. `left` is the number of bytes available. */
static unsigned sequence_length(const uint8_t *at, unsigned left)
{
    static const struct {
        uint8_t first, last, lowest, highest; /* lead bytes, and the second bytes that they allow */
        unsigned length;
    } LEADS[] = {
        { 0xC2, 0xDF, 0x80, 0xBF, 2 }, { 0xE0, 0xE0, 0xA0, 0xBF, 3 }, { 0xE1, 0xEC, 0x80, 0xBF, 3 },
        { 0xED, 0xED, 0x80, 0x9F, 3 }, { 0xEE, 0xEF, 0x80, 0xBF, 3 }, { 0xF0, 0xF0, 0x90, 0xBF, 4 },
        { 0xF1, 0xF3, 0x80, 0xBF, 4 }, { 0xF4, 0xF4, 0x80, 0x8F, 4 },
    };
    if (left > 0 && at[0] < 0x80)
        return 1;
    for (size_t index = 0; index < array_length(LEADS); index++) {
        const unsigned length = LEADS[index].length;
        if (left < length || at[0] < LEADS[index].first || at[0] > LEADS[index].last)
            continue;
        if (at[1] < LEADS[index].lowest || at[1] > LEADS[index].highest)
            return 0;
        for (unsigned next = 2; next < length; next++) {
            if ((at[next] & 0xC0) != 0x80)
                return 0;
        }
        return length;
    }
    return 0;
}

/* The fast path for typical strings. It checks eight bytes at a time; the last eight may overlap the ones before. */
static bool is_ascii(text_t text)
{
    uint64_t eight, all = 0;
    if (text.size < sizeof eight) {
        for (unsigned at = 0; at < text.size; at++)
            all |= text.bytes[at];
        return all < 0x80;
    }
    for (unsigned at = 0; at < text.size - sizeof eight; at += sizeof eight) {
        memcpy(&eight, text.bytes + at, sizeof eight);
        all |= eight;
    }
    memcpy(&eight, text.bytes + text.size - sizeof eight, sizeof eight);
    return ((all | eight) & UINT64_C(0x8080808080808080)) == 0;
}

/* Returns the offset of the first invalid UTF-8 sequence, or `text.size` if there is none. */
static unsigned utf8_error(text_t text)
{
    unsigned at = 0;
    if (is_ascii(text))
        return text.size;
    while (at < text.size) {
        if (text.bytes[at] < 0x80) {
            at++;
            continue;
        }
        const unsigned length = sequence_length(text.bytes + at, text.size - at);
        if (length == 0)
            return at;
        at += length;
    }
    return at;
}

/* Whether a character would move a cursor, break a line or turn the reading direction. */
static bool is_control(const uint8_t *at, unsigned length)
{
    if (length == 1)
        return at[0] < 0x20 || at[0] == 0x7F;
    if (length == 2) /* U+0080 to U+009F, and U+061C: the Arabic letter mark */
        return (at[0] == 0xC2 && at[1] < 0xA0) || (at[0] == 0xD8 && at[1] == 0x9C);
    if (length != 3 || at[0] != 0xE2)
        return false;
    if (at[1] == 0x80) /* U+200E, U+200F, U+2028 to U+202E: marks, separators */
        return at[2] == 0x8E || at[2] == 0x8F || (at[2] >= 0xA8 && at[2] <= 0xAE);
    return at[1] == 0x81 && at[2] >= 0xA6 && at[2] <= 0xA9; /* U+2066 to U+2069: isolates */
}

static bool is_continuation_byte(uint8_t byte)
{
    return (byte & 0xC0) == 0x80;
}

static bool is_printable_ascii(text_t text)
{
    for (unsigned at = 0; at < text.size; at++) {
        if (text.bytes[at] < 0x20 || text.bytes[at] >= 0x7F)
            return false;
    }
    return true;
}

/* Appends a string with its control characters escaped. If it isn't valid UTF-8, all non-ASCII bytes are escaped
 * too. */
static void append_escaped(wmem_strbuf_t *line, text_t text)
{
    const bool is_utf8 = utf8_error(text) == text.size;
    unsigned at = 0;
    while (at < text.size) {
        const unsigned length = is_utf8 ? sequence_length(text.bytes + at, text.size - at) : 1;
        const bool is_stray_byte = length == 1 && text.bytes[at] >= 0x80;
        const bool needs_escape = is_stray_byte || is_control(text.bytes + at, length);
        for (const unsigned end = at + length; at < end; at++) {
            if (needs_escape)
                wmem_strbuf_append_printf(line, "\\x%02x", text.bytes[at]);
            else
                wmem_strbuf_append_c(line, (char)text.bytes[at]);
        }
    }
}

/* Returns a string that is safe to show on one line. Anything after `max_size` bytes is replaced by "...". */
static const char *printable_up_to(const message_t *message, text_t text, unsigned max_size)
{
    if (text.size <= max_size && is_printable_ascii(text))
        return wmem_strndup(message->pinfo->pool, (const char *)text.bytes, text.size);
    text_t shown = text;
    if (text.size > max_size) {
        shown.size = max_size;
        while (shown.size > 0 && is_continuation_byte(text.bytes[shown.size]))
            shown.size--;
    }
    wmem_strbuf_t *line = wmem_strbuf_new(message->pinfo->pool, "");
    append_escaped(line, shown);
    if (shown.size < text.size)
        wmem_strbuf_append(line, "...");
    return wmem_strbuf_get_str(line);
}

static const char *printable(const message_t *message, text_t text)
{
    return printable_up_to(message, text, MAX_LABEL_BYTES);
}

/* How many bytes to keep from the start and the end of a long key. */
#define KEY_HEAD @KEY_HEAD@
#define KEY_TAIL @KEY_TAIL@

/* Like printable(), but a long key loses its middle, because keys tend to share a prefix and end with an ID. */
static const char *short_key(const message_t *message, text_t key)
{
    if (key.size <= KEY_HEAD + strlen("...") + KEY_TAIL)
        return printable(message, key);
    unsigned start = key.size - KEY_TAIL;
    while (start < key.size && is_continuation_byte(key.bytes[start]))
        start++;
    const text_t tail = { key.bytes + start, key.size - start };
    const char *head = printable_up_to(message, key, KEY_HEAD);
    return wmem_strdup_printf(message->pinfo->pool, "%s%s", head, printable(message, tail));
}
