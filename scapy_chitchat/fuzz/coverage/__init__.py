# SPDX-License-Identifier: GPL-2.0-or-later
"""Code coverage of an instrumented node, and the corpus of the cases that reached new code.

Read explorer.py first: it keeps such cases during a campaign, in corpus.py. reached.py tells it what is new, from the
node's counters (profile.py) and the source code that they belong to (mapping.py).
"""
