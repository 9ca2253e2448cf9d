"""HTTP to any node of a mesh. If one does not answer, the next one is asked."""

from __future__ import annotations

import base64
import functools
import http.client
import ipaddress
import os
import shutil
import socket
import threading
import time
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterable, Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from coflux import _json
from coflux._client import _compat, _credentials

if TYPE_CHECKING:
    import ssl

# Seconds for a connection; for a reply, beyond the time that the node was asked to wait; and for a file, which the node may have to copy to
# other nodes or to fetch from them.
CONNECT_TIMEOUT, REPLY_TIMEOUT, FILE_TIMEOUT = 5.0, 15.0, 75.0

# Seconds for a first contact, because a wrong address should be reported soon, and until the mesh is asked for its nodes again.
FIRST_CONTACT_TIMEOUT, DISCOVERY_INTERVAL = 1.0, 60.0

# With these another node may do better: a gateway reaches no node, the node has no majority, it took too long, its disk is full.
FAILOVER_STATUSES = (502, 503, 504, 507)


class Node(NamedTuple):
    """Where a node is reached."""

    scheme: str
    host: str
    port: int
    path: str = ""  # below which a proxy has the mesh

    def __str__(self) -> str:
        return f"{self.scheme}://{f'[{self.host}]' if ':' in self.host else self.host}:{self.port}{self.path}"


class Refusal(Exception):
    """A node has said no. The text is a sentence; code is stable."""

    def __init__(self, status: int, document: Mapping[str, Any]) -> None:
        self.status = status
        self.code = str(document.get("error") or f"HTTP {status}")
        self.details = document.get("details")
        self.message, hint = document.get("message") or self.code, document.get("hint")
        super().__init__(f"{self.message}: {hint}" if hint else self.message)


class Call:
    """A request that another thread can end."""

    def __init__(self) -> None:
        self.ended = False
        self.connected = False
        self.connection: http.client.HTTPConnection | None = None

    def end(self) -> None:
        self.ended = True
        connection = self.connection
        if connection is not None and connection.sock is not None:
            try:
                connection.sock.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass  # it has ended by itself


class Aborted(Exception):
    """Another thread has ended the call."""


def parse(address: str, secure: bool | None = None) -> Node:
    """Reads "name", "name:port" or "http://name:port". The port is 7777 if none is given, and 443 for https.

    If a proxy has the mesh below a path, as in https://intranet/flows/, the port is that of a proxy.
    """
    scheme, found, rest = address.partition("://")
    if not found:
        scheme, rest = "https" if secure else "http", address
    if rest.count(":") > 1 and "[" not in rest:
        rest = f"[{rest}]"
    try:
        parts = urllib.parse.urlsplit(f"//{rest}")
        host, port = parts.hostname, parts.port
    except ValueError:
        host, port = None, None
    if scheme not in ("http", "https") or not host or parts.path.strip("/") and not found or parts.query or parts.username or " " in address:
        raise ValueError(f"{address!r} is not the address of a node: write http://NAME:PORT or NAME:PORT")
    path = parts.path.rstrip("/")
    return Node(scheme, host, port or (443 if scheme == "https" else 80 if path else 7777), path)


def proxy_for(scheme: str, host: str, proxies: Mapping[str, str]) -> str | None:
    """The proxy for a host; None if it is called directly.

    proxies has the form of urllib.request.getproxies(). Proxies lead out of the own network, so loopback and private addresses are called
    directly, and so are names without a dot and what NO_PROXY names.
    """
    try:
        inside = not ipaddress.ip_address(host.partition("%")[0]).is_global
    except ValueError:
        inside = "." not in host or host.endswith(".localhost")
    if inside or urllib.request.proxy_bypass_environment(host, dict(proxies)):  # type: ignore[attr-defined]
        return None
    return proxies.get(scheme) or proxies.get("all")


