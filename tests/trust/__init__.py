# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that the diagnosis can be trusted, on clusters with known faults that are captured in many different ways."""
