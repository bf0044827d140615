-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- The end of a message's dissection, for a protocol whose messages tell nothing about each other.

local function forget() end

local function finish(message)
  if message.remarks then
    report_remarks(message)
  end
  message.description = @ROOT@
  message.pinfo.cols.protocol, message.pinfo.cols.info = PROTOCOL_NAME, message.flags .. message.description
end

local function show_older_release()
  return false
end
