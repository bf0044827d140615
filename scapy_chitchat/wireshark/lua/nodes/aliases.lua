-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Finds the cluster IDs that name one cluster, as they do while it is renamed with chitchat's `extra_cluster_ids`.
--
-- Separate clusters can share addresses and even members, so we only trust heartbeats. Two IDs are linked once a SynAck
-- continues its sender's own last Syn, which had one ID, and echoes the Syn that it answers, which had the other. Both Syns
-- must be from the SynAck's VLAN. A link is never undone. c/aliases.c implements the same rule, so change both files together.
--
-- Only the postdissector (fragments.lua) can read a frame's VLAN tag, so a message waits here until its frame ends. A field
-- extractor would be simpler, but it makes Wireshark build a tree for every frame, and is empty in the first pass of `-2`.

local Constants, Generations, Values = require("constants"), require("generations"), require("values")
local heartbeat_at = Generations.heartbeat_at
local min, find, sub = math.min, string.find, string.sub

local MAX_KEPT = 64 * 1024 * 1024 -- bytes of Syns, because a hostile capture can have any number of addresses and VLANs
local SYN_OVERHEAD = 512 -- roughly the bytes that the tables around a digest take
local VLAN_TAG = "\129\0"
local CAN_FOLLOW_TAG = { ["\8\0"] = true, ["\134\221"] = true, [VLAN_TAG] = true } -- IPv4, IPv6 or another tag

local aliases -- by cluster ID: the ID that has replaced it
local syn_counts -- by cluster ID, including the Syns of the IDs that it has replaced
local last_syns -- by VLAN and then speaker: a message (see note_message)
local bytes_kept
local pending -- the message in the current frame

local function forget()
  aliases, syn_counts, last_syns = {}, {}, {}
  bytes_kept, pending = 0, nil
end

-- Returns the ID that stands for all the IDs of a cluster.
local function name_of(cluster)
  while aliases[cluster] do
    cluster = aliases[cluster]
  end
  return cluster
end

-- Returns the ID in a frame's first VLAN tag, or 0. We search for the tag, because it may be inside a tunnel.
local function vlan_of(tvb)
  local head = tvb:raw(0, min(tvb:len(), Constants.MAX_HEADERS))
  local position = find(head, VLAN_TAG, 1, true)
  while position do
    if CAN_FOLLOW_TAG[sub(head, position + 4, position + 5)] then
      return Values.big_endian(head, position + 1, 2) % 4096
    end
    position = find(head, VLAN_TAG, position + 1, true)
  end
  return 0
end

local function size_of(syn)
  return syn and SYN_OVERHEAD + #syn.digest.bytes or 0
end

-- Makes a Syn the last one from its address. Even a Syn that is useless as evidence replaces the previous one.
local function keep_syn(syns, syn)
  bytes_kept = bytes_kept - size_of(syns[syn.from])
  syns[syn.from] = nil
  if syn.sender and bytes_kept + size_of(syn) <= MAX_KEPT then
    bytes_kept = bytes_kept + size_of(syn)
    syns[syn.from] = syn
    local cluster = name_of(syn.cluster)
    syn_counts[cluster] = (syn_counts[cluster] or 0) + 1
  end
end

-- Whether a SynAck lists the asker with the heartbeat from its Syn. A probe's heartbeat is 0, which proves nothing.
local function echoes(answer, syn)
  local is_its_request = answer.request_heartbeat == syn.heartbeat
  return is_its_request and syn.heartbeat > 0 and Generations.heartbeat_of(answer.digest, syn.sender) == syn.heartbeat
end

-- Whether a SynAck is from the same member as an earlier Syn, which has moved on since and has forgotten nothing.
local function continues(answer, syn)
  if answer.sender ~= syn.sender or answer.heartbeat <= syn.heartbeat or #answer.digest.entries < #syn.digest.entries then
    return false
  end
  local heartbeats = {}
  for index, generation in ipairs(answer.digest.entries) do
    heartbeats[generation] = heartbeat_at(answer.digest, index)
  end
  for index, generation in ipairs(syn.digest.entries) do
    if not heartbeats[generation] or heartbeats[generation] < heartbeat_at(syn.digest, index) then
      return false
    end
  end
  return true
end

-- Links the IDs of two Syns if a SynAck proves that they name one cluster. The ID with more Syns stands for both.
local function link_if_proven(answer, own, asked)
  local kept, discarded = name_of(own.cluster), name_of(asked.cluster)
  if kept == discarded or not echoes(answer, asked) or not continues(answer, own) then
    return
  end
  if syn_counts[kept] < syn_counts[discarded] then
    kept, discarded = discarded, kept
  end
  aliases[discarded] = kept
  syn_counts[kept] = syn_counts[kept] + syn_counts[discarded]
  Generations.discard_cluster(discarded)
end

-- Takes note of a Syn or a SynAck in the first pass. `message` has these fields:
--
--   from, digest             its source (a speaker) and its digest
--   sender, heartbeat        the generation that sent it and its heartbeat; nil if they are unknown or the message is invalid
--   cluster                  for a Syn: its cluster ID
--   to, request_heartbeat    for a SynAck: its destination, and the heartbeat of the Syn that pairing.lua has found for it
local function note_message(message)
  pending = message
end

-- Applies the rule to the message in the frame that has just ended. `tvb` is the whole frame.
local function end_frame(tvb)
  local message = pending
  if not message then
    return
  end
  pending = nil
  local vlan = vlan_of(tvb)
  local syns = last_syns[vlan] or {}
  last_syns[vlan] = syns
  if not message.to then
    keep_syn(syns, message)
  elseif syns[message.from] and syns[message.to] then
    link_if_proven(message, syns[message.from], syns[message.to])
  end
end

-- Whether there are Syns with different IDs. If not, SynAcks aren't worth the time.
local function has_several_ids()
  local first = next(syn_counts)
  return first ~= nil and next(syn_counts, first) ~= nil
end

return { end_frame = end_frame, forget = forget, has_several_ids = has_several_ids, name_of = name_of, note_message = note_message }
