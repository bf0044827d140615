-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- What is known of messages, so that what nobody asks for is passed over unread.
--
-- Wireshark dissects a frame again for each new filter, and whenever it is drawn. A message that nothing was to be said
-- of the first time is known from then on: by frame, what describes it, and where its lists end. Of a frame with several
-- messages none is known: nothing tells them apart.
--
-- The first time a message may still be the twin of one of the last, since a node sends the same to several others. The
-- twin lends it what its lists left behind: their tallies, and what checks put into message.notes under a list's name.

local forget_messages, recall, remember, pass_over

do
  local KNOWN, ENDS, TWINS = {}, {}, {}
  local MOST_TWINS = 64

  function forget_messages()
    KNOWN, ENDS, TWINS = {}, {}, {}
  end

  function recall(message)
    if message.pinfo.visited then
      message.known = KNOWN[message.pinfo.number]
      return
    end
    local twin = TWINS[#message.bytes % MOST_TWINS]
    if twin and twin.bytes == message.bytes then
      message.twin, message.known = twin, twin.description
    end
  end

  function remember(message)
    local frame = message.pinfo.number
    if message.pinfo.visited then
      return
    elseif KNOWN[frame] ~= nil or message.trouble or #message.remarks > 0 or message.budget < 0 then
      KNOWN[frame] = false
      return
    end
    local description, ends = message.description or "", message.ends
    local twin = { bytes = message.bytes, description = description, ends = ends }
    twin.tallies, twin.notes = message.tallies, message.notes
    KNOWN[frame] = description
    for name, stop in pairs(ends) do
      ENDS[name] = ENDS[name] or {}
      ENDS[name][frame] = stop
    end
    TWINS[#message.bytes % MOST_TWINS] = twin
  end

  -- Moves behind a list that nobody asks for; false where it has to be read.
  function pass_over(reader, name)
    local message = reader.message
    local twin = message.twin
    local stop = message.known and (twin and twin.ends or ENDS[name])[twin and name or message.pinfo.number]
    if stop then
      reader.at, message.ends[name] = stop, stop
      if twin then
        message.tallies[name], message.notes[name] = twin.tallies[name], twin.notes[name]
      end
    end
    return stop
  end
end
PROTOCOL.init = forget_messages
