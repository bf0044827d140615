# SPDX-License-Identifier: GPL-2.0-or-later
"""Keeps a replay from making a node contact other machines, or from harming a node that is in use.

Read held_back.py first: it has every reason for which a message is held back. Most come from gate.py, which the fuzzer
uses too, and which gets a message's addresses from remote_addresses.py. node_checks.py decides whether to send at all.
"""
