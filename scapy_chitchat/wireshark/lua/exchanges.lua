-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Which message answers which, and what has become of each request: see outcome().
--
-- Gossip has no transaction number. A SynAck repeats the heartbeat that the Syn's sender stated of itself, which proves the
-- round, however late it comes. An Ack or a BadCluster proves nothing: it may answer any request that is recent, or that its
-- receiver has not provably left behind. A node reads its socket in order, so it has read all before a request that it answers.
--
-- An answer may so have several candidates, such as two Syns of one round. They are linked in their order as soon as they
-- have equally many answers. With fewer or more answers, the capture lacks a message, and all stay in doubt: without a
-- link, and without a verdict.
--
-- A host that translates addresses shows a request twice. No two nodes state the same heartbeats, so the same bytes from
-- another address are a copy. It is linked like any request, because the answer may be seen with either address.

local IN_DOUBT = 0 -- in place of a frame

local ANSWERS = @ANSWERS@ -- a type of message, and one that answers it
local ANSWERED_TYPE, IS_REQUEST = {}, {}
for _, pair in ipairs(ANSWERS) do
  ANSWERED_TYPE[pair[2]], IS_REQUEST[pair[1]] = pair[1], true
end

-- `originals`: the frame that a frame is a copy of. `answered`: whether a copy of a frame may have been answered.
-- `silent_since`: the first unanswered request before a frame. `recent` and `bytes`: the last requests, as a ring.
local noted
local forget_exchanges, link_of, note_exchange, outcome, verdict, lateness

do -- Lua allows only 200 local names in a file
local TOGETHER = @TOGETHER@ -- seconds within which a near node answers
local PATIENCE = @PATIENCE@ -- seconds after which an answer is late
local MOST_WAITING = 64 -- for one type of answer, between two addresses
local COPIED_WITHIN, MOST_BETWEEN = @COPIED_WITHIN@, @MOST_BETWEEN@ -- seconds, and requests, from a request to its copy

-- A link is one direction between two speakers (names.lua), `from` and `to`; `back` is the other. `queues` has the waiting
-- requests by type. The other tables are by frame, and hold only numbers: tables would keep Lua's collector busy.
local links, last_time

function forget_exchanges()
  links, last_time = {}, 0
  noted = { originals = {}, answered = {}, silent_since = {}, recent = {}, bytes = {}, count = 0 }
end
forget_exchanges()

local function link_between(source, source_port, destination, destination_port)
  local from_there = links[source] or {}
  local by_ports, ports = from_there[destination] or {}, source_port * 65536 + destination_port
  local link = by_ports[ports]
  if not link then
    link = { queues = {}, times = {}, responses = {}, requests = {} }
    link.from, link.to = speaker_at(source, source_port), speaker_at(destination, destination_port)
    links[source], from_there[destination], by_ports[ports] = from_there, by_ports, link
    link.back = link_between(destination, destination_port, source, source_port)
  end
  return link
end

function link_of(pinfo)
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

local function set_response(request, response)
  request.queue.link.responses[request.frame] = response
  local original = request.original
  if original then
    noted.answered[original.frame], original.queue.unanswered, original.queue.link.to.unanswered = true, 0, 0
  end
end

