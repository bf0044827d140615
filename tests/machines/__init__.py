# SPDX-License-Identifier: GPL-2.0-or-later
"""Checks that need another kernel, a file server or a package index. Run them with ``.ci/run machines``.

Their files are called check_*.py, so that pytest only runs them if you name them. guest.sh boots the kernels.
"""
