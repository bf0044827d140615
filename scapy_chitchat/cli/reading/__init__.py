# SPDX-License-Identifier: GPL-2.0-or-later
"""Opens the input of a command, and reports how reading it ended.

Read captures.py first: it adds error lines and a progress bar to capture files. file_input.py and live_input.py are the
two sources of messages for an analysis. endless_input.py stops a command whose input may never end.
"""
