# SPDX-License-Identifier: GPL-2.0-or-later
"""Tests ``ReadingSettings.check``, which validates the options that all readers of captures share."""

import pytest

from scapy_chitchat.capture.settings import ReadingSettings


@pytest.mark.parametrize("options", [{}, {"ports": [1, 65535]}, {"skip_bytes": 64}, {"unwrap": bytes}], ids=str)
def test_check_accepts_valid_settings(options):
    assert ReadingSettings(**options).check() is None


@pytest.mark.parametrize(
    ("options", "error", "message"),
    [
        ({"ports": [0]}, ValueError, "ports must be from 1 to 65535"),
        ({"ports": [65536]}, ValueError, "ports must be from 1 to 65535"),
        ({"skip_bytes": -1}, ValueError, "skip_bytes must be"),
        ({"unwrap": "module:function"}, TypeError, "unwrap must be a function"),
        ({"unwrap": bytes, "skip_bytes": 64}, ValueError, "one of skip_bytes and unwrap"),
    ],
)
def test_check_raises_an_error_that_names_the_invalid_setting(options, error, message):
    with pytest.raises(error, match=message):
        ReadingSettings(**options).check()
