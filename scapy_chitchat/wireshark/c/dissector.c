/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * The plugin's entry points: registration, preferences, and dissect(), which Wireshark calls for each datagram.
 *
 * Start reading here. __init__.py explains how the files fit together, and follows one message through them.
 */

static unsigned skip_bytes;

/* Applies the skip_bytes preference. Returns NULL if that leaves nothing. */
static tvbuff_t *skip_prefix(tvbuff_t *tvb)
{
    if (skip_bytes == 0)
        return tvb;
    return tvb_captured_length(tvb) > skip_bytes ? tvb_new_subset_remaining(tvb, (int)skip_bytes) : NULL;
}

static void show_trailing_bytes(const reader_t *reader)
{
    const unsigned size = reader->stop - reader->at;
    proto_item *item = show(reader, field_trailing_data, reader->at, size, ENC_NA);
    const bool repeats_magic = reader->at >= 3 && size >= 2 && !memcmp(reader->bytes + reader->at, reader->bytes, 2);
    const char *hint = "";
    if (repeats_magic)
        hint = "; they look like another message, so Linux may have coalesced datagrams (GRO)";
    remark(reader->message, CODE_TRAILING_BYTES, item, "bytes: %u%s", size, hint);
}

/* Reads as much of a message as possible. */
static void read_message(message_t *message)
{
    const packet_info *pinfo = message->pinfo;
    const text_t captured = captured_bytes(message);
    const bool is_captured_short = tvb_reported_length(message->tvb) > captured.size;
    /* An ICMP error quotes only the start of a datagram. With IP reassembly off, we only get the first fragment. */
    message->is_truncated = is_captured_short || pinfo->flags.in_error_pkt || pinfo->fragmented;
    reader_t reader = {
        .message = message, .tvb = message->tvb, .stop = captured.size, .tree = message->root,
        .bytes = guarded_bytes(message, captured.bytes, captured.size),
    };
    const bool succeeded = read_layers(&reader);
    message->is_valid = succeeded && message->error == NO_FINDING;
    if (!succeeded)
        show_rest(&reader);
    else if (reader.at < reader.stop)
        show_trailing_bytes(&reader);
    if (is_captured_short && message->error != CODE_CUT)
        report(message, CODE_CUT, NULL, wmem_strdup_printf(pinfo->pool, "%u bytes were captured", captured.size));
}

static int dissect(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    tvbuff_t *inside = skip_prefix(tvb);
    if (!inside)
        return pass_on(tvb, pinfo, tree, data);
    if (!has_magic(inside) && is_from_older_release(inside)) {
        show_older_release(inside, pinfo, tree);
        return (int)tvb_captured_length(tvb);
    }
    if (!has_magic(inside) && is_shared_port(pinfo))
        return pass_on(tvb, pinfo, tree, data);
    has_message = true;
    col_set_str(pinfo->cinfo, COL_PROTOCOL, PROTOCOL_NAME);
    message_t message = {
        .pinfo = pinfo, .tvb = inside, .parent = tree, .error = NO_FINDING, .budget = tree_items, .flags = "",
        .values = { .version = UINT64_MAX, .type = UINT64_MAX }, /* not read yet */
    };
    message.last_remark = &message.remarks;
    message.root = proto_item_add_subtree(proto_tree_add_item(tree, protocol, inside, 0, -1, ENC_NA), branch_protocol);
    message.is_visible = tree && PTREE_DATA(tree)->visible;
    read_message(&message);
    finish_message(&message);
    return (int)tvb_captured_length(tvb);
}

/* On other ports, we recognize a message by its header, in which every value must be valid. The rest of the UDP
 * conversation then comes straight to dissect(). */
static ws_bool_t dissect_heuristic(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    tvbuff_t *inside = skip_prefix(tvb);
    if (!inside || !looks_like_message(inside))
        return false;
    /* A DNS query whose ID is our magic number would pass for a Syn. See starts_like_message in wire/encoding/headers.py. */
    if (tvb_memeql(inside, 3, (const uint8_t *)"\0\0\1\0\0\0\0", 7) == 0)
        return false;
    conversation_set_dissector(find_or_create_conversation(pinfo), handle);
    dissect(tvb, pinfo, tree, data);
    return true;
}

