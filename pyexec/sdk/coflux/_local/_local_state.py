"""State outside of a mesh. It follows the same rules, but lasts only as long as the process."""

from __future__ import annotations

import contextlib
import contextvars
import copy
import sys
import threading
from collections.abc import Callable, Iterator
from typing import Any

from coflux._errors import StateError


class _Call:
    """A task or workflow call. A workflow call is a run."""

    def __init__(self, is_workflow: bool, caller: _Call | None) -> None:
        self.is_workflow = is_workflow
        self.caller = caller
        self.writes: dict[str, Any] = {}
        self.waits_for: str | None = None  # the name of a lock
        self.finished = False

    def is_within(self, other: _Call) -> bool:
        """Reports whether this is the other call or one of its descendants."""
        return self is other or self.caller is not None and self.caller.is_within(other)


class LocalStates:
    """The committed values and the locks of this process.

    Reads return the fields of a protocol.StateReply, with the value already deserialized.
    """

    def __init__(self) -> None:
        # Loaders for the values that 'coflux fix' has fetched, by name.
        self.recorded: dict[str, Callable[[], dict[str, Any]]] = {}
        self._values: dict[str, Any] = {}
        self._holders: dict[str, _Call] = {}
        self._waiting: list[_Call] = []
        self._changed = threading.Condition()
        self._call: contextvars.ContextVar[_Call] = contextvars.ContextVar("coflux_state_call")

    @contextlib.contextmanager
    def call(self, is_workflow: bool) -> Iterator[_Call]:
        """Runs the block as a call, and commits its writes unless it raises."""
        call = _Call(is_workflow, self._call.get(None))
        token = self._call.set(call)
        try:
            yield call
            if call.writes and not self._values:
                print(
                    f"note: outside of a mesh, the state {min(call.writes)} is kept only until this"
                    " process exits",
                    file=sys.stderr,
                )
            self._values.update(call.writes)
        finally:
            self._call.reset(token)
            call.finished = True
            if self._holders:
                with self._changed:
                    for name in [name for name, holder in self._holders.items() if holder is call]:
                        del self._holders[name]
                    self._changed.notify_all()

    def get(self, name: str) -> dict[str, Any]:
        writes = self._acquire(name).writes
        return {"value": copy.deepcopy(writes[name])} if name in writes else self.peek(name)

    def set(self, name: str, value: Any) -> None:
        self._acquire(name).writes[name] = copy.deepcopy(value)

    def peek(self, name: str) -> dict[str, Any]:
        self._current(name)
        if name in self._values:
            return {"value": copy.deepcopy(self._values[name])}
        return self.recorded[name]() if name in self.recorded else {}

    def _current(self, name: str) -> _Call:
        call = self._call.get(None)
        if call is None or call.finished:
            raise StateError(
                f"the state {name} can only be used inside a workflow. Elsewhere, use"
                f" coflux.Client().get_state({name!r}) or set_state()"
            )
        return call

    def _acquire(self, name: str) -> _Call:
        call = self._current(name)
        if not call.is_workflow:
            raise StateError(
                f"a task cannot get or set the state {name}: only the workflow function can,"
                " because tasks are retried, reused and run in parallel. Pass the value as an"
                " argument and return the new one, or read it with peek()"
            )
        with self._changed:
            call.waits_for = name
            self._waiting.append(call)
            try:
                while (holder := self._holders.setdefault(name, call)) is not call:
                    if self._waits_for(holder, call, []):
                        raise StateError(
                            f"waiting for the state {name} could deadlock: the workflow that holds"
                            " its lock has called this one, or waits for a state that this one holds"
                        )
                    self._changed.wait()
            finally:
                self._waiting.remove(call)
        return call

    def _waits_for(self, holder: _Call, call: _Call, seen: list[_Call]) -> bool:
        """Reports whether holder may have to wait for call, through its own calls and locks."""
        if call.is_within(holder):
            return True
        seen.append(holder)
        return any(
            self._waits_for(blocker, call, seen)
            for waiter in self._waiting
            if waiter.is_within(holder)
            and (blocker := self._holders.get(waiter.waits_for or ""))
            and blocker not in seen
        )
