"""Records what an attempt of a task with once= sends, writes and starts.

It wraps the methods of sockets, which all clients that are written in Python use, above TLS.
"""

from __future__ import annotations

import errno
import functools
import re
import sys
from collections.abc import Callable, Iterable
from types import FrameType, ModuleType
from typing import Any
from weakref import WeakKeyDictionary

from coflux._base import _platform
from coflux._base._package import is_user_code
from coflux._code import _import_hooks
from coflux._durable._stack import current_frames
from coflux._effects import _files, _native, _postgres, _sockets, _written_bytes
from coflux._effects._protocols import HEAD_BYTES, Connection, Request
from coflux._execution import _context

_PROGRAM_EVENTS = {
    "os.exec", "os.fork", "os.forkpty", "os.posix_spawn", "os.spawn", "os.system", "subprocess.Popen",
}  # fmt: skip
_SOCKET_EVENTS = {"socket.bind", "socket.connect", "socket.sendmsg", "socket.sendto"}
_EVENTS = {*_PROGRAM_EVENTS, *_SOCKET_EVENTS, *_files.EVENTS, "import", "ctypes.dlopen"}

# These modules run programs such as uname and ldconfig, on behalf of many clients.
_SYSTEM_QUERIES = re.compile(r"platform|ctypes\.util|uuid")
_SUBPROCESS = re.compile(r"subprocess")
# What these modules write or send is a log. Other parts of their packages call the task's code.
_LOG_WRITERS = re.compile(
    r"logging(\.handlers)?|loguru\._(handler|file_sink)|sentry_sdk\.transport"
    r"|opentelemetry\.exporter\..*"
)

# Receives the traffic, the object, the arguments of a call, and its result or exception.
_Observer = Callable[["Traffic", Any, tuple[Any, ...], Any], None]


class Traffic:
    """announce is called before the first thing that could be an effect."""

    def __init__(
        self,
        directories: Iterable[str],
        is_running: Callable[[], bool],
        announce: Callable[[], None] | None,
    ) -> None:
        _install()
        self._announce = announce
        self.requests: list[Request] = []
        self.has_started_program = False
        self.processes: list[Any] = []  # the instances of subprocess.Popen
        self.unconfirmed_programs = 0  # the other programs, unless they have exited with 0
        self.has_subinterpreter = _has_subinterpreter()
        self.has_exit_handler = False
        self.has_raw_socket = False  # one whose class we cannot wrap, as those of gevent
        # The inodes of the sockets that it has tried to connect, has connected, and has used in Python.
        self.attempted: set[int] = set()
        self.connected: set[int] = set()
        self.observed: set[int] = set()
        self.inherited_sockets = _sockets.open_connections()
        self.earlier_threads = set(current_frames())
        self.files = _files.Files(directories)
        self.statements = _postgres.Statements(self.requests, self.observed, self.before_action)
        self.native = _native.NativeCode(is_running)
        self.written_bytes = _written_bytes.Meter()
        self._connections: WeakKeyDictionary[object, Connection | None] = WeakKeyDictionary()
        # No audit event precedes the actions of native code, or the use of what is already open.
        has_unseen_code = (
            self.has_subinterpreter or self.native.suspects or not self.native.can_tell
        )
        has_outputs = self.inherited_sockets or self.files.may_have_changed()
        if has_unseen_code or has_outputs or _platform.has_children():
            self.before_action()

    def before_action(self) -> None:
        # Another thread must not act before the message is written, so it sends one too.
        if (announce := self._announce) is not None:
            announce()
            self._announce = None

    def may_have_failed_program(self) -> bool:
        return self.unconfirmed_programs > 0 or any(p.returncode != 0 for p in self.processes)

    def connection(self, stream: Any) -> Connection | None:
        """Returns the state of a socket or an SSLObject, or None if it stays within the process."""
        if stream not in self._connections:
            is_socket = hasattr(stream, "fileno")
            if is_socket:
                self.observed.add(_sockets.inode(stream.fileno()))
            is_internal = is_socket and _sockets.is_socket_pair(stream)
            self._connections[stream] = None if is_internal else Connection(self.requests)
        return self._connections[stream]


def prepare() -> None:
    """Does the work that all attempts share. A fork server calls it."""
    _native.find_suspects()


def _current() -> Traffic | None:
    context = _context.entered()
    if context is None or context.keys.claim is None:
        return None
    traffic: Traffic | None = context.keys.claim.traffic
    return traffic


def _has_subinterpreter() -> bool:
    module = sys.modules.get("_interpreters")
    return module is not None and len(module.list_all()) > 1


@functools.cache
def _install() -> None:
    sys.addaudithook(_audit)
    _import_hooks.Watcher([*_PATCHES, *_EXPLAINED_WRITERS], _patch)


