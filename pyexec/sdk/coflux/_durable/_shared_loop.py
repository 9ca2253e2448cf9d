"""One event loop for the calls that share a process, and so share the objects of their module.

A semaphore, an HTTP client or a connection pool belongs to the loop that first used it.
"""

from __future__ import annotations

import os
from _thread import _count, get_ident

TYPE_CHECKING = False

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop
    from collections.abc import Callable, Coroutine
    from concurrent.futures import Executor
    from typing import Any


class SharedLoop:
    """Runs consecutive coroutines as asyncio.run would, but does not close the loop in between."""

    # A call left asyncio tasks, which were cancelled. They may have been the workers of a pool.
    has_cancelled_tasks = False

    def __init__(self) -> None:
        self._owner = os.getpid(), get_ident()
        self._loop: AbstractEventLoop | None = None
        self._factory: object = None

    def is_usable(self) -> bool:
        """Reports whether the caller may run the loop. Threads and forks inherit this object."""
        return self._owner == (os.getpid(), get_ident())

    def get(self, factory: Callable[[], AbstractEventLoop]) -> AbstractEventLoop:
        """Returns the loop. It is replaced if another factory has created it."""
        if self._loop is None or self._loop.is_closed() or factory is not self._factory:
            self.close()
            self._loop, self._factory = factory(), factory
        return self._loop

    def run(self, loop: AbstractEventLoop, main: Coroutine[Any, Any, Any]) -> Any:
        """Runs a coroutine in the loop that get() has returned, and ends what it leaves running."""
        import asyncio
        from concurrent.futures import ThreadPoolExecutor

        from coflux._durable import _asyncio_internals

        threads, executor = _count(), ThreadPoolExecutor(thread_name_prefix="asyncio")
        loop.set_default_executor(executor)
        asyncio.set_event_loop(loop)
        task = loop.create_task(main)
        try:
            return loop.run_until_complete(task)
        finally:
            try:
                self.has_cancelled_tasks |= cancel_tasks(loop)
                _shut_down(loop, executor, wait=_count() != threads)
                _asyncio_internals.cancel_timers(loop)  # closing the loop would drop them
            finally:
                asyncio.set_event_loop(None)

    def close(self) -> None:
        loop, self._loop = self._loop, None
        if loop is not None and not loop.is_closed() and self.is_usable():
            try:
                loop.run_until_complete(loop.shutdown_asyncgens())
            finally:
                loop.close()


def cancel_tasks(loop: AbstractEventLoop) -> bool:
    """Cancels and awaits the tasks of a stopped loop, and reports whether there were any.

    The tasks with which asyncio closes abandoned generators are only awaited.
    """
    import asyncio

    tasks = asyncio.all_tasks(loop)
    cancelled = [t for t in tasks if type(t.get_coro()).__name__ != "async_generator_athrow"]
    for task in cancelled:
        task.cancel()
    if tasks:
        loop.run_until_complete(asyncio.wait(tasks))
    for task in tasks:
        if not task.cancelled() and (error := task.exception()) is not None:
            message = "unhandled exception during asyncio.run() shutdown"
            loop.call_exception_handler({"message": message, "exception": error, "task": task})
    return bool(cancelled)


def _shut_down(loop: AbstractEventLoop, executor: Executor, wait: bool) -> None:
    """Ends the threads of an executor. The loop runs meanwhile, because they may be using it."""
    from concurrent.futures import ThreadPoolExecutor

    executor.shutdown(wait=False)
    if wait:
        with ThreadPoolExecutor(1) as helper:
            loop.run_until_complete(loop.run_in_executor(helper, executor.shutdown))
