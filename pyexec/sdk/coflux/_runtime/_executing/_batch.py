"""Executes a batch: several calls of one target in sequence, sent by map() and imap().

The results are the same as if each call were a step. Each call has its own timeout, working
directory, random state and context variables. Calls share no objects, because a function may mutate
an object that it has returned. A call that needs its own step, for a retry, a checkpoint or a
suspension, is rerun as a separate step. Unless the user has chosen the size, each call is recorded: by
_batch_progress.py in a strict run, and otherwise by _batch_journal.py.
"""

from __future__ import annotations

import os
import sys
import time
from _thread import allocate_lock, start_new_thread

from coflux import _errors, _target
from coflux._durable._shared_loop import SharedLoop
from coflux._execution import _context
from coflux._execution._parts import NeedsOwnStep
from coflux._local import _invoke
from coflux._parallel._batching import MAX_REFERENCES, is_reference
from coflux._runtime._executing import _batch_journal
from coflux._runtime._filesystem import _log_files, _missing_paths
from coflux._runtime._importing import _loader
from coflux._runtime._stopping import _shutdown
from coflux._serialization._copies import Copier
from coflux._values import _codec, _encoder

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from typing import Any

    from coflux._base._messages import BatchResult, Error, Outcome, Value
    from coflux._runtime._executing._batch_progress import Progress
    from coflux._runtime._executing._execution import Context

# A batch stops once its results take this much memory.
MAX_RESULT_BYTES = 32 << 20

# How often a batch with a SIGTERM handler asks whether its job is ending, in seconds.
_SIGTERM_INTERVAL = 0.01

# Values of these types need no copy.
_IMMUTABLE = frozenset((str, int, float, bool, bytes, type(None)))


def run(
    context: Context,
    target: _target.Target[..., Any],
    items: Sequence[Any],
    settings: dict[str, Any],
) -> Value:
    """Runs the calls. Returns a wire value with the results, and the failures by position.

    Failures have the format of select outcomes. settings may contain:

    seconds: no call starts after this time.
    single: each item is the only argument of its call.
    alone: the positions of the items that must run unbatched, in their own steps.
    """
    if (loop := _context.shared_loop.get()) is not None:  # the process is reused
        return _run_calls(context, target, items, settings, loop)
    token = _context.shared_loop.set(loop := SharedLoop())
    try:
        return _run_calls(context, target, items, settings, loop)
    finally:
        _context.shared_loop.reset(token)
        loop.close()


def _run_calls(
    context: Context,
    target: _target.Target[..., Any],
    items: Sequence[Any],
    settings: dict[str, Any],
    loop: SharedLoop,
) -> Value:
    context.batch.is_running = True
    calls = _BatchRunner(context, target, settings.get("first", 0), settings.get("timeout"))
    seconds, single = settings.get("seconds"), settings.get("single")
    if context.job.recovery is not None:
        return calls.recover(context.job.recovery, len(items))
    unbatched = settings.get("alone", ())
    records = seconds is not None and _records_progress(context)  # chunksize= sets no seconds
    try:
        journal = calls.start(seconds is not None and not records)
    except OSError:  # without a journal, a crash would lose the finished items
        calls.unbatch_rest(len(items))
        return calls.finish()
    checked_at = time.monotonic()
    for position in range(calls.resume(len(items)) if records else 0, len(items)):
        record = calls.run_call(
            [items[position]] if single else items[position], position in unbatched
        )
        if journal is not None:
            try:
                journal.add(record, position + 1)
            except (OSError, ValueError):  # the disk is full
                break
        now = time.monotonic()
        if records or now - checked_at > _SIGTERM_INTERVAL:
            if context.link.follows_sigterm(None):  # a handler's flag would end the rest early too
                if seconds is None:
                    calls.unbatch_rest(len(items))
                break
            checked_at = now = time.monotonic()
        if records and not calls.record(len(items)):
            break
        if seconds is not None and (
            now - calls.started_at >= seconds or calls.size > MAX_RESULT_BYTES
        ):
            break
        if loop.has_cancelled_tasks:
            # The module's objects may no longer work. A new batch would cancel tasks again.
            calls.unbatch_rest(len(items))
            break
        if _log_files.inodes and _log_files.were_rotated():
            break  # the rest needs the handlers of a new import
    if journal is not None:
        journal.close()
    return calls.finish()


