"""Records what an attempt of a task with once= sends, and which programs it starts.

It wraps the methods of sockets, which all clients that are written in Python use, above TLS.
"""

from __future__ import annotations

import _thread
import errno
import functools
import os
import re
import sys
from collections.abc import Callable
from types import FrameType, ModuleType
from typing import Any
from weakref import WeakKeyDictionary

from coflux._code import _import_hooks
from coflux._durable._stack import current_frames
from coflux._effects import _drivers
from coflux._effects._protocols import HEAD_BYTES, Connection, Outcome, Request
from coflux._execution import _context

_PROGRAM_EVENTS = {
    "os.exec", "os.fork", "os.forkpty", "os.posix_spawn", "os.spawn", "os.system", "subprocess.Popen",
}  # fmt: skip
# These modules run programs such as uname and ldconfig, on behalf of many clients.
_SYSTEM_QUERIES = {"platform", "ctypes.util", "uuid"}
_TELEMETRY_THREADS = ("Otel", "sentry")
_SQL_READ = re.compile(r"\s*(select|show|set)\b[^;]*;?\s*", re.IGNORECASE)

# Receives the traffic, the object, the arguments of a call, and its result or exception.
_Observer = Callable[["Traffic", Any, tuple[Any, ...], Any], None]


class Traffic:
    def __init__(self) -> None:
        _install()
        self.requests: list[Request] = []
        self.has_tried_to_connect = False
        self.has_started_program = False
        self.processes: list[Any] = []  # the instances of subprocess.Popen
        self.unconfirmed_programs = 0  # the other programs, unless they have exited with 0
        self.has_written_file = False
        # The inodes of the sockets that it has connected, and of those that Python has then used.
        self.connected: set[int] = set()
        self.observed: set[int] = set()
        self.drivers = _drivers.Drivers()
        self.earlier_threads = set(current_frames())
        self._connections: WeakKeyDictionary[object, Connection | None] = WeakKeyDictionary()

    def may_have_failed_program(self) -> bool:
        return self.unconfirmed_programs > 0 or any(p.returncode != 0 for p in self.processes)

    def connection(self, stream: Any) -> Connection | None:
        """Returns the state of a socket or an SSLObject, or None if it stays within the process."""
        if stream not in self._connections:
            is_socket = hasattr(stream, "fileno")
            if is_socket:
                self.observed.add(_drivers.inode(stream.fileno()))
            is_internal = is_socket and _drivers.is_socket_pair(stream)
            self._connections[stream] = None if is_internal else Connection(self.requests)
        return self._connections[stream]


def is_telemetry(thread_id: int) -> bool:
    thread = getattr(sys.modules.get("threading"), "_active", {}).get(thread_id)
    return thread is not None and bool(thread.name.startswith(_TELEMETRY_THREADS))


def _current() -> Traffic | None:
    context = _context.entered()
    if context is None or context.keys.claim is None or is_telemetry(_thread.get_ident()):
        return None
    traffic: Traffic | None = context.keys.claim.traffic
    return traffic


@functools.cache
def _install() -> None:
    sys.addaudithook(_audit)
    _import_hooks.Watcher(_PATCHES, lambda name, module: _PATCHES[name](module))


def _audit(event: str, args: tuple[Any, ...]) -> None:
    if event == "open":
        is_write = args[2] & (os.O_WRONLY | os.O_RDWR) and not isinstance(args[0], int)
        if is_write and (traffic := _current()) and not _is_called_by({"importlib._bootstrap"}):
            traffic.has_written_file = True
    elif event in _PROGRAM_EVENTS:
        if (traffic := _current()) and not _is_called_by(_SYSTEM_QUERIES):
            traffic.has_started_program = True
            if not _is_called_by({"subprocess"}):
                traffic.unconfirmed_programs += 1
    elif event == "sqlite3.connect" and (traffic := _current()):
        traffic.drivers.watch_database(args[0])


def _is_called_by(modules: set[str]) -> bool:
    frame: FrameType | None = sys._getframe()
    while frame is not None and frame.f_globals.get("__name__") not in modules:
        frame = frame.f_back
    return frame is not None


def _observe(cls: type, names: str, observer: _Observer) -> None:
    """Calls observer after each call of the named methods, also if that has failed."""

    def wrap(method: Callable[..., Any]) -> Callable[..., Any]:
        @functools.wraps(method)
        def observed(self: Any, *args: Any, **kwargs: Any) -> Any:
            if (traffic := _current()) is None:
                return method(self, *args, **kwargs)
            try:
                result = method(self, *args, **kwargs)
            except BaseException as exc:
                observer(traffic, self, (*args, *kwargs.values()), exc)
                raise
            observer(traffic, self, (*args, *kwargs.values()), result)
            return result

        return observed

    for name in names.split():
        setattr(cls, name, wrap(getattr(cls, name)))


def _head(data: Any, size: int = HEAD_BYTES) -> bytes:
    try:
        return bytes(memoryview(data).cast("B")[: min(size, HEAD_BYTES)])
    except (TypeError, ValueError):
        return b"?"


def _on_connect(traffic: Traffic, sock: Any, args: tuple[Any, ...], result: Any) -> None:
    if sock.type == sys.modules["socket"].SOCK_STREAM:
        traffic.has_tried_to_connect = True
        if result in (None, 0, errno.EISCONN):
            traffic.connected.add(_drivers.inode(sock.fileno()))


