-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Which message answers which, and which requests have no response.
--
-- Gossip has no transaction number. A SynAck repeats the heartbeat that the Syn's sender stated of itself, which proves the
-- round, however late it comes. An Ack or a BadCluster proves nothing: it may answer any request that is recent, or that its
-- receiver has not provably left behind. A node reads its socket in order, so it has read all before a request that it answers.
--
-- An answer may so have several candidates, such as two Syns of one round. They are linked in their order as soon as they
-- have equally many answers. With fewer or more answers, the capture lacks a message, and all stay in doubt: without a
-- link, and without a verdict.

local TOGETHER = @TOGETHER@ -- seconds within which a near node answers
local PATIENCE = @PATIENCE@ -- seconds after which a request has no response
local MOST_WAITING = 64 -- for one type of answer, between two addresses
local IN_DOUBT = 0 -- in place of a frame

local ANSWERS = @ANSWERS@ -- a type of message, and one that answers it
local ANSWERED_TYPE, IS_REQUEST = {}, {}
for _, pair in ipairs(ANSWERS) do
  ANSWERED_TYPE[pair[2]], IS_REQUEST[pair[1]] = pair[1], true
end

-- A link is one direction between two speakers (names.lua), `from` and `to`; `back` is the other. `queues` has the waiting
-- requests by type. The other tables are by frame, and hold only numbers: tables would keep Lua's collector busy.
local links, last_time = {}, 0

local function forget_exchanges()
  links, last_time = {}, 0
end

local function link_between(source, source_port, destination, destination_port)
  local from_there = links[source] or {}
  local by_ports, ports = from_there[destination] or {}, source_port * 65536 + destination_port
  local link = by_ports[ports]
  if not link then
    link = { queues = {}, times = {}, responses = {}, requests = {}, silent_since = {} }
    link.from, link.to = speaker_at(source, source_port), speaker_at(destination, destination_port)
    links[source], from_there[destination], by_ports[ports] = from_there, by_ports, link
    link.back = link_between(destination, destination_port, source, source_port)
  end
  return link
end

local function link_of(pinfo)
  return link_between(tostring(pinfo.src), pinfo.src_port, tostring(pinfo.dst), pinfo.dst_port)
end

-- A queue has requests, the oldest first, and in `answers` the frames that may answer the first of them.
local function drop(queue, count)
  local answers = queue.answers
  for index = #answers, 1, -1 do
    answers[index] = nil
  end
  for index = 1, count > 0 and #queue or 0 do
    queue[index] = queue[index + count]
  end
  queue.is_answered = false
end

-- Answers that come together end with a pause. Each has then used up one request.
local function drop_answered(queue, time)
  if queue.answers[1] and time - queue.answered_at > TOGETHER then
    drop(queue, #queue.answers)
  end
end

-- The places of the first and the last request that an answer may be for; `first` is behind `last` if there is none.
local function candidates(queue, link, kind, time, heartbeat)
  local last = #queue
  while heartbeat and last > 0 and (queue[last].heartbeat or 0) > heartbeat do
    last = last - 1
  end
  local first = last + 1
  while heartbeat and first > 1 and queue[first - 1].heartbeat == heartbeat do
    first = first - 1
  end
  if first <= last or last == 0 then
    return first, last
  end
  -- a Syn may have waited at an address where no node was, so a recent one is more likely
  local has_recent_syn = not ANSWERED_TYPE[ANSWERED_TYPE[kind]] and time - queue[last].time <= TOGETHER
  while first > 1 do
    local request = queue[first - 1]
    local may_be_slow = request.frame >= link.from.has_read and not has_recent_syn and not (heartbeat and request.heartbeat)
    if time - request.time > TOGETHER and not may_be_slow then
      break
    end
    first = first - 1
  end
  return first, last
end

-- How many of its own Syns the sender of an Ack has open. Their SynAcks may be missing in the capture. For a prompt Ack
-- only the round counts that was just answered: later Syns may be on their way to a far node.
local function open_syns(link, kind, is_prompt)
  local queue = link.queues[ANSWERED_TYPE[ANSWERED_TYPE[kind]]]
  return queue and math.max((is_prompt and queue.answers[1] and queue.candidates or #queue) - #queue.answers, 0) or 0
end

-- Links the first `count` requests of a queue with its answers, in their order; or else leaves them in doubt.
local function settle(link, queue, count, is_certain)
  local answers = queue.answers
  for index = 1, math.max(count, #answers) do
    if index <= count then
      link.back.responses[queue[index].frame] = is_certain and answers[index] or IN_DOUBT
    end
    if answers[index] then
      link.requests[answers[index]] = is_certain and queue[index].frame or nil
    end
  end
end

local function note_answer(link, kind, frame, time, heartbeat)
  local queue, responses = link.back.queues[ANSWERED_TYPE[kind]], link.back.responses
  link.from.unanswered = 0
  if not queue then
    return
  end
  drop_answered(queue, time)
  local first, last = candidates(queue, link, kind, time, heartbeat)
  if first > last then
    if last > 0 then
      responses[queue[last].frame] = responses[queue[last].frame] or IN_DOUBT
    end
    return
  elseif first > 1 then
    if #queue.answers == first - 1 and queue.candidates > #queue.answers then -- a paused node catches up
      settle(link, queue, first - 1, true)
    end
    drop(queue, first - 1)
  end
  local answers, count = queue.answers, last - first + 1
  answers[#answers + 1], queue.answered_at, queue.candidates = frame, time, count
  local expected = count + open_syns(link, kind, time - queue[count].time <= TOGETHER)
  settle(link, queue, count, #answers == count and count == expected)
  queue.is_answered = #answers >= expected
  link.from.has_read = math.max(link.from.has_read, queue[1].frame)
  if #answers > MOST_WAITING then
    drop(queue, count)
  end
end

local function note_request(link, kind, frame, time, heartbeat)
  local queue, to = link.queues[kind] or { answers = {} }, link.to
  link.queues[kind] = queue
  if queue.is_answered then
    drop(queue, #queue.answers)
  elseif #queue == MOST_WAITING then
    drop(queue, 1)
  end
  drop_answered(queue, time)
  queue[#queue + 1] = { frame = frame, time = time, heartbeat = heartbeat }
  if to.unanswered == 0 then
    to.asked_in, to.asked_at = frame, time
  elseif to.unanswered > 1 and time - to.asked_at > PATIENCE then -- one request may have been lost
    link.silent_since[frame] = to.asked_in
  end
  to.unanswered = to.unanswered + 1
end

-- Notes a message in the first pass. `own` and `repeated`: the heartbeats that it states of its sender and its receiver.
local function note_exchange(link, kind, frame, time, own, repeated)
  link.times[frame], last_time = time, time
  if ANSWERED_TYPE[kind] then
    note_answer(link, kind, frame, time, repeated)
  end
  if IS_REQUEST[kind] then
    note_request(link, kind, frame, time, own)
  end
end

-- The code of the finding about a request, if any. A live capture draws a request before its answer has come, and does not
-- draw it again. So "no response" waits until the capture has moved on, and until then only earlier requests can tell.
local function verdict(link, frame)
  if link.responses[frame] or not link.times[frame] then
    return nil
  end
  return math.abs(last_time - link.times[frame]) > PATIENCE and "no-response" or link.silent_since[frame] and "destination-silent"
end