def _records_progress(context: Context) -> bool:
    """Reports whether an earlier attempt has recorded its calls, or this one can begin to."""
    if context.replay.history is None:
        return False
    return bool(
        context.checkpoints.values
        or (context.job.item_progress and context.replay.history.is_empty())
    )


class _BatchRunner:
    _progress: Progress  # set by resume()
    _expired = False

    def __init__(
        self, context: Context, target: _target.Target[..., Any], first: int, timeout: float | None
    ) -> None:
        self._context, self._target, self._first, self._timeout = context, target, first, timeout
        self._run: Callable[..., Any] = _run_with_hooks if _context.call_hooks else _invoke.run
        self._has_other_signature = (
            context.job.signature not in target.parameters.equivalent_signatures
        )
        self._results: list[object] = []
        self._failures: dict[int, Outcome] = {}
        self._argument_copier = Copier(context.values, True)
        self._result_copier = Copier(context.values)
        self.size = 0  # approximate bytes of the results
        self._root = self._directory = os.getcwd()
        self._clean_stamp: tuple[int, int] | None = None  # the stamp of the empty directory
        self._rng_restorers = _rng_restorers()
        self.started_at = time.monotonic()
        self._lock = allocate_lock()  # held while a call begins or ends
        self._finished = allocate_lock()  # released after the last call
        self._finished.acquire()
        self._now = context.process.clock.monotonic  # for timeouts
        self._call_started_at: float | None = None  # None between calls
        if timeout:
            start_new_thread(self._enforce_timeout, ())

    def start(self, needs_journal: bool) -> _batch_journal.Journal | None:
        """Reports to the node that the first call begins, and returns the journal, if any."""
        context = self._context
        journal = None
        if needs_journal and context.process.owns_process:
            journal = _batch_journal.Journal(context.values.directory)
        if context.process.owns_process:
            context.link.notify(
                "batch_started", {"journal": "" if journal is None else journal.path}
            )
        return journal

    def recover(self, recovery: dict[str, Any], count: int) -> Value:
        """Returns the result of a batch of count items whose process has died."""
        crash = recovery["crash"]
        lost = self._crash_failure(crash) if crash or not self._timeout else self._timeout_failure()
        self._results, self._failures, has_ended = _batch_journal.read(recovery["journal"], lost)
        self.started_at -= recovery["seconds"]
        if not has_ended and len(self._results) < count:
            location = f"item {self._first + len(self._results)}"
            self._context.logs.log(5, f"{location}: {lost['error']['message']}", {})
            failure: Outcome = {**lost, "error": {**lost["error"], "where": location}}
            if crash and self._context.replay.durable_run and self._target.options.restart:
                failure = {"status": "alone"}  # a durable step resumes without using a retry
            self._failures[len(self._results)] = failure
            self._results.append(None)
        return self.finish()

    def _crash_failure(self, message: str) -> Outcome:
        error: Error = {"type": "internal", "message": message}
        if not self._target.options.restart:
            error["retryable"] = False
        return {"status": "crashed", "error": error}

    def resume(self, count: int) -> int:
        """Restores the recorded calls of a batch of count items, and returns the next position."""
        from coflux._runtime._executing._batch_progress import MAX_LOSSES, Progress

        self._progress = Progress(self._context, self._results, self._failures)
        seconds, self.size = self._progress.restore()
        self.started_at -= seconds
        position = len(self._results)
        if position == count:
            return position
        if self._timeout and self._context.job.item_progress == "timeout":  # it has held the GIL
            self._failures[position] = self._timeout_failure()
        elif self._progress.begin() >= MAX_LOSSES:
            error = _errors.ExecutionCrashed(f"lost {MAX_LOSSES} times in a row")
            self._failures[position] = self._report_failure(position, error)
        else:
            return position
        self._results.append(None)
        self.record(count)
        return len(self._results)

    def record(self, count: int) -> bool:
        """Records the last call, and reports whether the batch can continue.

        A call with a history or a stream cannot be skipped, so all later ones get their own steps.
        """
        assert self._context.replay.history is not None
        if not self._context.replay.history.is_empty() or self._context.streams.has_opened:
            self.unbatch_rest(count)
            return False
        seconds = time.monotonic() - self.started_at
        if not self._progress.record(seconds, self.size):
            self._fail_unserializable(len(self._results) - 1)
            return self._progress.record(seconds, self.size)
        return True

    def unbatch_rest(self, count: int) -> None:
        """Gives each remaining call of a batch of count items its own step."""
        for position in range(len(self._results), count):
            self._failures[position] = {"status": "alone"}
            self._results.append(None)

    def run_call(self, packed: Sequence[Any], needs_own_step: bool) -> object:
        """Runs one call, and returns its record for the journal.

        It first resets the process state that earlier calls may have changed.
        """
        if self._timeout:
            self._call_started_at = self._now()
        self._reset()
        self._context.batch.item = self._first + len(self._results)
        self._context.batch.item_arguments = packed
        self._context.batch.item_key = ""
        self._context.keys.call = None
        if self._context.job.seed_item is not None:
            self._context.job.seed_item()
        value, size = None, 0
        failure: Outcome | None = None
        try:
            if needs_own_step or self._target.once:  # a stub or older code has made the batch
                raise NeedsOwnStep
            packed = _isolate_arguments(self._argument_copier, packed)
            if self._has_other_signature:
                from coflux._signatures import _binding

                packed, _ = _binding.bind(self._target, self._context.job.signature, packed)
            if (check := self._context.isolation) and not check.covers_item(len(self._results)):
                check = None
            if check:
                check.watch_arguments(packed, len(self._results))
            value = _context.variables_for_call().run(
                self._run,
                self._target.fn,
                *self._target._unpack(packed),
            )
            if check:
                check.check_arguments(value)
            self._context.pending.settle()
            value, size = _isolate_result(self._result_copier, value)
        except NeedsOwnStep:
            failure = {"status": "alone"}
        except BaseException as exc:
            if os.getpid() != self._context.channel.pid or self._context.channel.refuse:
                raise
            if self._is_interruption(exc):
                raise
            if (
                not isinstance(exc, SystemExit)
                or exc.code
                or isinstance(exc, _errors.ExecutionError)
            ):
                failure = self._report_failure(
                    len(self._results), exc, _encoder.format_call(self._target.name, packed)
                )
        if os.getpid() != self._context.channel.pid:
            # A child forked by user code has returned from the call. It is not the execution.
            _shutdown.exit_process()
        if failure is not None:
            self._context.pending.abandon()
        if self._context.channel.refuse is not None:  # user code has handled SIGTERM
            self._context.channel.refuse("")
        with self._lock:
            if self._timeout and self._remaining() <= 0:  # a test's clock may have jumped
                self._expire()
                self._context.process.exit()
            if failure is not None:
                self._failures[len(self._results)] = failure
            self._results.append(value)
            self._call_started_at = None
        self.size += size
        if failure is not None:
            return _batch_journal.FAILURE, failure
        if type(value) in _IMMUTABLE:
            return value
        return _batch_journal.COPY, self._result_copier.last

    def _is_interruption(self, exc: BaseException) -> bool:
        """Reports whether exc follows the job's SIGTERM. Asking does not use up the timeout."""
        if not self._context.link.may_follow_sigterm(exc):
            return False
        with self._lock:
            started_at, asked_at, self._call_started_at = self._call_started_at, self._now(), None
        has_arrived = self._context.link.follows_sigterm(exc)
        if started_at is not None:
            self._call_started_at = started_at + self._now() - asked_at
        return has_arrived

    def finish(self) -> Value:
        self._finished.release()
        self._context.ending.has_failed = bool(self._failures)
        if self._context.process.owns_directory:
            os.chdir(self._root)
        return self._wire()

    def _wire(self) -> Value:
        try:
            return self._serialize()
        except Exception:
            self._fail_unserializable()
            return self._serialize()

    def _fail_unserializable(self, first: int = 0) -> None:
        """Replaces the results that cannot be serialized with failures, from a position on."""
        for position in range(first, len(self._results)):
            try:
                self._context.values.serialize(
                    self._results[position], f"{self._target.name}() returned"
                )
            except Exception as exc:
                self._failures[position] = self._report_failure(position, exc)
                self._results[position] = None

    def _serialize(self) -> Value:
        # With retries, the item's own step decides its outcome.
        retried = self._target.options.retries is not None
        self._context.ending.failed_items = sum(
            failure["status"] != "alone"
            and (not retried or failure["error"].get("retryable") is False)
            for failure in self._failures.values()
        )
        outcome: BatchResult = {
            "results": self._results,
            "failures": self._failures,
            "seconds": round(time.monotonic() - self.started_at, 6),
        }
        return self._context.values.serialize(outcome, f"{self._target.name}() returned")

    def _report_failure(self, position: int, exc: BaseException, call: str = "") -> Outcome:
        from coflux._runtime._reporting import _traceback

        location = f"item {self._first + position}"
        error = _traceback.describe(exc, self._target)
        if self._context.telemetry.span is not None:
            self._context.telemetry.span.record_error(error, self._first + position)
        if not self._failures:  # log hints only for the first failure
            self._context.telemetry.explain(exc)
        self._context.logs.log(
            5, f"{location}{call and f', {call}'}: {error['type']}: {error['message']}", {}
        )
        return {
            "status": "error",
            "error": {**error, "where": f"{call or self._target.name}, {location}"},
        }

    def _reset(self) -> None:
        """Restores seeded RNGs, and a fresh working directory unless the module chose one."""
        if _loader.directory():
            os.chdir(_loader.directory())
        elif (copy := self._context.process.project_copy) is not None:
            if self._results and not copy.is_unchanged():
                self._create_directory()
                copy.move(self._directory)
            os.chdir(self._directory)
        elif self._context.process.owns_directory and (
            self._clean_stamp is None or self._directory_stamp() != self._clean_stamp
        ):
            os.chdir(self._directory)
            if _missing_paths.listdir():
                self._create_directory()
                os.chdir(self._directory)
            self._clean_stamp = self._directory_stamp()
        for restore in self._rng_restorers:
            restore()

    def _create_directory(self) -> None:
        self._directory = os.path.join(self._root, f"item-{self._first + len(self._results)}")
        os.mkdir(self._directory)

    def _directory_stamp(self) -> tuple[int, int] | None:
        """Returns the working directory's inode and mtime, or None if they are too recent."""
        try:
            info = os.stat(".")
        except OSError:  # it was removed
            return None
        return (
            None
            if time.time_ns() - info.st_mtime_ns < 20_000_000
            else (info.st_ino, info.st_mtime_ns)
        )

    def _enforce_timeout(self) -> None:
        """Waits until a call times out or the batch has finished."""
        assert self._timeout is not None
        while True:
            with self._lock:
                remaining = self._timeout if self._call_started_at is None else self._remaining()
                if remaining <= 0:
                    self._expire()
                    return
            if self._finished.acquire(timeout=remaining):
                return

    def _remaining(self) -> float:
        """Returns the seconds until the current call times out."""
        assert self._timeout is not None and self._call_started_at is not None
        return self._call_started_at + self._timeout - self._now()

    def _timeout_failure(self) -> Outcome:
        reason = f"{self._target.name} took longer than its timeout of {self._timeout:g}s"
        return {"status": "timeout", "error": {"message": reason}}

    def _expire(self) -> None:
        """Sends the results so far. The node then interrupts the current call."""
        if self._expired:
            return
        self._expired = True
        self._failures[len(self._results)] = self._timeout_failure()
        self._results.append(None)
        self._context.ending.end("item_timeout", {"result": self._wire()}, 0)


