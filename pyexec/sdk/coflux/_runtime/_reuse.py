"""A process that runs the calls of one task, one after another: @task(reuse_process=True).

What the modules keep is there in the next call, as are threads of native libraries. Each call has its own working directory, and finds
the environment, the handlers of signals, the context variables and sys.stdout as the first one did. Nothing of a call may go on in the next one: if
threads, processes or requests are left, the process ends as others do.
"""

from __future__ import annotations

import _thread
import os
import resource
import signal
import sys
import time
from _contextvars import copy_context

from coflux._runtime import _fork_safety

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from coflux._context import Context

# By how much a process may grow after its first call, in any case: it ends when it has doubled its size and grown by more than that.
MAX_GROWTH = 256 << 20

# How many temporary files the calls of a process may leave, and how many bytes these may have: they are removed when the process ends.
MAX_TEMP_FILES, MAX_TEMP_BYTES = 200, 256 << 20

# After how many calls its size is looked at again, which costs as much as a small call.
MEMORY_CHECK_EVERY = 16

# For how many seconds threads that are about to end are waited for.
THREAD_EXIT_TIMEOUT = 0.01

# The global generators of random numbers, with what reads and sets their state.
_GENERATORS = {"random": ("getstate", "setstate"), "numpy.random": ("get_state", "set_state")}

_SIGNALS = [number for number in range(1, 32) if number not in (signal.SIGKILL, signal.SIGSTOP)]

# The function in C: that of signal makes an enum of each answer.
_handler: Callable[[int], Any] = getattr(signal, "_signal").getsignal


class Process:
    def __init__(self, home: str, temporary: str | None, verbose: bool) -> None:
        self.home = home  # where its modules were imported
        self._verbose = verbose  # the log says why it ends
        self._threads = _thread._count()  # that the modules have started
        self._temporary = temporary  # the directory for its temporary files
        self._changed = 0  # when that had last changed when it was looked at
        self._environment = dict(_variables())
        self._streams = sys.stdout, sys.stderr
        self._handlers = [_handler(number) for number in _SIGNALS]
        self._seeded = {name: getattr(sys.modules[name], _GENERATORS[name][0])() for name in _fork_safety.seeded()}
        self._waited_for = _waited_for()
        self._calls = 0
        self._max_rss = 0  # bytes of memory that it may have used when a call ends

    def run(self, call: Callable[..., Any], *args: Any) -> Any:
        return copy_context().run(call, *args)

    def reuse_reply(self, context: Context) -> dict[str, object]:
        """What the last message of a call says if another one may follow. Otherwise the log says why not."""
        if context.has_failed:
            return {}
        reason = self._blocker(context)
        if reason:
            if self._verbose:
                context.log(2, f"the next call begins in a new process, because {reason}", {})
            return {}
        waited_for, self._waited_for = self._waited_for, _waited_for()
        return {"again": True, "started": waited_for != self._waited_for}  # what ended may have left processes of its own

    def _blocker(self, context: Context) -> str:
        end = time.monotonic() + THREAD_EXIT_TIMEOUT
        while _thread._count() > self._threads and time.monotonic() < end:
            time.sleep(THREAD_EXIT_TIMEOUT / 20)
        if _thread._count() > self._threads:
            threading = sys.modules.get("threading")
            names = [thread.name for thread in threading.enumerate() if thread is not threading.main_thread()] if threading else []
            return f"this one has left threads ({', '.join(names)})" if names else "this one has left threads"
        if not context.channel.is_idle():
            return "this one has used streams, or has not waited for what it asked for"
        if _has_children():
            return "this one has left processes"
        if self._has_too_many_temp_files():
            return "this process has left many temporary files"
        self._calls += 1
        if self._calls % MEMORY_CHECK_EVERY == 1:
            size = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss << 10
            if not self._max_rss:
                self._max_rss = size + _growth(size)
            if size > self._max_rss:
                return f"this process has grown to {size >> 20} MiB"
        return ""

    def _has_too_many_temp_files(self) -> bool:
        if not self._temporary:
            return False
        try:
            changed = os.stat(self._temporary).st_mtime_ns
            if changed == self._changed:
                return False
            self._changed = changed
            paths = [os.path.join(folder, name) for folder, _, names in os.walk(self._temporary) for name in names]
            return len(paths) > MAX_TEMP_FILES or sum(os.lstat(path).st_size for path in paths) > MAX_TEMP_BYTES
        except OSError:  # the call has removed the directory
            return True

    def restore(self) -> None:
        """Puts back what the next call must not find changed."""
        signal.setitimer(signal.ITIMER_REAL, 0)
        for number, handler in zip(_SIGNALS, self._handlers):
            if handler is not None and _handler(number) is not handler:
                signal.signal(number, handler)
        sys.stdout, sys.stderr = self._streams
        if _variables() != self._environment:
            before = {os.fsdecode(name): os.fsdecode(value) for name, value in self._environment.items()}
            for name in set(os.environ) - set(before):
                del os.environ[name]
            os.environ.update(before)
        for generator, (_, put) in _GENERATORS.items():
            module: Any = sys.modules.get(generator)
            if generator in self._seeded:
                getattr(module, put)(self._seeded[generator])
            elif module is not None:
                seed = os.urandom(16)  # seed() without an argument takes 2,500 bytes, and ten times as long
                module.seed(int.from_bytes(seed, "little") if generator == "random" else list(seed))


def _variables() -> dict[bytes, bytes]:
    return os.environ._data  # type: ignore[attr-defined,no-any-return]  # to compare it costs a hundredth of what os.environ does


def _waited_for() -> int:
    """Grows with each process that was started and waited for: none ends without having touched memory."""
    return resource.getrusage(resource.RUSAGE_CHILDREN).ru_minflt


def _has_children() -> bool:
    try:
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return False
    return True


def _growth(size: int) -> int:
    """By how much a process of that size may grow: less if it would soon meet its limit of memory."""
    allowed = max(size, MAX_GROWTH)
    limit = resource.getrlimit(resource.RLIMIT_DATA)[0]
    return allowed if limit == resource.RLIM_INFINITY else min(allowed, max(limit - size, 0) // 2)
