"""The options that Django's backend and Celery's transport share, and the client they describe."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from coflux._client import _jobs
from coflux._definitions import _arguments
from coflux._execution import _context
from coflux._options import milliseconds

if TYPE_CHECKING:
    from coflux._client._client import Client
    from coflux._client._outbox import Sender

_CLIENT = ("address", "workspace", "project", "token")
NAMES = (*_CLIENT, "timeout", "queue_tags", "outbox", "relay_every")

# The frameworks create a backend or a transport for each thread, request or connection. These
# outlive them, so that the workspace and the nodes are looked up only once.
_clients: dict[str, Client] = {}
_senders: dict[str, Sender] = {}


class JobOptions:
    """location: the setting that holds the options. error_type: the framework's exception."""

    def __init__(
        self, location: str, options: Mapping[str, Any], error_type: type[Exception]
    ) -> None:
        self._location, self._error_type = location, error_type
        outbox = options.get("outbox", False)
        # The alias of the Django database that has the outbox.
        self.outbox: str | None = "default" if outbox is True else outbox or None
        try:
            timeout = milliseconds("timeout", options.get("timeout", 1 if outbox else 5)) / 1000
            self.relay_every = milliseconds("relay_every", options.get("relay_every", 10)) / 1000
            self.tags: dict[str, dict[str, list[str]]] = {
                queue: _arguments.parse("requires", tags)
                for queue, tags in options.get("queue_tags", {}).items()
            }
        except (TypeError, ValueError) as exc:
            raise self.error(str(exc)) from None
        if not timeout or self.relay_every < 1:
            raise self.error("timeout must be positive, and relay_every at least a second")
        self._client: dict[str, Any] = {name: options.get(name) for name in _CLIENT}
        self._client.update(timeout=timeout, patience=timeout)

    def error(self, problem: str) -> Exception:
        return self._error_type(f"{self._location}: {problem}")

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
            from coflux._client._outbox import Sender

            _senders.setdefault(key, Sender(self.client))
        return _senders[key]
