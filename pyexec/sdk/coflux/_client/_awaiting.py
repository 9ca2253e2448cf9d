"""Receives the outcome of a short run in the response to its submission.

The node sends the run's ID in the first line, and the outcome in a second one. That occupies the
connection, so a thread asks for it only if it has waited for its previous run.
"""

from __future__ import annotations

import http.client
import os
import threading
import time
from collections.abc import Callable
from typing import Any

from coflux._base import _json
from coflux._client._http import Connection

# See node/apitype/submit_await.go.
HEADER = "Coflux-Await"
CONTENT_TYPE = "application/x-ndjson"
TIMEOUT = 0.3  # seconds; a little above the node's

# A wait that begins more seconds than this after the submission finds the run already being polled.
MAX_WAIT_DELAY = 0.05


class Habit(threading.local):
    """Whether a thread waits for each run of a client before it submits the next one."""

    latest_run = ""
    submitted_at = 0.0
    has_waited = False

    def record_submission(self, run_id: str) -> None:
        self.latest_run = run_id
        self.submitted_at = time.monotonic()
        self.has_waited = False

    def record_wait(self, run_id: str) -> None:
        is_prompt = time.monotonic() - self.submitted_at < MAX_WAIT_DELAY
        self.has_waited = is_prompt and run_id == self.latest_run


class PendingOutcome:
    """The unread rest of a response. Only the first thread that asks for it gets it."""

    def __init__(self) -> None:
        self.is_reading = False
        self._pid = os.getpid()
        # It has at most one item. pop() is atomic, so it needs no lock that a fork could inherit.
        self._open: list[tuple[Connection, http.client.HTTPResponse, Callable[[], None]]] = []

    def start(
        self, connection: Connection, reply: http.client.HTTPResponse, keep: Callable[[], None]
    ) -> bytes:
        """Returns the first line, and takes over the connection. keep makes that idle again."""
        line = reply.readline()
        if not line.endswith(b"\n"):
            raise http.client.IncompleteRead(line)
        self.close()  # that of an earlier attempt
        self._open.append((connection, reply, keep))
        return line

    def read(self, timeout: float | None) -> dict[str, Any] | None:
        """Returns the run's status if it has finished, or None if the run has to be polled."""
        try:
            connection, reply, keep = self._open.pop()
        except IndexError:
            return None
        self.is_reading = True
        is_reusable = False
        try:
            if self._pid != os.getpid() or connection.sock is None:
                return None
            connection.sock.settimeout(TIMEOUT if timeout is None else min(timeout, TIMEOUT))
            status: dict[str, Any] | None = _json.loads(reply.read() or b"null")
            is_reusable = True
            return status
        except (OSError, ValueError, http.client.HTTPException):
            return None
        finally:
            self.is_reading = False
            if is_reusable:
                keep()
            else:
                reply.close()
                connection.close()

    def close(self) -> None:
        """Discards the response, unless a thread is reading it."""
        try:
            connection, reply, _ = self._open.pop()
        except IndexError:
            return
        reply.close()
        connection.close()

    __del__ = close
