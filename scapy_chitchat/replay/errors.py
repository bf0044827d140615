# SPDX-License-Identifier: GPL-2.0-or-later
"""The error that ends a replay early."""


class ReplayStoppedError(Exception):
    """The replay can't continue because of a problem with the node. The text is one line that says what to do."""
