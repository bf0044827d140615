# SPDX-License-Identifier: GPL-2.0-or-later
"""The node under test: starts it, sends to it, probes it, and notices when it stops working.

Read target.py first: it names the parts. They use port.py to check who listens, view.py to read the answer to a probe,
and readiness.py to tell when an application has finished starting.
"""
