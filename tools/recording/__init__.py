# SPDX-License-Identifier: GPL-2.0-or-later
"""The parts of ``python -m tools.record``, which captures the traffic of real nodes. Start with scenario.py."""
