-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Which message answers which. Gossip has no transaction number, so these rules decide:
--
-- 1. Candidates. A SynAck that repeats the heartbeat of waiting Syns is for these. Any other answer is for the requests of the
--    last TOGETHER seconds, and for older ones unless its sender has answered a later request: a node reads in order.
-- 2. Links. Requests are linked in their order with equally many answers. With fewer or more answers, all are in doubt. Each
--    answer too many is for an older request that rule 1 has passed over.
-- 3. Copies. The same bytes to the same destination within COPIED_WITHIN seconds are a copy, which needs no partner of its own.
--    A merged capture repeats messages up to MAX_SKEW seconds later, so a Syn that is no newer than an answered one is in doubt.
-- 4. Other addresses. A node may answer from another address. While that has no name, the receiver's last Syns are in doubt.
-- 5. Signs. An Ack without its SynAck, or the first fragment of an Ack, shows that the last requests were answered. The first
--    fragment of a SynAck does not: only an Ack shows that the other fragments have arrived.
-- 6. Silence. A node is silent once it has left SILENT_AFTER requests in a row unanswered, for longer than `late_after`.
-- 7. Gaps. An answer without its request proves a gap in the capture. That excuses missing answers within EXCUSES_LOSS seconds.
--    It excuses silence only within EXCUSES_SILENCE seconds, and only that of the node whose request is missing. A capture
--    without any answer has a gap wherever a heartbeat has counted more than a round.
--
-- A *sighting* is what is kept of a message. Other modules only read it, and only these fields:
--
--   frame, time, kind   `frame` identifies nothing: a frame that a read filter rejects leaves its number to the next
--   from, to            its speakers (names.lua)
--   request, response   the sightings that it is linked with
--   sign                the words for a sign of its answer
--   silent_since        the frame since which its destination was silent when it was sent
--   is_rejected         by a read filter
--
-- A *flow* has the messages of one kind from one speaker to another. A *peer* is what these rules know about a speaker.

local Constants, Protocol, Sightings = require("constants"), require("protocol"), require("sightings")
local abs, max, min = math.abs, math.max, math.min

local TOGETHER = Constants.TOGETHER -- seconds within which a near node answers
local COPIED_WITHIN, MAX_BETWEEN = Constants.COPIED_WITHIN, Constants.MAX_BETWEEN -- seconds and messages until a copy
local MAX_SKEW, SILENT_AFTER = Constants.MAX_SKEW, Constants.SILENT_AFTER
local EXCUSES_LOSS, EXCUSES_SILENCE = Constants.EXCUSES_LOSS, Constants.EXCUSES_SILENCE
local MAX_WAITING = Constants.MAX_WAITING -- requests of a flow
local WARM_UP = Constants.WARM_UP -- seconds in which an answer may be for a request from before the capture
local SYN, SYN_ACK = Constants.SYN, Constants.SYN_ACK

local ANSWERED_TYPE, IS_REQUEST = {}, {}
for _, pair in ipairs(Constants.ANSWERS) do -- a type of message, and one that answers it
  ANSWERED_TYPE[pair[2]], IS_REQUEST[pair[1]] = pair[1], true
end

local PREFS = Protocol.PREFS
PREFS.late_after = Pref.uint("Late after (ms)", Constants.LATE_AFTER, Constants.LATE_AFTER_MEANING)

local function late_after()
  return PREFS.late_after / 1000
end

-- State ------------------------------------------------------------------------------------------------------------------

local peers -- by speaker
local first_sighting, last_sighting
local last_of_ended_frames
local recent, recent_bytes, recent_count -- the last sightings and their bytes as a ring, and the number of all
local gaps -- the sightings that prove one
local has_answers

local function forget_sightings()
  Sightings.forget()
  peers, gaps = {}, {}
  first_sighting, last_sighting, last_of_ended_frames = nil, nil, nil
  recent, recent_bytes, recent_count = {}, {}, 0
  has_answers = false
end

local function peer_of(speaker)
  peers[speaker] = peers[speaker] or {
    flows = {}, -- from it, by destination and kind
    round = {}, -- the last Syns that it has sent together
    has_read = 0, -- the frame of the latest request that it has answered
    silence = { count = 0 },
    gaps = {}, -- the answers to it whose requests are missing
  }
  return peers[speaker]
