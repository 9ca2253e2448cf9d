"""Makes a task wait for its result backend, because its outcome exists only in its process."""

from __future__ import annotations

import functools
import logging
import sys
import time
from collections.abc import Callable
from typing import Any

from celery.exceptions import SoftTimeLimitExceeded

PATIENCE = 300  # seconds; a task that waits occupies a slot

_log = logging.getLogger("coflux")


def wait_out(backend: Any) -> None:
    """Makes the backend repeat a write that fails during an outage."""
    if "store_result" not in vars(backend):
        backend.store_result = functools.partial(_store, backend, backend.store_result)


def _store(backend: Any, store: Callable[..., Any], task_id: str, *args: Any, **kwargs: Any) -> Any:
    deadline, delay, was_up = time.monotonic() + PATIENCE, 0.1, False
    while True:
        try:
            return store(task_id, *args, **kwargs)
        except SoftTimeLimitExceeded:
            raise
        except Exception as exc:
            if was_up or time.monotonic() > deadline:  # then the value itself is the problem
                raise
            if not (was_up := _is_up(backend, task_id)):
                _log.warning("waiting for the result backend: %r", exc)
                time.sleep(delay)
                delay = min(2 * delay, 5)


def _is_up(backend: Any, task_id: str) -> bool:
    if (django := sys.modules.get("django.db")) is not None:
        for connection in django.connections.all():
            if connection.errors_occurred and not connection.in_atomic_block:
                connection.close()
    try:
        backend.get_task_meta(task_id, cache=False)
    except SoftTimeLimitExceeded:
        raise
    except Exception:
        return False
    return True
