-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- What has become of each request, and whether its destination is to blame.

PREFS.late_after = Pref.uint("Late after (ms)", @LATE_AFTER@, "@LATE_AFTER_MEANING@")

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
  if request.original then
    noted.silent_since[request.frame] = request.original.link == request.link and noted.silent_since[request.original.frame] or nil
  elseif not noted.responses[request.frame] then
    local to_everybody, to_sender = count_unanswered(request.link.to, request), count_unanswered(request.queue, request)
    noted.silent_since[request.frame] = to_everybody or to_sender
  end
end

-- What has become of a request: "in time" or "late", with the seconds; "not captured"; "unanswered"; or "unknown". An answer
-- may still come, unless the capture has moved on, or its destination is silent and the first pass is over (`is_visited`).
local function outcome(frame, is_visited)
  local response, time = noted.responses[frame], noted.times[frame]
  if response and response ~= IN_DOUBT then
    local seconds = noted.times[response] - time
    return seconds > late_after() and "late" or "in time", seconds
  elseif response or noted.originals[frame] and noted.links[noted.originals[frame]] ~= noted.links[frame] then
    return noted.signs[frame] and "not captured" or "unknown"
  end
  local is_over = math.abs(noted.last_time - time) > late_after()
  return (is_over or is_visited and noted.silent_since[frame]) and "unanswered" or "unknown"
end

-- The code of the finding about a request, if any, and the seconds of a late answer. The first pass knows only whether the
-- destination was silent. That stays true, so later passes replace it only with more.
local function verdict(frame, is_visited)
  local result, seconds = outcome(frame, is_visited)
  local is_silent = noted.silent_since[frame]
  if result == "late" then
    return "late-response", seconds
  elseif result == "unanswered" then
    local first_node = noted.links[frame].to.generations[1]
    return not is_silent and first_node and first_node.frame > frame and "not-yet-seen" or "no-response"
  end
  return is_silent and "destination-silent" or result == "not captured" and "response-not-captured"
end

-- The seconds after which an answer came, if that is late.
local function lateness(frame)
  local request = noted.requests[frame]
  local seconds = request and noted.times[frame] - noted.times[request]
  return seconds and seconds > late_after() and seconds
end
