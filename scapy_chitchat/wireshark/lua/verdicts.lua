-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- What has become of each request, and whether its destination is to blame.

local Constants, Exchanges, Protocol = require("constants"), require("exchanges"), require("protocol")
local CAPTURE, PREFS = Exchanges.CAPTURE, Protocol.PREFS

PREFS.late_after = Pref.uint("Late after (ms)", Constants.LATE_AFTER, Constants.LATE_AFTER_MEANING)

local function late_after()
  return PREFS.late_after / 1000
end

-- Counts a request to `asked`, which is a speaker or a queue. Gives the frame since which it is silent, or nil. One request
-- may have been lost, and a new generation is not to blame for the requests to an old one.
local function count_unanswered(asked, request)
  local generation = request.link.to.generation
  if asked.unanswered == 0 or asked.silent_generation ~= generation then
    asked.unanswered, asked.first_unanswered, asked.silent_generation = 0, request, generation
  end
  asked.unanswered = asked.unanswered + 1
  local first = asked.first_unanswered
  return asked.unanswered > 2 and request.time - first.time > late_after() and first.frame or nil
end

-- Notes in the first pass whether the destination of a request is silent: to everybody, or to this sender.
local function note_silence(request)
  local link, original = request.link, request.original
  if original then
    request.silent_since = original.link == link and original.silent_since or nil
  elseif not request.may_be_answered then
    local to_everybody, to_sender = count_unanswered(link.to, request), count_unanswered(link.queues[request.kind], request)
    request.silent_since = to_everybody or to_sender
  end
end

-- The seconds between a request and its response; nil without one of them. In a capture that lacks messages, only heartbeats
-- can prove a late pair.
local function response_time(request, response)
  local seconds = request and response and response.time - request.time
  if seconds and seconds > late_after() and response.is_guessed and CAPTURE.lacks_request_of then
    return nil
  end
  return seconds
end

-- The answer which shows that the capture may lack the response to a request, or nil. Chance explains no long silence.
local function proof_of_lack(request)
  return request.link.to.lacks_request_of or not request.silent_since and CAPTURE.lacks_request_of or nil
end

-- What has become of a request: "in time" or "late", with the seconds; "not captured"; "unanswered"; or "unknown". An answer
-- may still come, unless the capture has moved on, or its destination is silent and the first pass is over (`is_visited`).
local function outcome(request, is_visited)
  local seconds, original = response_time(request, request.response), request.original
  if seconds then
    return seconds > late_after() and "late" or "in time", seconds
  elseif request.sign and not (request.response or original and original.response) then
    return "not captured"
  elseif request.may_be_answered or original and original.link ~= request.link then
    return "unknown"
  elseif math.abs(CAPTURE.last.time - request.time) > late_after() or is_visited and request.silent_since then
    return proof_of_lack(request) and "not captured" or "unanswered"
  end
  return "unknown"
end

-- The code of the finding about a request, if any, and the seconds of a late answer. The first pass knows only whether the
-- destination was silent.
local function verdict(request, is_visited)
  local result, seconds = outcome(request, is_visited)
  if result == "late" then
    return "late-response", seconds
  elseif result == "not captured" then
    return "response-not-captured"
  elseif result == "unanswered" then
    local first_node = request.link.to.generations[1]
    return first_node and first_node.frame > request.frame and "not-yet-seen" or "no-response"
  elseif request.silent_since and not request.may_be_answered and not proof_of_lack(request) then
    return "destination-silent"
  end
end

-- The seconds after which an answer came, if that is late.
local function lateness(answer)
  local seconds = response_time(answer.request, answer)
  return seconds and seconds > late_after() and seconds
end

return {
  late_after = late_after, note_silence = note_silence, response_time = response_time, proof_of_lack = proof_of_lack,
  outcome = outcome, verdict = verdict, lateness = lateness,
}
