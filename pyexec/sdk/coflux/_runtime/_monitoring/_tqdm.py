"""Keeps tqdm from leaving a thread or a process behind, which would end process reuse."""

from __future__ import annotations

import atexit
import sys

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

MONITOR_EXIT_TIMEOUT = 2.0  # seconds


def monitors() -> set[Any]:
    """Returns the threads that tqdm starts with its first bar, and never stops."""
    kind = getattr(sys.modules.get("tqdm._monitor"), "TMonitor", None)
    threads = sys.modules["threading"].enumerate() if kind else ()
    return {thread for thread in threads if type(thread) is kind}


def stop_monitor(monitor: Any) -> None:
    """Stops a monitor thread. The next bar starts another."""
    monitor.was_killed.set()
    monitor.join(MONITOR_EXIT_TIMEOUT)
    atexit.unregister(getattr(monitor, "_atexit_signal", monitor.exit))


def defer_process_lock(module: Any) -> None:
    """Makes tqdm.std create its multiprocessing lock only for code that passes it to a process.

    From Python 3.14, creating that lock starts the resource tracker, and children do not inherit it.
    """
    if (kind := getattr(module, "TqdmDefaultWriteLock", None)) and not hasattr(kind, "mp_lock"):
        kind.mp_lock = _DeferredLock()


class _DeferredLock:
    """Bars read it from the class, and tqdm.contrib.concurrent from an instance."""

    def __get__(self, instance: object, _: type) -> Any:
        if instance is None:
            return None
        import multiprocessing

        return vars(instance).setdefault("mp_lock", multiprocessing.RLock())
