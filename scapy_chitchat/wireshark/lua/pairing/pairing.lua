-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Works out which message answers which.
--
-- A handshake is a Syn, a SynAck and an Ack, so a SynAck is both an answer and a request. None of them has a transaction ID.
-- Simply giving each answer to the oldest waiting request doesn't work: one lost packet would shift every later pair. Captures
-- also drop and duplicate packets, and a node must not be blamed for that. So we only link messages when we're sure, and only
-- warn when nothing suggests that the request was answered.
--
-- c/pairing.c implements the same rules, with the same terms and mostly the same function names, so change both together.
-- tests/wireshark/test_pairing.py runs the same stories through both dissectors, and test_c_prints_the_same_as_lua
-- (test_partial_captures.py) compares them on simulated clusters.
--
-- Terms
--
--   speaker    an IP address and port (names.lua)
--   owner      the generation of the node that runs at a speaker, if we know it (names.lua)
--   peer       what these rules remember about a speaker. A flow's `sender` and `receiver` are peers (flows.lua).
--   sighting   what we remember about one message (sightings.lua). Its `from` and `to` are speakers.
--   flow       the messages of one type from one speaker to another, with a queue of waiting requests (flows.lua)
--   burst      the answers to one flow that follow each other within BURST_WINDOW seconds. They belong to the first requests
--              in the queue. Those stay in the queue until the burst ends, because another answer can still change the links.
--   skipped    a request that has left the queue because it was too old for the answers in the current burst
--   in doubt   a request that may have been answered, although we can't say by which message. It gets no warning.
--   gap        evidence that the capture is missing messages (gaps.lua)
--
-- Rules
--
-- 1. Candidates. A SynAck that echoes a waiting Syn's heartbeat is for that Syn. Otherwise, timing decides.
-- 2. Links. If a burst has as many answers as candidates, they are linked in order. If not, all are in doubt.
-- 3. Copies. The same bytes sent to the same destination a moment later are a copy, which needs no answer of its own.
-- 4. Other addresses. A node may answer from a different address than the one it was asked at.
-- 5. Indirect evidence. An Ack proves that there was a SynAck, even if the capture doesn't have it.
-- 6. Silence. A node that leaves SILENT_AFTER requests in a row unanswered, for longer than `late_after`, is silent.
-- 7. Gaps. An answer without a request proves that the capture loses packets, which can explain missing answers nearby.
--
-- Example: b is paused for a while, and loses the first Syn.
--
--   frame  time   message                            what happens
--   1      0.0 s  a → b  Syn, a's heartbeat is 1     The queue of Syns from a to b is [1].
--   2      1.0 s  a → b  Syn, heartbeat 2            [1, 2]
--   3      2.0 s  a → b  Syn, heartbeat 3            [1, 2, 3]
--   4      2.5 s  b → a  SynAck, echoes heartbeat 2  Frame 2 is the only candidate. Frame 1 is skipped, which leaves [2, 3].
--   5      2.5 s  a → b  Ack                         Linked with frame 4, the only SynAck that is waiting.
--   6      2.5 s  b → a  SynAck, echoes heartbeat 3  Linked with frame 3.
--
-- verdicts.lua then reports frame 1 as unanswered, and the answer to frame 2 as late. If both SynAcks had come before the Ack,
-- it would have had two candidates. They would both be in doubt, unless a second Ack joined the burst and completed the links.
--
-- This file runs during Wireshark's first pass; start reading at note_message(). Each rule has its own section, except for
-- rule 6, which is in silence.lua. The trade-offs behind the limits are described in shared_constants.py.

local Constants = require("constants")
local Flows = require("flows")
local Gaps = require("gaps")
local Sightings = require("sightings")
local Silence = require("silence")

local abs, max, min = math.abs, math.max, math.min
local ANSWERED_TYPE, IS_REQUEST = Flows.ANSWERED_TYPE, Flows.IS_REQUEST
local flow_of = Flows.flow_of
local drop_oldest_requests, make_room_for_request = Flows.drop_oldest_requests, Flows.make_room_for_request
local clear_burst, end_burst_after_pause = Flows.clear_burst, Flows.end_burst_after_pause
local may_be_answered = Sightings.may_be_answered

local SYN, SYN_ACK = Constants.SYN, Constants.SYN_ACK
local BURST_WINDOW = Constants.BURST_WINDOW
local COPIED_WITHIN = Constants.COPIED_WITHIN
local COPY_LOOKBACK = Constants.COPY_LOOKBACK
local MAX_SKEW = Constants.MAX_SKEW
local MAX_WAITING = Constants.MAX_WAITING
local WARM_UP = Constants.WARM_UP

