# SPDX-License-Identifier: GPL-2.0-or-later
"""Binds the layers as soon as Scapy has its UDP layer, without importing Scapy.

An import of this package must bind them, as that of any Scapy module does. But loading Scapy takes longer than reading
most captures, and pytest imports the package in every run. So if Scapy comes later, a finder waits for it.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import TYPE_CHECKING, Any, cast

if TYPE_CHECKING:
    from importlib.abc import Loader

_UDP_MODULE, _BINDING = "scapy.layers.inet", "scapy_chitchat.wire.binding"


def bind_with_scapy() -> None:
    """Bind the layers now if Scapy's UDP layer is loaded, and otherwise right after it has been loaded."""
    if hasattr(sys.modules.get(_UDP_MODULE), "UDP"):
        import_module(_BINDING)
    else:
        sys.meta_path.insert(0, _AfterImport())


class _AfterImport:
    """A finder and loader that lets Scapy's own loader do the work, and then binds the layers."""

    _loader: Any = None

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        """Return the spec of Scapy's UDP module with this object as its loader; None for all other modules."""
        if name != _UDP_MODULE:
            return None
        others = (finder for finder in sys.meta_path if not isinstance(finder, _AfterImport))
        spec = next(filter(None, (finder.find_spec(name, path, target) for finder in others)), None)
        if spec:
            self._loader, spec.loader = spec.loader, cast("Loader", self)
        return spec

    def create_module(self, spec: ModuleSpec) -> None:
        """Let Python create the module as usual."""

    def exec_module(self, module: Any) -> None:
        """Run Scapy's module, remove all traces of this object, and bind the layers."""
        module.__loader__ = module.__spec__.loader = self._loader
        self._loader.exec_module(module)
        sys.meta_path.remove(self)
        import_module(_BINDING)
