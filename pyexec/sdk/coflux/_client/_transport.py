"""The HTTP transport, with failover between the nodes of a mesh."""

from __future__ import annotations

import base64
import contextlib
import encodings.idna  # noqa: F401 (a fork during its import by the first request would deadlock)
import errno
import functools
import http.client
import ipaddress
import os
import socket
import threading
import time
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from coflux._base import _json
from coflux._client import (
    _awaiting,
    _compat,
    _credentials,
    _errors,
    _http,
    _outcome,
    _proxy_errors,
    _silence,
)
from coflux._client._keep_alive import IdleConnections
from coflux._client._per_process import PerProcess
from coflux._client._timeout import IdleTimeout
from coflux._execution import _trace_context
from coflux._version import API_VERSION

if TYPE_CHECKING:
    import ssl
    from email.message import Message

# Timeouts in seconds: for connecting; for a reply, on top of the long-poll time; and for a file,
# which the node may have to replicate or fetch.
CONNECT_TIMEOUT, REPLY_TIMEOUT, FILE_TIMEOUT = 5.0, 15.0, 75.0

# In seconds. The timeout for the first contact is short, so that a wrong URL is reported quickly.
FIRST_CONTACT_TIMEOUT, DISCOVERY_INTERVAL = 1.0, 60.0

# In seconds: how long a caller waits for discovery, which then continues in the background, and
# how long discovery keeps a silent node behind the others.
DISCOVERY_WAIT, AVOIDANCE_PERIOD = 0.25, 60.0

CHUNK_SIZE = 1 << 16  # bytes; small, because a socket's timeout applies to each write as a whole

# In bytes per second. A node is silent while it replicates an upload, which is not a lack of progress.
MIN_REPLICATION_RATE = 1 << 20

# A healthy node responds slowly to this path while another node hangs.
NODES_PATH = "/api/nodes"

# Statuses that trigger a failover: bad gateway, no quorum, timeout, disk full.
FAILOVER_STATUSES = (502, 503, 504, 507)


class Node(NamedTuple):
    """The URL of a node."""

    scheme: str
    host: str
    port: int
    path: str = ""  # the path prefix of a reverse proxy

    def __str__(self) -> str:
        return f"{self.scheme}://{f'[{self.host}]' if ':' in self.host else self.host}:{self.port}{self.path}"


class Refusal(_errors.ClientError):
    """An error response from the API. The code is stable; the message is not."""

    status: int
    unknown = False  # the request is a write, and this or an earlier attempt may be applied

    def __init__(self, status: int, document: Mapping[str, Any]) -> None:
        self.status = status
        self.code = str(document.get("error") or f"HTTP {status}")
        self.details = document.get("details")
        self.message, hint = document.get("message") or self.code, document.get("hint")
        super().__init__(f"{self.message}: {hint}" if hint else self.message)

    def __str__(self) -> str:
        # The hint is omitted, because a node's advice on retries is meant for HTTP clients.
        return _errors.annotate(self.message) if self.unknown else super().__str__()

    @property
    def expired_at(self) -> int | None:
        """The mesh's time in milliseconds, if it has refused a request id as expired."""
        if self.code == "expired" and isinstance(self.details, dict):
            return int(self.details["logTime"])
        return None

    def as_error(self, kind: type[Exception], message: str) -> _errors.ClientError:
        """Returns the exception for the user, which is an instance of a built-in class."""
        return _errors.error(kind, message, self.code, self.status, self.unknown)


class Call:
    """A request that another thread can abort."""

    on_silence: Callable[[], float] | None = None  # see _silence.Watch.check
    pending: _awaiting.PendingOutcome | None = None  # receives the rest of the response

    def __init__(self) -> None:
        self.aborted = False
        self.connected = False
        self.connection: http.client.HTTPConnection | None = None

    def abort(self) -> None:
        self.aborted = True
        # Read once, because the requesting thread clears it when it closes the connection.
        sock = self.connection.sock if self.connection is not None else None
        if sock is not None:
            try:
                # A TLS socket's own method would make the other thread read and write without TLS.
                socket.socket.shutdown(sock, socket.SHUT_RDWR)
            except OSError:
                pass  # already closed