-- Links the first `count` requests of a queue with its answers, in their order; or else leaves them in doubt.
local function settle(link, queue, count, is_certain)
  local answers = queue.answers
  for index = 1, math.max(count, #answers) do
    if index <= count then
      set_response(queue[index], is_certain and answers[index] or IN_DOUBT)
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
  queue.unanswered = 0
  drop_answered(queue, time)
  local first, last = candidates(queue, link, kind, time, heartbeat)
  if first > last then
    if last > 0 then
      set_response(queue[last], responses[queue[last].frame] or IN_DOUBT)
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

-- The request that this one is a copy of, or nil. A node sends one Syn to several others: of these, it is the one with the
-- same destination, or else the last.
local function original_of(request, link, bytes)
  local recent, count, found = noted.recent, noted.count, nil
  for back = 0, min(count, MOST_BETWEEN) - 1 do
    local place = (count - back) % MOST_BETWEEN
    local other = recent[place]
    if request.time - other.time > COPIED_WITHIN then
      break
    elseif noted.bytes[place] == bytes then
      if other.queue.link.from == link.from then
        break
      elseif other.queue.link.to == link.to then
        return other
      end
      found = found or other
    end
  end
  if not found and request.heartbeat then
    count = count + 1
    noted.count, recent[count % MOST_BETWEEN], noted.bytes[count % MOST_BETWEEN] = count, request, bytes
  end
  return found
end

-- Counts a request to `asked`, which is a speaker or a queue. Gives the frame since which it is silent, or nil. One request
-- may have been lost, and a new generation is not to blame for the requests to an old one.
local function count_unanswered(asked, request, generation)
  local count = asked.unanswered
  if count == 0 or asked.silent_generation ~= generation then
    asked.unanswered, asked.first_unanswered, asked.silent_generation = 1, request, generation
    return nil
  end
  asked.unanswered = count + 1
  return count > 1 and request.time - asked.first_unanswered.time > PATIENCE and asked.first_unanswered.frame or nil
end

local function note_request(link, kind, frame, time, heartbeat, bytes)
  local queue = link.queues[kind] or { link = link, answers = {}, unanswered = 0 }
  link.queues[kind] = queue
  if queue.is_answered then
    drop(queue, #queue.answers)
  elseif #queue == MOST_WAITING then
    drop(queue, 1)
  end
  drop_answered(queue, time)
  local request = { frame = frame, time = time, heartbeat = heartbeat, queue = queue }
  queue[#queue + 1] = request
  local original = original_of(request, link, bytes)
  if original then
    request.original, noted.originals[frame] = original, original.frame
    return
  end
  local generation = link.to.generation
  local to_anybody, to_sender = count_unanswered(link.to, request, generation), count_unanswered(queue, request, generation)
  if to_anybody or to_sender then
    noted.silent_since[frame] = to_anybody or to_sender
  end
end

-- Notes a message in the first pass. `own` and `repeated`: the heartbeats that it states of its sender and its receiver.
function note_exchange(link, kind, frame, time, own, repeated, bytes)
  link.times[frame], last_time = time, time
  if ANSWERED_TYPE[kind] then
    note_answer(link, kind, frame, time, repeated)
  end
  if IS_REQUEST[kind] then
    note_request(link, kind, frame, time, own, bytes)
  end
end

-- What has become of a request: "in time" or "late", with the seconds; "copy"; "unanswered"; or "unknown". An answer may
-- still come, unless the capture has moved on, or its destination is silent and the first pass is over (`is_visited`).
function outcome(link, frame, is_visited)
  local response, time = link.responses[frame], link.times[frame]
  if response and response ~= IN_DOUBT then
    local seconds = link.back.times[response] - time
    return seconds > PATIENCE and "late" or "in time", seconds
  elseif noted.originals[frame] then
    return "copy"
  elseif response or not time or noted.answered[frame] then
    return "unknown"
  end
  return (math.abs(last_time - time) > PATIENCE or is_visited and noted.silent_since[frame]) and "unanswered" or "unknown"
end

-- The code of the finding about a request, if any, and the seconds of a late answer. The first pass knows only whether the
-- destination was silent. That stays true, so later passes replace it only with more.
function verdict(link, frame, is_visited)
  local result, seconds = outcome(link, frame, is_visited)
  local is_silent = noted.silent_since[frame]
  if result == "late" then
    return "late-response", seconds
  elseif result == "unanswered" then
    local first_name = link.to.names[1]
    return not is_silent and first_name and first_name.frame > frame and "not-yet-seen" or "no-response"
  end
  return is_silent and "destination-silent"
end

-- The seconds after which an answer came, if that is late.
function lateness(link, frame)
  local request = link.requests[frame]
  local seconds = request and link.times[frame] - link.back.times[request]
  return seconds and seconds > PATIENCE and seconds
end
end
