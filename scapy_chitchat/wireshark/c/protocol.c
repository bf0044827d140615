/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * The fields, subtrees and findings (expert infos) that the dissector registers with Wireshark.
 *
 * The EACH_ lists are generated. They are X macros: each is expanded several times, with a different definition of
 * FIELD, BRANCH or FINDING, to declare the variables and then the array that registers them.
 */


#define PROTOCOL_NAME "CHITCHAT" /* upper case, to match what Wireshark makes of the Lua dissector's name */
#define PROTOCOL_TITLE "@TITLE@"
#define PROTOCOL_FILTER "@FILTER@"
#define PROGRAM_VERSION "@VERSION@"
#define WRITTEN_BY "@WRITTEN_BY@"
#define DEFAULT_PORTS "@PORTS@"
#define HEADER_SIZE @HEADER_SIZE@
#define DIGEST_NEAR_LIMIT @DIGEST_NEAR_LIMIT@

/* Which message types answer which. */
static const struct {
    unsigned request, answer;
} ANSWERS[] = @ANSWERS@;

/* For each status of a key-value, whether it leaves a tombstone. */
static const bool DELETES_KEY[256] = @DELETES_KEY@;

#define TYPE_SYN @SYN@
#define TYPE_SYN_ACK @SYN_ACK@
#define TYPE_BAD_CLUSTER @BAD_CLUSTER@

static ws_bool_t analyze_conversations = true; /* a preference */

static const unit_name_string BYTES_UNIT = { " byte", " bytes" };

/* The names of enumerated values. */
@NAMES@

#define EACH_FIELD \
@FIELDS@

static int protocol = -1;
#define FIELD(key, ...) static int field_##key = -1;
EACH_FIELD
#undef FIELD
#define FIELD(key, label, name, type, base, names, meaning) \
    { &field_##key, { label, name, type, base, names, 0, meaning, HFILL } },
static hf_register_info FIELDS[] = { EACH_FIELD };

#define EACH_BRANCH BRANCH(protocol) BRANCH(finding) @BRANCHES@

#define BRANCH(key) static int branch_##key = -1;
EACH_BRANCH
#undef BRANCH
#define BRANCH(key) &branch_##key,
static int *BRANCHES[] = { EACH_BRANCH };

#define EACH_FINDING \
@FINDINGS@

#define FINDING(key, ...) CODE_##key,
typedef enum { EACH_FINDING NO_FINDING } code_t;
#undef FINDING
typedef struct {
    expert_field expert;
    const char *code;
    bool is_error;
    const char *severity;
    const char *meaning;
    const char *flag;
} finding_t;
#define FINDING(key, code, name, group, level, severity, summary, meaning, flag) \
    { EI_INIT, code, level == PI_ERROR, severity, meaning, flag },
static finding_t FINDINGS[] = { EACH_FINDING };
#undef FINDING
#define FINDING(key, code, name, group, level, severity, summary, meaning, flag) \
    { &FINDINGS[CODE_##key].expert, { name, group, level, summary, EXPFILL } },
static ei_register_info EXPERTS[] = { EACH_FINDING };

typedef enum { @KIND_IDS@, KIND_COUNT } kind_id_t;
typedef enum { @LIST_IDS@, LIST_COUNT } list_id_t;

/* The structs that receive field values: one per kind of list item, and values_t for the header and body. */
@ITEMS@
typedef union { @ITEM@ } item_t;
typedef struct @VALUES@ values_t;

typedef struct node_digest_values node_digest_t;
typedef struct node_op_values node_op_t;
typedef struct key_value_op_values key_value_op_t;
typedef struct set_max_version_op_values set_max_version_op_t;
