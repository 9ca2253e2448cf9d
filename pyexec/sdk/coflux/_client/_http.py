"""Subclasses of http.client's classes that need less CPU time for a small request.

Requests still pass through the methods that tracing libraries patch. Proxies, TLS and the reading
of bodies are inherited.
"""

from __future__ import annotations

import functools
import http.client
import re
import socket
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from coflux._client import _silence

_MAX_LINE, _MAX_HEADERS = 65536, 100  # as in http.client

_STATUS = re.compile(rb"HTTP/1\.(\d) +([1-9]\d\d)\b(.*)\n")


class Headers(http.client.HTTPMessage):
    """The headers of a response, with an index. They must not be changed."""

    def __init__(self, pairs: list[tuple[str, str]]) -> None:
        super().__init__()
        self._headers = pairs
        self.by_name = {name.lower(): value for name, value in reversed(pairs)}

    def get(self, name: str, failobj: Any = None) -> Any:
        return self.by_name.get(name.lower(), failobj)


class Response(http.client.HTTPResponse):
    """A response that does not use the parser for email, and notices incomplete headers."""

    _method: str

    def await_first_byte(self, sock: socket.socket, on_silence: Callable[[], float]) -> None:
        """Waits within the socket's timeout. on_silence returns the seconds until its next call.

        It reads instead of polling the socket, because TLS also receives records without data.
        """
        timeout = sock.gettimeout() or 0.0
        deadline, interval = time.monotonic() + timeout, _silence.SILENCE
        while (remaining := deadline - time.monotonic()) > 0:
            sock.settimeout(min(interval, remaining))
            try:
                self.fp.peek(1)
            except TimeoutError:
                self.fp.close()  # a file is unusable after a timeout, unlike its socket
                self.fp = sock.makefile("rb")
            else:
                sock.settimeout(timeout)
                return
            if interval < remaining:
                interval = on_silence()
        raise TimeoutError

    def begin(self) -> None:
        self.status = 100
        while self.status < 200:  # skips interim responses
            self._read_status_line()
            headers = self._read_header_lines()
        self.headers = self.msg = headers
        get = headers.by_name.get
        self.chunked, self.chunk_left = get("transfer-encoding", "").lower() == "chunked", None
        length = get("content-length", "")
        self.length = int(length) if length.isdecimal() and not self.chunked else None
        if self.status in (204, 304) or self._method == "HEAD":
            self.length, self.chunked = 0, False
        self.will_close = (
            self.version == 10
            or "close" in get("connection", "").lower()
            or (self.length is None and not self.chunked)
        )

    def _read_status_line(self) -> None:
        if not (line := self.fp.readline(_MAX_LINE)):
            raise http.client.RemoteDisconnected("Remote end closed connection without response")
        if not (match := _STATUS.match(line)):
            raise http.client.BadStatusLine(line[:200].decode("latin-1"))
        self.version = 10 if match[1] == b"0" else 11
        self.code = self.status = int(match[2])
        self.reason = match[3].decode("latin-1").strip()

    def _read_header_lines(self) -> Headers:
        pairs: list[tuple[str, str]] = []
        readline = self.fp.readline
        for _ in range(_MAX_HEADERS):
            line = readline(_MAX_LINE).decode("latin-1")
            if line in ("\r\n", "\n"):
                return Headers(pairs)
            if line[-1:] != "\n":
                break
            name, _colon, value = line.partition(":")
            pairs.append((name, value.strip()))
        raise http.client.HTTPException("the headers of the response are incomplete or too long")


if TYPE_CHECKING:
    _Base = http.client.HTTPConnection
else:
    _Base = object


class Connection(_Base):
    """A mixin that sends headers and body in one write, so that the node wakes up only once."""

    route: tuple[str, dict[str, str]]  # the prefix of request targets, and headers for a proxy
    on_silence: Callable[[], float] | None = None  # for the next response
    _unsent_body = b""

    def response_class(self, sock: socket.socket, *args: Any, **options: Any) -> Response:  # type: ignore[override]
        response = Response(sock, *args, **options)
        on_silence, self.on_silence = self.on_silence, None
        if on_silence is not None:
            try:
                response.await_first_byte(sock, on_silence)
            except BaseException:
                response.close()
                raise
        return response

    def endheaders(self, message_body: Any = None, **options: Any) -> None:
        if type(message_body) is bytes and self.sock is not None:  # a tunnel is set up by then
            self._unsent_body, message_body = message_body, None
        super().endheaders(message_body, **options)

    def send(self, data: Any) -> None:
        if self._unsent_body:
            data, self._unsent_body = data + self._unsent_body, b""
        super().send(data)


@functools.lru_cache(8)
def extend(base: type) -> Callable[..., Connection]:
    """Adds the mixin to a connection class. Libraries for tests replace those at any time."""
    return type(base.__name__, (Connection, base), {})
