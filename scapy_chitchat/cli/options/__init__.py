# SPDX-License-Identifier: GPL-2.0-or-later
"""The options that several commands share, as dataclasses that check them and convert them for the library.

Read shared.py first. live.py has the options for capturing, and clusters.py those for the cluster engine. Each other
module is named after its option.
"""
