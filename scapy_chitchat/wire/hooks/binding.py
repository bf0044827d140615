# SPDX-License-Identifier: GPL-2.0-or-later
"""Registers the layers with Scapy: by UDP port, in ``explore()``, and as an extension.

This module must not import Scapy's UDP layer when it is imported itself: see late_binding.py.
"""

from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any

from scapy.config import conf
from scapy.layers.l2 import Loopback
from scapy.packet import Packet, bind_bottom_up, bind_layers
lazy from scapy.config import ScapyExt  # lazy, because this private name may disappear
lazy from scapy.layers.inet import UDP
lazy from scapy.layers.inet6 import IPv6

from scapy_chitchat.wire.encoding.headers import starts_like_message
from scapy_chitchat.wire.layers import Chitchat
from scapy_chitchat.wire.protocol import UDP_PORTS
lazy from scapy_chitchat import __version__

BSD_AF_INET6 = 24
"""The type that ChitchatSession gives IPv6 in a loopback header. Wireshark doesn't know Linux's, which Scapy uses."""


def bind(*ports: int) -> None:
    """Tell Scapy to dissect UDP datagrams to or from ``ports`` as chitchat.

    You rarely need this, because a message with a valid header is dissected on any port that no other layer claims.
    Call it if Scapy has another layer for your port, or to also dissect messages with an unknown version or type.

    If Scapy has another layer for one of the ports, that layer still gets the datagrams that aren't chitchat messages.

    Raises ValueError for an invalid port.
    """
    for port in ports:
        if port not in range(1, 65536):
            raise ValueError(f"{port!r} is not a valid UDP port")
        # Scapy takes the first binding that matches, so ours go in front. Chitchat.dispatch_hook passes on the rest.
        ours: list[tuple[dict[str, Any], type[Packet]]] = [({"sport": port}, Chitchat), ({"dport": port}, Chitchat)]
        UDP.payload_guess = ours + [binding for binding in UDP.payload_guess if binding not in ours]


@cache
def bind_usual_ports(udp: type[Packet]) -> None:
    """Bind the layers to ``udp``, Scapy's UDP layer, on the usual ports and on all unclaimed ones. Only runs once."""
    for port in UDP_PORTS:
        bind_bottom_up(udp, Chitchat, sport=port)
        bind_bottom_up(udp, Chitchat, dport=port)
    bind_layers(udp, Chitchat, sport=UDP_PORTS[0], dport=UDP_PORTS[0])
    _take_unclaimed_messages(udp)
    _accept_bsd_ipv6(Loopback)


def _accept_bsd_ipv6(loopback: Any) -> None:
    """Have Scapy dissect BSD_AF_INET6 on every system. A binding would have to import IPv6, which imports UDP."""
    scapy_default = loopback.default_payload_class

    def default_payload_class(self: Packet, payload: bytes) -> Any:
        return IPv6 if self.type == BSD_AF_INET6 else scapy_default(self, payload)

    loopback.default_payload_class = default_payload_class


def _take_unclaimed_messages(udp: Any) -> None:
    """Wrap the method that Scapy calls if no binding matches. A binding for all ports would hide any later ones."""
    scapy_default = udp.default_payload_class

    def default_payload_class(self: Packet, payload: bytes) -> Any:
        layer = scapy_default(self, payload)
        if layer is not conf.raw_layer or not starts_like_message(bytes(payload)):
            return layer
        # split_layers() and conf.layers.filter() turn a layer off by removing its bindings. On a usual port, we only
        # get here if the user has removed that port's binding.
        is_bound = any(upper is Chitchat for _, upper in udp.payload_guess)
        is_on_usual_port = self.sport in UDP_PORTS or self.dport in UDP_PORTS
        return Chitchat if is_bound and not is_on_usual_port else layer

    udp.default_payload_class = default_payload_class


def register(ext: ScapyExt) -> None:
    """Register the module ``scapy.contrib.chitchat`` in ``ext``, the object that Scapy passes to an extension."""
    ext.config(name="scapy-chitchat", version=__version__)  # type: ignore[no-untyped-call]  # Scapy gives it no types
    path = Path(__file__).parents[2] / "integration" / "contrib.py"
    ext.register(  # type: ignore[no-untyped-call]
        name="chitchat", mode=ext.MODE.CONTRIB, path=path, default=False
    )


def _register_contrib() -> None:
    """Let ``load_contrib("chitchat")`` find the layers, unless Scapy has changed how it keeps track of extensions."""
    with suppress(ImportError, AttributeError, LookupError, TypeError):
        from scapy.config import ScapyExt

        extension = ScapyExt()  # type: ignore[no-untyped-call]
        register(extension)
        name = "scapy.contrib.chitchat"
        conf.exts.all_specs.setdefault(name, extension.specs[name])


def explorable_layers() -> dict[str, list[type[Packet]]]:
    """Return the private table in which ``explore()`` finds each module's layers, or a stand-in if it is gone."""
    table = getattr(conf.layers, "ldict", None)
    return table if isinstance(table, dict) else {}


def _take_our_layers() -> list[type[Packet]]:
    """Remove our modules from ``explore()``, whose menu fails on any outside Scapy's package. Return their layers."""
    layers_by_module = explorable_layers()
    our_layers = []
    for module in list(layers_by_module):
        if module.startswith("scapy_chitchat."):
            our_layers += layers_by_module.pop(module)
    base_classes = {layer for layer in our_layers if "_name" not in vars(layer)}
    conf.layers[:] = [layer for layer in conf.layers if layer not in base_classes]  # or ls() would list them
    return [layer for layer in our_layers if layer not in base_classes]


_register_contrib()
LAYERS = _take_our_layers()
"""The layers that ``explore("chitchat")`` lists."""
