"""Fails a function that has called an async task without awaiting it, so that the task never ran."""

from __future__ import annotations

import builtins
import dis
import inspect
import os
from collections.abc import Coroutine
from dataclasses import dataclass
from types import CodeType, FrameType
from typing import Any

from coflux._calls import _async_calls

_CONTAINER_METHODS = frozenset(("append", "appendleft", "add"))


@dataclass(slots=True)
class Call:
    name: str
    code: CodeType
    offset: int
    line: int
    names: dict[str, Any]  # the caller's globals
    aborts: int  # Calls.aborts at the time of the call
    coroutine: Any = None


class Calls:
    """The coroutines of one execution's async calls, until they start."""

    def __init__(self) -> None:
        self.aborts = 0  # the number of awaits that have failed or were cancelled
        self._unstarted: dict[int, Call] = {}

    def add(self, name: str, caller: FrameType) -> Call:
        call = Call(
            name, caller.f_code, caller.f_lasti, caller.f_lineno, caller.f_globals, self.aborts
        )
        self._unstarted[id(call)] = call
        return call

    def start(self, call: Call) -> None:
        self._unstarted.pop(id(call), None)
        call.coroutine = None

    def close(self) -> list[Call]:
        """Closes the coroutines that have neither started nor been closed, and returns their calls."""
        calls = [call for call in list(self._unstarted.values()) if _is_unstarted(call.coroutine)]
        self._unstarted.clear()
        for call in calls:
            call.coroutine.close()
        return calls

    def check(self) -> None:
        """Raises an error for the first call that was forgotten."""
        for call in self.close():
            if not self._may_be_cancelled(call):
                error = RuntimeError(
                    f"{call.name}() was called at {os.path.basename(call.code.co_filename)}, line"
                    f" {call.line}, but never awaited, so it did not run. Write 'await"
                    f" {call.name}(...)', or '{call.name}.submit(...)' to continue without its result"
                )
                vars(error)["_coflux_final"] = True  # another attempt would make the same mistake
                raise error

    def _may_be_cancelled(self, call: Call) -> bool:
        """Reports whether the code that would have awaited a call may have been cancelled first.

        Such code, like wait_for() or a wrapper with a semaphore, leaves its argument unstarted.
        """
        code = _async_calls.instructions(call.code)
        if next((i.opname for i in code if i.offset > call.offset), "") == "POP_TOP":
            return False
        if self.aborts > call.aborts:
            return True
        loads = _async_calls.receiver_loads(code, call.offset)
        if not loads or _is_container_method(loads[-1]):
            return False
        receiver = _async_calls.evaluate({**vars(builtins), **call.names}, loads)
        return not callable(receiver) or inspect.iscoroutinefunction(receiver)


def _is_container_method(load: dis.Instruction) -> bool:
    return load.opname in ("LOAD_ATTR", "LOAD_METHOD") and load.argval in _CONTAINER_METHODS


def _is_unstarted(coroutine: Coroutine[Any, Any, Any] | None) -> bool:
    return coroutine is not None and inspect.getcoroutinestate(coroutine) == inspect.CORO_CREATED
