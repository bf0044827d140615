# SPDX-License-Identifier: GPL-2.0-or-later
"""Clusters with known faults, the ways to capture them, and a judge of their diagnoses. Read trial.py first."""
