"""Reads the requests of one connection, and their outcomes, from the bytes that it carries."""

from __future__ import annotations

import re
from enum import Enum

_REQUEST_LINE = re.compile(rb"([A-Z]+) (\S+ HTTP/1\.[01]\r\n|\S{8192})")
_HOST = re.compile(rb"\r\nhost: *([\w.:\[\]-]+)\r\n", re.IGNORECASE)
_INTERIM_RESPONSES = re.compile(rb"(HTTP/1\.[01] 10[023].*?\r\n\r\n)*", re.DOTALL)
_STATUS_LINE = re.compile(rb"HTTP/1\.[01] ([2-5]\d\d|101)")
# OAuth, AWS STS and the instance roles of EC2.
_TOKEN_REQUEST = re.compile(
    rb'((^|[&\n])grant_type=|"grant_type": ?")(client_credentials|refresh_token|password|urn)'
    rb"|(^|[&\n])(Action=AssumeRole|(?i:x-aws-ec2-metadata-token-ttl))"
)
_SMTP_GREETING = re.compile(rb"(ehlo|helo) \S+\r\n", re.IGNORECASE)
_SMTP_COMMAND = re.compile(rb"(ehlo|helo|mail|rcpt|data|rset|noop|quit)\b", re.IGNORECASE)
_TLS_RECORD = re.compile(rb"[\x14-\x17]\x03[\x00-\x04]")

READ_METHODS = ("GET", "HEAD", "OPTIONS")

# How much of the start of a message is examined.
HEAD_BYTES = 16384


class Outcome(Enum):
    LOST = "lost"  # it has no response yet, or only that of a gateway
    REFUSED = "refused"
    ACCEPTED = "accepted"
    UNCLEAR = "unclear"  # its response says neither


class Request:
    def __init__(self, name: str, is_read: bool = False) -> None:
        self.name = name  # without a path or a query, which may contain secrets
        self.is_read = is_read
        self.is_tunnel = False  # it only asks a proxy for a connection
        self.seems_login = False  # like is_read, this counts only along with the task's word
        self.outcome = Outcome.LOST
        self.status = 0

    def describe(self) -> str:
        """Returns what has happened, as a predicate of the task."""
        if self.status and self.outcome is Outcome.ACCEPTED:
            return f"failed after {self.name} had succeeded with the status {self.status}"
        if self.status:
            return f"got the status {self.status} for {self.name}"
        if self.outcome is Outcome.LOST:
            return f"got no response to {self.name}"
        return f"failed after it had sent {self.name}"


class Connection:
    """Understands HTTP/1 and SMTP. Data in any other protocol is a request that is never refused."""

    # Whether this process has used TLS on memory buffers, as asyncio does. The plain text then
    # passes through another Connection than the encrypted data.
    has_memory_tls = False

    def __init__(self, requests: list[Request]) -> None:
        self._requests = requests
        self._protocol = ""
        self._request: Request | None = None
        self._response = b""
        self._expects_mail = False

    def sent(self, data: bytes) -> None:
        if self._protocol in ("", "smtp") and self.has_memory_tls and _TLS_RECORD.match(data):
            self._protocol = "tls"
        elif not self._protocol and _REQUEST_LINE.match(data):
            self._protocol = "http"
        elif not self._protocol:
            self._protocol = "smtp" if _SMTP_GREETING.fullmatch(data) else "other"
        if self._protocol == "http":
            self._sent_http(data)
        elif self._protocol == "smtp":
            self._sent_smtp(data)
        elif self._protocol == "other":
            request = self._request or self._begin("data over a connection")
            request.outcome = Outcome.LOST

    def received(self, data: bytes) -> None:
        request = self._request
        if request is None or request.status or len(self._response) > HEAD_BYTES:
            return
        if self._protocol == "other":
            request.outcome = Outcome.UNCLEAR
            return
        self._response += data
        if self._protocol == "http":
            self._received_http(request)
        elif self._protocol == "smtp" and re.match(rb"[245]\d\d", self._response):
            request.status = int(self._response[:3])
            request.outcome = Outcome.ACCEPTED if request.status < 400 else Outcome.REFUSED

    def _begin(self, name: str, is_read: bool = False) -> Request:
        self._request = Request(name, is_read)
        self._response = b""
        self._requests.append(self._request)
        return self._request

    def _sent_http(self, data: bytes) -> None:
        request = self._request
        if line := _REQUEST_LINE.match(data):
            method = line[1].decode()
            host = _HOST.search(data)
            name = f"its {method} request" + (f" to {host[1].decode()}" if host else "")
            request = self._begin(name, method in READ_METHODS)
            request.is_tunnel = method == "CONNECT"
        elif request is None or request.outcome in (Outcome.ACCEPTED, Outcome.UNCLEAR):
            # A tunnel or a WebSocket.
            self._protocol = ""
            self._request = None
            self.sent(data)
            return
        if _TOKEN_REQUEST.search(data):
            request.seems_login = True

    def _received_http(self, request: Request) -> None:
        interim = _INTERIM_RESPONSES.match(self._response)
        line = _STATUS_LINE.match(self._response, interim.end() if interim else 0)
        if line is None:
            return
        request.status = status = int(line[1])
        # A proxy reports a lost response as 502, 503 or 504, and its own timeout also as 408.
        is_lost = status in (502, 504) or (status == 503 and not request.is_read)
        if 400 <= status < 500 and status != 408:
            request.outcome = Outcome.REFUSED
        elif 200 <= status < 300 or status == 304:
            request.outcome = Outcome.ACCEPTED
        elif not is_lost:
            request.outcome = Outcome.UNCLEAR

    def _sent_smtp(self, data: bytes) -> None:
        """Only the message itself has an effect."""
        is_message = self._expects_mail and not re.fullmatch(rb"(?i)(rset|quit)\r\n", data)
        if is_message or data[:5].upper() == b"BDAT ":
            self._begin("a mail")
            self._expects_mail = False
        elif _SMTP_COMMAND.match(data):
            self._expects_mail = data.upper().endswith(b"DATA\r\n")