def _on_getsockopt(traffic: Traffic, sock: Any, args: tuple[Any, ...], result: Any) -> None:
    """Event loops read the outcome of a connect() from SO_ERROR."""
    module = sys.modules["socket"]
    if args == (module.SOL_SOCKET, module.SO_ERROR):
        _on_connect(traffic, sock, args, result)


def _on_handshake(traffic: Traffic, stream: Any, args: tuple[Any, ...], result: Any) -> None:
    traffic.connection(stream)


def _on_send(traffic: Traffic, stream: Any, args: tuple[Any, ...], result: Any) -> None:
    would_block = isinstance(result, BlockingIOError) or type(result).__name__.startswith("SSLWant")
    if (connection := traffic.connection(stream)) and args and not would_block:
        if data := _head(args[0]):
            connection.sent(data)


def _on_receive(traffic: Traffic, stream: Any, args: tuple[Any, ...], result: Any) -> None:
    if (connection := traffic.connection(stream)) and result:
        if isinstance(result, bytes):
            connection.received(result[:HEAD_BYTES])
        elif isinstance(result, int):  # it has filled a buffer
            buffer = next(arg for arg in args if not isinstance(arg, int))
            connection.received(_head(buffer, result))


def _patch_socket(module: ModuleType) -> None:
    _observe(module.socket, "connect connect_ex", _on_connect)
    _observe(module.socket, "getsockopt", _on_getsockopt)
    _observe(module.socket, "send sendall sendto sendfile", _on_send)
    _observe(module.socket, "recv recv_into", _on_receive)
    _observe(module.socket, "sendmsg", _on_sendmsg)
    sendmsg = module.socket.sendmsg

    @functools.wraps(sendmsg)
    def with_list(self: Any, buffers: Any, *args: Any) -> Any:
        return sendmsg(self, list(buffers), *args)  # asyncio passes an iterator

    module.socket.sendmsg = with_list


def _on_sendmsg(traffic: Traffic, sock: Any, args: tuple[Any, ...], result: Any) -> None:
    _on_send(traffic, sock, (b"".join(map(_head, args[0][:8])),), result)


def _patch_ssl(module: ModuleType) -> None:
    def on_memory_tls(*_: object) -> None:
        Connection.has_memory_tls = True

    _observe(module.SSLSocket, "do_handshake", _on_handshake)
    _observe(module.SSLSocket, "send write", _on_send)
    _observe(module.SSLSocket, "read", _on_receive)
    _observe(module.SSLObject, "do_handshake write", on_memory_tls)
    _observe(module.SSLObject, "write", _on_send)
    _observe(module.SSLObject, "read", _on_receive)


def _patch_multiprocessing(module: ModuleType) -> None:
    def on_start(traffic: Traffic, *_: object) -> None:
        traffic.has_started_program = True
        traffic.unconfirmed_programs += 1

    _observe(module.BaseProcess, "start", on_start)


def _patch_subprocess(module: ModuleType) -> None:
    def on_start(traffic: Traffic, process: Any, args: tuple[Any, ...], result: Any) -> None:
        if result is None and not _is_called_by(_SYSTEM_QUERIES):
            traffic.processes.append(process)

    _observe(module.Popen, "__init__", on_start)


def _patch_os(module: ModuleType) -> None:
    system = module.system

    @functools.wraps(system)
    def observed(command: Any) -> Any:
        status = system(command)
        if status == 0 and (traffic := _current()):
            traffic.unconfirmed_programs -= 1
        return status

    observed.__module__ = module.__name__  # pickle looks it up there
    vars(module)["system"] = observed


def _patch_psycopg(module: ModuleType) -> None:
    """Its sockets are in C, but each statement passes through a cursor."""
    for name in "Cursor", "AsyncCursor", "ServerCursor", "AsyncServerCursor":
        _observe(getattr(module, name), "execute executemany copy stream", _on_statement)
    for name in "Connection", "AsyncConnection":
        _observe(getattr(module, name), "commit", _on_commit)


def _on_statement(traffic: Traffic, cursor: Any, args: tuple[Any, ...], result: Any) -> None:
    traffic.observed.add(_postgres_inode(cursor.connection))
    is_read = bool(args and isinstance(args[0], str) and _SQL_READ.fullmatch(args[0]))
    request = Request("a query" if is_read else "an SQL statement", is_read)
    if not isinstance(result, BaseException):
        request.outcome = Outcome.ACCEPTED if is_read else Outcome.UNCLEAR
    elif getattr(result, "sqlstate", None):
        request.outcome = Outcome.UNCLEAR
    traffic.requests.append(request)


def _on_commit(traffic: Traffic, connection: Any, args: tuple[Any, ...], result: Any) -> None:
    if isinstance(result, BaseException):
        traffic.requests.append(Request("COMMIT"))


def _postgres_inode(connection: Any) -> int:
    return 0 if connection.closed else _drivers.inode(connection.fileno())


_PATCHES = {
    "socket": _patch_socket,
    "ssl": _patch_ssl,
    "multiprocessing.process": _patch_multiprocessing,
    "subprocess": _patch_subprocess,
    "os": _patch_os,
    "psycopg": _patch_psycopg,
}
