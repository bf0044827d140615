-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Which message answers which. Gossip has no transaction number, so these rules decide:
--
-- 1. A SynAck that repeats the heartbeat of waiting Syns is for these. Any other answer is for the requests of the last
--    TOGETHER seconds, and for older ones unless its sender has answered a later request: a node reads its socket in order.
-- 2. Requests are linked in their order with equally many answers. With fewer or more answers, all stay in doubt; each
--    answer too many is for an older request that rule 1 has passed over.
-- 3. The same bytes to the same destination within COPIED_WITHIN seconds are a copy, which needs no partner of its own.
-- 4. A node may answer from another address. As long as that has no name, the last Syns of the receiver are in doubt.
-- 5. An Ack without its SynAck, or the first fragment of an answer, is a sign that the last requests were answered.
-- 6. An answer without its request proves that the capture lacks messages, at least of the node that it goes to.
--
-- A request is unanswered only if it has no link, no doubt and no sign (verdicts.lua).
--
-- What is known of a message is one table. It has its `link`, `kind`, `frame` and `time`, and if they are known the sender's
-- `heartbeat`, its `request` and `response`, and the `original` that it is a copy of. A request `may_be_answered` if it has a
-- link, a doubt or a `sign`. Frame numbers identify nothing: under a read filter, a rejected frame leaves its own to the next.

local Constants = require("constants")
local min = math.min

local TOGETHER = Constants.TOGETHER -- seconds within which a near node answers
local COPIED_WITHIN, MOST_BETWEEN = Constants.COPIED_WITHIN, Constants.MOST_BETWEEN -- seconds and messages until a copy
local MOST_WAITING = Constants.MOST_WAITING -- requests in a queue
local WARM_UP = Constants.WARM_UP -- seconds in which an answer may be for a request from before the capture

local ANSWERED_TYPE, IS_REQUEST = {}, {}
for _, pair in ipairs(Constants.ANSWERS) do -- a type of message, and one that answers it
  ANSWERED_TYPE[pair[2]], IS_REQUEST[pair[1]] = pair[1], true
end

-- Has the `messages` by frame, the `first` and the `last` of them, and `lacks_request_of`: the first answer that proves rule 6.
local CAPTURE = {}
local recent, recent_bytes, count -- the last messages and their bytes as a ring, and the number of all
local settled -- the last message of a frame that has ended

local function forget_exchanges()
  recent, recent_bytes, count, settled = {}, {}, 0, nil
  CAPTURE.messages, CAPTURE.first, CAPTURE.last, CAPTURE.lacks_request_of = {}, nil, nil, nil
end

-- Ends a frame of the first pass. If a message before it had its number, a read filter has rejected that one.
local function end_frame(frame)
  if settled and settled.frame == frame then
    settled.is_rejected = true
    CAPTURE.messages[frame] = CAPTURE.last ~= settled and CAPTURE.last or nil
  end
  settled = CAPTURE.last
end

-- A link is one direction between two speakers (names.lua). It has a queue of waiting requests for each type, the oldest
-- first. The `answers` of a queue answer its first requests, and `skipped` has those that the last answer has passed over.
local function link_between(from, to)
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
  queue.answers, queue.skipped = {}, nil
end

