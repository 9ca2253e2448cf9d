"""Stands in for Celery's pool: it calls one task in this process, within its time limits."""

from __future__ import annotations

import math
import signal
import time
from _queue import Empty, SimpleQueue  # gevent replaces those of the queue module
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from billiard.einfo import ExceptionInfo
from celery import signals, states
from celery.exceptions import Reject, SoftTimeLimitExceeded, WorkerLostError

from coflux._errors import Interrupted
from coflux._execution import _context
from coflux.celery._process import Settings


class Pool:
    """Afterward, state is the task's state, and value its result or its exception."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self.state: str = states.FAILURE
        self.value: Any = None

    def apply_async(
        self,
        trace: Callable[..., Any],
        args: tuple[Any, ...],
        accept_callback: Callable[[int, float], None],
        timeout_callback: Callable[[bool, float], None],
        callback: Callable[[Any], None],
        error_callback: Callable[[Any], None],
        soft_timeout: float | None,
        timeout: float | None,
        correlation_id: str,
    ) -> None:
        context = _context.execution()
        accept_callback(context.channel.pid, time.monotonic())
        # Before Celery 5.7, only the pool knows the default limits.
        soft_timeout = soft_timeout or self._settings.soft_time_limit
        if timeout := timeout or self._settings.time_limit:
            context.link.notify("set_timeout", {"timeout_ms": math.ceil(timeout * 1000)})
        _running[correlation_id] = self
        try:
            with _soft_limit(soft_timeout, timeout_callback):
                failed, value, _ = result = trace(*args)
        except Interrupted:
            raise
        except (SystemExit, KeyboardInterrupt) as exc:  # it would end a process of Celery's pool
            context.link.exit_if_interrupted()
            context.ending.has_failed = True
            self.value = WorkerLostError(f"Worker exited prematurely: {exc!r}")
            self.state, self.value.__cause__ = states.FAILURE, exc
            error_callback(exception_info(self.value))
        except BaseException as exc:
            self.state = states.REJECTED if isinstance(exc, Reject) else states.FAILURE
            self.value = exc
            error_callback(ExceptionInfo())
        else:
            if failed and not isinstance(self.value, BaseException):  # it came from Celery itself
                self.state, self.value = states.FAILURE, getattr(value.exception, "exc", None)
                self.value = self.value or value.exception
            elif not failed and self.value is None and self.state == states.FAILURE:
                self.state = states.SUCCESS  # Celery has skipped a duplicate
            callback(result)
        finally:
            del _running[correlation_id]


_running: dict[str, Pool] = {}  # by task ID


def observe_outcomes() -> None:
    """Makes pools see their outcomes. Celery's tracer returns only descriptions of them."""
    signals.task_postrun.connect(_note_outcome)


def _note_outcome(task_id: str, state: str | None, retval: object, **_: object) -> None:
    if (pool := _running.get(task_id)) is not None and state is not None:
        pool.state, pool.value = state, retval


def exception_info(error: Exception) -> Any:
    try:
        raise error
    except Exception:
        return ExceptionInfo()


@contextmanager
def _soft_limit(seconds: float | None, report: Callable[[bool, float], None]) -> Iterator[None]:
    """Raises SoftTimeLimitExceeded through SIGUSR1, as Celery does. SIGALRM stays free for tasks."""
    if not seconds:
        yield
        return
    context, is_armed = _context.execution(), True
    cancelled: SimpleQueue[None] = SimpleQueue()
    finished: SimpleQueue[None] = SimpleQueue()

    def expire(*_: object) -> None:
        if is_armed:
            report(True, seconds)
            context.process.throw(SoftTimeLimitExceeded())

    def wait() -> None:
        try:
            cancelled.get(timeout=seconds)
        except Empty:
            signal.pthread_kill(context.process.main_thread, signal.SIGUSR1)
        finally:
            finished.put(None)

    signal.signal(signal.SIGUSR1, expire)
    context.process.start_thread(wait)  # a system thread, even under gevent
    try:
        yield
    finally:
        is_armed = False
        cancelled.put(None)
        if _context.active():  # a process that the task has forked lacks the thread
            finished.get()