def _audit(event: str, args: tuple[Any, ...]) -> None:
    if event not in _EVENTS or not _files.is_change(event, args):
        return
    if (traffic := _current()) is None:
        return
    if event in _files.EVENTS:
        if not _written_bytes.is_explaining() and not _is_called_by(_LOG_WRITERS):
            traffic.files.on_event(event, args)
        if traffic.files.may_have_changed():
            traffic.before_action()
    elif event in _PROGRAM_EVENTS:
        if not _is_called_by(_SYSTEM_QUERIES):
            traffic.before_action()
            traffic.has_started_program = True
            if not _is_called_by(_SUBPROCESS):
                traffic.unconfirmed_programs += 1
    elif event in _SOCKET_EVENTS:
        traffic.before_action()
        if not isinstance(args[0], getattr(sys.modules.get("socket"), "socket", ())):
            traffic.has_raw_socket = True
    # An import has a path only if it loads native code.
    elif event == "ctypes.dlopen" or (args[1] and not _native.is_of_interpreter(args[1])):
        traffic.before_action()


def _is_called_by(modules: re.Pattern[str]) -> bool:
    frame: FrameType | None = sys._getframe()
    while frame is not None and not modules.fullmatch(str(frame.f_globals.get("__name__"))):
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
        traffic.attempted.add(_sockets.inode(sock.fileno()))
        if result in (None, 0, errno.EISCONN):
            traffic.connected.add(_sockets.inode(sock.fileno()))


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
        if (data := _head(args[0])) and not _is_called_by(_LOG_WRITERS):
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

    wait = module.Popen.wait

    @functools.wraps(wait)
    def observed_wait(*args: Any, **kwargs: Any) -> Any:
        if _current() is not None and _is_called_by(_SYSTEM_QUERIES):
            return _written_bytes.explain_child(wait, *args, **kwargs)
        return wait(*args, **kwargs)

    _observe(module.Popen, "__init__", on_start)
    module.Popen.wait = observed_wait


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


def _patch_interpreters(module: ModuleType) -> None:
    """Another interpreter has its own sockets and audit hooks."""
    create = module.create

    @functools.wraps(create)
    def observed(*args: Any, **kwargs: Any) -> Any:
        if traffic := _current():
            traffic.before_action()
            traffic.has_subinterpreter = True
        return create(*args, **kwargs)

    vars(module)["create"] = observed


def _patch_atexit(module: ModuleType) -> None:
    """Exit handlers run after the attempt has been judged."""
    register = module.register

    @functools.wraps(register)
    def observed(*args: Any, **kwargs: Any) -> Any:
        if (traffic := _current()) and is_user_code(sys._getframe(1).f_code.co_filename):
            traffic.has_exit_handler = True
        return register(*args, **kwargs)

    vars(module)["register"] = observed


def _patch_psycopg(module: ModuleType) -> None:
    def current_statements() -> _postgres.Statements | None:
        traffic = _current()
        return None if traffic is None else traffic.statements

    def on_connection(traffic: Traffic, connection: Any, _: object, result: Any) -> None:
        if result is None:
            traffic.statements.note_connection(connection)

    def on_pipeline(traffic: Traffic, cursor: Any, _: object, result: Any) -> None:
        if isinstance(result, BaseException):
            traffic.statements.note_error(cursor.connection)

    if _postgres.patch(module, current_statements):
        _observe(module.BaseConnection, "__init__", on_connection)
        _observe(module.Cursor, "executemany", on_pipeline)


def _patch_channel(module: ModuleType) -> None:
    module.Channel._write_all = _written_bytes.explained_by_length(module.Channel._write_all)


_PATCHES = {
    "socket": _patch_socket,
    "ssl": _patch_ssl,
    "multiprocessing.process": _patch_multiprocessing,
    "subprocess": _patch_subprocess,
    "os": _patch_os,
    "atexit": _patch_atexit,
    "_interpreters": _patch_interpreters,
    "psycopg": _patch_psycopg,
    "coflux._channel": _patch_channel,
}

# The functions that write logs, bytecode, a test of the temporary directory, or the encrypted form of
# what _on_send has seen. Each entry has the name of their class, or "".
_EXPLAINED_WRITERS = {
    "logging": ("Handler", "handle"),
    "loguru._handler": ("Handler", "emit"),
    "structlog._base": ("BoundLoggerBase", "_proxy_to_logger"),
    "_frozen_importlib_external": ("SourceFileLoader", "set_data"),
    "tempfile": ("", "_get_default_tempdir"),
    "ssl": ("SSLSocket", "do_handshake send write unwrap"),
}


def _patch(name: str, module: ModuleType) -> None:
    if name in _PATCHES:
        _PATCHES[name](module)
    class_name, functions = _EXPLAINED_WRITERS.get(name, ("", ""))
    owner = getattr(module, class_name, module)
    for function in functions.split():
        if hasattr(owner, function):
            setattr(owner, function, _written_bytes.explained(getattr(owner, function)))
