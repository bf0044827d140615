# SPDX-License-Identifier: GPL-2.0-or-later
"""Clusters with known faults, ways to capture them, and judges for their diagnoses. Start with trial.py."""
