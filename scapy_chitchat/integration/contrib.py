# SPDX-License-Identifier: GPL-2.0-or-later
# scapy.contrib.description = chitchat gossip (Quickwit's cluster membership)
# scapy.contrib.status = loads
"""chitchat gossip (Quickwit's cluster membership).

This is the module that Scapy knows as ``scapy.contrib.chitchat``. Scapy runs the file a second time under that name,
so it only re-exports the layers. Defining any here would create them twice.
"""

import scapy_chitchat
from scapy_chitchat.wire.hooks.binding import LAYERS, explorable_layers

__all__ = list(scapy_chitchat.__all__)

globals().update({name: getattr(scapy_chitchat, name) for name in __all__})
explorable_layers()[__name__] = LAYERS
