# SPDX-License-Identifier: GPL-2.0-or-later
"""Makes a Target's parts obey the settings that a subclass of Target overrides.

A part stores its own settings, but gets and sets them through the Target's property of the same name. So
``launcher.command`` is always the same as ``target.command``, and the base property ends at the stored value.

The fuzzer changes some settings as it goes, and must do so on the part. Assigning to the Target would raise
AttributeError if the override only has a getter.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Generic, TypeVar

T = TypeVar("T")


class TargetPart:
    """The base class for a part that has settings. It also works on its own, without an ``owner``."""

    def __init__(self) -> None:
        self.owner: object | None = None
        """The Target that this is a part of."""
        self.stored: dict[str, Any] = {}
        """The value of each setting, before any override is applied."""
        self.delegated: set[str] = set()
        """The settings that the owner is handling right now. If its override uses the part, that mustn't recurse."""


class Setting(Generic[T]):
    """An attribute of a TargetPart that its owner can override."""

    def __set_name__(self, _part_class: type[TargetPart], name: str) -> None:
        self._name = name

    def __get__(self, part: TargetPart | None, _part_class: type[TargetPart]) -> T:
        value: Any
        if part is None:
            value = self
        elif self._can_delegate(part):
            with self._delegating(part):
                value = getattr(part.owner, self._name)
        else:
            value = part.stored[self._name]
        return value  # type: ignore[no-any-return]

    def __set__(self, part: TargetPart, value: T) -> None:
        override = getattr(type(part.owner), self._name, None)
        is_read_only = isinstance(override, property) and override.fset is None
        if is_read_only or not self._can_delegate(part):
            part.stored[self._name] = value  # a getter that builds on the base property will see this
            return
        with self._delegating(part):
            setattr(part.owner, self._name, value)

    def _can_delegate(self, part: TargetPart) -> bool:
        return part.owner is not None and self._name not in part.delegated

    @contextmanager
    def _delegating(self, part: TargetPart) -> Iterator[None]:
        part.delegated.add(self._name)
        try:
            yield
        finally:
            part.delegated.discard(self._name)


def stored_setting(path: str) -> Any:
    """Return the base property of Target for a setting of one of its parts, such as ``launcher.command``."""
    part, name = path.split(".")

    def read(target: object) -> Any:
        try:
            return getattr(target, part).stored[name]
        except KeyError:
            raise AttributeError(name) from None

    def assign(target: object, value: object) -> None:
        getattr(target, part).stored[name] = value

    def delete(target: object) -> None:
        del getattr(target, part).stored[name]

    return property(read, assign, delete, f"The same as ``{path}``.")
