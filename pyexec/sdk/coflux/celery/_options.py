"""broker_transport_options, and the job that they make of a message."""

from __future__ import annotations

import math
from collections.abc import Mapping
from datetime import datetime, timezone
from typing import Any

from celery.exceptions import ImproperlyConfigured

from coflux._client import _job_options
from coflux._client._jobs import Job
from coflux._definitions import _arguments
from coflux.celery import _messages

NAMES = (*_job_options.NAMES, "priorities", "lease", "queue_concurrency", "beat", "force_fork")

_BROKERS = {
    **dict.fromkeys(("redis", "rediss", "sentinel", "valkey", "valkeys"), "redis"),
    **dict.fromkeys(("amqp", "amqps", "pyamqp", "librabbitmq"), "rabbitmq"),
}
# The mesh's priority for each of a broker's. No priority is 0 in Celery, and 5 in the mesh.
_PRIORITIES = {
    "redis": dict(enumerate((5, 4, 3, 3, 2, 2, 1, 1, 0, 0, 0))),
    "rabbitmq": dict(enumerate((5, 6, 6, 6, 7, 7, 7, 8, 8, 9, 9))),
}


class Options(_job_options.JobOptions):
    """url: broker_url, which still shows which way the application's priorities run."""

    def __init__(self, url: str | None, options: Mapping[str, Any]) -> None:
        super().__init__("broker_transport_options", options, ImproperlyConfigured)
        scheme, _, host = (url or "").partition("://")
        if scheme == "coflux" and host.strip("/"):
            raise self.error('broker_url is not used: name the nodes in the option "address"')
        try:
            self.lease = _arguments.parse("lease", options.get("lease", 0)) / 1000
        except (TypeError, ValueError) as exc:
            raise self.error(str(exc)) from None
        self.concurrency: Mapping[str, int] = options.get("queue_concurrency") or {}
        if not isinstance(self.concurrency, Mapping) or not all(
            name and isinstance(name, str) and type(limit) is int and 0 < limit < 2**31
            for name, limit in self.concurrency.items()
        ):
            raise self.error(
                'queue_concurrency must map queues to limits of at least 1, as in {"ledger": 1},'
                f" not {self.concurrency!r}"
            )
        priorities = options.get("priorities") or _BROKERS.get(scheme, {})
        table = _PRIORITIES.get(priorities) if isinstance(priorities, str) else priorities
        if not isinstance(table, Mapping) or any(p not in range(10) for p in table.values()):
            raise self.error(
                'priorities must be "redis", "rabbitmq", or a dict that maps each priority to one'
                f" from 0 to 9, not {priorities!r}"
            )
        self._priorities: Mapping[Any, int] = table

    def priority(self, value: object) -> int | None:
        """Returns the mesh's priority for Celery's, or None for the default."""
        number = int(value) if isinstance(value, str) and value.isdigit() else value or 0
        if number in self._priorities:
            return self._priorities[number]
        if not number:
            return None
        if self._priorities:
            raise self.error(
                f"the priority {value!r} is not one of {', '.join(map(str, self._priorities))}. Set"
                ' "priorities" to a dict that maps each of yours to one from 0 to 9'
            )
        raise self.error(
            f"a task has the priority {value!r}, but broker_url does not show whether that is high or"
            ' low. Set "priorities" to "redis" (0 is the highest) or "rabbitmq" (0 is the lowest)'
        )

    def requires(self, queue: str) -> dict[str, list[str]] | None:
        """Returns the tags of a queue, or None if the task's registered tags should apply."""
        return self.tags.get(queue, {}) if self.tags else None

    def placement(self, message: _messages.Message) -> object:
        """Returns a value that is equal for messages that one run can deliver."""
        return self.priority(message.properties.get("priority")), message.queue

    def job(self, message: _messages.Message) -> Job:
        return Job(
            *_messages.workflow_name(message.headers["task"]),
            _messages.pack(message),
            priority=self.priority(message.properties.get("priority")),
            requires=self.requires(message.queue),
            at=max(math.ceil(start_time(message) * 1000), 0),
            labels={
                _messages.ID_LABEL: _messages.label(message.headers["id"]),
                "queue": _messages.label(message.queue),
            },
        )


def start_time(message: _messages.Message) -> float:
    """Returns the eta as a Unix time, or 0."""
    if not (eta := message.headers.get("eta")):
        return 0
    start = datetime.fromisoformat(eta.replace("Z", "+00:00"))
    return start.replace(tzinfo=start.tzinfo or timezone.utc).timestamp()
