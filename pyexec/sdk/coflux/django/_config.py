"""The OPTIONS of a backend in settings.TASKS, and the client that they describe."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from django.apps import apps
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured

from coflux import _context, _jobs
from coflux._options import milliseconds, tags
from coflux.django import _options

if TYPE_CHECKING:
    from coflux._client._client import Client
    from coflux._outbox import Sender

_CLIENT = ("address", "workspace", "project", "token")
_NAMES = (*_CLIENT, "timeout", "defaults", "queue_tags", "outbox", "relay_every")

# Django creates a backend for each thread and each async request. These outlive them, so that
# the workspace and the nodes are looked up only once.
_clients: dict[str, Client] = {}
_senders: dict[str, Sender] = {}


class Config:
    def __init__(self, alias: str, options: Mapping[str, Any]) -> None:
        self._location = f'TASKS["{alias}"]["OPTIONS"]'
        for name in options:
            if name not in _NAMES:
                raise self.error(f"unknown option {name!r}. Valid options are {', '.join(_NAMES)}")
        outbox = options.get("outbox", False)
        # The alias of the database that has the outbox.
        self.outbox: str | None = "default" if outbox is True else outbox or None
        if self.outbox is not None and self.outbox not in [*settings.DATABASES]:
            raise self.error(f"outbox must be True or an alias in DATABASES, not {outbox!r}")
        self.defaults: dict[str, Any] = dict(options.get("defaults", {}))
        try:
            _options.check(self.defaults)
            timeout = milliseconds("timeout", options.get("timeout", 1 if outbox else 5)) / 1000
            self.relay_every = milliseconds("relay_every", options.get("relay_every", 10)) / 1000
            self._tags = {name: tags(t) for name, t in options.get("queue_tags", {}).items()}
        except (TypeError, ValueError) as exc:
            raise self.error(str(exc)) from None
        if not timeout or self.relay_every < 1:
            raise self.error("timeout must be positive, and relay_every at least a second")
        self._client: dict[str, Any] = {name: options.get(name) for name in _CLIENT}
        self._client.update(timeout=timeout, patience=timeout)

    def error(self, problem: str) -> Exception:
        error: Exception = ImproperlyConfigured(f"{self._location}: {problem}")
        return error

    def require_outbox_app(self) -> None:
        if self.outbox is not None and not apps.is_installed("coflux.django"):
            raise self.error('outbox needs "coflux.django" in INSTALLED_APPS. Add it, and migrate')

    def queue_tags(self, queue: str) -> dict[str, list[str]]:
        """Returns the tags of the nodes that run a queue."""
        if queue in self._tags or queue == "default":
            return self._tags.get(queue, {})
        if not re.fullmatch(r"[A-Za-z0-9_-]{1,30}", queue):
            raise self.error(
                f"the queue {queue!r} cannot be a tag: use up to 30 letters, digits, _ and -, or"
                " add it to queue_tags"
            )
        return {"queue": [queue]}

    def client(self) -> Client:
        """Returns the client. In a run, it uses the run's workspace."""
        arguments = self._client
        if _context.active():
            arguments = {**arguments, "workspace": _jobs.current_workspace()}
        key = repr(arguments)
        if key not in _clients:
            from coflux._client._client import Client

            _clients.setdefault(key, Client(**arguments))
        return _clients[key]

    def sender(self) -> Sender:
        key = repr(self._client)
        if key not in _senders:
            from coflux._outbox import Sender

            _senders.setdefault(key, Sender(self.client))
        return _senders[key]