def _run_with_hooks(*call: Any) -> Any:
    return _context.with_hooks(_invoke.run, *call)


def _isolate_arguments(copier: Copier, arguments: Sequence[Any]) -> list[Any]:
    """Returns copies of a call's arguments, which share the objects that they would in a step."""
    if _IMMUTABLE.issuperset(map(type, arguments)):
        return [*arguments]
    if len(arguments) < 2 or len(linked := _linked_positions(copier, arguments)) < 2:
        return [_isolate(copier, argument)[0] for argument in arguments]
    copies = dict(zip(linked, _isolate(copier, [arguments[i] for i in linked])[0]))
    return [
        copies[position] if position in copies else _isolate(copier, argument)[0]
        for position, argument in enumerate(arguments)
    ]


def _linked_positions(copier: Copier, arguments: Sequence[Any]) -> list[int]:
    """Returns the positions of the arguments that must be copied together."""
    mutable = [i for i, value in enumerate(arguments) if type(value) not in _IMMUTABLE]
    if len(mutable) < 2:
        return []
    containers: dict[int, set[int]] = {i: set() for i in mutable}
    pickled = [i for i in mutable if not _is_json(arguments[i], containers[i])]
    if not pickled or len(mutable) - len(pickled) < 2:
        return pickled and mutable
    objects = copier.objects([arguments[i] for i in pickled])
    return [i for i in mutable if i in pickled or not containers[i].isdisjoint(objects)]


