# SPDX-License-Identifier: GPL-2.0-or-later
"""Times, events and nodes in words, for every command that shows them."""
