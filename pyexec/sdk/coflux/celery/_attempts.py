"""Runs a Celery task as the attempts of one run.

Each delivery of a message is an attempt: the first one, each retry, and each redelivery. An attempt
that was lost or has timed out cannot tell Celery, so the next one does that instead of running the
task. Celery's Request decides what each outcome means, as it does in a worker.
"""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime, timezone
from typing import Any, NoReturn

from celery import signals, states
from celery.backends.base import DisabledBackend
from celery.exceptions import Retry, TimeLimitExceeded, WorkerLostError
from celery.utils.saferepr import saferepr

from coflux import _checkpoints, _retry_after
from coflux._current import current
from coflux._execution import _context
from coflux._retry_after import RetryAfter
from coflux.celery import _chords, _internals, _messages, _outages, _pool, _process, _transport
from coflux.celery._options import Options, start_time

# Checkpoints. A delivery has started if _STARTED has a later attempt than _NEXT.
_NEXT = "_celery/next"  # [attempt, arguments of the next delivery or None, whether it is requeued]
_STARTED = "_celery/started"  # an attempt; scheduler/query/celery.go reads it too
_STARTED_AT = "_celery/started-at"  # a Unix time
_AWAITING = "_celery/awaiting"  # an attempt that waits for _STARTED although it need not
_DELAYED = "_celery/delayed"  # the last attempt that has left its retry's delay to the scheduler
_LOST_POLLS = "_celery/lost-polls"  # how often the poller of a chord has been interrupted

_MAX_RESULT_BYTES = 4096  # the result backend has larger results
_MAX_ATTEMPTS = 200  # then a retry is a new run, because only finished runs leave the nodes' memory
_MAX_LOST_POLLS = 5  # then the chord fails, because the poller itself may be the cause
_MAX_CLOCK_SKEW = 600  # seconds; less than any time zone's offset
_MAX_UNMARKED_DELAY = 0.05  # seconds; then a task checks before its start whether it was revoked


class Retrying(RetryAfter):
    """An attempt has failed, and another one follows. It is reported as the error itself."""

    def __init__(self, error: BaseException, delay: float | None) -> None:
        super().__init__(delay)
        self._coflux_reason = error


@contextmanager
def _until_it_works() -> Iterator[None]:
    """Adds an attempt if the block raises, because Celery's result would otherwise stay PENDING."""
    try:
        yield
    except Exception as exc:
        raise Retrying(exc, None) from exc