class Binary:
    """A request body that consists of several buffers."""

    def __init__(self, parts: Iterable[bytes | bytearray | memoryview]) -> None:
        self.parts = [memoryview(part) for part in parts]

    def __len__(self) -> int:
        return sum(map(len, self.parts))


class Aborted(Exception):
    """Another thread aborted the call."""


class _WebPage(Exception):
    """A successful response is HTML. The arguments are its status, headers and body."""


def parse(address: str, secure: bool | None = None) -> Node:
    """Parses "name", "name:port" or "http://name:port". The default port is 7777, or 443 for https.

    With a path prefix, as in http://intranet/flows/, the default port is that of the scheme.
    """
    scheme, separator, rest = address.partition("://")
    if not separator:
        scheme, rest = "https" if secure else "http", address
    if rest.count(":") > 1 and "[" not in rest:
        rest = f"[{rest}]"
    try:
        parts = urllib.parse.urlsplit(f"//{rest}")
        host, port = parts.hostname, parts.port
    except ValueError:
        host, port = None, None
    if (
        scheme not in ("http", "https")
        or not host
        or parts.path.strip("/")
        and not separator
        or parts.query
        or parts.username
        or " " in address
    ):
        raise ValueError(
            f"{address!r} is not a valid node address: use http://NAME:PORT or NAME:PORT"
        )
    path = parts.path.rstrip("/")
    return Node(scheme, host, port or (443 if scheme == "https" else 80 if path else 7777), path)


def proxy_for(scheme: str, host: str, proxies: Mapping[str, str]) -> str | None:
    """Returns the proxy for a host, or None for a direct connection.

    proxies has the form of urllib.request.getproxies(). Loopback and private addresses, names
    without a dot and hosts in NO_PROXY bypass the proxy.
    """
    if _is_private(host) or urllib.request.proxy_bypass_environment(host, dict(proxies)):  # type: ignore[attr-defined]
        return None
    return proxies.get(scheme) or proxies.get("all")


@functools.lru_cache
def _is_private(host: str) -> bool:
    try:
        return not ipaddress.ip_address(host.partition("%")[0]).is_global
    except ValueError:
        return "." not in host or host.endswith(".localhost")


