/* SPDX-License-Identifier: GPL-2.0-or-later
 *
 * Registers our UDP ports. Wireshark only keeps one dissector per port, so we remember whose place we took. That lets
 * us pass on the datagrams that aren't ours, and give a port back when the preference changes.
 */

static dissector_handle_t handle;
static dissector_table_t udp_ports;
static range_t *default_ports; /* other protocols use these too */
static range_t *ports;         /* the preference */
static range_t *applied_ports;

static GHashTable *original_owners; /* by default port: the dissector that had it before this plugin was loaded */
static GHashTable *taken_ports;     /* by port: its previous owner, which may be NULL */

static void for_each_port(const range_t *range, void (*action)(unsigned port))
{
    for (unsigned index = 0; index < range->nranges; index++)
        for (unsigned port = range->ranges[index].low; port <= range->ranges[index].high; port++)
            action(port);
}

static dissector_handle_t original_owner(unsigned port)
{
    return g_hash_table_lookup(original_owners, GUINT_TO_POINTER(port));
}

static void remember_original_owner(unsigned port)
{
    g_hash_table_insert(original_owners, GUINT_TO_POINTER(port), dissector_get_uint_handle(udp_ports, port));
}

static void take_port(unsigned port)
{
    dissector_handle_t owner = dissector_get_uint_handle(udp_ports, port);
    const bool is_listed_twice = owner == handle && g_hash_table_contains(taken_ports, GUINT_TO_POINTER(port));
    if (is_listed_twice)
        return;
    g_hash_table_insert(taken_ports, GUINT_TO_POINTER(port), owner);
    dissector_add_uint("udp.port", port, handle);
}

/* On a default port, Decode As and plugins that were loaded after us take precedence. */
static void take_default_port(unsigned port)
{
    const bool is_taken = g_hash_table_contains(taken_ports, GUINT_TO_POINTER(port));
    if (!is_taken && dissector_get_uint_handle(udp_ports, port) == original_owner(port))
        take_port(port);
}

static void give_back_port(unsigned port, dissector_handle_t previous_owner)
{
    /* Reloading the Lua plugins frees their handles, and removes them from this list. */
    if (previous_owner && g_slist_find(dissector_table_get_dissector_handles(udp_ports), previous_owner))
        dissector_add_uint("udp.port", port, previous_owner);
    else
        dissector_delete_uint("udp.port", port, handle);
}

/* Applies the ports preference. There can be work to do even if it hasn't changed, because a port that we had to leave
 * alone becomes available when the user removes its Decode As entry. */
static void register_ports(void)
{
    const bool has_changed = !applied_ports || !ranges_are_equal(ports, applied_ports);
    wmem_free(wmem_epan_scope(), applied_ports);
    applied_ports = range_copy(wmem_epan_scope(), ports);

    GHashTableIter taken;
    void *key, *previous_owner;
    g_hash_table_iter_init(&taken, taken_ports);
    while (g_hash_table_iter_next(&taken, &key, &previous_owner)) {
        const unsigned port = GPOINTER_TO_UINT(key);
        const bool is_outdated = has_changed || !value_is_in_range(ports, port);
        if (is_outdated && dissector_get_uint_handle(udp_ports, port) == handle) {
            give_back_port(port, previous_owner);
            g_hash_table_iter_remove(&taken);
        }
    }

    if (ranges_are_equal(ports, default_ports))
        for_each_port(ports, take_default_port);
    else if (has_changed)
        for_each_port(ports, take_port);
}

static void set_up_ports(void)
{
    udp_ports = find_dissector_table("udp.port");
    original_owners = g_hash_table_new(NULL, NULL);
    taken_ports = g_hash_table_new(NULL, NULL);
    for_each_port(default_ports, remember_original_owner);
    register_ports();
}

/* Whether other protocols may be using this port too. They do use the default ports, but a user who has set the ports
 * or chosen one with Decode As wants everything on them decoded. */
static bool is_shared_port(const packet_info *pinfo)
{
    if (!ranges_are_equal(ports, default_ports))
        return false;
    const unsigned matched = pinfo->match_uint; /* not a port if we were called for a conversation */
    const bool is_called_by_port = matched == pinfo->srcport || matched == pinfo->destport;
    if (is_called_by_port && !value_is_in_range(default_ports, matched))
        return false;
    return value_is_in_range(default_ports, pinfo->srcport) || value_is_in_range(default_ports, pinfo->destport);
}

/* Offers a datagram to its port's original owner. Returns 0 if UDP should go on to try other dissectors. */
static int pass_on(tvbuff_t *tvb, packet_info *pinfo, proto_tree *tree, void *data)
{
    dissector_handle_t owner = original_owner(pinfo->match_uint);
    return owner ? call_dissector_only(owner, tvb, pinfo, tree, data) : 0;
}