local first_sighting, last_sighting
local last_before_this_frame -- what last_sighting was when the previous frame ended
local recent_sightings, recent_bytes -- two ring buffers with the last COPY_LOOKBACK messages
local recent_count -- how many messages have been put into them so far

local function forget()
  Sightings.forget()
  Flows.forget()
  Gaps.forget()
  first_sighting, last_sighting, last_before_this_frame = nil, nil, nil
  recent_sightings, recent_bytes = {}, {}
  recent_count = 0
end

-- Records that a request may have been answered. If it is a copy, the same goes for its original.
local function mark_in_doubt(request)
  request.is_in_doubt = true
  Silence.reset(request.flow)
  if request.original then
    mark_in_doubt(request.original)
  end
end

-- Rule 1: candidates ------------------------------------------------------------------------------------------------------
--
-- A SynAck's digest echoes the initiator's heartbeat, so its candidates are the waiting Syns that have that heartbeat. Without
-- such a match, they are the requests from the last BURST_WINDOW seconds, and the older ones that count_too_old() allows.

-- Returns how many of the waiting Syns come before those whose heartbeat is `echoed`, and how many have that heartbeat.
local function count_by_heartbeat(waiting, echoed)
  local not_newer = #waiting
  while not_newer > 0 and (waiting[not_newer].heartbeat or 0) > echoed do
    not_newer = not_newer - 1
  end
  local older = not_newer
  while older > 0 and waiting[older].heartbeat == echoed do
    older = older - 1
  end
  return older, not_newer - older
end

-- Returns how many of the requests in waiting[1..last] are too old for an answer, going by time and order alone.
local function count_too_old(waiting, last, answer, echoed)
  local newest = waiting[last]
  local newest_is_recent = answer.time - newest.time <= BURST_WINDOW
  -- An old Syn may have been sent before any node ran at that address, so it only counts if there is nothing else to go on.
  local only_recent = newest.kind == SYN and (echoed or newest_is_recent)
  local responder = answer.flow.sender
  local last_answered_order = responder.last_answered_order

  for index = last, 1, -1 do
    local request = waiting[index]
    local is_old = answer.time - request.time > BURST_WINDOW
    local was_overtaken = request.order < last_answered_order -- a node reads its messages in order
    if is_old and (only_recent or was_overtaken) then
      return index
    end
  end
  return 0
end

-- Sorts out a queue for one answer. Returns how many requests are too old, and how many candidates follow them. If Syns with
-- the heartbeats 1 to 4 are waiting and a SynAck echoes 3, the result is 2 and 1:
--
--   | 1, 2    | 3         | 4       |
--   | too old | candidate | too new |
local function find_candidates(waiting, answer, echoed)
  local eligible = #waiting
  if echoed then
    local older, matching = count_by_heartbeat(waiting, echoed)
    if matching > 0 then
      return older, matching
    end
    eligible = older
  end
  if eligible == 0 then
    return 0, 0
  end
  local too_old = count_too_old(waiting, eligible, answer, echoed)
  return too_old, eligible - too_old
end

-- Moves the oldest `count` requests out of the queue, and starts a new burst that has skipped them.
local function skip_old_requests(flow, count)
  local skipped = { (table.unpack or unpack)(flow.waiting, 1, count) }
  drop_oldest_requests(flow, count)
  clear_burst(flow)
  flow.skipped = skipped
end

-- Rule 2: links -----------------------------------------------------------------------------------------------------------

-- Whether the flow has one answer for each of its first `count` requests. Copies at the end don't need one.
local function answers_add_up(flow, count)
  if #flow.answers > count then
    return false
  end
  for index = #flow.answers + 1, count do
    if not flow.waiting[index].original then
      return false
    end
  end
  return true
end

