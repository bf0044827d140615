-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Which message answers which. Gossip has no transaction number, so these rules decide:
--
-- 1. A SynAck that repeats the heartbeat of waiting Syns is for these. Any other answer is for the requests of the last
--    TOGETHER seconds, and for older ones unless its sender has answered a later request: a node reads its socket in order.
-- 2. Requests are linked in their order with equally many answers. With fewer or more answers, all stay in doubt.
-- 3. The same bytes to the same destination within COPIED_WITHIN seconds are a copy, which needs no partner of its own.
-- 4. A node may answer from another address. As long as that has no name, the last Syns of the receiver are in doubt.
-- 5. An Ack without its SynAck, or the first fragment of an answer, is a sign that the last requests were answered.
--
-- A request is unanswered only if it has no link, no doubt and no sign (verdicts.lua).

local IN_DOUBT = 0 -- in place of a frame

local ANSWERS = @ANSWERS@ -- a type of message, and one that answers it
local ANSWERED_TYPE, IS_REQUEST = {}, {}
for _, pair in ipairs(ANSWERS) do
  ANSWERED_TYPE[pair[2]], IS_REQUEST[pair[1]] = pair[1], true
end

-- By frame: its link, time, request and response; the frame that it is a copy of; the sign of its answer, in words; and the
-- first unanswered request before it.
local noted
local forget_exchanges, link_between, note_exchange, note_fragment, original_of

do -- Lua allows only 200 local names in a file
local TOGETHER = @TOGETHER@ -- seconds within which a near node answers
local COPIED_WITHIN, MOST_BETWEEN = @COPIED_WITHIN@, @MOST_BETWEEN@ -- seconds, and messages, from a message to its copy
local MOST_WAITING = @MOST_WAITING@ -- requests in a queue

local recent, count -- the last messages as a ring, and the number of all

function forget_exchanges()
  recent, count = {}, 0
  noted = { links = {}, times = {}, requests = {}, responses = {}, originals = {}, signs = {}, silent_since = {} }
end

-- A link is one direction between two speakers (names.lua). It has a queue of waiting requests for each type, the oldest
-- first. The `answers` of a queue are the frames that answer its first requests.
function link_between(from, to)
  from.links[to] = from.links[to] or { from = from, to = to, queues = {} }
  return from.links[to]
end

local function queue_of(from, to, kind)
  local queues = link_between(from, to).queues
  queues[kind] = queues[kind] or { answers = {}, unanswered = 0 }
  return queues[kind]
end

local function drop(queue, requests)
  for index = 1, #queue do
    queue[index] = queue[index + requests]
  end
  queue.answers = {}
end

