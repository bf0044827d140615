# SPDX-License-Identifier: GPL-2.0-or-later
"""What the ``fuzz`` commands do, without their options and their printing.

Read campaign.py first, which is ``fuzz run``. reproduction.py and minimization.py work on a stored finding.
spawned.py lends a node to ``replay --spawn``. The work of ``fuzz corpus`` is in coverage/corpus.py.
"""
