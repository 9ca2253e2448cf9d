"""Events outside of a run: queues in this process, for scripts and 'coflux fix'."""

from __future__ import annotations

import collections
import concurrent.futures
import sys
import threading
import time
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from coflux._base._generic import T_co
from coflux._events._waits import EventHandle
from coflux._handles import Handle
from coflux._local import _local
from coflux._options import milliseconds

if TYPE_CHECKING:
    from coflux._base._messages import Outcome
    from coflux._options import Duration

_POLL_INTERVAL = 0.005  # seconds
_HINT_DELAY = 2.0  # seconds

_lock = threading.Lock()
# Pending outcomes for future waits, by key.
_queues: dict[str, collections.deque[Outcome]] = {}
_idempotency_keys: set[tuple[str, str]] = set()


def send(key: str, value: object, idempotency_key: str | None) -> None:
    with _lock:
        if idempotency_key:
            if (key, idempotency_key) in _idempotency_keys:
                return
            _idempotency_keys.add((key, idempotency_key))
    add_outcome(key, {"status": "ok", "decoded": value})


def add_outcome(key: str, outcome: Outcome) -> None:
    """Queues an event or a timeout for the next wait."""
    with _lock:
        _queues.setdefault(key, collections.deque()).append(outcome)


class LocalEventHandle(EventHandle[T_co]):
    """A handle that only send_event() in this process can resolve."""

    _wait_started: float | None = None  # when the first wait began
    _hint_printed = False

    def _is_done(self) -> bool:
        with _lock:
            now = time.monotonic()
            self._wait_started = self._wait_started or now
            if self._outcome is not None:
                return True
            if queue := _queues.get(self.key):
                self._outcome = queue.popleft()
            elif (
                self._timeout_ms is not None and now >= self._wait_started + self._timeout_ms / 1000
            ):
                self._outcome = {"status": "timeout"}
            elif now >= self._wait_started + _HINT_DELAY and not self._hint_printed:
                self._hint_printed = True
                print(f"waiting for {self._explanation()}", file=sys.stderr)
            return self._outcome is not None

    def _explanation(self) -> str:
        return (
            f"the event {self.key!r}. Outside of a run, only coflux.send_event() in this process"
            " can send it: call that first, or run the workflow on a node"
        )

    async def _await_result(self) -> T_co:
        import asyncio

        while not self._is_done():
            await asyncio.sleep(_POLL_INTERVAL)
        return self._read()

    def _poll(self, timeout: Duration | None) -> bool:
        deadline = time.monotonic() + milliseconds("timeout", timeout) / 1000
        while not self._is_done() and time.monotonic() < deadline:
            time.sleep(_POLL_INTERVAL)
        return self._outcome is not None

    def _select(self, handles: Sequence[Handle[Any]], cancel_remaining: bool) -> int:
        for handle in handles:
            if isinstance(handle, _local.LocalExecution):
                handle.begin()
        while True:
            is_only_thread = (
                threading.active_count() == 1
            )  # checked first: a sender may be about to exit
            winner = next((i for i, handle in enumerate(handles) if _is_ready(handle)), None)
            if winner is not None:
                break
            if is_only_thread and all(
                getattr(handle, "_timeout_ms", 0) is None for handle in handles
            ):
                raise RuntimeError(f"nothing can send {self._explanation()}")
            time.sleep(_POLL_INTERVAL)
        if cancel_remaining:
            for handle in handles:
                handle.cancel()
        return winner


def _is_ready(handle: Handle[Any]) -> bool:
    if isinstance(handle, LocalEventHandle):
        return handle._is_done()
    if isinstance(handle, _local.LocalExecution):
        future: concurrent.futures.Future[Any] = handle.future
        return future.done()
    return True  # a recorded result, or an input that prompts the user when read
