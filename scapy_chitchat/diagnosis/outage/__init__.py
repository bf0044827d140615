# SPDX-License-Identifier: GPL-2.0-or-later
"""Decides which disappearances of nodes matter. That depends on what happens next, so it looks at the whole history.

Read history.py first, which lists the outages, and then rules.py, which judges them. The other modules answer its
questions, such as whether an outage was part of a rollout (turnover.py). wording.py has the sentences.
"""