end

local function new_flow(from, to, kind)
  local flow = {
    sender = peer_of(from), receiver = peer_of(to),
    waiting = {}, -- requests, the oldest first
    answers = {}, -- for the first of these
    silence = { count = 0 },
  }
  -- its sightings inherit these fields
  flow.inherited = { __index = { flow = flow, from = from, to = to, kind = kind } }
  local flows = flow.sender.flows
  flows[to] = flows[to] or {}
  flows[to][kind] = flow
  return flow
end

local function flow_of(from, to, kind)
  local by_kind = peers[from] and peers[from].flows[to]
  return by_kind and by_kind[kind] or new_flow(from, to, kind)
end

local function remove_first(list, count)
  for index = 1, #list do
    list[index] = list[index + count]
  end
end

-- The links of a request can change only while it waits.
local function has_left(request)
  local oldest = request.flow.waiting[1]
  return not oldest or oldest.frame > request.frame
end

local function drop(flow, requests)
  for index = 1, min(requests, #flow.waiting) do
    local each = flow.waiting[index]
    if each.request and each.response and has_left(each.request) then
      Sightings.pack(each.request, each, each.response)
    end
  end
  remove_first(flow.waiting, requests)
  remove_first(flow.answers, #flow.answers)
  flow.passed_over = nil
end

-- Answers that come together end with a pause. Each has then used up one request.
local function drop_answered(flow, time)
  local answers = flow.answers
  if answers[1] and time - answers[#answers].time > TOGETHER then
    drop(flow, #answers)
  end
end

-- Rule 6: silence ---------------------------------------------------------------------------------------------------------

local function end_silence(flow)
  flow.silence.count, flow.receiver.silence.count = 0, 0
end

-- Counts a request. Gives the frame since which its destination is silent, or nil. A new generation starts from zero.
-- `silence` lists the first MAX_WAITING requests that it counts.
local function count_unanswered(silence, request, generation)
  local count = silence.generation == generation and min(silence.count + 1, MAX_WAITING) or 1
  silence.generation, silence.count, silence[count] = generation, count, request
  if count < SILENT_AFTER or request.time - silence[1].time <= late_after() then
    return nil
  end
  for index = 1, count do
    silence[index].meets_silence = true
  end
  return silence[1].frame
end

-- The destination may be silent to everybody, or only to this sender.
local function note_silence(request, flow)
  local original, since = request.original, nil
  if original then
    since = original.flow == flow and original.silent_since
  elseif not request.is_in_doubt then
    local generation = request.to.generation
    local to_everybody = count_unanswered(flow.receiver.silence, request, generation)
    local to_sender = count_unanswered(flow.silence, request, generation)
    since = to_everybody or to_sender
  end
  if since then
    request.silent_since = since
  end
end

-- Rule 7: gaps ------------------------------------------------------------------------------------------------------------

local function note_gap(answer)
  if not answer.original then
    table.insert(gaps, answer)
    table.insert(answer.flow.receiver.gaps, answer)
  end
end

-- The gap just before or after a sighting, if that is within so many seconds.
local function gap_near(list, sighting, seconds)
  local before, after = 0, #list + 1
  while after - before > 1 do
    local middle = math.floor((before + after) / 2)
    if list[middle].frame <= sighting.frame then
      before = middle
    else
      after = middle
    end
  end
  for index = before, after do
    if list[index] and abs(list[index].time - sighting.time) <= seconds then
      return list[index]
    end
  end
end

-- The sighting which shows that the capture may lack the answer to a request, or nil. The Syns with which a silence begins
-- belong to it. A SynAck there may just lack its Ack, of which there is never a sign.
local function excuse_for(request)
  local receiver = request.flow.receiver
  if not has_answers then
    return receiver.after_reading
  elseif request.silent_since or request.kind == SYN and (request.original or request).meets_silence then
    return gap_near(receiver.gaps, request, EXCUSES_SILENCE)
  end
  return gap_near(gaps, request, EXCUSES_LOSS)
end

-- Rules 1 and 2: candidates and links --------------------------------------------------------------------------------------

local function may_be_answered(request)
  return request.response ~= nil or request.is_in_doubt
end

-- Notes that a request may have been answered. That also holds for its original.
local function doubt(request)
  request.is_in_doubt = true
  end_silence(request.flow)
  if request.original then
    doubt(request.original)
  end
end

-- The places of the first and the last request that an answer may be for. `last` is 0 if there is none.
local function candidates(waiting, answer, repeated)
  local last = #waiting
  while repeated and last > 0 and (waiting[last].heartbeat or 0) > repeated do
    last = last - 1
  end
  local first = last + 1
  while repeated and first > 1 and waiting[first - 1].heartbeat == repeated do
    first = first - 1
  end
  if first <= last or last == 0 then
    return first, last
  end
  -- an older Syn may have gone to the address before a node was there
  local only_recent = waiting[last].kind == SYN and (repeated or answer.time - waiting[last].time <= TOGETHER)
  while first > 1 do
    local request = waiting[first - 1]
    if answer.time - request.time > TOGETHER and (only_recent or request.frame < answer.flow.sender.has_read) then
      break
    end
    first = first - 1
  end
  return first, last
end

local function pass_over(flow, requests)
  local passed_over = { (table.unpack or unpack)(flow.waiting, 1, requests) }
  drop(flow, requests)
  flow.passed_over = passed_over
end

-- Adds an answer for the first `count` waiting requests of a flow.
local function link(flow, count, answer, is_certain)
  local waiting, answers = flow.waiting, flow.answers
  answers[#answers + 1] = answer
  is_certain = is_certain and #answers <= count
  for index = #answers + 1, count do
    is_certain = is_certain and waiting[index].original ~= nil
  end
  for index = 1, count do
    local request = waiting[index]
    request.response = is_certain and answers[index] or nil
    if not request.response or request.original then
      doubt(request)
    end
  end
  for index = 1, #answers do
    answers[index].request = is_certain and waiting[index] or nil
  end
  if #answers > count and flow.passed_over then
    doubt(table.remove(flow.passed_over))
    flow.passed_over = flow.passed_over[1] and flow.passed_over
  end
  if #answers > MAX_WAITING then
    drop(flow, count)
  end
end

-- Rule 3: copies ----------------------------------------------------------------------------------------------------------

-- Only a digest makes bytes unique. Without one, a copy must have the same source, and no request may wait.
local function find_original(sighting, bytes, has_digest)
  for back = 0, min(recent_count, MAX_BETWEEN) - 1 do
    local place = (recent_count - back) % MAX_BETWEEN
    local other = recent[place]
    if sighting.time - other.time > COPIED_WITHIN then
      return nil
    elseif recent_bytes[place] == bytes and other.to == sighting.to and (has_digest or other.from == sighting.from) then
      local asked = not has_digest and ANSWERED_TYPE[sighting.kind]
      local flow = asked and flow_of(sighting.to, sighting.from, asked)
      if flow and #flow.waiting > #flow.answers then
        return nil
      end
      return other.original or other
    end
  end
end

-- The request of a copied answer may be a copy that was not recognized.
local function note_copied_answer(answer)
  answer.is_in_doubt = IS_REQUEST[answer.kind]
  for _, request in ipairs(flow_of(answer.to, answer.from, ANSWERED_TYPE[answer.kind]).waiting) do
    if answer.time - request.time <= TOGETHER and not request.response then
      doubt(request)
    end
  end
end

-- A new generation counts its heartbeats from the start.
local function is_outdated(syn, flow)
  local newest = flow.answered_generation == syn.from.generation and flow.newest_answered
  return newest and syn.heartbeat <= newest.heartbeat and abs(syn.time - newest.time) <= MAX_SKEW
end

-- Rule 4: other addresses -------------------------------------------------------------------------------------------------

-- The flow of the requests for an answer: to its source address, or else to the one that its sender advertises.
local function asking_flow(answer)
  local from, to, kind = answer.from, answer.to, ANSWERED_TYPE[answer.kind]
  local flow = flow_of(to, from, kind)
  drop_answered(flow, answer.time)
  if not flow.waiting[1] and from.generation and not answer.original then
    flow = flow_of(to, from.generation.speaker or from, kind)
    drop_answered(flow, answer.time)
  end
  return flow
end

local function doubt_last_round(answer)
  for _, syn in ipairs(answer.flow.receiver.round) do
    if not (answer.from.generation and syn.to.generation) then
      doubt(syn)
    end
  end
end

local function add_to_round(sender, syn)
  local first = sender.round[1]
  if first and syn.time - first.time <= TOGETHER and #sender.round < MAX_WAITING then
    sender.round[#sender.round + 1] = syn
    return
  end
  sender.round = { syn }
  if not sender.after_reading and first and first.heartbeat and (syn.heartbeat or 0) > first.heartbeat + 1 then
    sender.after_reading = syn -- for rule 7
  end
end

-- Rule 5: signs -----------------------------------------------------------------------------------------------------------

-- Notes the Ack in `frame` as a sign for the last requests of a flow. Gives whether it is the only trace of their answer.
local function note_sign(flow, frame)
  local last = flow.waiting[#flow.waiting]
  if not last or may_be_answered(last) then
    return false
  end
  for _, request in ipairs(flow.waiting) do
    if last.time - request.time <= TOGETHER and not may_be_answered(request) then
      request.sign = last.fragment_in and "its first fragment is in frame " .. last.fragment_in
        or "the Ack for it is in frame " .. frame
      doubt(request)
    end
  end
  return not last.fragment_in
end

-- The first pass ----------------------------------------------------------------------------------------------------------

local function note_answer(answer, repeated)
  local flow, sender = asking_flow(answer), answer.flow.sender
  local waiting, is_ack = flow.waiting, ANSWERED_TYPE[answer.kind] == SYN_ACK
  has_answers = true
  end_silence(flow)

  local first, last = candidates(waiting, answer, repeated)
  local is_prompt = last > 0 and answer.time - waiting[last].time <= TOGETHER
  local lacks_syn_ack = is_ack and not is_prompt and note_sign(flow_of(answer.from, answer.to, SYN), answer.frame)
  local lacks_request = last == 0 or first == 1 and last <= #flow.answers and not flow.passed_over
  if lacks_syn_ack or lacks_request and answer.time - first_sighting.time > WARM_UP then
    note_gap(answer)
  end

  if first <= last then
    local request = waiting[first]
    if first > 1 then
      pass_over(flow, first - 1)
    end
    if answer.time - request.time > TOGETHER and not (repeated and request.heartbeat == repeated) then
      answer.is_guessed = true
    end
    if request.heartbeat and not is_outdated(request, flow) then
      flow.newest_answered, flow.answered_generation = request, request.from.generation
    end
    sender.has_read = max(sender.has_read, request.frame)
    link(flow, last - first + 1, answer, not lacks_syn_ack)
  elseif last > 0 then
    doubt(waiting[last])
  elseif not is_ack and not answer.original then
    doubt_last_round(answer)
  end
end

local function note_request(request, flow)
  local waiting, from, to = flow.waiting, request.from, request.to
  drop_answered(flow, request.time)
  if waiting[1] and #flow.answers >= #waiting or #waiting == MAX_WAITING then
    drop(flow, max(#flow.answers, 1))
  end
  if request.heartbeat and is_outdated(request, flow) then
    request.is_in_doubt = true
    if waiting[1] and request.heartbeat < (waiting[#waiting].heartbeat or 0) then
      return -- rule 1 needs the Syns in their order
    end
  end
  waiting[#waiting + 1] = request
  if request.kind == SYN then
    add_to_round(flow.sender, request)
  end
  if from.generation and from.generation == to.generation then
    doubt(request) -- the answer of a node to itself need not pass the place of the capture
  end
  note_silence(request, flow)
end

-- Notes a message, and gives its sighting. `heartbeat`: that of the exchange's initiator, if the message's digest shows it.
local function note_message(message, from, to, time, heartbeat)
  local kind, digest = message.values.type, message.lists.digest
  local flow = flow_of(from, to, kind)
  local sighting = setmetatable({ frame = message.frame, time = time, response = nil }, flow.inherited)
  if kind == SYN then
    sighting.heartbeat = heartbeat
  end
  Sightings.put(message.frame, sighting)
  first_sighting, last_sighting = first_sighting or sighting, sighting

  local is_cut = message.error_code == "cut" -- so its bytes cannot be compared
  local original = not is_cut and find_original(sighting, message.bytes, digest and digest.entries)
  if original then
    sighting.original = original
    if ANSWERED_TYPE[kind] and original.flow == flow then
      note_copied_answer(sighting)
      return sighting
    end
  end
  recent_count = recent_count + 1
  recent[recent_count % MAX_BETWEEN], recent_bytes[recent_count % MAX_BETWEEN] = sighting, message.bytes

  if ANSWERED_TYPE[kind] then
    note_answer(sighting, heartbeat)
  end
  if IS_REQUEST[kind] then
    note_request(sighting, flow)
  end
  return sighting
end

local function note_fragment(from, to, kind, frame)
  if not ANSWERED_TYPE[kind] then
    return
  end
  has_answers = true
  local flow = flow_of(to, from, ANSWERED_TYPE[kind])
  local last = flow.waiting[#flow.waiting]
  local is_awaited = last and not may_be_answered(last)
  if is_awaited then
    last.fragment_in = last.fragment_in or frame
  end
  if ANSWERED_TYPE[kind] == SYN_ACK then
    note_sign(is_awaited and flow or flow_of(from, to, SYN), frame)
  end
end

-- Ends a frame. If a message before it had its number, a read filter has rejected that one.
local function end_frame(frame)
  local earlier = last_of_ended_frames
  if earlier and earlier.frame == frame then
    earlier.is_rejected = true
    Sightings.put(frame, last_sighting ~= earlier and last_sighting or nil)
  end
  last_of_ended_frames = last_sighting
end

-- Results. `is_visited`: the first pass is over -----------------------------------------------------------------------------

-- The sighting that this one is a copy of, or nil. A node may also send one Syn twice: then both get an answer, or none.
local function original_of(sighting, is_visited)
  local original = sighting.original
  if not original or original.is_rejected then
    return nil
  end
  local may_be_sent_twice = sighting.kind == SYN and original.flow == sighting.flow
  if may_be_sent_twice and (not is_visited or sighting.response or not sighting.is_in_doubt) then
    return nil
  end
  return original
end

-- The seconds between a request and its response; nil without one of them. Near a gap, only heartbeats can prove a late pair.
local function response_time(request, response)
  local seconds = request and response and response.time - request.time
  if seconds and response.is_guessed and seconds > late_after() and gap_near(gaps, response, EXCUSES_LOSS) then
    return nil
  end
  return seconds
end

-- What has become of a request: "in time" or "late", with the seconds; "not captured"; "unanswered"; or "unknown". In the first
-- pass, an answer may still come. There, a request to a silent node is "silent".
local function outcome(request, is_visited)
  local seconds, original = response_time(request, request.response), request.original
  if seconds then
    return seconds > late_after() and "late" or "in time", seconds
  elseif request.sign and not (request.response or original and original.response) then
    return "not captured"
  elseif may_be_answered(request) or original and original.flow ~= request.flow then
    return "unknown"
  elseif abs(last_sighting.time - request.time) > late_after() or is_visited and request.silent_since then
    return excuse_for(request) and "not captured" or "unanswered"
  end
  return request.silent_since and not excuse_for(request) and "silent" or "unknown"
end

-- The words that explain the outcome "not captured".
local function why_not_captured(request)
  return request.sign or (has_answers and Constants.LACKS_REQUEST or Constants.LACKS_ANSWERS) .. excuse_for(request).frame
end

return {
  forget_sightings = forget_sightings, note_message = note_message, note_fragment = note_fragment, end_frame = end_frame,
  sighting_in = Sightings.get, original_of = original_of, response_time = response_time, may_be_answered = may_be_answered,
  outcome = outcome, why_not_captured = why_not_captured, late_after = late_after,
  ANSWERED_TYPE = ANSWERED_TYPE, IS_REQUEST = IS_REQUEST,
}
