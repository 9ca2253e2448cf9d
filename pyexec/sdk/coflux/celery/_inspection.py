"""Answers Celery's inspect commands as its workers would. Each node stands for one worker."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator
from datetime import datetime, timezone
from itertools import zip_longest
from typing import Any, NoReturn

from kombu import Exchange, Queue

from coflux._parameters import DEFAULT
from coflux._values import _codec
from coflux.celery import _messages, _reports
from coflux.celery._errors import UnsupportedKey, refuse
from coflux.celery._options import Options

Replies = dict[str, Any]  # by the name of the node

_STATES = ("scheduled", "reserved", "active")  # in the order in which a task has them

COMMANDS = ("ping", "stats", "registered", "active_queues", "query_task", *_STATES)

_TASK_INFO = ("exchange", "routing_key", "rate_limit")
_TIMER_PRIORITY = 6  # a worker reports the priority of its timer, not the task's


class _Stats(dict[str, Any]):
    def __missing__(self, key: str) -> NoReturn:
        refuse(f"{key!r} in stats()", "the nodes' metrics", UnsupportedKey)


class Inspection:
    """apps: the caller's applications, which supply the details that the mesh does not store."""

    def __init__(self, options: Options, apps: list[Any]) -> None:
        self._options, self._apps = options, apps

    def ping(self, **_: object) -> Replies:
        return self._for_workers("workers", lambda workers: {"ok": "pong"})

    def stats(self, **_: object) -> Replies:
        def describe(workers: list[dict[str, Any]]) -> _Stats:
            slots = sum(worker["slots"] for worker in workers)
            return _Stats(
                broker=_Stats(transport="coflux"),
                pool=_Stats({"implementation": "coflux", "max-concurrency": slots}),
                prefetch_count=slots,
                uptime=max(round(time.time() - workers[0]["startedAt"] / 1000), 0),
            )

        return self._for_workers("workers", describe)

    def registered(
        self, taskinfoitems: Iterable[str] = (), builtins: bool = False, **_: object
    ) -> Replies:
        known = self._known_tasks()

        def lines(workers: list[dict[str, Any]]) -> Iterator[str]:
            for workflow in _union(workers, "workflows"):
                task = known.get(workflow)
                name = _task_name(workflow, task)
                values = {item: getattr(task, item, None) for item in taskinfoitems or _TASK_INFO}
                info = " ".join(f"{item}={v}" for item, v in values.items() if v is not None)
                if builtins or not name.startswith("celery."):
                    yield f"{name} [{info}]" if info else name

        return self._for_workers("registered", lambda workers: sorted(lines(workers)))

    def active_queues(self, **_: object) -> Replies:
        known = {
            _messages.label(queue.name): queue
            for app in self._apps
            for queue in list(app.amqp.queues.values())
        }

        def describe(name: str) -> dict[str, Any]:
            queue = known.get(name) or Queue(name, Exchange(name), name)
            return dict(queue.as_dict(recurse=True))

        names = [*known, *self._options.tags]
        return self._for_workers("queues", lambda w: [*map(describe, _union(w, "queues"))], names)

    def active(self, safe: bool = False, **_: object) -> Replies:
        return self._tasks("active", safe)

    def reserved(self, safe: bool = False, **_: object) -> Replies:
        return self._tasks("reserved", safe)

    def scheduled(self, safe: bool = False, **_: object) -> Replies:
        return self._tasks("scheduled", safe)

    def query_task(self, ids: str | Iterable[str], **_: object) -> Replies:
        labels = {*map(_messages.label, [ids] if isinstance(ids, str) else ids)}
        replies: Replies = {}
        found = {}  # a task that advances in the meantime is listed twice, and its last state counts
        for state in _STATES:
            for node, entries in self._tasks(state, False, labels).items():
                replies.setdefault(node, {})
                for entry in entries:
                    request = entry["request"] if state == "scheduled" else entry
                    found[request["id"]] = node, [state, request]
        for task_id, (node, reply) in found.items():
            replies[node][task_id] = reply
        return replies

    def _for_workers(
        self,
        subject: str,
        describe: Callable[[list[dict[str, Any]]], object],
        queues: Iterable[str] = (),
    ) -> Replies:
        by_name: dict[str, list[dict[str, Any]]] = {}  # workers on one machine may share a name
        for worker in _reports.inspect(self._options, subject, queues).workers:
            by_name.setdefault(worker["name"], []).append(worker)
        return {name: describe(workers) for name, workers in by_name.items()}

    def _known_tasks(self) -> dict[str, Any]:
        tasks = [task for app in self._apps for task in list(app.tasks.values())]
        return {"/".join(_messages.workflow_name(task.name)): task for task in tasks}

    def _tasks(self, state: str, safe: bool, labels: set[str] | None = None) -> Replies:
        """labels: the IDs of the tasks to list, as their runs have them. None lists all."""
        report, known = _reports.inspect(self._options, state), self._known_tasks()
        replies: Replies = {worker["name"]: [] for worker in report.workers}
        first = next(iter(replies), None)  # it reports the scheduled tasks, which have no node yet
        selected = (task for task in report.tasks if labels is None or task["id"] in labels)
        for task in sorted(selected, key=lambda task: task["at"]):
            if (node := task.get("worker", first)) is None:
                continue
            local = known.get(task["workflow"])
            request, eta = _request(task, _task_name(task["workflow"], local), safe)
            request.update(
                hostname=f"celery@{node}",
                time_start=task["at"] / 1000 if state == "active" else None,
                acknowledged=state == "active" and not getattr(local, "acks_late", False),
                worker_pid=None,
            )
            if state == "scheduled":
                request = {"eta": eta, "priority": _TIMER_PRIORITY, "request": request}
            replies.setdefault(node, []).append(request)
        return replies


def _union(workers: list[dict[str, Any]], field: str) -> list[str]:
    return sorted({name for worker in workers for name in worker.get(field, ())})


def _task_name(workflow: str, task: Any) -> str:
    return workflow.removeprefix("celery/").replace("/", ".") if task is None else str(task.name)


def _request(task: dict[str, Any], name: str, safe: bool) -> tuple[dict[str, Any], str]:
    """Returns the fields of Request.info() that come from the message, and the eta."""
    headers = {"id": task["id"], "task": name}
    routing = {"exchange": "", "routing_key": task["queue"], "priority": 0, "redelivered": False}
    args: Any = None
    kwargs: Any = None
    envelope: Any
    try:
        _, retry, routing["redelivered"] = _codec.decode(task.get("retry", [0, None, False]), [])
        given = retry or _codec.decode(task["arguments"], [])
        pairs = zip_longest(given, ([], {}, None), fillvalue=DEFAULT)
        args, kwargs, envelope = (default if v is DEFAULT else v for v, default in pairs)
        message = _messages.unpack(args, kwargs, envelope)
        headers.update(message.headers)
        routing.update(routing_key=message.queue, priority=message.properties.get("priority"))
        routing.update(message.properties.get("delivery_info", {}))
        if safe:
            args, kwargs = headers["argsrepr"], headers["kwargsrepr"]
        else:
            args, kwargs, _ = message.for_kombu({*_messages.DATA_ONLY}, False).decode()
    except Exception:  # a pickle is never loaded, and a run that is started by hand has no message
        pass
    eta = headers.get("eta") or datetime.fromtimestamp(task["at"] / 1000, timezone.utc).isoformat()
    names = {"id": headers["id"], "name": headers["task"], "type": headers["task"]}
    return {**names, "args": args, "kwargs": kwargs, "delivery_info": routing}, eta