-- Adds an answer for the first `count` waiting requests, and links the whole burst again. A second answer can complete the
-- links that the first left open, and a surplus answer can undo them.
local function link_answer(flow, count, answer, may_link)
  local waiting, answers = flow.waiting, flow.answers
  answers[#answers + 1] = answer
  local is_certain = may_link and answers_add_up(flow, count)

  for index = 1, count do
    local request = waiting[index]
    request.response = is_certain and answers[index] or nil
    if not request.response or request.original then -- the answer to a copy may really be its original's
      mark_in_doubt(request)
    end
  end
  for index = 1, #answers do
    answers[index].request = is_certain and waiting[index] or nil
  end

  if #answers > count and flow.skipped then -- a surplus answer may be for a request that rule 1 found too old
    mark_in_doubt(table.remove(flow.skipped))
    if #flow.skipped == 0 then
      flow.skipped = nil
    end
  end
  if #answers > MAX_WAITING then -- an endless burst would make each answer slower than the last
    drop_oldest_requests(flow, count)
    clear_burst(flow)
  end
end

-- Rule 3: copies ----------------------------------------------------------------------------------------------------------
--
-- A copy follows its original within COPIED_WITHIN seconds. A copied answer from the same source is never linked. One from
-- another source, as behind NAT, can only answer a request that was sent to that address. A merged capture can repeat a
-- message much later, up to MAX_SKEW seconds, so we recognize those Syns by their heartbeat instead.

-- Whether the sender of a message owes its receiver an answer of this type.
local function is_expected_answer(sighting)
  local request_type = ANSWERED_TYPE[sighting.kind]
  if not request_type then
    return false
  end
  local flow = flow_of(sighting.to, sighting.from, request_type)
  return #flow.waiting > #flow.answers
end

-- Returns the earlier sighting that this one is a copy of, or nil.
--
-- The heartbeats in a digest make a message unique, so we recognize its copy even if NAT has changed the source. Messages
-- without a digest, such as empty Acks, all look alike. They only count as copies if they have the same source, and no request
-- is waiting for them.
local function find_original(sighting, bytes, has_digest)
  for age = 0, min(recent_count, COPY_LOOKBACK) - 1 do
    local slot = (recent_count - age) % COPY_LOOKBACK
    local earlier = recent_sightings[slot]
    if sighting.time - earlier.time > COPIED_WITHIN then
      return nil
    end
    local is_identical = recent_bytes[slot] == bytes and earlier.to == sighting.to
    if is_identical and (has_digest or earlier.from == sighting.from) then
      if not has_digest and is_expected_answer(sighting) then
        return nil
      end
      return earlier.original or earlier
    end
  end
  return nil
end

-- If an answer was captured twice, its request may have been too, without us recognizing the copy.
local function note_copied_answer(answer)
  if IS_REQUEST[answer.kind] then
    answer.is_in_doubt = true -- not mark_in_doubt(), which would also excuse the original and end its receiver's silence
  end
  local flow = flow_of(answer.to, answer.from, ANSWERED_TYPE[answer.kind])
  for _, request in ipairs(flow.waiting) do
    if answer.time - request.time <= BURST_WINDOW and not request.response then
      mark_in_doubt(request)
    end
  end
end

-- Whether a Syn looks like a merged capture's repeat of one that has already been answered.
local function is_outdated(syn, flow)
  local answered = flow.newest_answered
  if not answered or flow.answered_generation ~= syn.from.owner then
    return false -- a restarted node counts its heartbeats from the beginning
  end
  return syn.heartbeat <= answered.heartbeat and abs(syn.time - answered.time) <= MAX_SKEW
end

-- Rule 4: other addresses -------------------------------------------------------------------------------------------------

-- Returns the flow in which to look for an answer's request, with earlier bursts cleared out. That is the flow to the answer's
-- source address or, if nothing is waiting there, to the address that its sender advertises. A copy doesn't get that second
-- chance, because its original has already had it.
local function select_request_flow(answer)
  local responder, requester = answer.from, answer.to
  local request_type = ANSWERED_TYPE[answer.kind]
  local flow = flow_of(requester, responder, request_type)
  end_burst_after_pause(flow, answer.time)
  if flow.waiting[1] or not responder.owner or answer.original then
    return flow
  end

  local advertised = responder.owner.speaker or responder
  flow = flow_of(requester, advertised, request_type)
  end_burst_after_pause(flow, answer.time)
  return flow
end

-- An answer that matches no request may belong to any Syn in its receiver's last round, unless we know the nodes at both
-- addresses.
local function mark_round_in_doubt(answer)
  for _, syn in ipairs(answer.flow.receiver.round) do
    local both_are_known = answer.from.owner and syn.to.owner
    if not both_are_known then
      mark_in_doubt(syn)
    end
  end
end

-- Adds a Syn to its sender's current gossip round, or starts a new round with it.
local function add_to_round(sender, syn)
  local round = sender.round
  local first = round[1]
  if first and syn.time - first.time <= BURST_WINDOW and #round < MAX_WAITING then
    round[#round + 1] = syn
    return
  end
  sender.round = { syn }
  if first then
    Gaps.note_next_round(sender, first, syn)
  end
end

-- Rule 5: indirect evidence -----------------------------------------------------------------------------------------------
--
-- A handshake that a starts with b uses two flows of requests. An Ack answers the second, but also vouches for the first:
--
--   a → b  Syn      waits in flow_of(a, b, SYN)
--   b → a  SynAck   waits in flow_of(b, a, SYN_ACK), unless the capture missed it
--   a → b  Ack      shows that b answered the Syn, either way
--
-- The first fragment of an Ack is as good as the whole Ack. The first fragment of a SynAck is not enough, because only an Ack
-- shows that the other fragments arrived.

local function newest_request(flow)
  return flow.waiting[#flow.waiting]
end

-- Whether a flow has a request waiting, and nothing suggests that the newest one was answered.
local function is_awaiting_answer(flow)
  local newest = newest_request(flow)
  return newest ~= nil and not may_be_answered(newest)
end

-- Treats the Ack in `ack_frame` as evidence that the flow's latest requests were answered. The flow must be awaiting an answer.
local function note_evidence(flow, ack_frame)
  local newest = newest_request(flow)
  local evidence = "the Ack for it is in frame " .. ack_frame
  if newest.fragment_in then
    evidence = "its first fragment is in frame " .. newest.fragment_in
  end
  for _, request in ipairs(flow.waiting) do
    if newest.time - request.time <= BURST_WINDOW and not may_be_answered(request) then
      request.evidence = evidence
      mark_in_doubt(request)
    end
  end
end

-- Credits an Ack to the unanswered Syns of its sender, if any. Returns true if the capture has no trace of their SynAck, not
-- even a fragment.
local function infer_missing_syn_ack(ack)
  local syns = flow_of(ack.from, ack.to, SYN)
  if not is_awaiting_answer(syns) then
    return false
  end
  note_evidence(syns, ack.frame)
  return not newest_request(syns).fragment_in
end

-- Records the first IP fragment of an Ack. It vouches for the SynAck or, if the capture missed that as well, for the Syn.
local function note_ack_fragment(initiator, responder, frame)
  local syn_acks = flow_of(responder, initiator, SYN_ACK)
  if is_awaiting_answer(syn_acks) then
    note_evidence(syn_acks, frame)
    return
  end
  local syns = flow_of(initiator, responder, SYN)
  if is_awaiting_answer(syns) then
    note_evidence(syns, frame)
  end
end

-- Records the first IP fragment of a message of type `kind`.
local function note_fragment(from, to, kind, frame)
  local request_type = ANSWERED_TYPE[kind]
  if not request_type then
    return
  end
  Gaps.note_answer_seen()
  local requests = flow_of(to, from, request_type)
  if is_awaiting_answer(requests) then
    local request = newest_request(requests)
    request.fragment_in = request.fragment_in or frame
  end
  local is_ack = request_type == SYN_ACK
  if is_ack then
    note_ack_fragment(from, to, frame)
  end
end

-- Rule 7: gaps ------------------------------------------------------------------------------------------------------------
--
-- Here we only detect a missing request. gaps.lua decides which missing answers that explains.

-- Whether an answer proves that the capture missed its request. The answer must not be in the burst yet.
local function is_request_missing(flow, answer, too_old_count, candidate_count)
  if too_old_count > 0 then
    return false -- one of those may be the request after all
  end
  local is_surplus = #flow.answers >= candidate_count and not flow.skipped -- earlier answers account for every request
  if candidate_count == 0 or is_surplus then
    return answer.time - first_sighting.time > WARM_UP -- or else the request may predate the capture
  end
  return false
end

-- Applying the rules to each message --------------------------------------------------------------------------------------

-- Records what follows from an answer whose oldest candidate is `request`, whether or not the two end up linked.
local function note_oldest_candidate(request, flow, answer, echoed)
  local heartbeat_matches = echoed and request.heartbeat == echoed
  if answer.time - request.time > BURST_WINDOW and not heartbeat_matches then
    answer.is_guessed = true
  end
  if request.heartbeat and not is_outdated(request, flow) then
    flow.newest_answered = request
    flow.answered_generation = request.from.owner
  end
  local responder = answer.flow.sender
  responder.last_answered_order = max(responder.last_answered_order, request.order)
end

-- Finds the requests that an answer may be for, and links them or marks them as in doubt.
local function note_answer(answer, echoed)
  local flow = select_request_flow(answer)
  Gaps.note_answer_seen()
  Silence.reset(flow)

  -- Rule 1. We pick out the requests now, because their positions change once the old ones are skipped.
  local too_old_count, candidate_count = find_candidates(flow.waiting, answer, echoed)
  local oldest_candidate = candidate_count > 0 and flow.waiting[too_old_count + 1]
  local newest_possible = flow.waiting[too_old_count + candidate_count] -- may be too old, and is nil if both counts are 0

  -- Rule 5. An Ack that doesn't directly follow a SynAck may be answering one that the capture lost.
  local is_ack = ANSWERED_TYPE[answer.kind] == SYN_ACK
  local is_prompt = newest_possible and answer.time - newest_possible.time <= BURST_WINDOW
  local is_syn_ack_missing = false
  if is_ack and not is_prompt then
    is_syn_ack_missing = infer_missing_syn_ack(answer)
  end

  -- Rule 7 has to see the flow before the answer changes it.
  if is_syn_ack_missing or is_request_missing(flow, answer, too_old_count, candidate_count) then
    Gaps.note_gap(answer)
  end

  -- Rules 2 and 4. Link the answer, or else mark whatever it might be for as in doubt.
  if oldest_candidate then
    if too_old_count > 0 then
      skip_old_requests(flow, too_old_count) -- leaves the candidates at the front of the queue
    end
    note_oldest_candidate(oldest_candidate, flow, answer, echoed)
    local may_link = not is_syn_ack_missing -- otherwise the Ack may be for the SynAck that we don't have
    link_answer(flow, candidate_count, answer, may_link)
  elseif newest_possible then
    mark_in_doubt(newest_possible) -- it looks too old, but nothing else explains the answer
  elseif not is_ack and not answer.original then -- a copy is explained by its original
    mark_round_in_doubt(answer)
  end
end

-- Adds a request to the queue of its flow, where it waits for an answer.
local function note_request(request, flow)
  make_room_for_request(flow, request.time)
  local waiting = flow.waiting

  if request.heartbeat and is_outdated(request, flow) then
    request.is_in_doubt = true -- not mark_in_doubt(), because a repeated Syn doesn't end its receiver's silence
    local newest = waiting[#waiting]
    if newest and request.heartbeat < (newest.heartbeat or 0) then
      return -- rule 1 needs the queue to be sorted by heartbeat
    end
  end

  waiting[#waiting + 1] = request
  if request.kind == SYN then
    add_to_round(flow.sender, request)
  end
  local is_to_itself = request.from.owner and request.from.owner == request.to.owner
  if is_to_itself then
    mark_in_doubt(request) -- a node's answer to itself may never pass the point of capture
  end
  Silence.note_request(request, flow)
end

-- Records a message during the first pass, and returns its sighting. `heartbeat` is the heartbeat of the node that started
-- the handshake, if the message's digest has it.
local function note_message(message, from, to, time, heartbeat)
  local kind = message.values.type
  local flow = flow_of(from, to, kind)
  local order = last_sighting and last_sighting.order + 1 or 1
  -- The flow's metatable supplies `kind`, `from`, `to` and `flow`, which are the same for all its sightings.
  -- `response = nil` reserves a slot, so that the table doesn't have to grow later.
  local sighting = setmetatable({ frame = message.frame, order = order, time = time, response = nil }, flow.sighting_metatable)
  if kind == SYN then
    sighting.heartbeat = heartbeat
  end
  Sightings.put(message.frame, sighting)
  first_sighting = first_sighting or sighting
  last_sighting = sighting

  local original
  if message.error_code ~= "cut" then -- truncated messages can differ in the part that we don't have
    local digest = message.lists.digest
    original = find_original(sighting, message.bytes, digest and digest.entries)
  end
  if original then
    sighting.original = original
    local has_same_source = original.flow == flow
    if ANSWERED_TYPE[kind] and has_same_source then
      note_copied_answer(sighting)
      return sighting
    end
  end

  recent_count = recent_count + 1
  local slot = recent_count % COPY_LOOKBACK
  recent_sightings[slot] = sighting
  recent_bytes[slot] = message.bytes

  if ANSWERED_TYPE[kind] then
    note_answer(sighting, heartbeat)
  end
  if IS_REQUEST[kind] then
    note_request(sighting, flow)
  end
  return sighting
end

-- Called at the end of each frame in the first pass. When a read filter (tshark -R) rejects a frame, Wireshark reuses its
-- number for the next one. So if an earlier message had this frame's number, that message was filtered out.
local function end_frame(frame)
  local earlier = last_before_this_frame
  if earlier and earlier.frame == frame then
    earlier.is_filtered_out = true
    local frame_has_message = last_sighting ~= earlier
    Sightings.put(frame, frame_has_message and last_sighting or nil)
  end
  last_before_this_frame = last_sighting
end

-- Returns the time of the last message that the first pass has seen so far.
local function last_message_time()
  return last_sighting.time
end

return {
  end_frame = end_frame,
  forget = forget,
  last_message_time = last_message_time,
  note_fragment = note_fragment,
  note_message = note_message,
}