def _is_json(value: Any, containers: set[int]) -> bool:
    """Reports whether a value is plain data, and collects the ids of its containers."""
    pending = [value]
    while pending:
        part = pending.pop()
        if type(part) not in (list, tuple, dict, set):
            if str(type(part).__module__) not in _codec.SCALAR_MODULES:
                return False
        elif id(part) not in containers:
            containers.add(id(part))
            items = part.values() if type(part) is dict else part
            pending += (item for item in items if type(item) not in _IMMUTABLE)
    return True


def _isolate(copier: Copier, value: Any) -> tuple[Any, int]:
    """Returns a copy of a mutable value, so that calls share no objects, and its size in bytes."""
    if type(value) in _IMMUTABLE:
        return value, sys.getsizeof(value)
    if is_reference(value):
        return value, MAX_RESULT_BYTES // MAX_REFERENCES
    try:
        return copier.copy(value)
    except Exception:  # unpicklable values are rejected when the results are sent
        return value, sys.getsizeof(value)


def _isolate_result(copier: Copier, value: Any) -> tuple[Any, int]:
    """Like _isolate, but also uploads Files, whose paths may name other files after later calls."""
    if type(value) in _IMMUTABLE:
        return value, sys.getsizeof(value)
    files = sys.modules.get("coflux._files")
    if is_reference(value) and (files is None or not isinstance(value, files.File)):
        try:
            copier.copy(value)  # for the journal
        except Exception:
            pass
        return _isolate(copier, value)
    if files is None:
        return _isolate(copier, value)
    try:
        with files.pinning() as pinned:
            copy, size = copier.copy(value)
        return copy, size + len(pinned) * (MAX_RESULT_BYTES // MAX_REFERENCES)
    except Exception as exc:  # as in _isolate
        if isinstance(exc.__cause__, OSError):  # a missing file fails the call
            raise exc.__cause__ from None
        return value, sys.getsizeof(value)


def _rng_restorers() -> list[Callable[[], object]]:
    """Returns functions that restore the RNGs that the import has seeded."""
    restorers: list[Callable[[], object]] = []
    fork_safety = sys.modules.get("coflux._runtime._forking._fork_safety")
    for name in getattr(fork_safety, "_seeded", ()):
        module: Any = sys.modules[name]
        get, put = (
            (module.getstate, module.setstate)
            if name == "random"
            else (module.get_state, module.set_state)
        )
        restorers.append(lambda put=put, state=get(): put(state))  # type: ignore[misc]
    return restorers
