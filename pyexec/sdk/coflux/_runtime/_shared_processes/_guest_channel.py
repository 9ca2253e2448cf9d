"""The channel of an execution that shares its process with others. See pyexec/guest.go."""

from __future__ import annotations

import io
import os
import threading
from collections.abc import Callable
from typing import Any, NoReturn

from coflux._channel import Channel, Disconnected

_BLOCKS = (
    "this wait would block the event loop, and with share_process every other call in it. To call a"
    " task, write `await task.submit(...)`. Run map() and other waits with `await"
    " asyncio.to_thread(...)`"
)
_STATE = (
    "State may have to wait for another run, which with share_process would block every call in the"
    " event loop. In a workflow, write `await asyncio.to_thread(state.get)`, and likewise for set()."
    " A task cannot use State: pass it the value"
)
_STREAMS = (
    "a function with share_process cannot use streams, except through its own yield: read them, or"
    " call stream(), in another task"
)
_SHARED_FILE = (
    "{} is in the working directory, which calls with share_process share, so another call could"
    " overwrite it. Use a directory from tempfile.mkdtemp(), and pass it as at= for assets"
)


class GuestChannel(Channel):
    """Receives messages through deliver() instead of a pipe, and tracks waiting threads.

    Once it is killed, every request and wait calls unwind().
    """

    loop_thread = 0  # the thread of the event loop, if the target has share_process
    killed = False
    closed = False  # the node will send no more messages

    def __init__(self, send: Callable[[bytes], None]) -> None:
        self._initialize(io.BytesIO(), -1)
        self._send_line = send
        self._changed = threading.Condition()  # used instead of Channel._state
        self.waiting: set[int] = set()  # the threads that are blocked until the next message
        self._long_waits: set[int] = set()  # the requests that may take any time, until awaited

    def share(self, loop_thread: int, working_dir: str, yields: bool) -> None:
        """Refuses from now on what a call with share_process must not do."""
        self.loop_thread, self._working_dir, self._yields = loop_thread, working_dir, yields

    def deliver(self, message: Any) -> None:
        """Handles a message from the node."""
        callbacks: list[Callable[[], None]] = []
        with self._changed:
            if "id" in message:
                self._replies[message["id"]] = message
                callbacks = self._callbacks.pop(message["id"], callbacks)
            elif self.on_notification is not None:
                self.on_notification(message["method"], message["params"])
            self._wake(callbacks)

    def end(self, *, killed: bool) -> None:
        """Aborts all waits: with unwind() if killed is set, otherwise as if the pipe had closed."""
        with self._changed:
            self.closed, self.killed = True, self.killed or killed
            pending, self._callbacks = self._callbacks, {}
            self._wake([callback for callbacks in pending.values() for callback in callbacks])

    def _wake(self, callbacks: list[Callable[[], None]]) -> None:
        self.waiting.clear()
        self._changed.notify_all()
        for callback in callbacks:
            callback()

    def raise_if_killed(self) -> None:
        if self.killed:
            self.unwind()

    def unwind(self) -> NoReturn:
        """Raises the exception that terminates the calling thread or coroutine."""
        raise NotImplementedError

    def request(self, method: str, params: dict[str, object]) -> int:
        self.raise_if_killed()
        self._check(method, params)
        if method == "state" and threading.get_ident() == self.loop_thread:
            raise RuntimeError(_STATE)
        path = self.loop_thread and (params.get("source_path") or params.get("target_path"))
        if isinstance(path, str) and _is_inside(path, self._working_dir):
            raise RuntimeError(_SHARED_FILE.format(os.path.basename(path)))
        number = super().request(method, params)
        if self.loop_thread and method == "select" and params.get("timeout_ms") != 0:
            self._long_waits.add(number)
        return number

    def notify(self, method: str, params: dict[str, Any]) -> None:
        self._check(method, params)
        super().notify(method, params)

    def _check(self, method: str, params: dict[str, Any]) -> None:
        if not self.loop_thread or method not in ("stream_register", "stream_subscribe"):
            return
        if not self._yields or params.get("position") != 0:
            raise RuntimeError(_STREAMS)

    def wait(self, request_id: int) -> object:
        if request_id in self._long_waits:
            self._long_waits.discard(request_id)
            if threading.get_ident() == self.loop_thread:
                raise RuntimeError(_BLOCKS)
        return super().wait(request_id)

    def read_until(self, done: Callable[[], bool]) -> None:
        with self._changed:
            while True:
                self.raise_if_killed()
                if done():
                    return
                if self.closed:
                    raise Disconnected
                self.waiting.add(threading.get_ident())
                self._changed.wait()

    def on_reply(self, number: int, callback: Callable[[], None]) -> None:
        self._long_waits.discard(number)
        with self._changed:
            if number not in self._replies and not self.closed:
                self._callbacks.setdefault(number, []).append(callback)
                return
        callback()

    def read_pending(self) -> None:
        self.raise_if_killed()

    def _write_all(self, data: bytes) -> None:
        if os.getpid() == self.pid:
            self._send_line(data)


def _is_inside(path: str, directory: str) -> bool:
    return os.path.realpath(path).startswith(os.path.join(os.path.realpath(directory), ""))
