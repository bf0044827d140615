# SPDX-License-Identifier: GPL-2.0-or-later
"""Programs for contributors: they record, compare and regenerate. Run them with ``python -m tools.NAME``."""