class Attempt:
    """One attempt of a task's run. arguments are as in _messages.pack()."""

    def __init__(self, task: Any, options: Options, arguments: list[Any]) -> None:
        self._task, self._options, self._context = task, options, _context.execution()
        self._number, self._follows = current().attempt, self._context.job.follows
        if self._follows == "rerun":
            _checkpoints.store(_NEXT, [self._number - 1, None, False])
        since, self._replacement, self._is_requeued = _checkpoints.read(_NEXT, [0, None, False])
        started, self._started_at = (_checkpoints.read(n, 0) for n in (_STARTED, _STARTED_AT))
        self._was_interrupted = started > since and self._follows != "suspended"
        # With starts_unmarked, a lost node may have run the task without leaving a mark.
        self._follows_unmarked = not self._was_interrupted and self._number - 1 > max(
            since, started
        )
        self._is_warm = _process.is_prepared()
        self._message = _messages.unpack(*self._replacement or arguments)
        named = task.app.tasks.get(self._message.headers["task"])  # it may be an alias
        if named is None or named.name != task.name:
            raise _messages.InvalidMessage(
                f"the application has no task {self._message.headers['task']}, only {task.name}"
            )
        self._next_start: float | None = None  # set once another delivery is stored
        self._has_moved = False  # its retry is a separate run

    def run(self) -> object:
        _process.prepare(self._task.app)
        # worker_process_init may have set up tracing.
        if self._context.function.workflow is not None:
            self._context.start_span(self._context.function.workflow)
        # Like a broker, deliver an unacknowledged task again if its whole worker is lost.
        redelivers = self._was_interrupted and self._follows == "abandoned" and self._task.acks_late
        may_have_run = self._follows_unmarked and self._context.job.starts_unmarked
        request = self._new_request(self._is_requeued or redelivers or may_have_run)
        token = _transport.take_retry.set(self._take_retry)
        try:
            with _chords.sending_once(request, is_rerun=self._follows == "rerun"):
                state, value = self._proceed(request, redelivers)
        except Retrying:
            raise
        except Exception as exc:  # from the result backend, an errback or a custom Request
            state, value = (states.RETRY if self._has_moved else states.REJECTED), exc
        finally:
            _transport.take_retry.reset(token)
        return self._finish(request, state, value)

    def _proceed(self, request: Any, redelivers: bool) -> tuple[str, Any]:
        if self._was_interrupted and self._task.name == _chords.POLLER:
            return self._poll_again(request)
        # An attempt that revokes its task also counts in a chord, although it has not started.
        may_have_revoked = self._number > 1 and (self._context.job.revoked or request.expires)
        may_have_counted = self._was_interrupted or may_have_revoked and self._follows != "rerun"
        if may_have_counted and _chords.is_part(request):
            with _until_it_works():
                meta = stored_result(self._task, request.id)
                is_own = self._was_interrupted and self._is_own(meta)
                is_revoked = may_have_revoked and meta.get("status") == states.REVOKED
                meta = _chords.recover(request, meta if is_own or is_revoked else {})
            if meta.get("status") == states.REVOKED:
                self._cancel("the task has expired or been revoked")
            if meta:
                return self._keep_result(request, meta)
        if self._was_interrupted and not redelivers:
            return self._report_interruption(request)
        return self._deliver(request)

    def _poll_again(self, request: Any) -> tuple[str, Any]:
        """Repeats the poller of a chord. That is safe, because the callback is sent only once."""
        with _until_it_works():
            callback = self._task.app.signature(request.args[1])
            if _chords.has_result(callback):
                return states.SUCCESS, None
            if (losses := _checkpoints.read(_LOST_POLLS, 0) + 1) >= _MAX_LOST_POLLS:
                reason = f"{_chords.POLLER} has crashed or timed out {losses} times"
                return states.FAILURE, _chords.fail(callback, reason)
            _checkpoints.store(_LOST_POLLS, losses)
        return self._deliver(request)

    def _new_request(self, redelivered: bool) -> Any:
        accept = _process.settings(self._task.app).accept
        message = self._message.for_kombu(accept, redelivered)
        try:
            return _internals.new_request(self._task, message, _process.hostname(), self._reject)
        except Exception as exc:  # the body cannot be read, or is not in accept_content
            self._ensure_result(exc, None)
            raise

    def _deliver(self, request: Any) -> tuple[str, Any]:
        if self._context.job.revoked:
            _internals.announce_revoked(request, terminated=False)
            self._cancel("the task has been revoked")
        if self._may_have_lost_delay():
            if (delay := start_time(self._message) - time.time()) > 0:
                raise _context.EndAttempt(int(delay * 1000) + 1)
        if _internals.is_expired(request):
            self._cancel(f"the task has expired at {request.expires}")
        signals.task_received.send(sender=None, request=request)
        # This is the acknowledgement. Without it, a lost attempt might have run the task or not.
        with _until_it_works():
            if self._task.track_started:  # Celery would fail the task without running it
                stored_result(self._task, request.id)
            self._mark_started(request)
        if not isinstance(self._task.backend, DisabledBackend):
            _outages.wait_out(self._task.backend)
        pool = _pool.Pool(_process.settings(self._task.app))
        request.execute_using_pool(pool)
        return pool.state, pool.value

    def _mark_started(self, request: Any) -> None:
        """Sends the mark. The node has it before the task starts, even if the process then dies."""
        others = {_STARTED_AT: int(time.time())}
        wait = not self._may_start_unmarked(request)
        if wait and self._context.job.starts_unmarked:
            others[_AWAITING] = self._number
        _checkpoints.store(_STARTED, self._number, others, wait)

    def _may_start_unmarked(self, request: Any) -> bool:
        if not self._context.job.starts_unmarked or not self._is_warm:
            return False
        if not 0 <= time.time() - self._context.job.received_at / 1000 <= _MAX_UNMARKED_DELAY:
            return False
        is_counted = _chords.is_part(request) or self._task.name == _chords.POLLER
        return bool(self._task.acks_late) and not is_counted

    def _may_have_lost_delay(self) -> bool:
        """Reports whether an early start is an accident, and not a user's request to retry now."""
        if self._follows == "error":
            return bool(_checkpoints.read(_DELAYED, 0) != self._number - 1)
        return self._follows not in ("submission", "rerun", "")

    def _report_interruption(self, request: Any) -> tuple[str, Any]:
        """Does what a worker does when a process of its pool has died or exceeded its time limit."""
        limit = request.time_limits[0] or self._task.time_limit
        limit = limit or _process.settings(self._task.app).time_limit
        cause = "node" if self._follows == "abandoned" else "process"
        error = WorkerLostError(f"the task's {cause} was lost while it was running")
        if self._follows == "timeout":
            error = TimeLimitExceeded(limit)
        elif self._follows == "error":
            error = WorkerLostError("the task may have run, but its outcome could not be stored")
        with _until_it_works():
            meta = stored_result(self._task, request.id)
        if meta.get("status") in (states.SUCCESS, states.FAILURE) and self._is_own(meta):
            return self._keep_result(request, meta)
        request.on_accepted(self._context.channel.pid, time.monotonic())
        request.on_failure(_pool.exception_info(error))
        if self._follows == "timeout" and self._next_start is None:
            _internals.drop_errbacks(request)
            request.on_timeout(False, limit)
        return states.FAILURE, error

    def _is_own(self, meta: dict[str, Any]) -> bool:
        """Reports whether the interrupted attempt has stored a result. IDs may be reused."""
        if not (done := meta.get("date_done")):
            return False
        done = datetime.fromisoformat(done) if isinstance(done, str) else done
        # Some databases drop the time zone.
        zones = [done.tzinfo] if done.tzinfo else [timezone.utc, self._task.app.timezone]
        return any(
            self._started_at
            <= done.replace(tzinfo=zone).timestamp()
            < time.time() + _MAX_CLOCK_SKEW
            for zone in zones
        )

    def _keep_result(self, request: Any, meta: dict[str, Any]) -> tuple[str, Any]:
        """Finishes an attempt that was interrupted after it had stored its result."""
        if meta["status"] == states.FAILURE:
            with _until_it_works():  # it may not have failed the rest of its chain
                self._task.backend.mark_as_failure(
                    *(request.id, meta["result"], meta.get("traceback")),
                    request=_internals.context(request),
                    call_errbacks=False,
                )
            if request.errbacks:
                message = (
                    "The task was interrupted after it had stored its result, so its errbacks may"
                    " not have run. They are not called twice."
                )
                self._context.logs.log(4, message, {})
        return meta["status"], meta["result"]

    def _take_retry(self, message: _messages.Message) -> bool:
        """Stores a retry of this task as the next attempt, unless it must be placed differently."""
        old, new = self._message.headers, message.headers
        if (new["id"], new["task"]) != (old["id"], old["task"]) or not _context.active():
            return False
        if _transport.is_replacement.get() or self._next_start is not None:
            return False
        is_placed_alike = self._options.placement(message) == self._options.placement(self._message)
        if not is_placed_alike or self._number >= _MAX_ATTEMPTS:
            self._has_moved = True
            return False
        _checkpoints.store(_NEXT, [self._number, _messages.pack(message), False])
        self._next_start = start_time(message)
        return True

    def _reject(self, logger: object, errors: object, requeue: bool) -> None:
        if requeue and self._next_start is None:
            _checkpoints.store(_NEXT, [self._number, self._replacement, True])
            self._next_start = 0

    def _finish(self, request: Any, state: str, value: Any) -> object:
        """Ends the attempt as its run should show it."""
        error = value.exc if isinstance(value, Retry) else value
        if self._next_start is not None:
            delay = max(self._next_start - time.time(), 0)
            if state == states.SUCCESS or not isinstance(error, BaseException):  # it is polling
                raise _context.EndAttempt(int(delay * 1000) + 1)
            if delay:
                _checkpoints.store(_DELAYED, self._number)
            # A requeued task gets the run's backoff, because it may fail in the same way forever.
            raise Retrying(error, round(delay, 3) + 0.001 if self._next_start else None) from error
        if self._has_moved and state == states.RETRY:  # it is REJECTED if sending has failed
            self._cancel(
                f"the retry is a new run, because it has another queue or priority, or follows"
                f" {_MAX_ATTEMPTS} attempts: {value}"
            )
        if state == states.SUCCESS:
            return _shown(value, self._task.resultrepr_maxsize)
        if state == states.IGNORED:  # it was replaced, or has stored its own state
            return None
        if state in (states.REJECTED, states.RETRY) and request.store_errors:
            self._ensure_result(value, _internals.context(request))
        if not isinstance(value, Exception) or _retry_after.find(value) is not None:
            raise RuntimeError(
                f"the task has failed with {value!r}. To retry a Celery task, use self.retry()"
            )
        raise value

    def _ensure_result(self, error: BaseException, context: Any) -> None:
        """Stores a failure unless the task has a result, because no other delivery will follow."""
        task_id = self._message.headers["id"]
        with _until_it_works():
            status = stored_result(self._task, task_id).get("status", states.FAILURE)
            if status not in states.READY_STATES:
                self._task.backend.mark_as_failure(task_id, error, request=context)

    def _cancel(self, reason: str) -> NoReturn:
        self._context.logs.log(2, "{reason}", {"reason": reason})
        raise _context.EndAttempt(None)


