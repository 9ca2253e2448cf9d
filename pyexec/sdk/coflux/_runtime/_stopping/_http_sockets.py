"""Marks the sockets whose first message is an HTTP request, whichever library has opened them.

When a lease expires, the supervisor takes any other connection for one that holds locks in a
database (supervisor/locks_linux.go). The mark is O_APPEND, which has no effect on a socket, and
which /proc shows even if this process is frozen.

Event loops encrypt in memory, and then send the result. The random start of the handshake shows
which socket carries the plain text of which SSLObject.
"""

from __future__ import annotations

import functools
import sys
import weakref

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from typing import Any

_VERSIONS = (b" HTTP/1.0", b" HTTP/1.1", b" HTTP/2.0")
_REQUEST_LINE_BYTES = 16384
_HELLO_BYTES = 64  # they include the 32 random bytes

_examined: weakref.WeakSet[Any] = weakref.WeakSet()  # the sockets and SSLObjects that have sent
# An SSLObject moves through these in order.
_buffers: weakref.WeakKeyDictionary[Any, Any] = weakref.WeakKeyDictionary()
_by_hello: weakref.WeakValueDictionary[bytes, Any] = weakref.WeakValueDictionary()
_carriers: weakref.WeakKeyDictionary[Any, weakref.ref[Any]] = weakref.WeakKeyDictionary()


def mark(sock: Any) -> None:
    """Declares that a socket carries no database session."""
    if sys.platform == "linux":
        import fcntl
        import os

        fd = sock.fileno()
        if type(fd) is int:  # that of a mock would convert to 1
            fcntl.fcntl(fd, fcntl.F_SETFL, fcntl.fcntl(fd, fcntl.F_GETFL) | os.O_APPEND)


def patch(name: str, module: Any) -> None:
    """Is called when socket or ssl has been imported. A project may have its own module "ssl"."""
    if name == "socket" and hasattr(module, "socket"):
        _examine_first(module.socket, "send")
        _examine_first(module.socket, "sendall")
        _examine_first_buffers(module.socket)
    elif name == "ssl" and hasattr(module, "SSLObject"):
        _examine_first(module.SSLSocket, "send")
        _examine_first(module.SSLSocket, "write")
        _examine_first(module.SSLObject, "write")
        _follow_handshakes(module)


def _examine(stream: Any, buffers: Iterable[Any]) -> None:
    """Receives the first data of a socket or an SSLObject."""
    try:
        head = b"".join(memoryview(part).cast("B")[:_REQUEST_LINE_BYTES] for part in buffers)
        if head:
            _examined.add(stream)
        if (tls := _by_hello.pop(head[:_HELLO_BYTES], None)) is not None:
            _carriers[tls] = weakref.ref(stream)
        line = head.partition(b"\r\n")[0]
        if line.endswith(_VERSIONS) and line.partition(b" ")[0].isalpha():
            mark(_carriers[stream]() if stream in _carriers else stream)
    except Exception:  # the data is invalid, or the socket is closed or unknown
        pass


def _examine_first(cls: type, name: str) -> None:
    send: Callable[..., Any] = getattr(cls, name)

    @functools.wraps(send)
    def examining(self: Any, *args: Any, **kwargs: Any) -> Any:
        if self not in _examined:
            _examine(self, args[:1])
        return send(self, *args, **kwargs)

    setattr(cls, name, examining)


def _examine_first_buffers(cls: Any) -> None:
    sendmsg = cls.sendmsg

    @functools.wraps(sendmsg)
    def examining(self: Any, buffers: Any, *args: Any) -> Any:
        if self not in _examined:
            buffers = list(buffers)  # asyncio passes an iterator
            _examine(self, buffers[:8])
        return sendmsg(self, buffers, *args)

    cls.sendmsg = examining


def _follow_handshakes(module: Any) -> None:
    wrap_bio = module.SSLContext.wrap_bio
    do_handshake = module.SSLObject.do_handshake

    @functools.wraps(wrap_bio)
    def remember_buffer(self: Any, incoming: Any, outgoing: Any, *args: Any, **kwargs: Any) -> Any:
        tls = wrap_bio(self, incoming, outgoing, *args, **kwargs)
        _buffers[tls] = outgoing
        return tls

    @functools.wraps(do_handshake)
    def remember_hello(self: Any) -> None:
        try:
            do_handshake(self)
        finally:  # it raises SSLWantReadError after it has written its hello
            if (buffer := _buffers.pop(self, None)) is not None and (hello := buffer.read()):
                buffer.write(hello)
                _by_hello[hello[:_HELLO_BYTES]] = self

    module.SSLContext.wrap_bio = remember_buffer
    module.SSLObject.do_handshake = remember_hello
