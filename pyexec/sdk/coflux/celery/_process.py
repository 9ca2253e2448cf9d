"""Prepares a process for Celery's tasks, as Celery's own pool does."""

from __future__ import annotations

import functools
import logging
import os
import random
import sys
import threading
from typing import Any, NamedTuple

from billiard import current_process
from celery import signals
from kombu.serialization import prepare_accept_content

from coflux._execution import _context
from coflux.celery import _internals

# The handlers that celeryd_after_setup has added to the root logger. A worker sends it after it has
# set up logging, which here happens later, in each process.
_late_handlers: list[logging.Handler] = []


class Settings(NamedTuple):
    """What a worker reads only once. Each lookup in app.conf searches several mappings."""

    accept: set[str]
    soft_time_limit: float | None
    time_limit: float | None


@functools.cache
def settings(app: Any) -> Settings:
    accept = prepare_accept_content(app.conf.accept_content)
    return Settings(accept, app.conf.task_soft_time_limit, app.conf.task_time_limit)


def hostname() -> str:
    return f"celery@{os.environ.get('COFLUX_NODE') or os.uname().nodename}"


def announce_setup(worker: Any) -> None:
    """Sends celeryd_after_setup, before any process is forked."""
    before = list(logging.root.handlers)
    signals.celeryd_after_setup.send(sender=worker.hostname, instance=worker, conf=worker.app.conf)
    _late_handlers.extend(handler for handler in logging.root.handlers if handler not in before)


@functools.cache
def prepare(app: Any) -> None:
    """Runs once in each process, before its first task."""
    random.seed()
    current_process().index = _context.execution().job.process_index if _context.active() else 0
    _internals.prepare_process()
    app.loader.init_worker_process()
    _set_up_logging(app)
    for handler in _late_handlers:
        logging.root.addHandler(handler)
    signals.worker_process_init.send(sender=hostname())
    # Unlike atexit, this runs before the exit waits for the threads that a receiver may stop.
    threading._register_atexit(  # type: ignore[attr-defined]
        signals.worker_process_shutdown.send, sender=hostname(), pid=os.getpid(), exitcode=0
    )


def is_prepared() -> bool:
    """Reports whether this process has already received a task."""
    return prepare.cache_info().currsize > 0


@functools.cache
def prepare_beat(app: Any) -> None:
    """Runs once in each process that runs the application's scheduler."""
    _internals.prepare_process()  # so that sending does not subscribe to the result
    _set_up_logging(app)


def keep_state() -> None:
    """Keeps the threads and variables that the application has set up for later calls."""
    if process := getattr(sys.modules.get("coflux._runtime._executing._execute"), "_process", None):
        process.keep_state()


def _set_up_logging(app: Any) -> None:
    details = {"loglevel": logging.INFO, "logfile": None, "colorize": False}
    details["format"] = app.conf.worker_log_format
    if signals.setup_logging.send(sender=None, **details):
        return
    root = logging.getLogger()
    if app.conf.worker_hijack_root_logger:
        root.handlers.clear()
    if not root.handlers and logging.lastResort is not None:
        root.addHandler(logging.lastResort)  # Celery's NullHandlers would keep it from being used
    for name in ("celery.app.trace", "celery.worker", "celery.backends", "kombu"):
        if logging.getLogger(name).level == logging.NOTSET:  # the run shows what they would log
            logging.getLogger(name).setLevel(logging.WARNING)
    signals.after_setup_logger.send(sender=None, logger=root, **details)
    task_logger = logging.getLogger("celery.task")
    signals.after_setup_task_logger.send(sender=None, logger=task_logger, **details)
