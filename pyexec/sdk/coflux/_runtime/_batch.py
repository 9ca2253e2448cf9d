"""An execution that makes several calls of its target, one after the other. map() and imap() send it when the calls are short.

Its results are as if each call were a step. Each call has its own timeout, working directory, random numbers and context variables. Calls share no
objects, because a function may change one that it has returned. A call that needs a step of its own, for a retry, a checkpoint or a suspension, is made
again in one.
"""

from __future__ import annotations

import os
import sys
import time
from _contextvars import copy_context
from _thread import allocate_lock, start_new_thread

from coflux import _errors, _target
from coflux._parallel._batching import MAX_REFERENCES, is_reference
from coflux._runtime import _loader, _missing_paths, _shutdown
from coflux._runtime._execution import NeedsOwnStep
from coflux._serialization import _encoder

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from typing import Any

    from coflux._context import Context

# A batch whose results take more bytes in memory than this makes no further call.
MAX_RESULT_BYTES = 32 << 20

# Values of these types stay as they are, whatever a later call does.
_IMMUTABLE = frozenset((str, int, float, bool, bytes, type(None)))


def run(context: Context, target: _target.Target[..., Any], items: Sequence[Any], settings: dict[str, Any]) -> dict[str, object]:
    """Makes the calls and gives the wire value of what came of them. With "seconds" in the settings, it begins no call after that time;
    with "single", each item is the one argument of its call; "alone" lists the positions of items that it leaves to steps of their own.

    What it returns names all results in order, and by position how the other calls have ended, in the form in which select gives outcomes.
    """
    context.in_batch = True
    calls = _Calls(context, target, settings.get("first", 0), settings.get("timeout"))
    seconds, single = settings.get("seconds"), settings.get("single")
    alone = settings.get("alone", ())
    for position, packed in enumerate(items):
        calls.make([packed] if single else packed, position in alone)
        if seconds is not None and (time.monotonic() - calls.began >= seconds or calls.size > MAX_RESULT_BYTES):
            break
    return calls.end()


