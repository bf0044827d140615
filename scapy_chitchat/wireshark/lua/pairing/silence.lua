-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Notices when a node stops answering (rule 6 in pairing.lua). This lets us flag a dead node even in a single pass, where we
-- can't look ahead to see whether a request will be answered.
--
-- A `silence` is a run of unanswered requests: its first MAX_WAITING requests as a list, their `count`, and the `generation`
-- that they were sent to. Each peer has one for the requests from everyone, which catches a dead node. Each flow has one as
-- well, which catches a broken link.

local Constants = require("constants")
local Protocol = require("protocol")

local min = math.min
local MAX_WAITING, SILENT_AFTER = Constants.MAX_WAITING, Constants.SILENT_AFTER

local PREFS = Protocol.PREFS
PREFS.late_after = Pref.uint("Late after (ms)", Constants.LATE_AFTER, Constants.LATE_AFTER_MEANING)

-- Returns how many seconds an answer may take before it counts as late.
local function late_after()
  return PREFS.late_after / 1000
end

-- Records that the receiver of a flow has answered, or may have.
local function reset(flow)
  flow.silence.count = 0
  flow.receiver.silence.count = 0
end

-- Adds a request to a run. Returns the run's first frame if the run now amounts to silence, and otherwise nil.
local function extend(silence, request, generation)
  local count = 1 -- a restarted node isn't blamed for what its predecessor left unanswered
  if silence.generation == generation then
    count = min(silence.count + 1, MAX_WAITING)
  end
  silence.generation = generation
  silence.count = count
  silence[count] = request

  if count < SILENT_AFTER or request.time - silence[1].time <= late_after() then
    return nil
  end
  for index = 1, count do
    silence[index].is_part_of_silence = true
  end
  return silence[1].frame
end

-- Counts a new request, and sets its `silent_since` if its destination is silent.
local function note_request(request, flow)
  local original = request.original
  if original then
    if original.flow == flow and original.silent_since then
      request.silent_since = original.silent_since
    end
  elseif not request.is_in_doubt then
    local generation = request.to.owner
    local silent_to_everyone = extend(flow.receiver.silence, request, generation)
    local silent_to_sender = extend(flow.silence, request, generation)
    local since = silent_to_everyone or silent_to_sender
    if since then -- even assigning nil can make the table grow
      request.silent_since = since
    end
  end
end

return { late_after = late_after, note_request = note_request, reset = reset }
