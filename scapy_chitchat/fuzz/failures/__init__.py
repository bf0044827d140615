# SPDX-License-Identifier: GPL-2.0-or-later
"""The ways in which a target can fail. targets/classifier.py and the oracles detect them.

Read catalogue.py first: it lists them and explains how to add one. failure.py defines their type, titles.py turns
them into titles for reports, and crate_bugs.py knows which ones are bugs in the published chitchat crate.
"""
