"""Counts the effects of a task with once= in cases that test_once_matrix.py does not combine."""

import contextlib
import re
import select
import socket
import subprocess
import threading
import time
from pathlib import Path

import pytest
from harness import Project, wait_for
from recipes import deploy

import coflux

SNS = b"<PublishResponse><PublishResult><MessageId>1</MessageId></PublishResult></PublishResponse>"


class Provider(threading.Thread):
    """Has a fault until the marker exists, which the task creates at the end of an attempt.

    After "crashes" and "redirects", it refuses connections.
    """

    def __init__(self, marker, fault, serve):
        super().__init__(daemon=True)
        self.marker = marker
        self.effects = 0
        self._fault = fault
        self._serve = serve
        self._reserved = self._bind(0)  # keeps the port while nothing listens
        self.port = self._reserved.getsockname()[1]
        self.url = f"http://127.0.0.1:{self.port}"
        self._listener = None if fault == "down" else self._listen()
        self._stopped = threading.Event()

    def _bind(self, port):
        sock = socket.socket()
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        sock.bind(("127.0.0.1", port))
        return sock

    def _listen(self):
        sock = self._bind(self.port)
        sock.listen()
        return sock

    def run(self):
        while not self._stopped.wait(0.01):
            if self._listener is None:
                self._listener = self._listen() if self.marker.exists() else None
            elif select.select([self._listener], [], [], 0)[0]:
                self._accept()

    def _accept(self):
        connection = self._listener.accept()[0]
        fault = "" if self.marker.exists() else self._fault
        if fault in ("crashes", "redirects"):
            self._listener.close()
            self._listener = None
        with connection, connection.makefile("rb") as lines, contextlib.suppress(ConnectionError):
            self._serve(self, connection, lines, fault)

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *error):
        self._stopped.set()
        self.join()
        for sock in filter(None, (self._listener, self._reserved)):
            sock.close()


def http(provider, connection, lines, fault):
    head = b"".join(iter(lines.readline, b"\r\n"))
    length = re.search(rb"(?i)content-length: (\d+)", head)
    body = lines.read(int(length[1]) if length else 0)
    provider.effects += head.startswith(b"POST") and fault != "429"
    while fault == "hangs" and not provider.marker.exists():
        time.sleep(0.01)
    if fault in ("crashes", "hangs"):
        return
    status = {"": "200 OK", "redirects": "303 Other\r\nLocation: /receipt"}.get(
        fault, f"{fault} No"
    )
    reply = b'{"id": "re_1", "object": "refund", "error": {}}'
    if b"Action=Publish" in body:
        reply = SNS
    headers = f"HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {len(reply)}\r\n\r\n"
    connection.sendall(headers.encode() + reply)


def smtp(provider, connection, lines, fault):
    connection.sendall(b"220 ready\r\n")
    for line in lines:
        command = line[:4].decode().upper()
        if command == "DATA":
            connection.sendall(b"354 continue\r\n")
            list(iter(lines.readline, b".\r\n"))
            command = "message"
            provider.effects += fault != "refuses message"
            if fault == "crashes":
                return
        reply = b"221 bye\r\n" if command == "QUIT" else b"250 ok\r\n"
        connection.sendall(b"451 later\r\n" if fault == f"refuses {command}" else reply)


def relay(path, command):
    """Returns a proxy for a Unix socket, whose fault is to lose the reply to a command."""

    def serve(provider, connection, lines, fault):
        with socket.socket(socket.AF_UNIX) as server:
            server.connect(path)
            is_applying = False
            while True:
                source = select.select([connection, server], [], [])[0][0]
                if not (data := source.recv(65536)):
                    return
                if source is server and is_applying:
                    provider.effects += 1
                    if fault:
                        return
                is_applying = source is connection and command in data
                (server if source is connection else connection).sendall(data)

    return serve


@pytest.fixture(scope="module")
def deployed(shared_mesh, tmp_path_factory):
    project = Project(tmp_path_factory.mktemp("clients"))
    project.write("once_clients.py", Path(__file__).with_name("once_clients.py").read_text())
    deploy(shared_mesh, project)


