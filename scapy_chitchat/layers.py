# SPDX-License-Identifier: GPL-2.0-or-later
"""The Scapy layers, by the name under which users import them; they are defined in wire/layers.py, and bound here."""

from scapy_chitchat.wire import layers
from scapy_chitchat.wire.hooks.binding import bind as bind
from scapy_chitchat.wire.hooks.late_binding import bind_now
from scapy_chitchat.wire.key_values import key_values as key_values
from scapy_chitchat.wire.layers import *  # noqa: F403

__all__ = [*layers.__all__, "bind", "key_values"]

bind_now()
