-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Compares generations, and detects restarts and nodes that share a name.
--
-- A *generation* is one run of a node, as a digest entry identifies it: by node ID, generation ID and address. names.lua creates
-- one table per generation, so they can be compared with ==. It has these fields:
--
--   identity        the entry's bytes, from the node ID to the port
--   name            the node ID
--   high, low       the two halves of the generation ID
--   speaker         the address that it advertises; nil if we have run out of room
--   own_heartbeat   its highest heartbeat in the digests that came from that address
--   cluster, node   its cluster, and the record that it shares with the other generations of its node
--   first_order     the order (sightings.lua) of the first digest that listed it in any cluster
--   was_announced   it sent that digest itself
--   is_marked       we have reported it as a restart
--   last_sent       the last frame that it sent
--   sent_order      the order of that message
--   refused_after   its `sent_order` when its address first rejected a Syn (names.lua)
--   succeeded_in    the first frame that lists a newer generation of its node at another address
--   sorts_before    the identity of an entry that we know to sort after it (checks.lua). Only the two identities decide that.

local Constants = require("constants")
local Values = require("values")

local MAX_RECORDS = 100000 -- generations plus nodes; hostile digests could otherwise use up all memory
local MAX_RESTARTS = Constants.MAX_NAMED -- per message

local record_count
local move_count -- how often a generation has changed its cluster
local nodes_by_cluster -- by cluster ID and then node ID: { newest = a generation, order = of its first sighting, last_sender }

local function forget()
  record_count, move_count = 0, 0
  nodes_by_cluster = {}
end

-- Counts one more generation or node against MAX_RECORDS. Returns false if there is no room for it.
local function reserve_record()
  if record_count >= MAX_RECORDS then
    return false
  end
  record_count = record_count + 1
  return true
end

local function is_newer(generation, other)
  if generation.high ~= other.high then
    return generation.high > other.high
  end
  return generation.low > other.low
end

local function id_is_timestamp(generation)
  return generation.high > 0 or generation.low >= Constants.EARLIEST_TIME
end

-- Whether is_newer() is meaningful. The generation IDs of different nodes can only be compared if both are timestamps.
local function are_comparable(generation, other)
  return generation.name == other.name or (id_is_timestamp(generation) and id_is_timestamp(other))
end

-- Returns the heartbeat in a digest's entry number `index`. It is exact up to 2^53, which no honest node reaches.
local function heartbeat_at(digest, index)
  local high, low = Values.halves(digest.bytes, digest.entries.heartbeats_at[index])
  return high * 4294967296.0 + low -- a float, because Lua 5.3's integers would turn negative at 2^63
end

-- Returns a generation's heartbeat in a digest, or nil if the digest doesn't list it.
local function heartbeat_of(digest, generation)
  local entries = digest.entries
  for index = 1, #entries do
    if entries[index] == generation then
      return heartbeat_at(digest, index)
    end
  end
  return nil
end

-- Whether a generation replaces the one that we have for its node. A lower generation ID is usually just an old run that others
-- still remember. But if that generation is itself the sender, its clock was set back.
local function replaces_newest(generation, node, sender)
  if is_newer(generation, node.newest) then
    return true
  end
  return generation == sender and is_newer(node.newest, generation)
end

-- Files a generation under its node in `nodes`. Returns true if this reveals a restart.
local function add_to_node(nodes, generation, order, sender)
  local node = nodes[generation.name]
  local has_restarted = false
  if not node then
    if reserve_record() then
      node = { newest = generation, order = order }
      nodes[generation.name] = node
    end
  elseif replaces_newest(generation, node, sender) then
    has_restarted = node.order < order -- if both first appear in the same digest, we didn't see it happen
    node.newest = generation
    node.order = order
  end
  generation.node = node
  return has_restarted
end

-- Like add_to_node(), for a generation whose cluster was discarded. Either it or the node's newest generation may be the
-- restart, so we compare the two in the order in which they first appeared. Returns the one that is a restart, or nil.
local function move_to_node(nodes, generation)
  local node = nodes[generation.name]
  if not node or node.newest.first_order == generation.first_order then
    add_to_node(nodes, generation, generation.first_order)
    return nil
  end
  generation.node = node
  local earlier, later = node.newest, generation
  if later.first_order < earlier.first_order then
    earlier, later = later, earlier
  end
  local has_restarted = is_newer(later, earlier) or (later.was_announced and is_newer(earlier, later))
  node.newest = has_restarted and later or earlier
  node.order = node.newest.first_order
  return has_restarted and not later.is_marked and later or nil
end

-- Files a generation under a cluster that it isn't in yet. Returns the generation that turns out to be a restart, or nil.
local function add_to_cluster(cluster, generation, order, sender)
  local previous, nodes = generation.cluster, nodes_by_cluster[cluster]
  generation.cluster = cluster
  if previous then
    move_count = move_count + 1
  else
    generation.first_order, generation.was_announced = order, generation == sender
  end
  if previous and not nodes_by_cluster[previous] then
    return move_to_node(nodes, generation)
  end
  return add_to_node(nodes, generation, order, sender) and generation or nil
end

-- Forgets the nodes of a cluster ID that another one has replaced (aliases.lua). Its generations move when they are next listed.
local function discard_cluster(cluster)
  nodes_by_cluster[cluster] = nil
end

-- Records that a digest's entries belong to a cluster. Returns the generations that turn out to be restarts, or nil. `order`
-- is that of the digest's sighting (sightings.lua).
local function note_members(entries, cluster, order, sender)
  if entries.cluster == cluster and entries.move_count == move_count then
    return nil -- digests can share their entries (shortcut.lua)
  end
  nodes_by_cluster[cluster] = nodes_by_cluster[cluster] or {}
  local restarts
  for _, generation in ipairs(entries) do
    if generation.cluster ~= cluster and generation.speaker then
      local restarted = add_to_cluster(cluster, generation, order, sender)
      if restarted then
        restarted.is_marked = true
        restarts = restarts or {}
        if #restarts < MAX_RESTARTS then
          restarts[#restarts + 1] = restarted
        end
      end
    end
  end
  entries.cluster, entries.move_count = cluster, move_count
  return restarts
end

-- Records that a generation has sent a message. Returns its namesake, or nil: a generation with the same node ID at another
-- address that has sent something since this one last did, which means that both are running.
local function note_sender(generation, frame, order)
  local sent_before = generation.sent_order
  generation.last_sent, generation.sent_order = frame, order
  local node = generation.node
  if not node then
    return nil
  end
  local previous = node.last_sender
  node.last_sender = generation
  if sent_before and previous and previous.speaker ~= generation.speaker and previous.sent_order > sent_before then
    return previous
  end
  return nil
end

return {
  are_comparable = are_comparable,
  discard_cluster = discard_cluster,
  forget = forget,
  heartbeat_at = heartbeat_at,
  heartbeat_of = heartbeat_of,
  is_newer = is_newer,
  note_members = note_members,
  note_sender = note_sender,
  reserve_record = reserve_record,
}