@pytest.fixture(scope="module")
def redis(tmp_path_factory):
    path = tmp_path_factory.mktemp("redis") / "socket"
    command = ["redis-server", "--port", "0", "--save", "", "--unixsocket", str(path)]
    with subprocess.Popen(command, cwd=path.parent, stdout=subprocess.DEVNULL) as server:
        wait_for(path.exists, "Redis to start")
        yield str(path)
        server.kill()


@pytest.fixture
def pay(mesh, deployed, tmp_path):
    """Returns a function that pays, and returns the number of effects and the run's error."""

    def pay(client, fault, serve=http):
        with Provider(tmp_path / "ended", fault, serve) as provider:
            call = client, str(provider.marker), [provider.url]
            try:
                coflux.Client().submit("once_clients/order", *call).result(timeout=300)
            except coflux.EffectUnknown as error:
                assert str(error).count("coflux failures resolve") == 1
                return provider.effects, str(error)
            return provider.effects, ""

    return pay


@pytest.mark.parametrize(
    "client, fault, reason",
    [
        ("by_urllib", "crashes", "got no response to its POST request to 127.0.0.1"),
        ("by_requests", "crashes", "got no response"),
        ("by_httpx", "crashes", "got no response"),
        ("by_aiohttp", "crashes", "got no response"),
        ("by_stripe", "crashes", "got no response"),
        ("by_boto3", "crashes", "got no response"),
        ("by_retry", "crashes", "got no response"),
        ("by_status_check", "crashes", "got no response"),
        ("by_thread", "crashes", "got no response"),
        ("by_requests", "redirects", "got the status 303"),
        ("by_urllib", "redirects", "got the status 303"),
        ("by_impatient_group", "hangs", "got no response"),
        ("by_curl", "crashes", "started a program"),
        ("by_curl_timeout", "hangs", "started a program"),
        ("by_pycurl", "crashes", "the native code of pycurl"),
        ("by_requests", "504", "got the status 504"),
        ("by_urllib", "502", "got the status 502"),
        ("by_httpx", "500", "got the status 500"),
    ],
)
def test_http_request_that_may_have_been_applied(pay, client, fault, reason):
    effects, error = pay(client, fault)
    assert effects == 1 and reason in error


@pytest.mark.parametrize("fault", ["down", "429"])
@pytest.mark.parametrize("client", ["retry", "thread", "task_group"])
def test_refusal_needs_no_operator(pay, client, fault):
    assert pay(f"by_{client}", fault) == (1, "")


def test_decline_after_an_outage(pay):
    with pytest.raises(coflux.EffectRefused):
        pay("by_expired_card", "down")


def test_proxy_that_cannot_open_a_tunnel(pay):
    def refuse(provider, connection, lines, fault):
        attempts.append(fault)
        http(provider, connection, lines, "502")

    attempts = []
    with pytest.raises(Exception, match="Tunnel connection failed"):
        pay("by_proxy", "502", refuse)
    assert len(attempts) == 3


@pytest.mark.parametrize(
    "fault, is_unknown",
    [
        ("crashes", True),
        ("refuses QUIT", True),
        ("down", False),
        ("refuses RCPT", False),
        ("refuses message", False),
    ],
)
def test_mail(pay, fault, is_unknown):
    effects, error = pay("by_smtplib", fault, smtp)
    assert (effects, bool(error)) == (1, is_unknown)


@pytest.mark.parametrize("fault", ["crashes", "down"])
def test_psycopg(pay, postgres, fault):
    effects, error = pay("by_psycopg", fault, relay(f"{postgres}/.s.PGSQL.5432", b"COMMIT"))
    assert (effects, bool(error)) == (1, fault == "crashes")


@pytest.mark.parametrize("fault", ["crashes", "down"])
def test_redis(pay, redis, fault):
    effects, error = pay("by_redis", fault, relay(redis, b"INCRBY"))
    assert (effects, bool(error)) == (1, fault == "crashes")
