# SPDX-License-Identifier: GPL-2.0-or-later
"""How things look on every screen.

Read colors.py first, for what each colour means. names.py shortens node names to fit the terminal.
"""