class Mesh:
    """Sends requests to the node that answered last, and to the others of the mesh when it does not answer."""

    def __init__(
        self, nodes: Iterable[Node], headers: Mapping[str, str], retry_timeout: float, mesh: bytes = b"", others: Iterable[Node] = ()
    ) -> None:
        self._given = list(nodes)
        self._mesh = mesh  # as the token names it (_client/_credentials.py)
        self._contexts: dict[Node, ssl.SSLContext] = {}
        self._pinned: ssl.SSLContext | None = None  # of all nodes of the mesh
        self._headers = {"Accept": "application/json", **headers}
        self._retry_timeout = retry_timeout
        self._lock = threading.Lock()
        self._nodes = [*self._given, *others]
        self._discovered_at = 0.0  # when the mesh was asked for its nodes
        self._reached = False

    def ask(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        file: str = "",
        to: str = "",
        wait: float = 0,
        retry_timeout: float | None = None,
        call: Call | None = None,
    ) -> Any:
        """The decoded reply. The same request may arrive several times.

        body: what is sent as JSON. file: a file to send instead. to: a file that takes the reply as it is. wait: for how many seconds the node
        may wait before it answers. Such a call goes on for as long as any node answers, if only that the mesh has no majority. patience: after
        how many seconds others end, if not after those of the mesh.
        """
        data = None if body is None else _json.dumps(body)
        retry_timeout = self._retry_timeout if retry_timeout is None else retry_timeout
        last_response, pause, refusal = time.monotonic(), 0.05, None
        required = _compat.required(method, path, body)
        undecided = False  # an attempt may have been executed, although it failed
        while True:
            failures = []
            for node in list(self._nodes):
                attempt = call or Call()
                send = functools.partial(self._once, node, method, path, data, file, to, wait, attempt)
                probe = functools.partial(self._probe, node, attempt)
                try:
                    status, _, reply = _compat.send(send, probe, path, required)
                except _compat.Unsupported as exc:
                    raise Refusal(409, exc.document(str(node), undecided and method != "GET")) from None
                except (OSError, http.client.HTTPException) as exc:
                    if attempt.ended:
                        raise Aborted from None
                    undecided = undecided or attempt.connected
                    failures.append(f"{node} ({_reason(exc)})")
                    continue
                self._reached = True
                if status < 300:
                    self._prefer(node)
                    return _json.loads(reply or b"null")
                refusal = Refusal(status, _document(reply))
                if status == 421 and node not in self._given:  # it does not go by the address that the others know
                    continue
                if status not in FAILOVER_STATUSES:
                    self._prefer(node)
                    raise refusal
                undecided = undecided or status in (502, 504) or refusal.code == "no_quorum"
                if wait:
                    last_response = time.monotonic()
            if time.monotonic() - last_response > (retry_timeout if self._reached else min(FIRST_CONTACT_TIMEOUT, retry_timeout)):
                hint = "" if self._reached else ": is a node running there? COFLUX_HOST or the client's address names another"
                raise refusal or ConnectionError(f"no node of the mesh answers; tried {', '.join(failures)}{hint}")
            time.sleep(pause)
            pause = min(2 * pause, 1.0)

    def discover_nodes(self) -> None:
        """Asks for the other nodes, unless that was done a short time ago."""
        secure = any(node.scheme == "https" for node in self._given)
        if self._discovered_at and time.monotonic() - self._discovered_at < DISCOVERY_INTERVAL or secure and self._pinned is None:
            return  # behind a proxy that encrypts, only the given address is safe
        self._discovered_at = time.monotonic()
        try:
            known = self.ask("GET", "/api/nodes", retry_timeout=0)["nodes"]
        except (OSError, Refusal):
            return  # those that are known have to do
        found = [parse(node["http"], secure) for node in known if node["http"] and node["state"] != "gone" and node["role"] != "other mesh"]
        with self._lock:
            self._nodes = list(dict.fromkeys([self._nodes[0], *found, *self._given]))

    def _prefer(self, node: Node) -> None:
        if self._nodes[0] != node:
            with self._lock:
                self._nodes = [node, *(other for other in self._nodes if other != node)]

    def _context(self, node: Node) -> ssl.SSLContext | None:
        """How to speak HTTPS with a node; None if the system alone says whom to trust."""
        if node.scheme != "https" or not self._mesh:
            return None
        if node not in self._contexts:
            if self._pinned is not None and node not in self._given:
                return self._pinned

            def connect(path: str, context: ssl.SSLContext) -> tuple[http.client.HTTPConnection, str, dict[str, str]]:
                headers: dict[str, str] = {}
                return *_connection(node, path, headers, context), headers

            made, belongs = _credentials.context(self._mesh, connect)
            self._contexts[node] = made
            if belongs:
                self._pinned = made
        return self._contexts[node]

    def _probe(self, node: Node, call: Call, path: str, version: str) -> _compat.Response:
        return self._once(node, "GET", path, None, "", "", 0, call, version)

    def _once(
        self, node: Node, method: str, path: str, data: bytes | None, file: str, to: str, wait: float, call: Call, version: str
    ) -> _compat.Response:
        headers = {"X-API-Version": version, **self._headers}
        if data is not None:
            headers["Content-Type"] = "application/json"
        connection, path = _connection(node, path, headers, self._context(node))
        call.connection = connection
        try:
            connection.connect()
            call.connected = True
            connection.sock.settimeout(wait + (FILE_TIMEOUT if file or to else REPLY_TIMEOUT))
            if call.ended:
                raise Aborted
            if file:
                with open(file, "rb") as content:
                    headers["Content-Length"] = str(os.path.getsize(file))
                    connection.request(method, path, content, headers)
            else:
                connection.request(method, path, data, headers)
            reply = connection.getresponse()
            if not to or reply.status != 200:
                return reply.status, reply.headers, reply.read()
            with open(to, "wb") as target:
                shutil.copyfileobj(reply, target, 1 << 20)
            if reply.length:  # which only a read of everything would tell
                raise http.client.IncompleteRead(b"", reply.length)
            return reply.status, reply.headers, b""
        finally:
            connection.close()