class _Calls:
    def __init__(self, context: Context, target: _target.Target[..., Any], first: int, timeout: float | None) -> None:
        self._context, self._target, self._first, self._timeout = context, target, first, timeout
        self._results: list[object] = []
        self._failures: dict[int, dict[str, Any]] = {}
        self.size = 0  # of the results, in bytes, about
        self._root = self._directory = os.getcwd()
        self._clean: tuple[int, int] | None = None  # _standing of the empty directory
        self._restore = _seeded()
        self.began = time.monotonic()
        self._lock = allocate_lock()  # held while a call begins or ends
        self._finished = allocate_lock()  # free when all calls are
        self._finished.acquire()
        self._since: float | None = self.began  # when the present call began
        if timeout:
            start_new_thread(self._enforce_timeout, ())

    def make(self, packed: Sequence[Any], alone: bool) -> None:
        """One call, which finds the process as it was before the first one, but for what the code itself keeps."""
        self._reset()
        value, size, failure = None, 0, None
        try:
            if alone:
                raise NeedsOwnStep
            packed = [_isolate(argument)[0] for argument in packed]
            value = copy_context().run(_target.run, self._target.fn, *self._target.parameters.unpack(self._target.name, packed))
            self._context.settle()
            value, size = _isolate(value)
        except NeedsOwnStep:
            failure = {"status": "alone"}
        except BaseException as exc:
            if os.getpid() != self._context.channel.pid:
                raise
            if not isinstance(exc, SystemExit) or exc.code or isinstance(exc, _errors.ExecutionError):
                failure = self._failed(len(self._results), exc, _encoder.format_call(self._target.name, packed))
        if os.getpid() != self._context.channel.pid:
            _shutdown.exit_process()  # a process that user code forked has come to the end of the call: it is not the execution
        if failure is not None:
            self._context.abandon()
        with self._lock:
            if failure is not None:
                self._failures[len(self._results)] = failure
            self._results.append(value)
            self._since = time.monotonic() if self._timeout else None
        self.size += size

    def end(self) -> dict[str, object]:
        with self._lock:
            self._since = None
        self._finished.release()
        self._context.has_failed = bool(self._failures)
        os.chdir(self._root)
        return self._wire()

    def _wire(self) -> dict[str, object]:
        try:
            return self._serialize()
        except Exception:
            for position, value in enumerate(self._results):
                try:
                    self._context.serialize(value, f"{self._target.name}() returned")
                except Exception as exc:
                    self._results[position], self._failures[position] = None, self._failed(position, exc)
            return self._serialize()

    def _serialize(self) -> dict[str, object]:
        retried = self._target.options.retries is not None  # then a step of its own says what becomes of the item
        self._context.failed_items = sum(
            failure["status"] != "alone" and (not retried or failure["error"].get("retryable") is False) for failure in self._failures.values()
        )
        found = {"results": self._results, "failures": self._failures, "seconds": round(time.monotonic() - self.began, 6)}
        return self._context.serialize(found, f"{self._target.name}() returned")

    def _failed(self, position: int, exc: BaseException, call: str = "") -> dict[str, Any]:
        from coflux._runtime import _traceback

        where = f"item {self._first + position}"
        error = _traceback.describe(exc, self._target)
        if not self._failures:  # once is enough
            self._context.explain(exc)
        self._context.log(5, f"{where}{call and f', {call}'}: {error['type']}: {error['message']}", {})
        return {"status": "error", "error": {**error, "where": f"{call or self._target.name}, {where}"}}

    def _reset(self) -> None:
        """Gives the call an empty working directory, if the module has not chosen one, and the random numbers that the module has seeded."""
        if _loader.directory():
            os.chdir(_loader.directory())
        elif self._clean is None or self._directory_stamp() != self._clean:
            os.chdir(self._directory)
            if _missing_paths.listdir():
                self._directory = os.path.join(self._root, f"item-{self._first + len(self._results)}")
                os.mkdir(self._directory)
                os.chdir(self._directory)
            self._clean = self._directory_stamp()
        for restore in self._restore:
            restore()

    def _directory_stamp(self) -> tuple[int, int] | None:
        """Changes with each change of the working directory. None if it was changed a moment ago, as the clock of files is coarse."""
        try:
            found = os.stat(".")
        except OSError:  # it was removed
            return None
        return None if time.time_ns() - found.st_mtime_ns < 20_000_000 else (found.st_ino, found.st_mtime_ns)

    def _enforce_timeout(self) -> None:
        """Ends the process when a call is over its time; the results that are there are kept."""
        assert self._timeout is not None
        while True:
            with self._lock:
                if self._since is None:
                    return
                left = self._since + self._timeout - time.monotonic()
                if left <= 0:
                    self._expire()
            if self._finished.acquire(timeout=left):
                return

    def _expire(self) -> None:
        reason = f"{self._target.name} took longer than its timeout of {self._timeout:g}s"
        self._failures[len(self._results)] = {"status": "timeout", "error": {"message": reason}}
        self._results.append(None)
        self._context.end("execution_result", {"result": self._wire()}, _shutdown.MIN_LINGER)
        os._exit(0)


def _isolate(value: Any) -> tuple[Any, int]:
    """The value, copied if another call could change it, and its size in bytes. Items may share objects, and functions return what they change later."""
    if type(value) in _IMMUTABLE:
        return value, sys.getsizeof(value)
    if is_reference(value):
        return value, MAX_RESULT_BYTES // MAX_REFERENCES
    from coflux._serialization import _fragments

    try:
        return _fragments.round_trip(value)
    except Exception:  # what cannot be passed on is refused when the results are sent
        return value, sys.getsizeof(value)


def _seeded() -> list[Callable[[], object]]:
    """What gives the generators that the import has seeded their state back."""
    found: list[Callable[[], object]] = []
    fork_safety = sys.modules.get("coflux._runtime._fork_safety")
    for name in getattr(fork_safety, "_seeded", ()):
        module: Any = sys.modules[name]
        get, put = (module.getstate, module.setstate) if name == "random" else (module.get_state, module.set_state)
        found.append(lambda put=put, state=get(): put(state))  # type: ignore[misc]
    return found
