"""Carries out the remote control commands that are meant for Celery's workers."""

from __future__ import annotations

import contextvars
from typing import Any

import kombu
from kombu.exceptions import OperationalError
from kombu.matcher import match

from coflux._execution import _context
from coflux.celery import _inspection, _messages
from coflux.celery._errors import refuse
from coflux.celery._options import Options

_MAX_REVOKED = 20  # query.MaxRevokedTasks

# Celery publishes a command on one connection, and then collects its replies on another.
_replies: contextvars.ContextVar[tuple[Reply, ...]] = contextvars.ContextVar(
    "coflux_celery_replies", default=()
)


class Reply(kombu.Message):  # type: ignore[misc]
    """A message that never leaves its process, and so is not serialized."""

    def decode(self) -> Any:
        return self.body


def take_replies() -> list[Reply]:
    """Returns the replies to this thread's latest command."""
    replies = list(_replies.get())
    _replies.set(())
    return replies


def run(options: Options, apps: list[Any], command: dict[str, Any]) -> None:
    try:
        if (method := command["method"]) == "revoke":
            _revoke(options, command)
        elif method not in _inspection.COMMANDS:
            refuse(f"the remote control command {method!r}", "the web UI or the CLI")
        elif command.get("reply_to"):
            _inspect(_inspection.Inspection(options, apps), command)
    except ConnectionError as exc:  # Kombu would retry a command forever
        raise OperationalError(str(exc)) from exc


def _inspect(inspection: _inspection.Inspection, command: dict[str, Any]) -> None:
    by_node = getattr(inspection, command["method"])(**command["arguments"])
    replies = (
        Reply({hostname: reply}, headers={"ticket": command["ticket"]})
        for node, reply in by_node.items()
        if _is_addressed(hostname := f"celery@{node}", command)
    )
    _replies.set(tuple(replies))


def _is_addressed(hostname: str, command: dict[str, Any]) -> bool:
    if destination := command.get("destination"):
        return hostname in destination
    pattern, matcher = command.get("pattern"), command.get("matcher")
    return not (pattern and matcher) or bool(match(hostname, pattern, matcher))


def _revoke(options: Options, command: dict[str, Any]) -> None:
    arguments = command["arguments"]
    if command.get("reply_to") or command.get("destination") or command.get("pattern"):
        refuse("revoke() with reply=, wait=, destination= or pattern=", "revoke() without it")
    if (terminate := bool(arguments.get("terminate"))) and (signal := arguments.get("signal")):
        if str(signal).upper().removeprefix("SIG") not in ("TERM", "KILL", "15", "9"):
            refuse(f"revoke(signal={signal!r})", "revoke(terminate=True)")
    given = arguments["task_id"]
    ids = [*map(_messages.label, given if isinstance(given, (list, tuple, set)) else [given])]
    for start in range(0, len(ids), _MAX_REVOKED):
        chunk = ids[start : start + _MAX_REVOKED]
        if _context.active():
            _context.execution().link.request(
                "revoke_tasks", {"ids": chunk, "terminate": terminate}
            )
        else:
            client = options.client()
            body = {"workspaceId": client._find_workspace(), "taskIds": chunk}
            client._request("POST", "/api/revoke_tasks", {**body, "terminate": terminate})
