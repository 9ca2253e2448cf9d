"""Tracks a test's tasks and workflows: their declarations, replacements and call counts."""

from __future__ import annotations

import asyncio
import functools
import inspect
import sys
import threading
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any
from unittest import mock

from coflux import _target
from coflux._definitions import _registry
from coflux._execution import _context
from coflux._parameters import unwrapped
from coflux._target import Target
from coflux._testing._worker import Worker

Name = tuple[str, str]  # module and name


def name_of(target: object, method: str) -> Name:
    if not isinstance(target, Target):
        advice = ": pass the original, not its mock" if isinstance(target, mock.Mock) else ""
        raise TypeError(f"{method}() takes a task or workflow, not {target!r}{advice}")
    return target.module, target.name


def make_target(function: Callable[..., Any], kind: str, name: str) -> Target[..., Any]:
    """Returns a target for one of the plugin's own functions."""
    return Target(function, kind, name, None, {})


class Targets:
    """Declares each target to the node when it is first called.

    declare: declares a target to the node.
    """

    def __init__(self, declare: Callable[[Target[..., Any]], None]) -> None:
        self._declare = declare
        self._lock = threading.RLock()
        self._served: dict[Name, Target[..., Any]] = {}
        self._shadowed: dict[Name, Target[..., Any] | None] = {}  # shadowed by the test's targets
        self._mocks: dict[mock.NonCallableMock, list[Any]] = {}  # changed attributes, by mock
        self.replacements: dict[Name, mock.Mock] = {}
        self.calls: Counter[Name] = Counter()

    def serve(self, target: Target[..., Any]) -> None:
        """Makes the node accept calls to a target, unless a real node would refuse them."""
        target = target.original or target
        name = target.module, target.name
        with self._lock:
            if name in self._served or target.refusal:
                return
            if target.stub:
                target = self._resolve_stub(target)
            elif not self._adopt(target):
                return
            self._declare(target)
            self._served[name] = target

    def _adopt(self, target: Target[..., Any]) -> bool:
        """Registers a target that the test has defined. Reports whether the target can be found."""
        name = target.module, target.name
        registered = _registry.find(*name)
        if registered is not None and registered.fn is target.fn:
            return True
        is_local = "<locals>" in (target.__qualname__ or "")
        if target.defined_in_run or registered is not None and not is_local:
            return False
        self._shadowed[name] = registered
        _registry._importable[name] = target
        return True

    def _resolve_stub(self, stub: Target[..., Any]) -> Target[..., Any]:
        if registered := _registry.find(stub.module, stub.name):
            return registered
        if (stub.module, stub.name) in self.replacements:
            return stub
        raise LookupError(
            f"the test has no code for the stub {stub.module}/{stub.name}: import its module, or"
            " use coflux_mesh.replace()"
        )

    def runnable(self, name: Name, worker: Worker, *, counted: bool) -> Target[..., Any]:
        """Returns a copy of a target that counts its calls and uses its replacement."""
        target = self._served[name]

        @functools.wraps(target.fn)
        def call(*args: Any, **kwargs: Any) -> Any:
            if counted:
                with self._lock:
                    self.calls[name] += 1
            replacement = self.replacements.get(name)
            try:
                return (target.fn if replacement is None else replacement)(*args, **kwargs)
            except BaseException as exc:
                if replacement is not None and isinstance(exc, StopIteration):
                    message = f"the side_effect of {target.name} has no item for call number"
                    worker.abort(AssertionError(f"{message} {replacement.call_count}"))
                worker.telemetry.explain(exc)
                raise

        copy = _target._blank()
        vars(copy).update(vars(target), fn=call, limits={})
        return copy

    def location(self, name: Name) -> tuple[str, int]:
        return definition_site(self._served[name])

    def extend_mocks(self) -> None:
        """Makes the mocks that mock.patch has put in place of targets behave like tasks.

        Their map, imap and submit would otherwise return empty mocks, and each replay of a durable
        workflow would call them again.
        """
        names = {name for _, name in list(_registry._importable)}
        for module in {module for module, _ in list(_registry._importable)}:
            for name, value in list(getattr(sys.modules.get(module), "__dict__", {}).items()):
                if name in names and issubclass(type(value), mock.Mock):
                    self._extend(value, name)

    def _extend(self, patched: mock.Mock, name: str) -> None:
        if patched in self._mocks:
            return

        task = _mock_task(patched, f"{name}_mock_{len(self._mocks) + 1}")
        changed = self._mocks[patched] = []
        for method in ("map", "imap", "submit"):
            child = getattr(patched, method, None)
            if child and child.side_effect is None and child._mock_return_value is mock.DEFAULT:
                child.side_effect = getattr(task, method)
                changed.append(child)

    def close(self) -> None:
        """Undoes the changes to the process."""
        with self._lock:
            for name, shadowed in self._shadowed.items():
                if shadowed is None:
                    del _registry._importable[name]
                else:
                    _registry._importable[name] = shadowed
            for patched, changed in self._mocks.items():
                del type(patched).__call__
                for child in changed:
                    child.side_effect = None


@dataclass
class _MockResult:
    """A placeholder for a result that is itself a mock, which cannot be pickled."""

    index: int


def _mock_task(patched: mock.Mock, name: str) -> Target[..., Any]:
    """Returns a task that calls a mock, and makes each call to the mock in a durable run a step."""
    call_mock, is_async = patched.__call__, isinstance(patched, mock.AsyncMock)
    mocks: list[object] = []

    def call(*args: Any, **kwargs: Any) -> Any:
        return call_mock(*args, **kwargs)

    def call_as_step(*args: Any, **kwargs: Any) -> Any:
        result = call_mock(*args, **kwargs)
        if inspect.iscoroutine(result):
            result = asyncio.run(result)
        if not isinstance(result, mock.NonCallableMock):
            return result
        mocks.append(result)
        return _MockResult(next(i for i, other in enumerate(mocks) if other is result))

    step = make_target(call_as_step, "task", f"{name}_call")

    def restore(result: object) -> object:
        return mocks[result.index] if isinstance(result, _MockResult) else result

    async def await_step(args: Any, kwargs: Any) -> object:
        return restore(await step._call_async(args, kwargs, None))

    def dispatch(_: mock.Mock, /, *args: Any, **kwargs: Any) -> Any:
        if not _context.active() or _context.execution().replay.history is None:
            return call_mock(*args, **kwargs)
        return await_step(args, kwargs) if is_async else restore(step(*args, **kwargs))

    # Each mock has its own class.
    type(patched).__call__ = dispatch  # type: ignore[method-assign,assignment]
    return make_target(call, "task", name)


def definition_site(target: Target[..., Any]) -> tuple[str, int]:
    code = getattr(unwrapped(target.fn), "__code__", None)
    return (target.module, 0) if code is None else (code.co_filename, code.co_firstlineno)
