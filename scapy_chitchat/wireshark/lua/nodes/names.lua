-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Works out which node is at each address.
--
-- A chitchat message doesn't say who sent it, but digests list every node with its address. We call an address and port a
-- *speaker*, and the generation (generations.lua) that runs there its *owner*. Addresses get reused, so the owner can change
-- during a capture. We would rather show no name than a wrong one.
--
-- 1. The sender of a digest is the entry that advertises the packet's source address.
--    - If several entries advertise it, we take the newest one whose heartbeat has increased, because a node increments its
--      own heartbeat before each digest.
--    - If no entry advertises it, as behind NAT, we take the only entry (in a node's first digest), or else the only one
--      whose heartbeat has increased in every digest from that address.
-- 2. An address belongs to the newest generation that other nodes list there (*hearsay*), until rule 1 identifies its sender
--    or rule 3 clears its owner.
-- 3. An address loses its owner whenever another node may have taken it over:
--    - a digest lists another node there,
--    - it rejects a Syn from its owner's cluster, or
--    - its own digest doesn't confirm the owner (see doubt_owner()).
-- 4. Whatever an answer reveals about its sender already holds at the time of its request.
-- 5. If two generations take turns sending from one address, it never has an owner.
--
-- Example: 10.0.0.2:7280 sends a digest that lists both bob and dave at that address. In its previous digest their heartbeats
-- were 90 and 4, and now they are 90 and 5. So dave is the sender, and bob is a dead node that used to have the address.
--
-- Start reading at note_digest().

local Aliases = require("aliases")
local Cache = require("cache")
local Constants = require("constants")
local Generations = require("generations")
local History = require("history")
local Protocol = require("protocol")
local Values = require("values")

local format = string.format
local are_comparable, heartbeat_at, is_newer = Generations.are_comparable, Generations.heartbeat_at, Generations.is_newer
local record, value_at = History.record, History.value_at
local NOTHING = Cache.NOTHING

local speakers -- by host, and then by port
local generations -- by identity

local function forget()
  speakers, generations = {}, {}
end

-- Speakers ----------------------------------------------------------------------------------------------------------------

-- Returns the speaker at an address, and creates it if necessary. It gains these fields as the first pass goes on:
--
--   owner                          the generation that runs there now, if we know it
--   ignores_hearsay                rule 2 no longer applies, so only a digest from this address can give it an owner
--   unknown_since, unknown_until   the first and last time that it was mentioned before it had any owner
--   last_bytes, last_time          its last message with a digest
--   heartbeat, digest              its own heartbeat in that message, and the digest if it was complete
--   provisional_since              the frame since which its owner has been provisional, if it is
--   candidates                     behind NAT: the generations that could still be its owner, with their heartbeats
--   sender, previous_sender        the last two different generations that sent from it
--   is_shared                      rule 5 applies
--   has_peer                       it has sent to or received from another speaker
--   has_no_address                 it has sent to itself in a frame without IP addresses
local function speaker_at(host, port)
  local by_port = speakers[host]
  if not by_port then
    by_port = {}
    speakers[host] = by_port
  end
  if not by_port[port] then
    by_port[port] = {
      address = format("%s:%d", host, port),
      owner_history = {}, -- which owner it had from which frame on (history.lua)
      clusters = {}, -- the history of the cluster IDs in its Syns
      resets = {}, -- by generation: the GC version of the last reset that it received (resets.lua)
    }
  end
  return by_port[port]
end

-- Returns the node ID of a speaker's owner at the time of a frame, or nil.
local function name_at(speaker, frame)
  -- With no addresses and the same port at both ends, as after `text2pcap -P`, all the nodes are one speaker. We still
  -- infer its owner, because pairing uses it, but showing the name would label both ends as the same node.
  if speaker.has_no_address and not speaker.has_peer then
    return nil
  end
  local generation = value_at(speaker.owner_history, frame)
  return generation and generation.name
end

local function set_owner(speaker, generation, frame)
  speaker.owner = generation
  record(speaker.owner_history, generation, frame)
end

local function clear_owner(speaker, frame)
  set_owner(speaker, nil, frame)
  speaker.ignores_hearsay = true
  speaker.last_bytes = nil -- so that note_digest() doesn't skip the next one
end

-- Records that a message mentions an address, to measure how long it goes without a known node.
local function note_mention(speaker, message)
  if not speaker.owner_history[1] then
    speaker.unknown_until = message.pinfo.abs_ts
    speaker.unknown_since = speaker.unknown_since or speaker.unknown_until
  end
end

-- Whether the node at an address was probably still starting up at the time of a frame.
local function starts_after(speaker, frame)
  local first = speaker.owner_history[1]
  if not first or first.frame <= frame then
    return false
  end
  return speaker.unknown_until - speaker.unknown_since <= Constants.LONGEST_START
end

-- Rules 2 to 4: what other messages say about an address ------------------------------------------------------------------

-- Handles a digest that lists a new generation at an address.
local function note_hearsay(generation, speaker, message)
  note_mention(speaker, message)
  local owner = speaker.owner
  local is_order_known = not owner or are_comparable(generation, owner)
  if owner and is_order_known and not is_newer(generation, owner) then
    return -- a predecessor of the owner
  end

  -- A truncated digest may be missing an even newer generation at this address.
  if is_order_known and not speaker.ignores_hearsay and not message.is_captured_short then
    set_owner(speaker, generation, message.frame)
  elseif owner and owner.name ~= generation.name then
    clear_owner(speaker, message.frame)
  end
end

-- Returns the generation that a digest entry describes, and registers it if it's new. `identity` is the entry's bytes from the
-- node ID to the port.
local function register_generation(message, identity, bytes, entry)
  local generation = generations[identity]
  if generation then
    return generation
  end
  local high, low = Values.halves(bytes, entry.generation_id_at)
  generation = { identity = identity, name = entry.node_id, high = high, low = low, own_heartbeat = 0 }
  if Generations.reserve_record() then
    generations[identity] = generation
    generation.speaker = speaker_at(Values.address_text(entry.ip), Values.little_endian(bytes, entry.port_at, 2))
    if Protocol.PREFS.analyze_conversations then
      note_hearsay(generation, generation.speaker, message)
    end
  end
  return generation
end

-- Records that a generation's address has rejected a Syn. Returns whether it has sent a digest since the first time.
local function note_refusal(generation)
  local sent_order = generation.sent_order or 0
  generation.refused_after = generation.refused_after or sent_order
  return sent_order > generation.refused_after
end

-- Handles a BadCluster from `speaker` to `rejected`. The speaker's owner loses the address if we don't know its cluster, or if
-- we had it down for the same cluster as `rejected`. Otherwise it keeps the address, even if the cluster of `rejected` is unknown.
--
-- A node that is missing `extra_cluster_ids` does reject its cluster's other ID. We believe that once it has kept on gossiping.
local function note_bad_cluster(speaker, rejected, frame)
  local cluster = value_at(speaker.clusters, frame)
  if not cluster and speaker.owner then
    cluster = speaker.owner.cluster
  end
  local rejected_cluster = value_at(rejected.clusters, frame)
  local is_still_running = speaker.owner and note_refusal(speaker.owner)
  local is_same_cluster = Aliases.name_of(cluster) == Aliases.name_of(rejected_cluster)
  if not cluster or cluster == rejected_cluster or (is_same_cluster and not is_still_running) then
    clear_owner(speaker, frame)
    record(speaker.clusters, nil, frame)
  end
end

-- Moves what we have just learned about a speaker back to the request that it is answering.
local function backdate_to_request(speaker, answer_frame, request_frame)
  History.backdate(speaker.owner_history, request_frame)
  if speaker.provisional_since == answer_frame then
    speaker.provisional_since = request_frame
  end
end

-- Rules 1 and 5: finding the sender in its own digest ---------------------------------------------------------------------

-- How strong the evidence is that an entry is the sender, from weakest to strongest.
local NOT_LISTED, LISTED, WAS_LAST_SENDER, HEARTBEAT_INCREASED = 0, 1, 2, 3

-- Looks at the entries that advertise the speaker's address, and updates their `own_heartbeat`. Returns the index of the most
-- likely sender, or nil if there is none or a tie, and the evidence for it.
local function match_by_address(speaker, digest)
  local entries = digest.entries
  local best_index
  local best_evidence = NOT_LISTED
  local is_tied = false
  for index = 1, #entries do
    local generation = entries[index]
    if generation.speaker == speaker then
      local heartbeat = heartbeat_at(digest, index)
      local evidence = LISTED
      if heartbeat > generation.own_heartbeat then
        evidence = HEARTBEAT_INCREASED
        generation.own_heartbeat = heartbeat
      elseif generation == speaker.sender then
        evidence = WAS_LAST_SENDER
      end

      if evidence > best_evidence then
        best_index, best_evidence = index, evidence
        is_tied = false
      elseif evidence == best_evidence then
        if not are_comparable(generation, entries[best_index]) then
          is_tied = true
        elseif is_newer(generation, entries[best_index]) then
          best_index = index
        end
      end
    end
  end
  if is_tied then
    return nil, best_evidence
  end
  return best_index, best_evidence
end

-- For an address that no entry advertises: narrows speaker.candidates down to the generations whose heartbeat has increased
-- again. Returns the index of the sender's entry once only one is left, and otherwise nil.
local function match_by_elimination(speaker, digest)
  local entries = digest.entries
  local is_only_entry = #entries == 1 -- a node's first digest, which makes earlier candidates irrelevant
  local earlier_heartbeats = not is_only_entry and speaker.candidates
  local remaining, remaining_indexes = {}, {}
  for index, generation in ipairs(entries) do
    local was_candidate = not earlier_heartbeats or earlier_heartbeats[generation]
    if generation.speaker and was_candidate then
      local heartbeat = heartbeat_at(digest, index)
      local has_increased = not earlier_heartbeats or heartbeat > earlier_heartbeats[generation]
      local is_stale = heartbeat < generation.own_heartbeat -- a node is never behind on its own heartbeat
      if has_increased and not is_stale then
        remaining[generation] = heartbeat
        table.insert(remaining_indexes, index)
      end
    end
  end
  speaker.candidates = #remaining_indexes > 0 and remaining or nil

  local is_conclusive = earlier_heartbeats or is_only_entry
  if is_conclusive and #remaining_indexes == 1 then
    return remaining_indexes[1]
  end
  return nil
end

-- Returns the index of the sender's entry in a digest, or nil, and updates what we know about who sends from the address.
local function identify_sender(speaker, digest, is_valid, is_truncated)
  local index, evidence = match_by_address(speaker, digest)
  if is_truncated and evidence ~= HEARTBEAT_INCREASED then
    index = nil -- a better match may be in the missing part
  elseif is_valid and evidence == NOT_LISTED then
    index = match_by_elimination(speaker, digest)
  end

  local sender = index and digest.entries[index]
  if sender and sender ~= speaker.sender then
    if sender == speaker.previous_sender then
      speaker.is_shared = true
    end
    speaker.previous_sender = speaker.sender
    speaker.sender = sender
  end
  if speaker.is_shared then
    speaker.owner_history = {}
    speaker.owner = nil
    return nil
  end
  return index
end

-- Rule 3: handles a digest that doesn't show who sent it. The owner is cleared if the digest should have confirmed it.
--
-- In a truncated digest, a new node's entry may be in the missing part. So when such a digest follows a pause of more than
-- LONGEST_PAUSE seconds, the owner that it suggests is *provisional* until the next digest confirms it:
--
--   frame 1    0 s   lists alice with heartbeat 40   alice owns the address
--   frame 2   10 s   lists alice with heartbeat 41   provisional, because a successor could be repeating her last heartbeat
--   frame 3   11 s   lists alice with heartbeat 41   she would have sent 42, so there is no owner from frame 2 on
local function doubt_owner(speaker, message, is_truncated, resumes_after_pause)
  if is_truncated and speaker.provisional_since then
    clear_owner(speaker, speaker.provisional_since)
    return
  end
  local is_owner_missing = speaker.owner and not message.error_code -- only a valid digest is sure to list its sender
  if resumes_after_pause or is_owner_missing then
    clear_owner(speaker, message.frame)
  end
end

-- Updates a speaker's owner from a Syn or SynAck that it has sent. Returns the sender's own heartbeat, or nil.
local function note_digest(speaker, message, time)
  local digest = message.lists.digest or NOTHING
  local is_truncated = message.error_code == "cut" and not digest.is_complete
  if not digest.entries and not is_truncated then
    return nil
  end
  local has_paused = not speaker.last_time or time - speaker.last_time > Constants.LONGEST_PAUSE
  local resumes_after_pause = is_truncated and has_paused
  speaker.last_time = time
  if speaker.last_bytes == message.bytes and not resumes_after_pause then
    return speaker.heartbeat -- a node sends the same Syn to several peers in each round
  end

  local is_valid = not message.error_code
  local sender_index = digest.entries and identify_sender(speaker, digest, is_valid, is_truncated)
  if sender_index then
    speaker.ignores_hearsay = true -- what the address says about itself is more reliable
    set_owner(speaker, digest.entries[sender_index], message.frame)
  else
    doubt_owner(speaker, message, is_truncated, resumes_after_pause)
  end

  speaker.provisional_since = resumes_after_pause and message.frame
  speaker.last_bytes = message.bytes
  speaker.heartbeat = sender_index and heartbeat_at(digest, sender_index)
  speaker.digest = digest.is_complete and digest or nil
  return speaker.heartbeat
end

return {
  backdate_to_request = backdate_to_request,
  forget = forget,
  name_at = name_at,
  note_bad_cluster = note_bad_cluster,
  note_digest = note_digest,
  note_mention = note_mention,
  register_generation = register_generation,
  speaker_at = speaker_at,
  starts_after = starts_after,
}