def stored_result(task: Any, task_id: str) -> dict[str, Any]:
    """Returns what the result backend has for a task, or {} if there is no backend."""
    if isinstance(task.backend, DisabledBackend):
        return {}
    meta: dict[str, Any] = task.backend.get_task_meta(task_id, cache=False)
    return meta


def call_directly(task: Any, arguments: list[Any]) -> object:
    """Calls the task's function outside of a run, as 'coflux fix' does. Celery records nothing."""
    accept = _process.settings(task.app).accept
    args, kwargs, _ = _messages.unpack(*arguments).for_kombu(accept, False).decode()
    return task(*args, **kwargs)


def record_cancellation(app: Any, was_running: bool, arguments: list[Any]) -> None:
    """Tells Celery about a task whose run was cancelled, unless the task has a result."""
    _process.prepare(app)
    message = _messages.unpack(*arguments)
    # A task that has been removed since then is recorded like any of Celery's own.
    task = app.tasks.get(message.headers["task"]) or app.tasks["celery.accumulate"]
    meta = stored_result(task, message.headers["id"])
    has_result = meta.get("status") in states.READY_STATES
    may_have_counted = was_running or current().attempt > 1
    if has_result and not may_have_counted:
        return
    delivered = message.for_kombu(_process.settings(app).accept, False)
    request = _internals.new_request(task, delivered, _process.hostname(), lambda *_: None)
    with _chords.sending_once(request, is_own_run=not may_have_counted):
        if may_have_counted:
            _chords.recover(request, meta)
        if not has_result:
            _internals.announce_revoked(request, terminated=was_running)


def _shown(value: object, max_repr: int) -> object:
    """Returns the result of the run: the task's own if it is small JSON, or else a description."""
    if value is None:
        return None
    try:
        size = len((text := _messages.strict_json(value)).encode())
    except (TypeError, ValueError, RecursionError):
        return saferepr(value, max_repr)
    return json.loads(text) if size <= _MAX_RESULT_BYTES else saferepr(value, max_repr)
