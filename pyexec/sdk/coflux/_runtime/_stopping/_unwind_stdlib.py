"""Adjusts the parts of the standard library that would obstruct or spoil a clean-up.

These changes are made only in a process that is about to exit. If Python renames one of the private
names, that change has no effect, and a test in pyexec/interrupt_test.go fails.
"""

from __future__ import annotations

import sys

from coflux._errors import Interrupted

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from types import FrameType
    from typing import Any


def _do_nothing(*args: object, **kwargs: object) -> None:
    pass


def spare_subprocess(frames: list[FrameType], seconds: float) -> None:
    """Makes subprocess.run or call wait up to seconds for its child, and then leave it running.

    They would kill it after a quarter of a second, although it is still in its grace period.
    """
    for child in _awaited_children(frames):
        child._sigint_wait_secs = seconds
        child.kill = child.wait = _do_nothing


def terminate_subprocess(frames: list[FrameType], seconds: float) -> None:
    """Sends SIGTERM to the child of subprocess.run or call, which then kills it after seconds."""
    for child in _awaited_children(frames):
        child._sigint_wait_secs = seconds
        child.terminate()


def _awaited_children(frames: list[FrameType]) -> Iterator[Any]:
    for frame in frames:
        module = frame.f_globals
        if module.get("__name__") == "subprocess" and frame.f_code.co_name in ("run", "call"):
            for value in frame.f_locals.values():
                if hasattr(value, "_sigint_wait_secs"):
                    yield value


def stop_pools() -> None:
    """Keeps the end of a pool's with block from waiting for work that has not started."""
    if (pool := sys.modules.get("multiprocessing.pool")) and hasattr(pool, "Pool"):
        pool.Pool._help_stuff_finish = _abandon_pool_queues
    _close_worker_pipes()
    queues = getattr(sys.modules.get("concurrent.futures.thread"), "_threads_queues", {})
    for queue in {*queues.copy().values()}:
        items = []
        try:
            while True:
                items.append(queue.get_nowait())
        except sys.modules["queue"].Empty:
            pass
        for item in items:
            if hasattr(item, "future"):
                item.future.cancel()
            queue.put(item)


def _close_worker_pipes() -> None:
    """Closes this process's copies of the pipe ends that the workers of process executors use.

    While they are open, an executor waits forever to finish a message from or to a dead worker.
    """
    for module in "concurrent.futures.process", "joblib.externals.loky.process_executor":
        for manager in getattr(sys.modules.get(module), "_threads_wakeups", {}).copy():
            try:
                manager.result_queue._writer.close()
                if sys.version_info < (3, 11, 5):  # later versions close it themselves
                    manager.call_queue._reader.close()
            except (AttributeError, OSError):
                pass


def _abandon_pool_queues(*args: object) -> None:
    """Keeps its caller, Pool._terminate_pool, from waiting for the queues and their threads.

    A worker that SIGTERM has killed may have held a queue's lock, or transferred half a message.
    """
    variables = sys._getframe(1).f_locals
    for name, method in ("outqueue", "put"), ("task_handler", "join"), ("result_handler", "join"):
        if name in variables:
            setattr(variables[name], method, _do_nothing)


def silence_hooks() -> None:
    """Omits the traceback when Interrupted ends a thread or a finalizer."""

    def silence(hook: Callable[[Any], object]) -> Callable[[Any], object]:
        return lambda failure: failure.exc_type is Interrupted or hook(failure)

    sys.unraisablehook = silence(sys.unraisablehook)
    threading: Any = sys.modules.get("threading")
    if hasattr(threading, "excepthook"):
        threading.excepthook = silence(threading.excepthook)
