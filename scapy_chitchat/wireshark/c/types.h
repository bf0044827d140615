/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * The types that the readers share. field_t, kind_t and list_t describe the protocol, and generator.py fills them in
 * from the Scapy layers. message_t and reader_t hold the state while one message is read.
 */

#define MAX_REMARKS 1000 /* per message, because each one adds several items to the tree */
#define MAX_LABEL_BYTES 80 /* longer strings are shortened in labels */
#define MAX_REPEATED 4 /* the number of values that a section's items can repeat from its first item */

/* Read functions return false when the rest of their input can't be parsed. This passes that on to the caller. */
#define TRY(reading) \
    do { \
        if (!(reading)) \
            return false; \
    } while (0)

/* A finding about a message that a node still accepts. */
typedef struct remark {
    struct remark *next;
    code_t code;
    proto_item *item;
    const char *detail;
    const char *node, *more; /* see report_about() */
} remark_t;

/* Describes one field of a layer. The size_t members are byte offsets into the struct that receives the layer's
 * values. */
typedef struct {
    const char *name; /* NULL marks the end of the array */
    enum { NUMBER, KNOWN, MAGIC, TEXT, PACKED, IP_VERSION, ADDRESS, BLOCKS, ITEMS } kind;
    int *field; /* Wireshark's ID for the field */
    size_t value; /* where to store the value */
    size_t size_from; /* the earlier field that holds this one's length, IP version or item count */
    code_t refused_as; /* the finding for an invalid value */
    code_t short_as; /* the finding if the message ends here */
    unsigned repeated; /* its position, from 1, among the values that the rest of its section repeats; or 0 */

    /* A conditional field is present only if, or unless, the `other` field equals `equals`. */
    enum { ALWAYS, ONLY_IF, UNLESS } presence;
    size_t other;
    bool of_message; /* `other` is in the message's values, not this layer's */
    uint64_t equals;
    bool is_minimum; /* any higher number counts as equal */

    /* The rest only applies to some kinds. */
    unsigned size; /* NUMBER, KNOWN, MAGIC: in bytes */
    int *time; /* NUMBER: the field for showing it as a date, or NULL */
    const value_string *names; /* KNOWN: the valid values */
    const uint8_t *since; /* KNOWN: the first protocol version of each value, or NULL if V0 has them all */
    bool breaks; /* KNOWN: nothing after an invalid value can be parsed */
    uint64_t expected; /* MAGIC */
    unsigned room; /* MAGIC: the number of bytes that a node requires before it checks the value */
    int *field_v6; /* ADDRESS: replaces `field` for IPv6 */
    list_id_t list; /* BLOCKS, ITEMS */
    bool is_counted; /* ITEMS: `size_from` is the count; otherwise the items run to the end */
    list_id_t holds; /* BLOCKS: the list whose items are inside the blocks */
    size_t type, data; /* BLOCKS: the offsets of these fields in a block's values */
    uint64_t last, compressed; /* BLOCKS: the type values with these meanings */
} field_t;

/* A piece of an item's summary line: literal text, then a field's value. In the last piece, `field` is NULL. */
typedef struct {
    const char *text;
    const field_t *field;
} summary_part_t;

typedef struct {
    const field_t *when; /* use this summary if the field equals `equals`; NULL means always */
    uint64_t equals;
    const summary_part_t *parts;
} summary_t;

/* A run of items that belong together, such as a node's operations in a delta. The first item opens the section. The
 * others are nested under it, and repeat some of its values so that filters can tell which node they belong to. */
typedef struct {
    proto_tree *tree; /* NULL if no section is open */
    unsigned start;
    unsigned before[KIND_COUNT]; /* the list's item counts when the section began */
    const char *flag; /* appended to its line, or NULL */
    const char *owner; /* what the full keys of its items start with (full_keys.c), or NULL if they have none */
    bool is_repeating; /* the repeated fields are displayed or filtered on */
    struct {
        const char *text; /* NULL for a number */
        uint64_t number;
    } repeated[MAX_REPEATED];
} section_t;

