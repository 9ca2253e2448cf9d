"""Sends the tasks of a group in batches.

Celery publishes them one by one, and has no hook for the end of a group. But it then releases the
group's producer, also after an exception, so that is when the last batch is sent.
"""

from __future__ import annotations

import contextvars
import dataclasses
import threading
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from kombu.exceptions import OperationalError

from coflux._client import _jobs
from coflux._execution import _context
from coflux.celery import _callers

if TYPE_CHECKING:
    from coflux.celery._options import Options
    from coflux.celery._transport import _Delivery

MAX_COUNT = 100  # tasks in a batch, which must be stored within the transport's timeout
MAX_DELAY = 0.1  # seconds; the group's generator may be slow, or wait for its earlier tasks

_current: contextvars.ContextVar[_Group | None] = contextvars.ContextVar(
    "coflux_celery_group", default=None
)


@dataclasses.dataclass
class _Task:
    job: _jobs.Job
    delivery: _Delivery
    send: Callable[[], None]
    retry_policy: dict[str, Any]

    def send_alone(self) -> None:
        """Sends the task as Kombu would, whose publish() has already returned."""
        while True:
            try:
                return self.send()
            except ConnectionError as exc:
                limit = self.retry_policy.get("max_retries")
                if limit is not None and self.delivery.attempts > limit:
                    raise OperationalError(str(exc)) from exc
            self.delivery.wait_for_turn(self.retry_policy)


class _Group:
    """Holds the tasks of a group, until its producer is released."""

    def __init__(self, options: Options, producer: Any) -> None:
        self.producer, self._options = producer, options
        self._lock = threading.RLock()  # held while sending, which keeps the order
        self._tasks: list[_Task] = []
        self._error: BaseException | None = None  # kept, because a signal's receiver may hide it
        self._timer: threading.Thread | None = None
        self.closed = threading.Event()
        # The pool sets this attribute for each acquisition.
        self._release, producer.release = producer.release, self._close

    def add(self, task: _Task) -> None:
        with self._lock:
            self._raise_error()
            self._tasks.append(task)
            if len(self._tasks) >= MAX_COUNT or not self._start_timer():
                self.flush()

    def flush(self) -> None:
        with self._lock:
            self._raise_error()
            tasks, self._tasks = self._tasks, []
            for task in _send_batch(self._options, tasks) if len(tasks) > 1 else tasks:
                try:
                    task.send_alone()  # which raises the usual error for a refusal
                except Exception as exc:
                    self._error = self._error or exc
                    if isinstance(exc, OperationalError):  # the others would time out too
                        break
            self._raise_error()

    def _raise_error(self) -> None:
        if self._error is not None:
            raise self._error

    def _start_timer(self) -> bool:
        if self._timer is None:
            run = contextvars.copy_context().run
            timer = threading.Thread(
                target=run, args=[self._tick], name="coflux-group", daemon=True
            )
            try:
                timer.start()
            except RuntimeError:  # the interpreter is exiting
                return False
            self._timer = timer
        return True

    def _tick(self) -> None:
        while not self.closed.wait(MAX_DELAY):
            with self._lock:
                try:
                    self.flush()
                except BaseException as exc:
                    self._error = exc
                    return

    def _close(self) -> None:
        self.closed.set()
        self.producer.release = self._release
        try:
            if self._timer is not None:
                self._timer.join()
            self.flush()
        finally:
            self._release()


def _open_group() -> _Group | None:
    group = _current.get()
    return None if group is None or group.closed.is_set() else group


def publish(
    options: Options, job: _jobs.Job, delivery: _Delivery, send: Callable[[], None]
) -> None:
    """Sends a task of a group, at the latest when the group ends. send() sends it alone."""
    group, producer = _open_group(), _callers.producer()
    if group is not None and group.producer is producer:
        group.add(_Task(job, delivery, send, _callers.retry_policy()))
        return
    flush()
    send()  # the first task, so that an outage or a missing deployment fails at once
    if group is None and _callers.is_released_by_group(producer):
        _current.set(_Group(options, producer))


def flush() -> None:
    """Sends the tasks that this thread holds, so that another message does not overtake them."""
    if (group := _open_group()) is not None:
        group.flush()


def _send_batch(options: Options, tasks: list[_Task]) -> list[_Task]:
    """Makes one attempt to send tasks, and returns those that remain."""
    if _context.active():
        errors = _jobs.start_many([(task.job, None) for task in tasks])
        return [task for task, error in zip(tasks, errors) if error is not None]
    from coflux._client import _outcome, _submissions

    client = options.client()
    try:
        bodies = [_jobs.request_body(client, task.job) for task in tasks]
    except Exception:  # sending that task alone raises it again
        return tasks
    submissions = [
        _submissions.Submission(body, _outcome.new_key(_jobs.now_ms()), task.job.trace)
        for task, body in zip(tasks, bodies)
    ]
    _submissions.send(client, submissions)
    for task, submission in zip(tasks, submissions):
        if submission.unknown:
            task.delivery.retry_key = submission.retry_key
    return [task for task, submission in zip(tasks, submissions) if not submission.run_id]
