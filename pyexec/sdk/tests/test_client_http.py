"""The client's subclasses of http.client behave as their bases do."""

import contextlib
import http.client
import http.server
import io
import os
import shutil
import ssl
import subprocess
import tempfile
import threading
import unittest
from unittest import mock

import coflux as cf
from coflux._client import _http, _transport

OK = b"HTTP/1.1 200 OK\r\n"
SIZED = OK + b"Content-Length: 3\r\n\r\n[1]"
CHUNKED = OK + b"Transfer-Encoding: Chunked\r\n\r\n1\r\n[\r\n2;x=y\r\n1]\r\n0\r\n\r\n"


def read(kind, data, method="POST"):
    reply = kind(mock.Mock(makefile=lambda _: io.BytesIO(data)), method=method)
    reply.begin()
    status = reply.version, reply.status, reply.reason, reply.will_close
    return status, reply.getheaders(), reply.headers["a"], reply.getheader("A"), reply.read()


class ResponseTest(unittest.TestCase):
    def test_same_as_the_standard_library(self):
        for data in (
            SIZED + b"next",
            CHUNKED + b"next",
            CHUNKED.replace(OK, OK + b"Content-Length: 1\r\n"),
            SIZED.replace(b"\r", b""),
            SIZED.replace(b"1.1", b"1.0"),
            SIZED.replace(b" OK", b""),
            SIZED.replace(b"3", b"-3"),
            SIZED.replace(OK, OK + b"connection:Close\r\nA: \xe9:1\r\na: 2\r\nB:\r\n"),
            b"HTTP/1.1 100 Continue\r\nA: 1\r\n\r\n" + SIZED,
            b"HTTP/1.1 204 No Content\r\n\r\nnext",
            b"HTTP/1.1 502 Bad Gateway\r\n\r\nuntil the end",
        ):
            for method in ("POST", "HEAD"):
                with self.subTest(data=data, method=method):
                    usual = read(http.client.HTTPResponse, data, method)
                    self.assertEqual(read(_http.Response, data, method), usual)

    def test_incomplete_or_invalid(self):
        cut = [data[:end] for data in (SIZED, CHUNKED[:-4]) for end in range(len(data))]
        long = [OK + b"A: 1\r\n" * 200 + b"\r\n", OK + b"A: " + b"1" * 70000 + b"\r\n\r\n"]
        for data in (*cut, *long, b"SSH-2.0\r\n"):
            with self.subTest(data[:80]), self.assertRaises(http.client.HTTPException):
                read(_http.Response, data)


class Handler(http.server.BaseHTTPRequestHandler):
    """A proxy and the node behind it."""

    protocol_version = "HTTP/1.1"

    def do_CONNECT(self):
        self.server.seen.append((self.path, self.headers["Proxy-Authorization"], b""))
        self.wfile.write(OK + b"\r\n")
        with self.server.tls.wrap_socket(self.request, server_side=True) as secure:
            with contextlib.suppress(OSError):
                Handler(secure, self.client_address, self.server)
        self.close_connection = True

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.seen.append((self.path, self.headers["Proxy-Authorization"], body))
        self.server.peers.add(self.client_address)
        self.wfile.write(self.server.reply)
        self.close_connection = self.server.reply != CHUNKED


class ConnectionTest(unittest.TestCase):
    def setUp(self):
        self.server = server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        server.seen, server.peers, server.reply = [], set(), CHUNKED
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        self.address = f"127.0.0.1:{server.server_port}"
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)

    def post(self, url, *paths):
        mesh = _transport.Mesh([_transport.parse(url)], {}, 0)
        for path in paths:
            self.assertEqual(mesh.request("POST", path, {}), [1])

    def proxy(self):
        return mock.patch.object(_transport, "proxy_for", return_value=f"a:b@{self.address}")

    def test_kept_connection_to_a_proxy(self):
        url = f"http://{self.address}/flows"
        with self.proxy():
            self.post(url, "/a", "/b")
        self.assertEqual(self.server.seen, [(url + p, "Basic YTpi", b"{}") for p in ("/a", "/b")])
        self.assertEqual(len(self.server.peers), 1)

    @unittest.skipUnless(shutil.which("openssl"), "needs openssl")
    def test_tls_through_a_tunnel(self):
        directory, url = tempfile.mkdtemp(), f"https://{self.address}"
        self.addCleanup(shutil.rmtree, directory)
        command = (
            "openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out cert -subj /CN=node"
            " -addext subjectAltName=IP:127.0.0.1"
        )
        subprocess.run(command.split(), cwd=directory, check=True, capture_output=True)
        self.server.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.server.tls.load_cert_chain(f"{directory}/cert", f"{directory}/key")
        with (
            self.proxy(),
            mock.patch.dict(os.environ, SSL_CERT_FILE=f"{directory}/cert"),
            mock.patch(
                "ssl._create_default_https_context", wraps=ssl.create_default_context
            ) as new,
        ):
            self.post(url, "/a", "/a", "/api/await_runs")
        tunnel, write = (self.address, "Basic YTpi", b""), ("/a", None, b"{}")
        self.assertEqual(self.server.seen[:4], [tunnel, write, write, tunnel])
        self.assertEqual(new.call_count, 1)
        self.server.handle_error = lambda *_: None
        with self.proxy(), self.assertRaisesRegex(ConnectionError, "nor trusted by this machine"):
            self.post(url, "/a")

    def test_interrupted_reply_has_an_unknown_outcome(self):
        for self.server.reply in (b"", OK, SIZED[:-1], CHUNKED[:-8]):
            with self.subTest(self.server.reply), self.assertRaises(cf.OutcomeUnknown):
                self.post(self.address, "/a")

    def test_patched_methods_see_each_request_and_its_single_write(self):
        self.post(self.address, "/before")
        for name in ("request", "putrequest", "endheaders", "send", "getresponse"):
            base = http.client.HTTPConnection
            spy = mock.patch.object(base, name, autospec=True, side_effect=getattr(base, name))
            with self.subTest(name), spy as method:
                self.post(self.address, "/a", "/b")
                self.assertEqual(method.call_count, 2)
