-- SPDX-License-Identifier: GPL-2.0-or-later
--
-- Takes the place of conversation.lua for protocols other than chitchat, where each message stands on its own.

local Constants, Findings = require("constants"), require("findings")

local function forget() end

local function finish(message)
  if message.remarks then
    Findings.report_remarks(message)
  end
  message.description = Constants.ROOT
  message.pinfo.cols.protocol, message.pinfo.cols.info = Constants.NAME, message.flags .. message.description
end

local function show_older_release()
  return false
end

return { forget = forget, finish = finish, show_older_release = show_older_release }
