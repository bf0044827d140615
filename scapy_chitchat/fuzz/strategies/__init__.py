# SPDX-License-Identifier: GPL-2.0-or-later
"""Generates the test cases. Nothing in this package sends anything.

A *strategy* is a function that takes a seeded random generator (a Draw) and returns the messages of one case. Within a
version, the same seed produces the same bytes.

Read registry.py first, and then lives.py, which is a short strategy. The others are in structured.py, malformed.py,
liar.py, traps.py, variation.py, new_versions.py and keys.py. They build on draw.py, messages.py, pause.py and
wrong_values.py, which in turn uses encodings.py and normal_form.py. keys.py also builds on real_keys.py, deviations.py
and life_kinds.py.
"""
