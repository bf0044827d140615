-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- A *history* is a value that changes during the capture, such as the node at an address. It is a list of { frame, value } in
-- frame order, where each value holds from its frame onwards. A value may be nil.

local floor = math.floor

local function record(history, value, frame)
  local last = history[#history]
  if last and last.frame >= frame then
    last.value = value
  elseif not last or last.value ~= value then
    history[#history + 1] = { frame = frame, value = value }
  end
end

-- Makes the last value hold from an earlier frame on, in place of the values since then. The first value always stays.
local function backdate(history, frame)
  local last = history[#history]
  if not last or last.frame <= frame then
    return
  end
  last.frame = frame
  while #history > 2 and history[#history - 1].frame >= frame do
    table.remove(history, #history - 1)
  end
end

-- Returns the value at a frame. The first value also covers the frames before we learned it.
local function value_at(history, frame)
  local found, after = 1, #history + 1
  while after - found > 1 do -- a binary search, because a fuzzer can change the value in every frame
    local middle = floor((found + after) / 2)
    if history[middle].frame <= frame then
      found = middle
    else
      after = middle
    end
  end
  local change = history[found]
  return change and change.value
end

return { backdate = backdate, record = record, value_at = value_at }
