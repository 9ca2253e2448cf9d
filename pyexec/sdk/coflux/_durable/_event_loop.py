"""Runs the coroutine of a durable step in an event loop that can be replayed.

asyncio.wait returns sets, which are ordered by hash, and the default hash is a memory address. The
tasks and futures of this loop are numbered instead.
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Coroutine
from typing import Any

from coflux._durable import _event_order
from coflux._durable._shared_loop import SharedLoop, cancel_tasks
from coflux._execution import _context


def run(main: Coroutine[Any, Any, Any]) -> Any:
    """Like asyncio.run, but ignores a policy whose loops cannot be ordered, such as uvloop's."""
    loop = _new_loop()
    if (context := _context.entered()) is not None and context.replay.releaser is not None:
        context.replay.releaser.process.watch(loop)
    asyncio.set_event_loop(loop)
    try:
        if sys.version_info >= (3, 11):
            with asyncio.Runner(loop_factory=lambda: loop) as runner:
                runner.run(_check(main))
                return runner.run(main)
        else:
            try:
                loop.run_until_complete(_check(main))
                return loop.run_until_complete(main)
            finally:
                _close(loop)
    finally:
        asyncio.set_event_loop(None)


def run_shared(shared: SharedLoop, main: Coroutine[Any, Any, Any]) -> Any:
    """Like run(), in a loop that earlier calls may have used. Their order has no effect on main."""
    loop = shared.get(_new_loop)
    vars(loop)["_coflux_hashes"] = _Hashes(0)
    try:
        loop.run_until_complete(_check(main))
        return shared.run(loop, main)
    finally:
        _event_order.end_order(loop)


async def _check(main: Coroutine[Any, Any, Any]) -> None:
    """Tests asyncio before main starts, so that a strict step is refused before any effect."""
    try:
        if (order := _event_order.get_order(asyncio.get_running_loop())) is not None:
            order.check()
    except RuntimeError:
        main.close()
        raise


def _new_loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.new_event_loop()
    if not isinstance(loop, asyncio.BaseEventLoop):
        loop.close()
        loop = asyncio.SelectorEventLoop()
        _provide_child_watcher()
    vars(loop).update(_coflux_hashes=_Hashes(0), create_future=lambda: Future(loop=loop))
    if loop.get_task_factory() is None:
        loop.set_task_factory(_create_task)
    return loop


def _provide_child_watcher() -> None:
    """Lets a standard loop start subprocesses. It needs a watcher, which uvloop's policy lacks."""
    if sys.version_info < (3, 14):
        policy = asyncio.get_event_loop_policy()
        if type(policy).get_child_watcher is asyncio.AbstractEventLoopPolicy.get_child_watcher:
            default = asyncio.DefaultEventLoopPolicy()
            vars(policy).setdefault("get_child_watcher", default.get_child_watcher)


def _close(loop: asyncio.AbstractEventLoop) -> None:
    """Shuts down a loop as asyncio.run does. Python 3.10 has no Runner."""
    try:
        cancel_tasks(loop)
        loop.run_until_complete(loop.shutdown_asyncgens())
        loop.run_until_complete(loop.shutdown_default_executor())
    finally:
        loop.close()


class _Hashes:
    """Numbers the tasks and futures of one task, so that other tasks do not affect their order."""

    def __init__(self, parent: int) -> None:
        # A set is ordered by the low bits. The high bits only resolve collisions.
        self._last = (hash((parent,)) & 0xFFFFFFF) << 32

    def next(self) -> int:
        self._last += 1
        return self._last


def _next_hash(loop: asyncio.AbstractEventLoop) -> int:
    task = asyncio.current_task(loop)
    hashes: _Hashes = (
        task._coflux_hashes if isinstance(task, Task) else vars(loop)["_coflux_hashes"]
    )
    return hashes.next()


# The names of these classes appear in repr().
class Task(asyncio.Task[Any]):
    def __init__(self, coro: Any, *, loop: asyncio.AbstractEventLoop, **options: Any) -> None:
        self._coflux_hash = _next_hash(loop)
        self._coflux_hashes = _Hashes(self._coflux_hash)
        super().__init__(coro, loop=loop, **options)

    def __hash__(self) -> int:
        return self._coflux_hash


class UnorderedTask(Task):
    """A task that a replay may omit, so it takes no number from the task that creates it."""

    def __init__(self, coro: Any) -> None:
        self._coflux_hash = id(self)
        self._coflux_hashes = _Hashes(0)
        super(Task, self).__init__(coro)


class Future(asyncio.Future[Any]):
    _coflux_hash = 0

    def __hash__(self) -> int:
        # Numbered on first use, because timing decides how many futures a task awaits.
        if not self._coflux_hash:
            self._coflux_hash = _next_hash(self.get_loop())
        return self._coflux_hash


def _create_task(loop: asyncio.AbstractEventLoop, coro: Any, /, **options: Any) -> Task:
    return Task(coro, loop=loop, **options)
