# SPDX-License-Identifier: GPL-2.0-or-later
"""The pytest plugin under its name in the package, for ``pytest -p`` where plugins are not loaded automatically."""

from pytest_scapy_chitchat import pytest_addoption, pytest_configure

__all__ = ["pytest_addoption", "pytest_configure"]
