# SPDX-License-Identifier: GPL-2.0-or-later
"""Anonymizes the messages of a capture. Read aliases.py first. kept_words.py decides what stays readable."""
