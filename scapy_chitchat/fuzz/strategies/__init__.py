# SPDX-License-Identifier: GPL-2.0-or-later
"""Makes the cases. Nothing here sends, and the same seed always gives the same bytes.

Read registry.py first, and then lives.py, a short strategy. The others are in structured.py, malformed.py, liar.py,
traps.py, variation.py, new_versions.py and keys.py. They build on draw.py (random values), messages.py, pause.py and
wrong_values.py, which uses encodings.py and field_order.py.
"""
