/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * The types that the readers share. field_t, kind_t and list_t describe the protocol, and generator.py fills them in from
 * the Scapy layers. message_t and reader_t hold the state while one message is read.
 */

#define MAX_REMARKS 1000 /* of one message: each takes several items of the tree */
#define MAX_LABEL_BYTES 80 /* bytes of a text in a label */
#define MAX_REPEATED 4 /* values of an item that those of its section repeat */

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

/* A field of a layer: what it is, and what its kind needs. Other fields are named by their places in the structure that has
 * the values of the layer. */
typedef struct {
    const char *name; /* NULL behind the last field */
    enum { NUMBER, KNOWN, MAGIC, TEXT, PACKED, IP_VERSION, ADDRESS, BLOCKS, ITEMS } kind;
    int *field;
    int *field_v6; /* for addresses of IPv6 */
    int *time; /* for the date that a number may be */
    size_t value; /* where its own value goes */
    size_t size_from; /* the field that says how long a text is, of which version an address is, how many items there are */
    unsigned size; /* of a number */
    const value_string *names; /* of known values */
    bool breaks; /* nothing after an unknown value can be read */
    code_t refused_as, short_as;
    uint64_t expected; /* the magic number */
    unsigned room;
    enum { ALWAYS, ONLY_IF, UNLESS } presence; /* it is there only if, or unless, another field has a value: */
    size_t other;
    bool of_message; /* the other field is one of the message, not of this layer */
    uint64_t equals;
    unsigned repeated; /* its number among the fields that other items of the section repeat, from 1 */
    list_id_t list;
    bool is_counted;
    list_id_t holds; /* the list whose items these blocks hold */
    size_t type, data; /* fields of a block */
    uint64_t last, compressed; /* types of blocks */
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

/* Items of a list that belong together: those behind one that opens a section stand below it, and say whose they are. */
typedef struct {
    proto_tree *tree; /* NULL: there is none */
    unsigned start;
    unsigned before[KIND_COUNT]; /* the counts of its list when it began */
    const char *flag; /* for the end of its line, or NULL */
    bool is_repeating; /* somebody looks at the fields in which they say so */
    struct {
        const char *text; /* NULL: it is a number */
        uint64_t number;
    } repeated[MAX_REPEATED];
} section_t;

/* What the blocks of a list hold. */
typedef struct {
    bool is_present; /* the list is in blocks */
    uint8_t *bytes;
    size_t size;
    size_t room;
    unsigned blocks;
    bool is_stopped; /* nothing more is unpacked */
    bool is_closed; /* the last block was read */
    bool is_compressed; /* at least one block is */
    unsigned raw_offset; /* where the data of the last block are in the message */
} stream_t;

typedef struct {
    packet_info *pinfo;
    tvbuff_t *tvb;
    proto_tree *parent;
    proto_tree *root;
    proto_tree *exchange; /* below the header; filled in when the message has been read */
    proto_tree *last_item; /* the branch of the item that was read last */
    bool is_visible; /* somebody looks at the tree, not only at some fields */
    bool is_truncated; /* there is only the first part of it */
    bool is_valid; /* read to its end, and a node would have */
    code_t error; /* the first thing that a node refuses, or NO_FINDING */
    const char *flags; /* for the start of Info */
    unsigned error_count; /* how many there were */
    remark_t *remarks;
    remark_t **last_remark;
    unsigned remark_count;
    unsigned flag_counts[NO_FINDING]; /* so many nodes have had the flag of each finding */
    int64_t budget; /* so many more items may be shown */
    bool is_over_limit; /* it has more items than the preference allows */
    section_t section;
    values_t values;
    stream_t streams[LIST_COUNT];
    bool was_read[LIST_COUNT];
    bool was_read_completely[LIST_COUNT];
    unsigned ends[LIST_COUNT];
    unsigned counts[LIST_COUNT][KIND_COUNT];
    struct checks *checks; /* what the hand-written checks remember */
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