/* The decompressed and concatenated contents of a list's blocks. */
typedef struct {
    bool is_present; /* the list is sent in blocks */
    uint8_t *bytes;
    size_t size;
    size_t capacity;
    unsigned start; /* the offset of the first block in the message */
    unsigned blocks;
    bool is_stopped; /* after an error or the size limit, further blocks are ignored */
    bool is_closed; /* the closing block was read */
    bool is_compressed; /* at least one block was compressed */
    unsigned raw_offset; /* where the last uncompressed block's data is in the message */
} block_stream_t;

/* Everything about the message that is being dissected. */
typedef struct {
    packet_info *pinfo;
    tvbuff_t *tvb;
    bool is_truncated; /* we only have its first part */

    /* The tree. These pointers are NULL when Wireshark doesn't need one. */
    proto_tree *parent;
    proto_tree *root;
    proto_tree *exchange; /* the Exchange subtree, which is filled in last */
    proto_tree *last_item; /* the subtree of the list item that was read last */
    bool is_visible; /* the tree will be displayed, not just filtered on, so labels matter */
    int64_t budget; /* how many more tree items we may add */
    bool is_over_limit; /* it has more items than the tree_items preference allows */
    section_t section;

    /* Findings. */
    bool is_valid; /* it was read to the end without an error */
    code_t error; /* the first error, or NO_FINDING */
    unsigned error_count;
    remark_t *remarks;
    remark_t **last_remark; /* where to append the next one */
    unsigned remark_count;
    const char *flags; /* the bracketed tags at the start of the Info column */
    unsigned flag_counts[NO_FINDING]; /* per finding, how often a node was tagged with it */

    /* What has been read. */
    values_t values;
    block_stream_t streams[LIST_COUNT];
    bool was_read[LIST_COUNT];
    bool was_read_completely[LIST_COUNT];
    unsigned ends[LIST_COUNT]; /* the offset in the message where each list ends */
    unsigned counts[LIST_COUNT][KIND_COUNT];
    const node_digest_t *member; /* the digest entry that the member preference selects (member.c), or NULL */
    struct checks *checks; /* the state of checks.c, or NULL before the first item */
} message_t;

/* Why a block couldn't be decompressed, and the finding to report. */
typedef struct {
    const char *why;
    code_t code;
} decompress_error_t;

/* A cursor in the message or in a decompressed stream. `at` and `stop` are offsets into `bytes`. */
typedef struct {
    message_t *message;
    tvbuff_t *tvb; /* NULL if these bytes aren't shown */
    const uint8_t *bytes;
    unsigned at;
    unsigned stop;
    proto_tree *tree; /* where to add fields, or NULL */
    const char *stream; /* the name of the list whose decompressed bytes these are, or NULL */
} reader_t;

/* Describes a kind of list item, which is one Scapy layer. */
typedef struct {
    const char *name;
    int *field;
    int *branch;
    const field_t *fields;
    int leaves; /* the number of tree items that it adds */
    int *const *section_fields; /* the fields that it repeats from its section, NULL-terminated; or NULL */
    int *const *opens; /* if it opens a section, the `section_fields` of the items in there; or NULL */
    const summary_t *summaries; /* the last has no condition */
    const char *noun; /* for counts such as "3 keys"; NULL if it isn't counted */
    unsigned since; /* the first protocol version that has it */
} kind_t;

/* Describes a list. Either all items are of one kind, or each starts with a tag byte that selects its kind. */
typedef struct {
    const char *name;
    int *field;
    int *branch;
    int *const *fields; /* every field that can appear in it, NULL-terminated */
    kind_id_t only; /* the kind of all items, or KIND_COUNT if they are tagged */
    const kind_id_t *by_tag; /* has `tags` elements; KIND_COUNT marks an unused tag */
    unsigned tags;
    code_t refused_as;
} list_t;

static const kind_t KINDS[KIND_COUNT]; /* layers.c */
static const list_t LISTS[LIST_COUNT];
static bool read_item_fields(reader_t *reader, kind_id_t kind, item_t *item);

#define ALL_ITEMS UINT64_MAX

/* These two return a field's slot in a struct of values, given one of the offsets in field_t. */
static inline uint64_t *number_at(void *values, size_t offset)
{
    return (uint64_t *)(void *)((char *)values + offset);
}

static inline text_t *text_at(void *values, size_t offset)
{
    return (text_t *)(void *)((char *)values + offset);
}
