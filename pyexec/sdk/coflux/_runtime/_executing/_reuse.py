"""Process reuse: consecutive calls of one task in one process, with @task(reuse_process=True).

Module state, the event loop and native threads persist between calls. Each call has its own working directory, and
starts with the original environment, signal handlers, context variables and sys.stdout. If a call
leaves threads, asyncio tasks, processes or requests behind, the process exits.
"""

from __future__ import annotations

import _thread
import atexit
import os
import resource
import signal
import sys
import time

from coflux._base import _platform
from coflux._durable._shared_loop import SharedLoop
from coflux._execution import _context
from coflux._runtime._forking import _fork_safety
from coflux._runtime._monitoring import _tqdm

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from coflux._runtime._executing._execution import Context

# A process is retired when it has both doubled in size and grown by this much since its first call.
MAX_GROWTH = 256 << 20

# A process is retired when it has left more temporary files than this. They are removed on exit.
MAX_TEMP_FILES, MAX_TEMP_BYTES = 200, 256 << 20

# Calls between memory checks. A check costs as much as a small call.
MEMORY_CHECK_INTERVAL = 16

# Seconds to wait for threads that are about to exit.
THREAD_EXIT_TIMEOUT = 0.01

# The global RNGs, with their state getter and setter.
_GENERATORS = {"random": ("getstate", "setstate"), "numpy.random": ("get_state", "set_state")}

# The modules that start a process to remove leaked semaphores and shared memory.
_TRACKERS = ("multiprocessing.resource_tracker", "joblib.externals.loky.backend.resource_tracker")

_SIGNALS = [number for number in range(1, 32) if number not in (signal.SIGKILL, signal.SIGSTOP)]

# Use the C function, because the wrapper in the signal module converts each result to an enum.
_get_handler: Callable[[int], Any] = getattr(signal, "_signal").getsignal


class Process:
    survives_errors = False

    def __init__(self, temp_dir: str | None, verbose: bool) -> None:
        self._verbose = verbose  # log why the process is not reused
        self._threads = _thread._count()  # started by imports
        self._monitors = _tqdm.monitors()
        self._leaks = Leaks(temp_dir)
        self._environment = dict(_raw_environ())
        self._streams = sys.stdout, sys.stderr
        self._handlers = [_get_handler(number) for number in _SIGNALS]
        self._seeded = {
            name: getattr(sys.modules[name], _GENERATORS[name][0])()
            for name in _fork_safety.seeded_modules()
        }
        self._reaped_counter = _reaped_counter()
        self._loop = SharedLoop()
        atexit.register(self._loop.close)
        _context.shared_loop.set(self._loop)

    def keep_state(self) -> None:
        """Makes later calls start with the current threads, environment and signal handlers."""
        self._threads, self._environment = _thread._count(), dict(_raw_environ())
        self._monitors = _tqdm.monitors()
        self._handlers = [_get_handler(number) for number in _SIGNALS]

    def keep_threads(self, count: int) -> None:
        """Lets that many more threads outlive each call."""
        self._threads += count

    def run(self, call: Callable[..., Any], *args: Any) -> Any:
        return _context.variables_for_call().run(call, *args)

    def reuse_reply(self, context: Context) -> dict[str, object]:
        """Returns the result fields that offer reuse, or logs why not and returns {}."""
        if context.ending.has_failed:
            return {}
        reason = self._blocker(context)
        if reason:
            if self._verbose:
                context.logs.log(2, f"the next call starts in a new process, because {reason}", {})
            return {}
        # "again" means reusable. "started" means that exited children may have left orphans.
        return {"again": True, "started": self._may_have_orphans()}

    def _may_have_orphans(self) -> bool:
        reaped, self._reaped_counter = self._reaped_counter, _reaped_counter()
        return reaped != self._reaped_counter

    def _blocker(self, context: Context) -> str:
        if _thread._count() > self._threads:
            for monitor in _tqdm.monitors() - self._monitors:
                _tqdm.stop_monitor(monitor)
        deadline = time.monotonic() + THREAD_EXIT_TIMEOUT
        while _thread._count() > self._threads and time.monotonic() < deadline:
            time.sleep(THREAD_EXIT_TIMEOUT / 20)
        if _thread._count() > self._threads:
            threading = sys.modules.get("threading")
            names = (
                [
                    thread.name
                    for thread in threading.enumerate()
                    if thread is not threading.main_thread()
                ]
                if threading
                else []
            )
            return (
                f"this call left threads running ({', '.join(names)})"
                if names
                else "this call left threads running"
            )
        if self._loop.has_cancelled_tasks:
            return "this call left asyncio tasks running"
        if not context.channel.is_idle():
            return "this call used streams or left requests pending"
        if _platform.has_children() and not _has_only_trackers():
            return "this call left processes running"
        return self._leaks.check()

    def restore(self) -> None:
        """Restores the process state for the next call."""
        signal.setitimer(signal.ITIMER_REAL, 0)
        for number, handler in zip(_SIGNALS, self._handlers):
            if handler is not None and _get_handler(number) is not handler:
                signal.signal(number, handler)
        sys.stdout, sys.stderr = self._streams
        if _raw_environ() != self._environment:
            original = {
                os.fsdecode(name): os.fsdecode(value) for name, value in self._environment.items()
            }
            for name in set(os.environ) - set(original):
                del os.environ[name]
            os.environ.update(original)
        for generator, (_, setter) in _GENERATORS.items():
            module: Any = sys.modules.get(generator)
            if generator in self._seeded:
                getattr(module, setter)(self._seeded[generator])
            elif module is not None:
                # seed() without an argument reads 2,500 bytes, and takes ten times as long.
                seed = os.urandom(16)
                module.seed(int.from_bytes(seed, "little") if generator == "random" else list(seed))