-- Answers that come together end with a pause. Each has then used up one request.
local function drop_answered(queue, time)
  local answers = queue.answers
  if answers[1] and time - noted.times[answers[#answers]] > TOGETHER then
    drop(queue, #answers)
  end
end

-- Notes that a request was answered, or may have been. That also holds for its original, and ends the silence.
local function set_response(request, response)
  noted.responses[request.frame] = response or noted.responses[request.frame] or IN_DOUBT
  request.queue.unanswered, request.link.to.unanswered = 0, 0
  if request.original then
    set_response(request.original)
  end
end

-- Rule 1: the places of the first and the last request that an answer may be for. `last` is 0 if there is none.
local function candidates(queue, answer)
  local last, repeated = #queue, answer.repeated
  while repeated and last > 0 and (queue[last].heartbeat or 0) > repeated do
    last = last - 1
  end
  local first = last + 1
  while repeated and first > 1 and queue[first - 1].heartbeat == repeated do
    first = first - 1
  end
  if first <= last or last == 0 then
    return first, last
  end
  -- an older Syn may have gone to the address before a node was there
  local only_recent = not ANSWERED_TYPE[queue[last].kind] and (repeated or answer.time - queue[last].time <= TOGETHER)
  while first > 1 do
    local request = queue[first - 1]
    if answer.time - request.time > TOGETHER and (only_recent or request.frame < answer.link.from.has_read) then
      break
    end
    first = first - 1
  end
  return first, last
end

-- Rule 2: adds an answer for the first `waiting` requests of a queue.
local function settle(queue, waiting, answer, is_doubtful)
  local answers = queue.answers
  answers[#answers + 1] = answer.frame
  local is_certain = not is_doubtful and #answers <= waiting
  for index = #answers + 1, waiting do
    is_certain = is_certain and queue[index].original ~= nil
  end
  for index = 1, waiting do
    set_response(queue[index], is_certain and answers[index] or IN_DOUBT)
  end
  for index, frame in ipairs(answers) do
    noted.requests[frame] = is_certain and queue[index].frame or nil
  end
  answer.link.from.has_read = math.max(answer.link.from.has_read, queue[1].frame)
  if #answers > MOST_WAITING then
    drop(queue, waiting)
  end
end

-- Rule 5. Gives whether a request was waiting for a sign.
local function note_sign(queue, sign, frame)
  local last = queue[#queue]
  if not last or noted.responses[last.frame] then
    return false
  end
  for _, request in ipairs(queue) do
    if last.time - request.time <= TOGETHER and not noted.responses[request.frame] then
      noted.signs[request.frame] = sign .. frame
      set_response(request)
    end
  end
  return true
end

function note_fragment(link, kind, frame)
  if ANSWERED_TYPE[kind] then
    note_sign(queue_of(link.to, link.from, ANSWERED_TYPE[kind]), "its first fragment is in frame ", frame)
  end
end

-- Rule 4: the requests that wait for an answer, at its source address or else at the one that its sender advertises.
local function queue_for(answer)
  local from, to, kind = answer.link.from, answer.link.to, ANSWERED_TYPE[answer.kind]
  local queue = queue_of(to, from, kind)
  drop_answered(queue, answer.time)
  if not queue[1] and from.generation and not answer.original then
    queue = queue_of(to, from.generation.speaker or from, kind)
    drop_answered(queue, answer.time)
  end
  return queue
end

local function doubt_last_round(link)
  for _, syn in ipairs(link.to.round) do
    if not (link.from.generation and syn.link.to.generation) then
      set_response(syn)
    end
  end
end

local function note_answer(answer)
  local link, queue = answer.link, queue_for(answer)
  link.from.unanswered, queue.unanswered = 0, 0
  local first, last = candidates(queue, answer)
  local syn_type = ANSWERED_TYPE[ANSWERED_TYPE[answer.kind]] -- only for an Ack
  local is_prompt = last > 0 and answer.time - queue[last].time <= TOGETHER
  local lacks_syn_ack = syn_type and not is_prompt
    and note_sign(queue_of(link.from, link.to, syn_type), "the Ack for it is in frame ", answer.frame)
  if first <= last then
    if first > 1 then
      drop(queue, first - 1)
    end
    settle(queue, last - first + 1, answer, lacks_syn_ack)
  elseif last > 0 then
    set_response(queue[last])
  elseif not syn_type and not answer.original then
    doubt_last_round(link)
  end
end

-- Rule 3. Only a digest makes bytes unique. Without one, a copy must have the same source, and no request may wait.
local function find_original(message)
  local link, asked = message.link, ANSWERED_TYPE[message.kind]
  for back = 0, min(count, MOST_BETWEEN) - 1 do
    local other = recent[(count - back) % MOST_BETWEEN]
    if message.time - other.time > COPIED_WITHIN then
      return nil
    elseif other.link.to == link.to and other.bytes == message.bytes and (message.has_digest or other.link == link) then
      local queue = asked and not message.has_digest and queue_of(link.to, link.from, asked)
      return (not queue or #queue <= #queue.answers) and (other.original or other) or nil
    end
  end
end

local function note_request(request)
  local from, to = request.link.from, request.link.to
  local queue = queue_of(from, to, request.kind)
  drop_answered(queue, request.time)
  if queue[1] and #queue.answers >= #queue or #queue == MOST_WAITING then
    drop(queue, math.max(#queue.answers, 1))
  end
  queue[#queue + 1], request.queue = request, queue
  if not ANSWERED_TYPE[request.kind] then
    local first = from.round[1]
    from.round = first and request.time - first.time <= TOGETHER and #from.round < MOST_WAITING and from.round or {}
    from.round[#from.round + 1] = request
  end
  if from == to or from.generation and from.generation == to.generation then
    set_response(request) -- the answer of a node to itself need not pass the place of the capture
  end
end

-- Notes a message in the first pass. It has link, kind, frame, time, bytes and has_digest; and, if they are known, the
-- `heartbeat` of its sender and the `repeated` one of its receiver.
function note_exchange(message)
  local frame, is_answer, original = message.frame, ANSWERED_TYPE[message.kind], find_original(message)
  noted.links[frame], noted.times[frame], noted.last_time = message.link, message.time, message.time
  message.original, noted.originals[frame] = original, original and original.frame
  if is_answer and original and original.link == message.link then
    noted.responses[frame] = IS_REQUEST[message.kind] and IN_DOUBT or nil
    return
  end
  count = count + 1
  recent[count % MOST_BETWEEN] = message
  if is_answer then
    note_answer(message)
  end
  if IS_REQUEST[message.kind] then
    note_request(message)
  end
end

-- The frame that a frame is a copy of, or nil. A node may also send one Syn twice to a peer: then both get an answer, or none.
function original_of(frame, kind, is_visited)
  local original = noted.originals[frame]
  local may_be_sent_twice = original and not ANSWERED_TYPE[kind] and noted.links[original] == noted.links[frame]
  if may_be_sent_twice and (not is_visited or noted.responses[frame] ~= IN_DOUBT) then
    return nil
  end
  return original
end
end
