# SPDX-License-Identifier: GPL-2.0-or-later
"""Code generators, recorders and longer checks for contributors. Run them with ``python -m tools.NAME``."""
