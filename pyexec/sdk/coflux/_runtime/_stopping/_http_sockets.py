"""Marks the sockets of HTTP clients.

When a lease expires, the supervisor takes any other connection for one that holds locks in a
database (supervisor/locks_linux.go). The mark is O_APPEND, which has no effect on a socket, and
which /proc shows even if this process is frozen.
"""

from __future__ import annotations

import sys

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

# For each module: a class, a method after which its instance has a socket, and where that is.
_CLIENTS: dict[str, tuple[str, str, Callable[[Any], Any]]] = {
    "httpcore._backends.sync": ("SyncStream", "__init__", lambda s: s.get_extra_info("socket")),
    "httpcore._backends.anyio": ("AnyIOStream", "__init__", lambda s: s.get_extra_info("socket")),
    "httpcore._backends.trio": ("TrioStream", "__init__", lambda s: s.get_extra_info("socket")),
    "aiohttp.client_proto": (
        "ResponseHandler",
        "connection_made",
        lambda handler: handler.transport.get_extra_info("socket"),
    ),
}


def mark(sock: Any) -> None:
    """Declares that a socket carries no database session."""
    if sys.platform == "linux":
        import fcntl
        import os

        fd = sock.fileno()
        if type(fd) is int:  # that of a mock would convert to 1
            fcntl.fcntl(fd, fcntl.F_SETFL, fcntl.fcntl(fd, fcntl.F_GETFL) | os.O_APPEND)


def _try_to_mark(find_socket: Callable[[], Any]) -> None:
    try:
        mark(find_socket())
    except Exception:  # it is closed or a stand-in, or the library has changed
        pass


class _MarkedAttribute:
    """HTTPConnection.sock, which urllib3 and others also assign, before the TLS handshake.

    Without __get__, it is read from the instance as usual.
    """

    def __set__(self, connection: Any, sock: Any) -> None:
        vars(connection)["sock"] = sock
        if sock is not None:
            _try_to_mark(lambda: sock)

    def __delete__(self, connection: Any) -> None:
        vars(connection).pop("sock", None)


def patch(name: str, module: Any) -> None:
    """Is called when one of _preload._HTTP_CLIENTS has been imported."""
    if name == "http.client":
        if hasattr(module, "HTTPConnection"):  # a project may have its own package "http"
            module.HTTPConnection.sock = _MarkedAttribute()
        return
    class_name, method_name, find_socket = _CLIENTS[name]
    cls = getattr(module, class_name, None)
    if cls is None or (method := getattr(cls, method_name, None)) is None:
        return
    import functools

    @functools.wraps(method)
    def marking(self: Any, *args: Any, **kwargs: Any) -> None:
        method(self, *args, **kwargs)
        _try_to_mark(lambda: find_socket(self))

    setattr(cls, method_name, marking)