class Leaks:
    """Detects a process that accumulates memory or files. calls is how many it runs at once."""

    def __init__(self, temp_dir: str | None, calls: int = 1) -> None:
        self._temp_dir, self._calls = temp_dir, calls
        self._temp_mtime = 0  # the temporary directory's mtime at the last check
        self._checks = 0
        self._max_rss = 0  # the memory limit for reuse, in bytes

    def check(self) -> str:
        """Returns why the process should be replaced, or ""."""
        if self._has_too_many_temp_files():
            return "this process left many temporary files"
        self._checks += 1
        if self._checks % MEMORY_CHECK_INTERVAL == 1:
            size = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * _platform.MAXRSS_UNIT
            if not self._max_rss:
                self._max_rss = size + _allowed_growth(size)
            if size > self._max_rss:
                return f"this process has grown to {size >> 20} MiB"
        return ""

    def _has_too_many_temp_files(self) -> bool:
        if not self._temp_dir:
            return False
        try:
            mtime = os.stat(self._temp_dir).st_mtime_ns
            if mtime == self._temp_mtime:
                return False
            self._temp_mtime = mtime
            paths = [
                os.path.join(folder, name)
                for folder, _, names in os.walk(self._temp_dir)
                for name in names
            ]
            return (
                len(paths) > MAX_TEMP_FILES * self._calls
                or sum(os.lstat(path).st_size for path in paths) > MAX_TEMP_BYTES
            )
        except OSError:  # the call has removed the directory, or a concurrent one its own files
            return self._calls == 1


def _has_only_trackers() -> bool:
    """Reports whether all children are resource trackers, which exit after this process."""
    trackers = [getattr(sys.modules.get(name), "_resource_tracker", None) for name in _TRACKERS]
    children = _platform.children()
    return bool(children) and children <= {getattr(one, "_pid", None) for one in trackers}


def _raw_environ() -> dict[bytes, bytes]:
    # 100 times faster to compare than os.environ.
    return os.environ._data  # type: ignore[attr-defined,no-any-return]


def _reaped_counter() -> int:
    """Returns a counter that grows with each reaped child: every process has page faults."""
    return resource.getrusage(resource.RUSAGE_CHILDREN).ru_minflt


def _allowed_growth(size: int) -> int:
    """Returns the allowed growth for this process size. It shrinks near the memory limit."""
    allowed = max(size, MAX_GROWTH)
    limit = resource.getrlimit(resource.RLIMIT_DATA)[0]
    return allowed if limit == resource.RLIM_INFINITY else min(allowed, max(limit - size, 0) // 2)