def _connection(
    node: Node, path: str, headers: dict[str, str], context: ssl.SSLContext | None = None
) -> tuple[http.client.HTTPConnection, str]:
    """A connection that is not open yet, and what to ask for on it."""
    kind: Callable[..., http.client.HTTPConnection] = http.client.HTTPConnection
    if node.scheme == "https":
        kind = functools.partial(http.client.HTTPSConnection, context=context)
    proxy = proxy_for(node.scheme, node.host, urllib.request.getproxies())
    if proxy is None:
        if node.host.endswith(".localhost"):  # not every system resolves these
            headers["Host"] = f"{node.host}:{node.port}"
            return kind("localhost", node.port, timeout=CONNECT_TIMEOUT), node.path + path
        return kind(node.host, node.port, timeout=CONNECT_TIMEOUT), node.path + path
    through = urllib.parse.urlsplit(proxy if "://" in proxy else f"http://{proxy}")
    allowed = {}
    if through.username:
        user = f"{urllib.parse.unquote(through.username)}:{urllib.parse.unquote(through.password or '')}"
        allowed["Proxy-Authorization"] = f"Basic {base64.b64encode(user.encode()).decode()}"
    connection = kind(through.hostname or "", through.port or 80, timeout=CONNECT_TIMEOUT)
    if node.scheme == "https":
        connection.set_tunnel(node.host, node.port, allowed)
        return connection, node.path + path
    headers.update(allowed, Host=f"{node.host}:{node.port}")
    return connection, f"{node}{path}"


def _reason(exc: Exception) -> str:
    if isinstance(exc, TimeoutError):
        return "no answer in time"
    if hasattr(exc, "verify_message"):
        return f"its certificate is neither that of the mesh which the token is for, nor one that this machine trusts: {exc.verify_message}"
    return getattr(exc, "strerror", None) or str(exc) or type(exc).__name__


def _document(reply: bytes) -> dict[str, Any]:
    """What a refusal says; a proxy may have answered with anything."""
    try:
        found = _json.loads(reply)
    except ValueError:
        found = None
    return found if isinstance(found, dict) else {"message": f"not an answer of a node: {reply[:200].decode(errors='replace')}"}