class Mesh:
    """Sends requests to the node that responded most recently, and fails over to the others."""

    def __init__(
        self,
        nodes: Iterable[Node],
        headers: Mapping[str, str],
        retry_timeout: float,
        fingerprint: bytes = b"",
        others: Iterable[Node] = (),
        timeout: float | None = None,
    ) -> None:
        self._configured = list(nodes)
        self._fingerprint = fingerprint  # the CA fingerprint from the token
        self._contexts: dict[Node, ssl.SSLContext] = {}
        self._pinned: ssl.SSLContext | None = None  # valid for all nodes of the mesh
        self._headers = {"Accept": "application/json", "Coflux-Joined-Keys": "parts", **headers}
        self._retry_timeout = retry_timeout
        self._timeout = timeout
        self.workspace_id = ""  # cached here, so that the copies of a client share it
        self.refuses_pickles = False  # a submission has shown that the token lacks the role
        self.no_batches_until = 0.0  # see _submissions.FALLBACK_PERIOD
        self.habit = _awaiting.Habit()
        self._lock = PerProcess(threading.Lock)
        self._idle = PerProcess(IdleConnections)
        self._nodes = [*self._configured, *others]
        self._discovered_at = 0.0  # time of the last node discovery
        self._reached = False
        self._liveness = _silence.Liveness(self._responds, self._avoid)
        self._avoided_until: dict[Node, float] = {}

    def request(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        file: str = "",
        output: str | memoryview = "",
        wait: float = 0,
        retry_timeout: float | None = None,
        call: Call | None = None,
        unknown: bool = False,
        on_unknown: Callable[[], None] = lambda: None,
        pending: _awaiting.PendingOutcome | None = None,
    ) -> Any:
        """Sends a request and returns the decoded reply.

        The request may be delivered more than once.

        body: sent as JSON, or unchanged if it is Binary.
        file: a file to send instead.
        output: a file, or memory of the right size, that receives the raw reply.
        wait: the long-poll time in seconds. Long polls are retried as long as any node responds,
            even without a quorum.
        retry_timeout: how long to retry, in seconds. Overrides the default, also for a long poll.
        call: identifies a background poll. The client's timeout applies to neither these nor long
            polls.
        unknown: the request repeats a write whose outcome is unknown.
        on_unknown: called for each failed attempt that may be applied, even if a retry succeeds.
        pending: receives the outcome of the run that the request submits.
        """
        data = body if body is None or isinstance(body, Binary) else _json.dumps(body)
        waits_for_quorum = wait and retry_timeout is None
        retry_timeout = self._retry_timeout if retry_timeout is None else retry_timeout
        last_response, backoff, refusal = time.monotonic(), 0.05, None
        required = _compat.required(method, path, None if data is body else body)
        is_write = _outcome.is_write(method, path)
        timeout = IdleTimeout(None if wait or call else self._timeout)
        failures: dict[Node, str] = {}
        nodes = self._nodes
        is_watched = len(nodes) > 1 and not output and _outcome.is_repeatable(method, path, body)
        # Nothing has been sent while connecting, so any request can try the other nodes first.
        connect_timeout = _silence.SILENCE if len(nodes) > 1 else CONNECT_TIMEOUT

        def send(node: Node, call: Call) -> _compat.Response:
            route = node, method, path
            send_once = functools.partial(
                self._send_once, *route, data, file, output, wait, call, timeout, connect_timeout
            )
            return _compat.send(send_once, required)

        def send_watched(node: Node, call: Call) -> tuple[Node, _compat.Response]:
            nonlocal unknown
            may_be_slow = wait or path == NODES_PATH or len(data or b"") > CHUNK_SIZE
            watch = _silence.Watch(
                self._liveness, node, self._nodes, call, None if may_be_slow else send
            )
            try:
                return watch.run(send)
            finally:
                if watch.copy is not None and is_write and _may_be_applied(watch.copy):
                    unknown = True
                    on_unknown()

        while True:
            was_hasty = False  # a node did not get the full time to accept a connection
            for node in nodes:
                if timeout.expired:
                    break
                attempt = call or Call()
                attempt.connected = False
                attempt.pending = pending
                try:
                    if is_watched:
                        node, (status, headers, reply) = send_watched(node, attempt)
                    else:
                        status, headers, reply = send(node, attempt)
                except _WebPage as page:
                    status, headers, reply = page.args
                except _compat.Unsupported as exc:
                    refusal = Refusal(409, exc.document(str(node)))
                    refusal.unknown = unknown
                    raise refusal from None
                except (OSError, http.client.HTTPException) as exc:
                    if attempt.aborted:
                        raise Aborted from None
                    local_path = file or (output if isinstance(output, str) else "")
                    if isinstance(exc, OSError) and _is_file_error(exc, local_path):
                        raise OSError(exc.errno, exc.strerror, local_path) from None
                    if is_write and attempt.connected:
                        unknown = True
                        on_unknown()
                    failures[node] = f"{node} ({_reason(exc)})"
                    if isinstance(exc, TimeoutError) and path != NODES_PATH:
                        self._avoid(node)
                    if isinstance(exc, TimeoutError) and not attempt.connected:
                        was_hasty = connect_timeout < CONNECT_TIMEOUT
                    continue
                self._reached = True
                self._liveness.record_reply(node)
                is_garbled = False
                if status < 300 and not _proxy_errors.is_web_page(headers):
                    self._prefer(node)
                    try:
                        return _json.loads(reply or b"null")
                    except ValueError:
                        is_garbled = True
                document = _parse_error_response(f"{node}{path}", status, headers, reply)
                if is_write and (is_garbled or _outcome.may_be_applied(status, document)):
                    unknown = True
                    on_unknown()
                refusal = Refusal(status, document)
                refusal.unknown = unknown
                if status == 421 and node not in self._configured:
                    # The node rejects the host name that its peers advertise for it.
                    continue
                if status not in FAILOVER_STATUSES:
                    self._prefer(node)
                    raise refusal
                if waits_for_quorum:
                    last_response = time.monotonic()
            nodes, connect_timeout = self._nodes, CONNECT_TIMEOUT
            if was_hasty and not timeout.expired:
                continue
            if timeout.expired or time.monotonic() - last_response > (
                retry_timeout if self._reached else min(FIRST_CONTACT_TIMEOUT, retry_timeout)
            ):
                hint = (
                    ""
                    if self._reached
                    else (
                        ": is a node running there? To use another node, set COFLUX_HOST or the"
                        " client's address"
                    )
                )
                if refusal:
                    refusal.unknown = unknown
                    raise refusal
                problem = (
                    f"no response within the timeout of {self._timeout:g} s"
                    if timeout.expired
                    else "no node of the mesh responds"
                )
                message = f"{problem}; tried {', '.join(failures.values())}{hint}"
                raise _errors.error(ConnectionError, message, "no_answer", unknown=unknown)
            time.sleep(timeout.limit(backoff))
            backoff = min(2 * backoff, 1.0)

    @property
    def url(self) -> str:
        """The URL of the node that responded most recently."""
        return str(self._nodes[0])

    def discover_nodes(self, wait: bool = True) -> None:
        """Fetches the list of nodes, unless that was done recently."""
        secure = any(node.scheme == "https" for node in self._configured)
        if (
            self._discovered_at
            and time.monotonic() - self._discovered_at < DISCOVERY_INTERVAL
            or secure
            and self._pinned is None
        ):
            return  # behind a TLS proxy, only the configured URL is safe
        self._discovered_at = time.monotonic()
        if thread := _silence.start_thread(lambda: self._fetch_nodes(secure)):
            thread.join(DISCOVERY_WAIT if wait else 0)

    def _fetch_nodes(self, secure: bool) -> None:
        try:
            node_list = self.request("GET", NODES_PATH, retry_timeout=0)["nodes"]
        except (OSError, Refusal):
            return  # keep the known nodes
        # A failover should not begin with another address of the same node.
        node_list.sort(key=lambda node: bool(node.get("self")))
        discovered = [
            parse(node["http"], secure)
            for node in node_list
            if node["http"] and node["state"] != "gone" and node["role"] != "other mesh"
        ]
        with self._lock.get():
            now = time.monotonic()
            others = sorted(
                [*discovered, *self._configured],
                key=lambda node: now < self._avoided_until.get(node, now),
            )
            self._nodes = list(dict.fromkeys([self._nodes[0], *others]))

    def _prefer(self, node: Node) -> None:
        if self._nodes[0] != node:
            with self._lock.get():
                self._nodes = [node, *(other for other in self._nodes if other != node)]

    def _avoid(self, node: Node) -> None:
        """Makes later requests try a silent node last."""
        with self._lock.get():
            self._avoided_until[node] = time.monotonic() + AVOIDANCE_PERIOD
            self._nodes = [*(other for other in self._nodes if other != node), node]

    def _responds(self, node: Node) -> bool:
        """Reports whether a node responds promptly, with any status. This needs no quorum."""
        route = node, "GET", "/healthz"
        timeout = IdleTimeout(_silence.SILENCE)
        try:
            with contextlib.suppress(_WebPage):
                self._send_once(
                    *route, None, "", "", 0, Call(), timeout, CONNECT_TIMEOUT, API_VERSION
                )
        except (OSError, http.client.HTTPException):
            return False
        return True

    def _context(self, node: Node, connect_timeout: float) -> ssl.SSLContext | None:
        """Returns the TLS context for a node, or None for plain HTTP."""
        if node.scheme != "https":
            return None
        if not self._fingerprint:
            return self._contexts.get(node) or self._contexts.setdefault(node, _system_context())
        if node not in self._contexts:
            if self._pinned is not None and node not in self._configured:
                return self._pinned

            def connect(
                path: str, context: ssl.SSLContext
            ) -> tuple[http.client.HTTPConnection, str, dict[str, str]]:
                headers: dict[str, str] = {}
                connection, target = _connection(node, path, headers, context)
                connection.timeout = connect_timeout
                return connection, target, headers

            tls_context, is_mesh_node = _credentials.context(self._fingerprint, connect)
            self._contexts[node] = tls_context
            if is_mesh_node:
                self._pinned = tls_context
        return self._contexts[node]

    def _new_connection(self, node: Node, connect_timeout: float) -> _http.Connection:
        headers: dict[str, str] = {}
        connection, prefix = _connection(node, "", headers, self._context(node, connect_timeout))
        connection.route, connection.timeout = (prefix, headers), connect_timeout
        return connection

    def _connect(self, node: Node, connection: _http.Connection) -> None:
        try:
            connection.connect()
        except ValueError:  # ssl.SSLCertVerificationError, without the slow import
            if not self._fingerprint:  # the system's certificates may have changed
                self._contexts.pop(node, None)
            raise

    def _send_once(
        self,
        node: Node,
        method: str,
        path: str,
        data: bytes | Binary | None,
        file: str,
        output: str | memoryview,
        wait: float,
        call: Call,
        timeout: IdleTimeout,
        connect_timeout: float,
        version: str,
    ) -> _compat.Response:
        # Only a successful write keeps its connection. Other requests may be aborted, or may be
        # repeated to reach another node through a load balancer.
        idle = self._idle.get() if _outcome.is_write(method, path) else None
        connection = (
            idle and idle.take(node) or self._new_connection(node, timeout.limit(connect_timeout))
        )
        prefix, headers = connection.route
        path, headers = prefix + path, {"X-API-Version": version, **self._headers, **headers}
        if trace := _trace_context.current():
            headers.update(_trace_context.headers(trace))
        is_binary = isinstance(data, Binary)
        if data is not None and not is_binary:
            headers["Content-Type"] = "application/json"
        if call.pending is not None:
            headers[_awaiting.HEADER] = "true"
        call.connection = connection
        is_reusable = is_taken_over = False
        try:
            if connection.sock is None:
                self._connect(node, connection)
            call.connected = True
            sock = connection.sock
            max_silence = wait + (FILE_TIMEOUT if file or output or is_binary else REPLY_TIMEOUT)
            sock.settimeout(send_timeout := timeout.limit(max_silence))
            if call.aborted:
                raise Aborted
            size = os.path.getsize(file) if file else len(data or b"")
            if file or size > CHUNK_SIZE or isinstance(data, Binary):
                headers["Content-Length"] = str(size)
                try:
                    connection.request(method, path, _chunks(file, data, timeout), headers)
                except OSError as exc:
                    # A node that refuses an upload responds and disconnects without reading it.
                    if isinstance(exc, TimeoutError) or _is_file_error(exc, file):
                        raise
            else:
                connection.request(method, path, data, headers)
            # Before a download, the node may have to fetch a file of any size from another node.
            extra = FILE_TIMEOUT if output else size / MIN_REPLICATION_RATE
            if (reply_timeout := timeout.limit(max_silence, extra)) != send_timeout:
                sock.settimeout(reply_timeout)
            timeout.start_transfer()
            connection.on_silence = call.on_silence
            reply = connection.getresponse()
            if reply.status < 300 and _proxy_errors.is_web_page(reply.headers):
                # It must not be taken for a download.
                raise _WebPage(reply.status, reply.headers, reply.read(CHUNK_SIZE))
            if call.pending and idle and reply.headers["Content-Type"] == _awaiting.CONTENT_TYPE:
                keep = functools.partial(idle.put, node, connection)
                content = call.pending.start(connection, reply, keep)
                is_taken_over = True
                return reply.status, reply.headers, content
            if not output or reply.status != 200:
                content = reply.read()
                is_reusable = reply.status < 300
                return reply.status, reply.headers, content
            timeout.record_progress()
            if not reply.isclosed():
                sock.settimeout(timeout.limit(max_silence))
            _receive(reply, output, timeout)
            if reply.length:  # only a full read() would detect this
                raise http.client.IncompleteRead(b"", reply.length)
            return reply.status, reply.headers, b""
        finally:
            if idle is not None and is_reusable:
                idle.put(node, connection)
            elif not is_taken_over:
                connection.close()


