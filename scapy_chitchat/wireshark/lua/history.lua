-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- A *history* is a value that changes during the capture, such as the node at an address. It is a list of { frame, value } in
-- frame order, where each value holds from its frame onwards. A value may be nil.

local function record(history, value, frame)
  local last = history[#history]
  if last and last.frame >= frame then
    last.value = value
  elseif not last or last.value ~= value then
    history[#history + 1] = { frame = frame, value = value }
  end
end

-- Returns the value at a frame. The first value also covers the frames before we learned it.
local function value_at(history, frame)
  for index = #history, 1, -1 do
    if index == 1 or history[index].frame <= frame then
      return history[index].value
    end
  end
  return nil
end

return { record = record, value_at = value_at }
