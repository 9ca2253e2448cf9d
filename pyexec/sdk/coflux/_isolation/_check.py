"""Checks one execution for changes that its tasks or its caller will not see.

A variable is reported only if it has changed, the function's own code can have changed it, and the
other side reads it without ever setting it. A cache or a lazily created client is set by the code
that reads it, so it never qualifies.
"""

from __future__ import annotations

import os

from coflux import _registry, _target
from coflux._isolation import _arguments, _variables

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from typing import Any, TypeAlias

    from coflux._isolation._usage import Usage

    Target: TypeAlias = _target.Target[..., Any]


class Check:
    """Starts just before the function. Its methods never raise.

    has_caller: whether another function has called it.
    """

    def __init__(self, target: Target, has_caller: bool, warn: Callable[[str], None]) -> None:
        self._target, self._has_caller, self._warn = target, has_caller, warn
        self._calls: dict[tuple[str, str], int] = {}  # how often it has called each target
        self._reported: set[str] = set()  # the names of variables and arguments
        self._arguments: list[tuple[str, object, object]] = []  # names, values and fingerprints
        self._snapshot = _variables.Snapshot()

    def watch_arguments(self, packed: Sequence[object]) -> None:
        """Notes the arguments of a call, for check_arguments()."""
        try:
            self._arguments = [
                (name, value, _arguments.fingerprint(value))
                for name, value in zip(self._target.parameters.kinds, packed)
                if self._has_caller
            ]
        except Exception:
            self._arguments = []

    def check_arguments(self, result: object) -> None:
        if result is None:
            self._report(self._changed_arguments())
        self._arguments = []

    def before_call(self, callee: Target, packed: Sequence[object]) -> None:
        """Checks the 1st, 2nd, 4th, 8th... call of each target, so that a long loop stays cheap."""
        key = callee.module, callee.name
        count = self._calls[key] = self._calls.get(key, 0) + 1
        if count.bit_count() == 1:
            self._report(self._unseen_by(callee, packed))

    def finish(self, result: object) -> None:
        self.check_arguments(result)
        if self._has_caller:
            self._report(self._lost_on_return())

    def _report(self, findings: Iterator[tuple[str, str]]) -> None:
        try:
            found = list(findings)
        except Exception:  # for example, another thread is changing a collection
            return
        for name, text in found:
            if name not in self._reported:
                self._reported.add(name)
                self._warn(f"{self._target.name} has changed {name}{text}")

    def _changed_arguments(self) -> Iterator[tuple[str, str]]:
        for name, value, before in self._arguments:
            if _arguments.fingerprint(value) != before:
                yield (
                    f"its argument '{name}'",
                    " in place and returned None, but its caller will not see the change, because"
                    " arguments are copies. Return the new value",
                )

    def _unseen_by(self, callee: Target, packed: Sequence[object]) -> Iterator[tuple[str, str]]:
        changes = [change for change in self._snapshot.changes() if change[1] not in self._reported]
        if not changes:
            return
        own = _usage_of(self._target.fn)
        changes = [change for change in changes if own.may_write(change[0])]
        for target, usage in _with_callees(callee, packed) if changes else ():
            for variable, name in changes:
                is_environment = variable[0] == id(os.environ)
                if usage.may_write(variable) or is_environment and variable[1] in target.secrets:
                    continue
                # A library may read an environment variable that the function has set by name.
                is_deliberate = is_environment and variable in own.writes and target is callee
                if is_deliberate or usage.may_read(variable):
                    advice = ", or set it with 'coflux env set'" if is_environment else ""
                    is_executor = target.__module__ == "coflux._plain_calls"
                    reader = "the executor's function" if is_executor else target.name
                    yield (
                        name,
                        f", but {reader} will not see the change, because it runs in another"
                        f" process on a node. Pass the value as an argument{advice}",
                    )

    def _lost_on_return(self) -> Iterator[tuple[str, str]]:
        if not (changes := list(self._snapshot.changes())):
            return
        own = _usage_of(self._target.fn)
        changes = [c for c in changes if own.may_write(c[0]) and not own.may_read(c[0])]
        for target in _registry.importable() if changes else ():
            usage = _usage_of(target.fn)
            for variable, name in changes:
                if usage.may_read(variable) and not usage.may_fill(variable):
                    yield (
                        name,
                        f", but {target.name} will not see the change, because it runs in another"
                        " process on a node. Return the value instead",
                    )


def _with_callees(target: Target, packed: Sequence[object]) -> list[tuple[Target, Usage]]:
    """Returns a target and all that it may call. An argument may be a function, or have methods."""
    found, seen = [(target, _usage_of(target.fn, *packed))], {id(target.fn)}
    for _, usage in found:
        for callee in usage.targets:
            if id(callee.fn) not in seen:
                seen.add(id(callee.fn))
                found.append((callee, _usage_of(callee.fn)))
    return found


def _usage_of(*roots: object) -> Usage:
    from coflux._isolation._usage import Usage  # few executions change anything

    return Usage(roots)
