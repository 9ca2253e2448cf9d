"""The queues of an application, and their concurrency limits."""

from __future__ import annotations

import difflib
from collections.abc import Iterator
from typing import Any

from coflux.celery import _messages
from coflux.celery._options import Options


def default_queue(task: Any) -> str:
    """Returns the queue of a call that is started by hand, or by a sender without queue_tags."""
    given = {"queue": queue} if (queue := getattr(task, "queue", None)) else {}
    try:
        return str(task.app.amqp.router.route(given, task.name, (), {}, task)["queue"].name)
    except Exception:  # a router needs the arguments
        return str(task.app.conf.task_default_queue)


def _names(app: Any, options: Options) -> set[str]:
    """Returns the queues that the configuration names. A call may name others."""
    return {*map(default_queue, app.tasks.values()), *app.amqp.queues, *options.tags}


def limits(app: Any, options: Options) -> dict[str, int | None]:
    """Returns the limit of each queue, by the label that its runs have."""
    names = _names(app, options) | options.concurrency.keys()
    return {_messages.label(name): options.concurrency.get(name) for name in sorted(names)}


def warnings(app: Any, options: Options) -> Iterator[str]:
    names = _names(app, options)
    for name in sorted(options.concurrency.keys() - names):
        for meant in difflib.get_close_matches(name, names - options.concurrency.keys(), 1, 0.75):
            yield f"queue_concurrency limits {name!r}, which no route names: did you mean {meant!r}?"
