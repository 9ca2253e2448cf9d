"""Checks one execution for changes that its tasks or its caller will not see.

A variable is reported only if it has changed, the function's own code can have changed it, and the
other side reads it without ever setting it. A cache or a lazily created client is set by the code
that reads it, so it never qualifies.

A strict check, under `coflux dev` and the pytest fixture, raises an error. Any other only warns.
"""

from __future__ import annotations

import os
from itertools import islice

from coflux import _target
from coflux._definitions import _registry
from coflux._parameters import unwrapped
from coflux._runtime._isolation import _arguments, _variables

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
    from typing import Any, TypeAlias

    from coflux._base._interfaces import IsolationReports
    from coflux._handles import Execution
    from coflux._runtime._isolation._stale import Call, StaleObjects
    from coflux._runtime._isolation._usage import Usage

    Target: TypeAlias = _target.Target[..., Any]

_MAX_ITEMS = 16  # of a batch, whose arguments are checked
_MAX_CALLS = 64  # of each target, whose arguments the caller keeps


class Check:
    """Starts just before the function. Its methods raise only the error of a strict check.

    has_caller: whether another function has called it.
    reports: makes the check strict.
    """

    def __init__(
        self,
        target: Target,
        has_caller: bool,
        warn: Callable[[str], None],
        reports: IsolationReports | None = None,
        execution_id: str = "",
    ) -> None:
        self._target, self._has_caller, self._warn = target, has_caller, warn
        self._reports = reports
        self._execution_id = execution_id
        self._calls: dict[tuple[str, str], int] = {}  # how often it has called each target
        self._reported: set[str] = set()  # the names of variables and arguments
        self._arguments: Sequence[object] = ()
        self._sample: dict[_arguments.Path, _arguments.Part] = {}
        self._changes: list[list[_arguments.Change]] = []  # for each item
        self._stale: StaleObjects | None = None  # set once a task has reported a change
        self._snapshot = _variables.Snapshot()
        self._decimal_settings = _variables.decimal_settings()
        self.error: RuntimeError | None = None

    def covers_item(self, position: int) -> bool:
        """Reports whether to check the item at a position in its batch."""
        return position < (_MAX_ITEMS if self._reports else 1)

    def watch_arguments(self, packed: Sequence[object], position: int = 0) -> None:
        """Samples the arguments of a call or of an item, for check_arguments()."""
        self._arguments = packed if self._has_caller else ()
        self._changes += [[] for _ in range(len(self._changes), position + 1)]
        try:
            self._sample = _arguments.sample(self._arguments)
        except Exception:
            self._sample = {}

    def check_arguments(self, result: object) -> None:
        """Checks the arguments and the result of a call that has returned."""
        self._report(self._changed_arguments(result))
        self._report(self._stale_uses([result], "returns the unchanged object"))
        self._arguments = ()
        self._sample = {}

    def before_call(
        self, callee: Target, packed: Sequence[object], part: Mapping[str, Any] | None = None
    ) -> None:
        """Checks a call or a batch. part: its position within a map."""
        key = callee.module, callee.name
        count = self._calls[key] = self._calls.get(key, 0) + 1
        if count.bit_count() == 1:  # the 1st, 2nd, 4th, 8th... so that a long loop stays cheap
            self._report(self._unseen_by(callee, packed))
            self._report(self._unseen_rounding(callee, packed))
        self.check_passed(callee, packed, part)

    def check_passed(
        self, callee: Target, values: Sequence[object], part: Mapping[str, Any] | None
    ) -> None:
        use = f"passes the unchanged object to {_describe(callee)}"
        self._report(self._stale_uses(values, use, part and part["map"]))

    def watch_call(
        self,
        handle: Execution[Any],
        callee: Target,
        items: Iterable[Sequence[object]],
        part: Mapping[str, Any] | None,
    ) -> None:
        """Keeps the packed arguments of a call or a batch, until its result is read."""
        if not self._reports or self._calls[callee.module, callee.name] > _MAX_CALLS:
            return
        from coflux._runtime._isolation import _stale

        names = list(callee.parameters.kinds)
        try:
            call = _stale.Call(
                callee.name, names, [*islice(items, _MAX_ITEMS)], part and part["map"]
            )
        except Exception:
            return
        if any(call.samples):
            handle._on_result = lambda step: self._report(self._stale_reads(call, step))

    def finish(self, result: object) -> None:
        if self.error is not None:  # the function has caught it
            raise self.error
        self.check_arguments(result)
        if self._has_caller:
            self._report(self._lost_on_return())
        if self._has_caller and self._reports:
            self._reports.write(self._execution_id, self._changes)

    def _report(self, findings: Iterator[tuple[str, str]]) -> None:
        """Takes the names of variables or arguments, with their messages."""
        try:
            found = list(findings)
        except Exception:  # for example, another thread is changing a collection
            return
        for name, text in found:
            if self._reports:
                self.error = RuntimeError(text)
                vars(self.error)["_coflux_final"] = True  # a retry would make the same mistake
                raise self.error
            if name not in self._reported:
                self._reported.add(name)
                self._warn(text)

    def _changed_arguments(self, result: object) -> Iterator[tuple[str, str]]:
        if not self._sample or (result is not None and not self._reports):
            return
        changes = _arguments.changes(self._sample, _arguments.sample(self._arguments))
        if self._reports:  # only the caller knows whether they matter
            changes += [
                {**stale.change, "path": path}  # a task that this one has called has changed it
                for path, part in self._sample.items()
                if self._stale and (stale := self._stale.get(part.value))
            ]
            self._changes[-1] = changes
            return
        for change in changes:
            name = [*self._target.parameters.kinds][int(change["path"][0])]
            yield (
                name,
                f"{self._target.name} has changed its argument '{name}' in place and returned None,"
                " but its caller will not see the change, because arguments are copies. Return the"
                " new value",
            )

    def _stale_uses(
        self, values: Sequence[object], use: str, map_id: object = None
    ) -> Iterator[tuple[str, str]]:
        for stale in self._stale.within(values) if self._stale else ():
            if map_id is None or stale.map_id != map_id:  # a map's items are concurrent
                yield "", stale.explain(self._target.name, use + _location())

    def _stale_reads(self, call: Call, execution_id: str) -> Iterator[tuple[str, str]]:
        from coflux._runtime._isolation import _stale

        if not self._reports or not any(report := self._reports.read(execution_id)):
            return
        self._stale = self._stale or _stale.StaleObjects()
        self._stale.add(call, report)
        from coflux._runtime._isolation import _later_reads

        frame = _stale.user_frame()
        if frame is not None and (found := _later_reads.find(frame, self._stale)):
            stale, line = found
            use = f"reads the unchanged object{_stale.location(line)}"
            yield "", stale.explain(self._target.name, use)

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
                    yield (
                        name,
                        f"{self._target.name} has changed {name}, but {_describe(target)} will not"
                        " see the change, because it runs in another process on a node. Pass the"
                        f" value as an argument of the call{_location()}{advice}",
                    )

    def _unseen_rounding(
        self, callee: Target, packed: Sequence[object]
    ) -> Iterator[tuple[str, str]]:
        if _variables.decimal_settings() == self._decimal_settings:
            return
        from coflux._runtime._isolation import _decimal_context

        if _decimal_context.is_used_by(unwrapped(callee.fn), packed):
            yield (
                "decimal",
                f"{self._target.name} has changed the context of decimal, but {_describe(callee)}"
                f", which it calls{_location()}, will round without it in its own process."
                " Set the context there too, or only at the top of the module",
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
                        f"{self._target.name} has changed {name}, but {target.name} will not see the"
                        " change, because it runs in another process on a node. Return the value"
                        f" from {self._target.name}{_registry.location(self._target.fn)}",
                    )


def _location() -> str:
    from coflux._runtime._isolation import _stale

    return _stale.location()


def _describe(target: Target) -> str:
    return "the executor's function" if target.__module__ == "coflux._plain_calls" else target.name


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
    from coflux._runtime._isolation._usage import Usage  # few executions change anything

    return Usage(roots)
