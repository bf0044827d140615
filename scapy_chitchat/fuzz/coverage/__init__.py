# SPDX-License-Identifier: GPL-2.0-or-later
"""Guides the fuzzer by code coverage: a case that reaches new code is kept, and later cases are derived from it.

The node is built with LLVM's coverage instrumentation, which increments counters as its code runs. We read those while
the node is running (profile.py), and look up in its executable which *places* in the source they stand for
(mapping.py). reached.py combines the two. If a batch reaches, say, state.rs:237 for the first time, explorer.py replays
its cases one by one to find out which did so, and adds that case to the *corpus* (corpus.py).

Start with explorer.py.
"""
