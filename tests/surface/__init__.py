# SPDX-License-Identifier: GPL-2.0-or-later
"""released.json lists every option, key, field and Python name that has been released. They must all keep working."""