-- Answers that come together end with a pause. Each has then used up one request.
local function drop_answered(queue, time)
  local answers = queue.answers
  if answers[1] and time - answers[#answers].time > TOGETHER then
    drop(queue, #answers)
  end
end

-- Notes that a request was answered, or may have been. That also holds for its original, and ends the silence.
local function note_answered(request)
  request.may_be_answered = true
  request.link.queues[request.kind].unanswered, request.link.to.unanswered = 0, 0
  if request.original then
    note_answered(request.original)
  end
end

-- Rule 1: the places of the first and the last request that an answer may be for. `last` is 0 if there is none.
local function candidates(queue, answer, repeated)
  local last = #queue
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
  answers[#answers + 1] = answer
  local is_certain = not is_doubtful and #answers <= waiting
  for index = #answers + 1, waiting do
    is_certain = is_certain and queue[index].original ~= nil
  end
  for index = 1, waiting do
    note_answered(queue[index])
    queue[index].response = is_certain and answers[index] or nil
  end
  for index, each in ipairs(answers) do
    each.request = is_certain and queue[index] or nil
  end
  if #answers > waiting and queue.skipped and queue.skipped[1] then
    note_answered(table.remove(queue.skipped))
  end
  answer.link.from.has_read = math.max(answer.link.from.has_read, queue[1].frame)
  if #answers > MOST_WAITING then
    drop(queue, waiting)
  end
end

-- Rule 5. Gives whether a request was waiting for a sign.
local function note_sign(queue, sign, frame)
  local last = queue[#queue]
  if not last or last.may_be_answered then
    return false
  end
  for _, request in ipairs(queue) do
    if last.time - request.time <= TOGETHER and not request.may_be_answered then
      request.sign = sign .. frame
      note_answered(request)
    end
  end
  return true
end

local function note_fragment(link, kind, frame)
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
      note_answered(syn)
    end
  end
end

local function is_at_home(speaker)
  return speaker.generation and speaker.generation.speaker == speaker
end

-- Rule 6. Where addresses are translated, the request may have had others.
local function note_lack(answer)
  local link = answer.link
  if is_at_home(link.from) and is_at_home(link.to) and not answer.original then
    link.to.lacks_request_of = link.to.lacks_request_of or answer
    CAPTURE.lacks_request_of = CAPTURE.lacks_request_of or answer
  end
end

local function note_answer(answer, repeated)
  local link, queue = answer.link, queue_for(answer)
  link.from.unanswered, queue.unanswered = 0, 0
  local first, last = candidates(queue, answer, repeated)
  local syn_type = ANSWERED_TYPE[ANSWERED_TYPE[answer.kind]] -- only for an Ack
  local is_prompt = last > 0 and answer.time - queue[last].time <= TOGETHER
  local lacks_syn_ack = syn_type and not is_prompt
    and note_sign(queue_of(link.from, link.to, syn_type), "the Ack for it is in frame ", answer.frame)
  if lacks_syn_ack or last == 0 and answer.time - CAPTURE.first.time > WARM_UP then
    note_lack(answer)
  end
  if first <= last then
    if first > 1 then
      local skipped = { (table.unpack or unpack)(queue, 1, first - 1) }
      drop(queue, first - 1)
      queue.skipped = skipped
    end
    answer.is_guessed = answer.time - queue[1].time > TOGETHER and not (repeated and queue[1].heartbeat == repeated) or nil
    settle(queue, last - first + 1, answer, lacks_syn_ack)
  elseif last > 0 then
    note_answered(queue[last])
  elseif not syn_type and not answer.original then
    doubt_last_round(link)
  end
end

-- Rule 3. Only a digest makes bytes unique. Without one, a copy must have the same source, and no request may wait.
local function find_original(message, bytes, has_digest)
  local link, asked = message.link, ANSWERED_TYPE[message.kind]
  for back = 0, min(count, MOST_BETWEEN) - 1 do
    local place = (count - back) % MOST_BETWEEN
    local other = recent[place]
    if message.time - other.time > COPIED_WITHIN then
      return nil
    elseif other.link.to == link.to and recent_bytes[place] == bytes and (has_digest or other.link == link) then
      local queue = asked and not has_digest and queue_of(link.to, link.from, asked)
      if queue and #queue > #queue.answers then
        return nil
      end
      return other.original or other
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
  queue[#queue + 1] = request
  if not ANSWERED_TYPE[request.kind] then
    local first = from.round[1]
    if first and (request.time - first.time > TOGETHER or #from.round == MOST_WAITING) then
      from.round = {}
    end
    from.round[#from.round + 1] = request
  end
  if from == to or from.generation and from.generation == to.generation then
    note_answered(request) -- the answer of a node to itself need not pass the place of the capture
  end
end

-- Notes a message in the first pass. `repeated`: the heartbeat of its receiver in its digest, if that is known.
local function note_exchange(message, bytes, has_digest, repeated)
  local is_answer, original = ANSWERED_TYPE[message.kind], find_original(message, bytes, has_digest)
  CAPTURE.messages[message.frame], CAPTURE.first, CAPTURE.last = message, CAPTURE.first or message, message
  message.original = original
  if is_answer and original and original.link == message.link then
    message.may_be_answered = IS_REQUEST[message.kind]
    return
  end
  count = count + 1
  recent[count % MOST_BETWEEN], recent_bytes[count % MOST_BETWEEN] = message, bytes
  if is_answer then
    note_answer(message, repeated)
  end
  if IS_REQUEST[message.kind] then
    note_request(message)
  end
end

-- The message that this one is a copy of, or nil. A node may also send one Syn twice: then both get an answer, or none.
local function original_of(message, is_visited)
  local original = message.original
  if not original or original.is_rejected then
    return nil
  end
  local may_be_sent_twice = not ANSWERED_TYPE[message.kind] and original.link == message.link
  if may_be_sent_twice and (not is_visited or message.response or not message.may_be_answered) then
    return nil
  end
  return original
end

return {
  forget_exchanges = forget_exchanges, end_frame = end_frame, link_between = link_between, note_fragment = note_fragment,
  note_exchange = note_exchange, original_of = original_of, ANSWERED_TYPE = ANSWERED_TYPE, IS_REQUEST = IS_REQUEST,
  CAPTURE = CAPTURE,
}