def _may_be_applied(copy: _silence.Copy) -> bool:
    """Reports whether a write may be applied although the reply to its copy does not say so."""
    if copy.response is None:
        return copy.call.connected
    status, headers, reply = copy.response
    document = _parse_error_response("", status, headers, reply)
    # After a success, the original may yet apply the items that a batch's reply has refused.
    return copy.has_succeeded or _outcome.may_be_applied(status, document)


def _system_context() -> ssl.SSLContext:
    """Returns the context for which http.client would load the trust store on each connection."""
    import ssl

    context: ssl.SSLContext = ssl._create_default_https_context()  # the hook of PEP 476
    context.set_alpn_protocols(["http/1.1"])
    return context


def _is_file_error(exc: OSError, path: str) -> bool:
    """Reports whether a transfer has failed because of the local file at path, if there is one."""
    disk_errors = (errno.ENOSPC, errno.EDQUOT, errno.EFBIG, errno.EIO)
    # The errno of an SSLError, which is a subclass, has a different meaning.
    return bool(path) and (
        exc.filename == path or type(exc) is OSError and exc.errno in disk_errors
    )


def _receive(
    reply: http.client.HTTPResponse, output: str | memoryview, timeout: IdleTimeout
) -> None:
    if isinstance(output, str):
        with open(output, "wb") as target:
            while chunk := reply.read(CHUNK_SIZE):
                target.write(chunk)
                timeout.record_progress()
        return
    while output:
        if not (count := reply.readinto(output[: 16 * CHUNK_SIZE])):
            raise http.client.IncompleteRead(b"", len(output))
        output = output[count:]
        timeout.record_progress()


