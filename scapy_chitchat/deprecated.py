# SPDX-License-Identifier: GPL-2.0-or-later
"""Python names from earlier versions that still work. Using one emits a DeprecationWarning that names its successor.

Deprecated attributes live in base classes here, to keep them out of the classes that inherit them. Any package may
import this module, so it only imports from them for type annotations.
"""

from __future__ import annotations

import functools
import inspect
import warnings
from collections.abc import Callable, Container, Iterable
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from scapy_chitchat.diagnosis.problem import Problem
    from scapy_chitchat.records.identity import ChitchatId


def warn(name: str, successor: str) -> None:
    """Warn that ``name`` is deprecated in favour of ``successor``.

    Call this directly from the deprecated function, so that the warning points at the user's code.
    """
    warnings.warn(f"{name} is deprecated: use {successor}", DeprecationWarning, stacklevel=3)


class MemberIdentity:
    """The base class that gives ``Member`` the deprecated attribute ``identity``."""

    __slots__ = ()

    @property
    def identity(self: Any) -> ChitchatId:
        """Deprecated: the same as ``chitchat_id``."""
        warn("Member.identity", "Member.chitchat_id")
        identity: ChitchatId = self.chitchat_id
        return identity


class AnswerUntold:
    """The base class that gives ``Answer``, the result of a probe, the deprecated attribute ``untold``."""

    members: Any  # provided by the subclass

    @property
    def untold(self) -> tuple[str, ...]:
        """Deprecated: the node_id of each member that has keys, but none in the answers of the probed node."""
        warn("untold", "members, each with told_up_to and complete")
        return untold(self.members)


class ProblemsInFigures:
    """The base class that gives ``Diagnosis`` the deprecated method ``problems_in``."""

    problems: Any  # provided by the subclass

    def problems_in(self, figures: object, coverage: object, now: int) -> list[Problem]:
        """Return the same as ``problems(now)``. Deprecated: ``figures`` and ``coverage`` are ignored."""
        warn("Diagnosis.problems_in(figures, coverage, now)", "Diagnosis.problems(now)")
        found: list[Problem] = self.problems(now)
        return found


class FormerReachFields:
    """The base class that gives the result of ``Cluster.reach`` the fields of cluster/results/deprecated.py."""

    _former_fields: dict[str, Any] = {}
    _SUCCESSORS = {
        "loners": "Reach.isolated",
        "strays": "Reach.misaddressed",
        "shared": "Reach.living",
        **dict.fromkeys(("speaking", "captured", "response_times"), "Cluster.coverage()"),
    }

    def __getattr__(self, name: str) -> Any:
        if name not in self._former_fields:
            raise AttributeError(f"'Reach' object has no attribute {name!r}")
        warn(f"Reach.{name}", self._SUCCESSORS.get(name, "Reach.past.members"))
        return self._former_fields[name]


class StrategyDifferent:
    """The base class that gives the fuzzer's ``Strategy`` the deprecated attribute ``different``."""

    single_cases: int

    @property
    def different(self) -> int:
        """Deprecated: the same as ``single_cases``."""
        warn("Strategy.different", "Strategy.single_cases")
        return self.single_cases


def with_different(function: Callable[..., Any]) -> Any:
    """Wrap ``function`` so that it also accepts ``single_cases`` under its deprecated name, ``different``."""

    @functools.wraps(function)
    def call(*arguments: Any, different: int | None = None, **named: Any) -> Any:
        if different is not None:
            warn("The 'different' argument", "single_cases")
            named["single_cases"] = different
        return function(*arguments, **named)

    # Add the deprecated argument to the signature that help() and inspect report.
    signature = inspect.signature(function)
    former = inspect.signature(call, follow_wrapped=False).parameters["different"]
    call.__signature__ = signature.replace(parameters=[*signature.parameters.values(), former])  # type: ignore[attr-defined]
    return call


def with_plain_values(layer: type, writer: Callable[..., bytes], removed: Container[str]) -> Callable[..., bytes]:
    """Return the ``pack`` method for an item's layer, given a ``writer`` that takes an item and keyword values.

    The method also accepts the deprecated form, which has no item and passes the values in field order. Those
    include the ``removed`` numbers, although the writer doesn't require them.
    """

    @functools.wraps(writer)
    def pack(*values: Any, **named: Any) -> bytes:
        if "item" in named:
            return writer(*values, **named)
        if values and hasattr(values[0], "fields_desc"):
            item, values = values[0], values[1:]
            if not values:
                return writer(item, **named)
        name = layer.__name__
        warn(f"{name}.pack without an item", f"bytes({name}(...))")
        _, *parameters = inspect.signature(writer).parameters.values()
        names = [param.name for param in parameters if param.default is param.empty or param.name in removed]
        former = [inspect.Parameter(name, inspect.Parameter.POSITIONAL_OR_KEYWORD) for name in names]
        return writer(layer(), **inspect.Signature(former).bind(*values, **named).arguments)

    return pack


class TargetLook:
    """The base class that gives ``Target`` the deprecated methods ``look``, ``look_at`` and ``may_hear``."""

    def look(self: Any) -> Any:
        """Do the same as ``ask_all``. Deprecated."""
        warn("Target.look", "Target.ask_all")
        return self.ask_all()

    def look_at(self: Any, run: ChitchatId) -> Any:
        """Do the same as ``ask_about``. Deprecated."""
        warn("Target.look_at", "Target.ask_about")
        return self.ask_about(run)

    def may_hear(self: Any, messages: Iterable[bytes]) -> Any:
        """Do the same as ``may_send``. Deprecated."""
        warn("Target.may_hear", "Target.may_send")
        return self.may_send(messages)


class ViewRuns:
    """The base class that gives ``Target.view`` the deprecated attribute ``runs``."""

    @property
    def runs(self: Any) -> Any:
        """Deprecated: the same as ``generations``."""
        warn("Target.view.runs", "Target.view.generations")
        return self.generations


def untold(members: Iterable[Any]) -> tuple[str, ...]:
    """Return the node IDs of the ``members`` that have keys, none of which the probed node sent."""
    return tuple(member.node_id for member in members if member.max_version and not member.told_up_to)
