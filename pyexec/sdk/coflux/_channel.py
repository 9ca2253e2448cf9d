"""The pipe to the engine. No other module touches it."""

from __future__ import annotations

import os
import sys
import time
from _thread import (  # threading would cost every process a millisecond
    RLock,
    allocate_lock,
    get_ident,
    start_new_thread,
)

from coflux._base import _json
from coflux._errors import CofluxError, Interrupted

TYPE_CHECKING = False

if TYPE_CHECKING:
    from _thread import LockType
    from collections.abc import Callable
    from typing import Any, BinaryIO, NoReturn

    from coflux._base._messages import Reply

# The last message to an execution that was cancelled or has timed out. A signal accompanies it.
_INTERRUPT = b'{"method":"interrupt","params":{}}\n'

_PIPE_BUF = 4096  # a write of up to this many bytes is atomic

_REENTERED = (
    "a signal handler cannot wait for the mesh while the function that it has interrupted is using"
    " it. Checkpoint.set() with an ordinary value needs no flush() before an exit. For anything"
    " else, set a flag in the handler, and act on it in the function"
)


class RequestFailed(CofluxError):
    """The engine rejected a request."""

    def __init__(self, code: str, message: str) -> None:
        super().__init__(f"{code}: {message}")
        self.code, self.message = code, message


class Disconnected(CofluxError, RuntimeError):
    """The engine has closed the pipe."""

    def __init__(self) -> None:
        super().__init__("Connection closed while waiting for response")