static void register_preferences(void)
{
    module_t *preferences = prefs_register_protocol(protocol, register_ports);
    range_convert_str(wmem_epan_scope(), &default_ports, DEFAULT_PORTS, 65535);
    range_convert_str(wmem_epan_scope(), &ports, DEFAULT_PORTS, 65535);
    prefs_register_range_preference(preferences, "ports", "UDP ports", "@PORTS_MEANING@", &ports, 65535);
    prefs_register_uint_preference(preferences, "skip_bytes", "Bytes to skip", "@SKIP_BYTES_MEANING@", 10, &skip_bytes);
    prefs_register_uint_preference(preferences, "tree_items", "Maximum items per message", "@TREE_ITEMS_MEANING@", 10,
                                   &tree_items);
    prefs_register_bool_preference(preferences, "decompress", "Decompress streams",
                                   "Show the contents of compressed blocks", &decompress_streams);
    prefs_register_uint_preference(preferences, "stream_limit", "Decompressed size limit (KiB)",
                                   "The maximum amount to decompress from one digest or delta. The rest is skipped", 10,
                                   &stream_limit);
    prefs_register_string_preference(preferences, "member", "Member", "@MEMBER_MEANING@", &member_id);
    prefs_register_uint_preference(preferences, "late_after", "Late after (ms)", "@LATE_AFTER_MEANING@", 10,
                                   &late_after_ms);
    prefs_register_bool_preference(preferences, "analyze_conversations", "Analyze conversations",
                                   "Identify senders and receivers, match requests with responses, and find restarts "
                                   "and resets. Turn this off for speed", &analyze_conversations);
}

/* Runs before each first pass. It registers the ports again because Wireshark doesn't notify us when switching profiles
 * resets a preference to its default. */
static void start_capture(void)
{
    register_ports();
    forget_conversations();
}

static void register_protocol(void)
{
    protocol = proto_register_protocol(PROTOCOL_TITLE, PROTOCOL_NAME, PROTOCOL_FILTER);
    proto_register_field_array(protocol, FIELDS, array_length(FIELDS));
    proto_register_subtree_array(BRANCHES, array_length(BRANCHES));
    expert_register_field_array(expert_register_protocol(protocol), EXPERTS, array_length(EXPERTS));
    handle = register_dissector(PROTOCOL_FILTER, dissect, protocol);
    register_preferences();
    register_init_routine(start_capture);
    const int fragments
        = proto_register_protocol("@FRAGMENTS_TITLE@", PROTOCOL_NAME "_FRAGMENTS", PROTOCOL_FILTER "_fragments");
    register_postdissector(create_dissector_handle(dissect_fragment, fragments));
}

static void register_handoff(void)
{
    set_up_ports();
    heur_dissector_add(
        "udp", dissect_heuristic, PROTOCOL_NAME " over UDP", PROTOCOL_FILTER "_udp", protocol, HEURISTIC_ENABLE);
}

/* --- the symbols that Wireshark looks up in a plugin --- */

WS_DLL_PUBLIC_DEF const char plugin_version[] = PROGRAM_VERSION;
WS_DLL_PUBLIC_DEF const int plugin_want_major = WIRESHARK_VERSION_MAJOR;
WS_DLL_PUBLIC_DEF const int plugin_want_minor = WIRESHARK_VERSION_MINOR;
WS_DLL_PUBLIC_DEF const char plugin_written_by[] = WRITTEN_BY; /* lets `wireshark install` recognize its file */
WS_DLL_PUBLIC void plugin_register(void);
WS_DLL_PUBLIC uint32_t plugin_describe(void);

/* Without this, Wireshark 4.4 and newer list the plugin's type as "unknown". */
uint32_t plugin_describe(void)
{
    return 1; /* WS_PLUGIN_DESC_DISSECTOR, from a header that Wireshark 4.0 doesn't install */
}

void plugin_register(void)
{
    static const proto_plugin plugin = { register_protocol, register_handoff };
    proto_register_plugin(&plugin);
}
