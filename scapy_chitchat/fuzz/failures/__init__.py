# SPDX-License-Identifier: GPL-2.0-or-later
"""The ways in which a target can fail. targets/classifier.py and the oracles detect them.

Read catalogue.py first: it lists them, and says how to add one. failure.py has their type, titles.py words them for
reports, and crate_bugs.py knows which of them the published chitchat crate has.
"""