class Channel:
    """Sends whole lines and matches replies by id. It is thread-safe.

    A sender holds _write while it writes one line. A finalizer or signal handler may interrupt the
    write and send on the same thread; its lines are queued in _deferred. Of the threads that wait
    for replies, one reads and wakes the others after each line. _state guards their shared state.
    """

    # Set once the execution is unwinding. It is called in place of each request, with its method,
    # and in place of each wait, with "".
    refuse: Callable[[str], NoReturn] | None = None
    _interrupted = False  # _INTERRUPT has been read
    _is_paused = False
    writes = 0  # changes with every message

    def __init__(self, read_fd: int, write_fd: int) -> None:
        self._initialize(os.fdopen(read_fd, "rb", 65536), write_fd)

    def _initialize(self, lines: BinaryIO, write_fd: int) -> None:
        self._in = lines
        self._out = write_fd
        self._write = RLock()
        self._writing = 0  # the thread that is in the middle of a line
        self._deferred: list[bytes] = []
        self._state = allocate_lock()
        self._reading = 0  # the thread that reads
        self._waiters: list[LockType] = []
        self._replies: dict[Any, Reply] = {}
        # Called when a request's reply arrives.
        self._callbacks: dict[int, list[Callable[[], None]]] = {}
        self._has_reader_thread = False  # a background thread reads until no callbacks remain
        self._last_request_id = 0
        self._replies_received = 0  # number of replies received
        # Handles messages without an id.
        self.on_notification: Callable[[str, dict[str, Any]], None] | None = None
        self.pid = os.getpid()

    @classmethod
    def from_environment(cls) -> Channel:
        """Opens the descriptors in COFLUX_PROTOCOL_FD ("read,write"), or else stdin and stdout.

        In the second case, descriptor 1 is redirected to stderr so that output cannot corrupt the
        protocol.
        """
        fd_spec = os.environ.pop("COFLUX_PROTOCOL_FD", "")
        if fd_spec:
            read_fd, write_fd = (int(part) for part in fd_spec.split(","))
        else:
            read_fd, write_fd = os.dup(0), os.dup(1)
            os.dup2(2, 1)
            null = os.open(os.devnull, os.O_RDONLY)
            os.dup2(null, 0)
            os.close(null)
        os.set_inheritable(read_fd, False)
        os.set_inheritable(write_fd, False)
        return cls(read_fd, write_fd)

    def close(self) -> None:
        """Closes the read end. The caller owns the write end."""
        self._in.close()

    def send_raw(self, line: bytes) -> None:
        """Sends an encoded line without locking. Only for the first message."""
        self._write_all(line)

    def send_lines(self, lines: bytes) -> None:
        """Sends encoded lines."""
        with self._write:
            self._write_encoded(lines)

    def notify(self, method: str, params: dict[str, object]) -> None:
        self.send_lines(_json.dumps({"method": method, "params": params}) + b"\n")

    def request(self, method: str, params: dict[str, object]) -> int:
        """Sends a request and returns its id without waiting."""
        if self.refuse is not None:
            self.refuse(method)
        with self._write:
            if self._is_paused:
                raise RuntimeError(
                    "a thread cannot send tasks or use the mesh while its process runs no task."
                    " Wait for the thread before the task returns"
                )
            self._last_request_id += 1
            request_id = self._last_request_id
            line = _json.dumps({"id": request_id, "method": method, "params": params}) + b"\n"
            if "no_reply" in params:
                self._replies_received += 1
            self._write_encoded(line)
        return request_id

    @property
    def next_request(self) -> int:
        """The id of the next request."""
        return self._last_request_id + 1

    def is_idle(self) -> bool:
        """Reports whether every request has received its reply and no streams were used."""
        return self._replies_received == self._last_request_id and self.on_notification is None

    def pause(self, timeout: float) -> bool:
        """Refuses requests until resume(), because their threads would read the next job.

        It returns False, and does not pause, if the channel is not idle within timeout seconds.
        """
        deadline = time.monotonic() + timeout
        while True:
            with self._write:
                self._is_paused = self.is_idle()
            if self._is_paused or self.on_notification or time.monotonic() > deadline:
                return self._is_paused
            self.read_pending()
            time.sleep(0.001)

    def resume(self) -> None:
        self._is_paused = False

    def wait(self, request_id: int) -> object:
        """Returns the result of a request. Other replies that arrive meanwhile are buffered."""
        self.read_until(lambda: request_id in self._replies)
        reply = self._replies.pop(request_id)
        if reply.get("error"):
            raise RequestFailed(
                reply["error"].get("code", "error"), reply["error"].get("message", "")
            )
        return reply.get("result")

    def peek(self, request_id: int) -> Any:
        """Returns the result that wait() would return, or None if there is none yet."""
        reply = self._replies.get(request_id)
        return None if reply is None else reply.get("result")

    def on_reply(self, request_id: int, callback: Callable[[], None]) -> None:
        """Calls callback, on any thread, once wait(request_id) would not block.

        Event loops use this.
        """
        with self._state:
            has_reply = request_id in self._replies
            if not has_reply:
                self._callbacks.setdefault(request_id, []).append(callback)
            start_reader = not has_reply and not self._has_reader_thread
            self._has_reader_thread = self._has_reader_thread or start_reader
        if has_reply:
            callback()
        elif start_reader:
            start_new_thread(self._read_in_background, ())

    def _read_in_background(self) -> None:
        try:
            self.read_until(self._all_notified)
        except (RuntimeError, Interrupted):  # wait() raises the error for each request
            with self._state:
                self._has_reader_thread = False
                pending, self._callbacks = self._callbacks, {}
            for callbacks in pending.values():
                for callback in callbacks:
                    callback()

    def _all_notified(self) -> bool:
        self._has_reader_thread = bool(self._callbacks)
        return not self._has_reader_thread

    def read_until(self, done: Callable[[], bool]) -> None:
        """Reads messages, or sleeps while another thread reads, until done() is true.

        done() is called between messages.
        """
        while True:
            if self._interrupted or self.refuse is not None:
                self._refuse_wait()
            waiter = None
            with self._state:
                if done():
                    return
                if (thread := get_ident()) == self._reading or thread == self._writing:
                    raise RuntimeError(_REENTERED)
                if self._reading:
                    waiter = allocate_lock()
                    waiter.acquire()
                    self._waiters.append(waiter)
                else:
                    self._reading = thread
            if waiter is not None:
                waiter.acquire()
            elif not self._read() and not self._interrupted and self.refuse is None:
                raise Disconnected

    def _refuse_wait(self) -> NoReturn:
        """Raises once the signal has been handled, which must not interrupt the clean-up."""
        import _signal  # type: ignore[import-not-found]

        deadline = time.monotonic() + 1
        while self.refuse is None:
            if time.monotonic() > deadline and _signal.getsignal(_signal.SIGTERM):
                raise Interrupted  # the caller may be the user's handler, which delays ours
            time.sleep(0.005)
        self.refuse("")

    def read_pending(self) -> None:
        """Reads one message if one is available, without blocking."""
        if self._interrupted or self.refuse is not None:
            self._refuse_wait()
        with self._state:
            if self._reading or not _ready(self._in.fileno()):
                return
            self._reading = get_ident()
        self._read()

    def read_line(self) -> bytes:
        return self._in.readline()

    def command(self) -> dict[str, Any] | None:
        """Returns the next message, or None at EOF."""
        line = self._in.readline()
        return _json.loads(line) if line and line != _INTERRUPT else None

    def _read(self) -> bool:
        """Reads and dispatches one message. Returns False at EOF."""
        line = b""
        callbacks: list[Callable[[], None]] = []
        try:
            line = self._in.readline()
        finally:
            with self._state:
                self._reading = 0
                waiters, self._waiters = self._waiters, []
                if line == _INTERRUPT or self.refuse is not None:  # the line may be incomplete
                    self._interrupted, line = True, b""
                if line:
                    reply = _json.loads(line)
                    if "id" in reply:
                        self._replies_received += 1
                        self._replies[reply["id"]] = reply
                        callbacks = self._callbacks.pop(reply["id"], callbacks)
                    elif self.on_notification is not None:
                        self.on_notification(reply["method"], reply["params"])
                for waiter in waiters:
                    waiter.release()
            for callback in callbacks:
                callback()
        if line and "id" not in reply and self.on_notification is None:
            raise RuntimeError("Unexpected message while waiting for response")
        return bool(line)

    def drain(self) -> None:
        """Reads until the engine closes the pipe."""
        while True:
            try:
                self.wait(0)  # no request has this id
            except (RuntimeError, Interrupted):
                return

    def _write_encoded(self, line: bytes) -> None:
        self.writes += 1
        if self._writing:
            self._deferred.append(line)
            return
        if len(line) <= _PIPE_BUF and type(self) is Channel:
            self._write_all(line)
            return
        self._writing = get_ident()
        try:
            self._write_all(line)
            while self._deferred:
                self._write_all(self._deferred.pop(0))
        except OSError:
            raise
        except BaseException:  # from a signal handler, so the line may be incomplete
            deferred, self._deferred = self._deferred, []
            self._write_all(b"".join([b"\n", *deferred]))
            raise
        finally:
            self._writing = 0

    def _write_all(self, data: bytes) -> None:
        written = os.write(self._out, data)
        while written < len(data):
            written += os.write(self._out, data[written : written + 1048576])


def _ready(fd: int) -> bool:
    import select

    poll = select.poll()
    poll.register(fd, select.POLLIN)
    return bool(poll.poll(0))


def flush_real_streams() -> None:
    for stream in (sys.__stdout__, sys.__stderr__):
        if stream is not None:
            try:
                stream.flush()
            except (OSError, ValueError):
                pass