def _chunks(
    file: str, data: bytes | Binary | None, timeout: IdleTimeout
) -> Iterator[bytes | memoryview]:
    """Yields the content of a file or data, and records each chunk as progress once it is sent."""
    timeout.start_transfer()
    if file:
        with open(file, "rb") as content:
            while chunk := content.read(CHUNK_SIZE):
                yield chunk
                timeout.record_progress()
    elif data:
        for part in data.parts if isinstance(data, Binary) else [memoryview(data)]:
            for start in range(0, len(part), CHUNK_SIZE):
                yield part[start : start + CHUNK_SIZE]
                timeout.record_progress()


def _connection(
    node: Node, path: str, headers: dict[str, str], context: ssl.SSLContext | None = None
) -> tuple[_http.Connection, str]:
    """Returns an unopened connection and the request target."""
    connection_class = _http.extend(http.client.HTTPConnection)
    if node.scheme == "https":
        connection_class = functools.partial(
            _http.extend(http.client.HTTPSConnection), context=context
        )
    # Reading the environment would be a tenth of the CPU time of a request.
    proxies = {} if _is_private(node.host) else urllib.request.getproxies()
    proxy = proxy_for(node.scheme, node.host, proxies)
    if proxy is None:
        if node.host.endswith(".localhost"):  # not every system resolves these
            headers["Host"] = f"{node.host}:{node.port}"
            return connection_class(
                "localhost", node.port, timeout=CONNECT_TIMEOUT
            ), node.path + path
        return connection_class(node.host, node.port, timeout=CONNECT_TIMEOUT), node.path + path
    proxy_url = urllib.parse.urlsplit(proxy if "://" in proxy else f"http://{proxy}")
    proxy_headers = {}
    if proxy_url.username:
        user = f"{urllib.parse.unquote(proxy_url.username)}:{urllib.parse.unquote(proxy_url.password or '')}"
        proxy_headers["Proxy-Authorization"] = f"Basic {base64.b64encode(user.encode()).decode()}"
    connection = connection_class(
        proxy_url.hostname or "", proxy_url.port or 80, timeout=CONNECT_TIMEOUT
    )
    if node.scheme == "https":
        connection.set_tunnel(node.host, node.port, proxy_headers)
        return connection, node.path + path
    headers.update(proxy_headers, Host=f"{node.host}:{node.port}")
    return connection, f"{node}{path}"


def _reason(exc: Exception) -> str:
    if isinstance(exc, TimeoutError):
        return "timed out"
    if hasattr(exc, "verify_message"):
        return (
            "its certificate is neither issued by the token's mesh nor trusted by this machine:"
            f" {exc.verify_message}"
        )
    return getattr(exc, "strerror", None) or str(exc) or type(exc).__name__


def _parse_error_response(url: str, status: int, headers: Message, reply: bytes) -> dict[str, Any]:
    """Parses an error response, which may come from a proxy and not be JSON."""
    try:
        document = _json.loads(reply)
    except ValueError:
        document = None
    if isinstance(document, dict):
        return document
    return {"message": _proxy_errors.describe(url, status, headers, reply)}
