# SPDX-License-Identifier: GPL-2.0-or-later
"""Binds the layers as soon as Scapy has its UDP layer, without importing Scapy.

Importing this package has to bind the layers, as importing any Scapy module does. But loading Scapy takes longer than
reading most captures, so if Scapy isn't loaded yet, we install an import hook (a finder) that waits for it.

The finder runs while its thread holds the import lock of Scapy's UDP module. It must therefore import nothing that
imports that module, or it would deadlock with another thread.
"""

import sys
import threading
from importlib import import_module
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from typing import Any

_UDP_MODULE, _BINDING = "scapy.layers.inet", "scapy_chitchat.wire.hooks.binding"
_PICKLING = "scapy_chitchat.wire.pickling"


def bind_now() -> None:
    """Import Scapy's UDP layer and bind the layers to the usual ports, unless that has been done."""
    udp = import_module(_UDP_MODULE).UDP
    import_module(_BINDING).bind_usual_ports(udp)
    import_module(_PICKLING).keep_messages()


def bind_with_scapy() -> None:
    """Bind the layers now if Scapy's UDP layer is loaded, and otherwise right after it has been loaded."""
    if _UDP_MODULE in sys.modules:
        bind_now()
    else:  # The finder is never removed: that would make an import in another thread skip the next finder.
        sys.meta_path.insert(0, _Finder())


class _Finder(threading.local):
    """Lets the other finders find Scapy's UDP module, and wraps its loader."""

    _is_searching = False
    """True while this thread asks the other finders, which may ask this one again."""

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        """Return the spec of Scapy's UDP module with a loader that binds; None for all other modules."""
        if name != _UDP_MODULE or self._is_searching or name in sys.modules:
            return None
        self._is_searching = True
        try:
            spec: Any = find_spec(name)
        finally:
            self._is_searching = False
        if spec:
            spec.loader = _Loader(spec.loader)
        return spec  # type: ignore[no-any-return]


class _Loader:
    """Wraps the loader of Scapy's UDP module, and binds the layers once the module has run."""

    def __init__(self, loader: Any) -> None:
        self._loader = loader

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: Any) -> None:
        """Run Scapy's module with its own loader, and bind the layers."""
        module.__loader__ = module.__spec__.loader = self._loader
        self._loader.exec_module(module)
        import_module(_BINDING).bind_usual_ports(module.UDP)
