"""Tests which failed attempts are known to have had no effect. See also web/test_once_*.py."""

import asyncio
import contextlib
import http.client
import http.server
import importlib.machinery
import logging
import os
import pickle
import platform
import posix
import shutil
import socket
import sqlite3
import subprocess
import sys
import tempfile
import threading
import unittest
import urllib.error
import urllib.request
from pathlib import Path
from unittest import mock

import coflux as cf
from coflux._effects import _doubt, _protocols, _traffic


class Handler(http.server.BaseHTTPRequestHandler):
    """Responds with the status in the path. 0 loses the response."""

    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.rfile.read(int(self.headers["Content-Length"] or 0))
        if status := int(self.path[1:]):
            self.send_response(status)
            self.send_header("Content-Length", "0")
            self.end_headers()
        else:
            self.close_connection = True

    do_POST = do_GET

    def log_message(self, *args):
        pass


def decline():
    raise ValueError("declined")


def bug():
    return {}["id"]


def time_out():
    raise TimeoutError


def refuse():
    raise cf.EffectRefused("declined")


def retry_after():
    raise cf.RetryAfter(1)


async def run_program(name):
    await (await asyncio.create_subprocess_exec(name)).wait()


class DoubtTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        threading.Thread(target=cls.server.serve_forever, args=(0.01,)).start()
        cls.addClassCleanup(cls.server.server_close)
        cls.addClassCleanup(cls.server.shutdown)
        cls.down = socket.socket()
        cls.down.bind(("127.0.0.1", 0))
        cls.addClassCleanup(cls.down.close)

    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.path = os.path.join(directory.name, "file")
        self.own = Path(directory.name, "own")
        self.own.mkdir()

    def request(self, text, body=b"x"):
        """Makes a request such as "POST 503" or "GET down"."""
        method, status = text.split()
        port = self.down.getsockname()[1] if status == "down" else self.server.server_port
        url = f"http://127.0.0.1:{port}/{status}"
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            opener.open(url, body if method == "POST" else None).close()
        except urllib.error.HTTPError as error:
            error.close()
            raise

    def explain(self, *steps, owns_process=False):
        """Runs functions and requests as one attempt, which handles all errors but the last."""
        traffic = _traffic.Traffic([self.own], lambda: False, None)
        thread = threading.current_thread()
        current = mock.patch.object(
            _traffic, "_current", lambda: traffic if threading.current_thread() is thread else None
        )
        failure = None
        # Other tests load native libraries, which test_native_code.py tries in their own processes.
        with current, mock.patch.object(traffic.native, "find_used", list):
            for step in steps:
                try:
                    failure = None
                    self.request(step) if isinstance(step, str) else step()
                except Exception as exc:
                    failure = exc
            self.assertIsNotNone(failure)
            return _doubt.Attempt(failure, traffic, __name__, owns_process).explain()

    def test_attempts_without_an_effect(self):
        def token():
            self.request("POST 200", b"grant_type=client_credentials")

        for steps in [
            [decline],
            [bug, decline],
            [platform.processor, decline],
            ["POST down"],
            ["POST 402", "POST 429", "POST down"],
            ["POST 404", bug],
            [token, "POST 429", retry_after],
            ["GET 503", retry_after],
            ["POST 200", retry_after],
            ["GET 200", "POST 429", retry_after],
            ["POST 500", retry_after],
            [lambda: subprocess.run(["echo", "429"], capture_output=True), retry_after],
            [lambda: os.system("true"), retry_after],
            [lambda: pickle.loads(pickle.dumps(os.system))("true"), retry_after],
            [lambda: asyncio.run(run_program("true")), retry_after],
            [lambda: subprocess.call(["false"]), refuse],
            ["POST 200", refuse],
            ["POST 0", "GET 404", refuse],
        ]:
            with self.subTest(steps):
                self.assertEqual(self.explain(*steps), "")

    def test_attempts_that_may_have_had_an_effect(self):
        def write():
            open(self.path, "w").close()

        def token():
            self.request("POST 200", b"grant_type=client_credentials")

        for *steps, reason in [
            [time_out, "reported a lost response"],
            ["POST 503", "status 503"],
            ["POST 503", retry_after, "status 503"],
            ["POST 503", refuse, "status 503"],
            ["POST 408", "status 408"],
            ["GET 503", "status 503"],
            ["GET 200", "POST 429", "status 200"],
            [token, "POST 429", "status 200"],
            ["POST 0", "no response to its POST request to 127.0.0.1"],
            ["GET 0", "no response to its GET"],
            ["POST 0", "POST down", "no response"],
            ["POST 0", decline, "no response"],
            ["POST 500", "status 500"],
            ["POST 504", "POST 503", "status 504"],
            ["POST 200", "POST 400", "status 200"],
            ["POST 200", decline, "status 200"],
            ["GET 200", bug, "status 200"],
            ["GET 200", "GET 404", "status 200"],
            ["GET 200", "GET down", "status 200"],
            ["POST 429", "GET 200", decline, "status 200"],
            ["POST 0", "POST 429", retry_after, "no response"],
            ["POST 504", retry_after, "status 504"],
            ["POST 200", "POST 429", retry_after, "status 200"],
            ["POST 0", "POST 409", refuse, "no response"],
            [lambda: subprocess.call(["true"]), decline, "started a program"],
            [lambda: os.system("true"), "POST down", "started a program"],
            [lambda: subprocess.run(["sh", "-c", "exit 28"]), retry_after, "may have lost"],
            [lambda: subprocess.run(["sh", "-c", "kill $$"]), retry_after, "may have lost"],
            [lambda: subprocess.run(["sleep", "9"], timeout=0.01), retry_after, "may have lost"],
            [lambda: os.system("false"), lambda: os.system("true"), retry_after, "may have lost"],
            [lambda: asyncio.run(run_program("false")), retry_after, "may have lost"],
            ["POST 429", write, decline, "may have changed"],
        ]:
            with self.subTest(steps):
                self.assertIn(reason, self.explain(*steps))

    def test_inherited_connection(self):
        def post(status):
            connection.request("POST", f"/{status}")
            connection.getresponse().read()

        connection = http.client.HTTPConnection(*self.server.server_address)
        self.addCleanup(connection.close)
        post(200)
        self.assertEqual(self.explain(lambda: post(429), decline), "")
        self.assertIn("status 200", self.explain(lambda: post(200), decline))

    @unittest.skipUnless(hasattr(socket, "TCP_INFO"), "needs the counters of Linux")
    def test_inherited_connection_that_python_does_not_write_to(self):
        def post():
            os.write(sock.fileno(), b"POST /")

        with socket.create_server(("127.0.0.1", 0)) as server:
            with socket.create_connection(server.getsockname()) as sock:
                self.assertEqual(self.explain(decline, owns_process=True), "")
                self.assertIn("used a connection", self.explain(post, decline, owns_process=True))

    def test_connection_that_python_does_not_write_to(self):
        def post():
            with socket.create_connection(self.server.server_address) as sock:
                os.write(sock.fileno(), b"POST /0 HTTP/1.1\r\n\r\n")

        self.assertIn("used a connection", self.explain(post, decline))

    def test_asyncio(self):
        async def post(status):
            reader, writer = await asyncio.open_connection(*self.server.server_address)
            writer.writelines([b"POST /%d HTTP/1.1\r\n" % status, b"\r\n"])
            await reader.readline()
            writer.close()
            await asyncio.to_thread(int)

        self.assertEqual(self.explain(lambda: asyncio.run(post(429)), bug), "")
        self.assertIn("no response", self.explain(lambda: asyncio.run(post(0)), decline))

    def test_sqlite(self):
        def connect_and_run(statement):
            with contextlib.closing(sqlite3.connect(self.path, isolation_level=None)) as db:
                db.execute(statement)

        self.assertIn(
            "may have changed", self.explain(lambda: connect_and_run("create table t (x)"), decline)
        )
        self.assertEqual(self.explain(lambda: connect_and_run("select * from t"), decline), "")
        with contextlib.closing(sqlite3.connect(self.path, isolation_level=None)) as inherited:
            steps = lambda: inherited.execute("create table u (x)"), "POST down"
            self.assertIn("may have changed", self.explain(*steps))

    def test_mock_may_have_had_the_effect(self):
        self.assertIn("unexpected exception", self.explain(bug))
        self.assertEqual(self.explain(decline), "")
        self.assertEqual(self.explain("POST 429"), "")

    def test_changes_of_other_files(self):
        outside = Path(self.path)
        link = self.own / "link"
        link.symlink_to(outside)
        for change in [
            outside.touch,
            lambda: link.write_text("x"),
            lambda: outside.chmod(0o600),
            lambda: outside.rename(self.own / "moved"),
            lambda: os.link(self.own / "moved", outside),
            outside.unlink,
            outside.mkdir,
            lambda: tempfile.NamedTemporaryFile(dir=outside).close(),
            lambda: shutil.rmtree(outside),
        ]:
            with self.subTest(change):
                self.assertIn(os.path.realpath(outside), self.explain(change, "POST 429"))

    def test_files_that_are_no_effect(self):
        def log():
            handler = logging.FileHandler(self.path)
            handler.handle(logging.makeLogRecord({"msg": "paying"}))
            handler.close()

        def write_scratch_files():
            with tempfile.TemporaryDirectory() as directory, tempfile.TemporaryFile() as file:
                Path(directory, "draft").write_text("x")
                file.write(b"x")

        def import_module():
            with mock.patch.object(sys, "dont_write_bytecode", False):
                importlib.machinery.SourceFileLoader("new", self.path + ".py").get_code("new")

        Path(self.path + ".py").write_text("x = 1")
        for step in [
            log,
            write_scratch_files,
            import_module,
            lambda: (self.own / "invoice").write_text("x"),
            lambda: os.makedirs(os.path.dirname(self.path), exist_ok=True),
            lambda: Path(self.path + ".old").unlink(missing_ok=True),
            lambda: Path(os.devnull, "settings", "id").mkdir(parents=True),
            lambda: Path(self.path + ".missing", "id").write_text("x"),
        ]:
            with self.subTest(step):
                self.assertEqual(self.explain(step, "POST 429"), "")
        self.assertTrue(Path(self.path).with_name("__pycache__").exists())

    def test_inherited_files(self):
        handler = logging.FileHandler(self.path + ".log")
        self.addCleanup(handler.close)

        def log():
            handler.handle(logging.makeLogRecord({"msg": "paying"}))

        with open(self.path, "ab", buffering=0) as ledger:
            self.assertEqual(self.explain(log, "POST 429"), "")
            self.assertIn("may have changed", self.explain(lambda: ledger.write(b"x"), "POST 429"))

    def test_missing_files_are_not_reported_as_the_lookups_of_the_task(self):
        def lstat(path):
            looked_up.append(path)
            return posix.lstat(path)

        looked_up = []
        self.own = self.own / "missing"
        with mock.patch.object(os, "lstat", lstat), mock.patch.object(os, "stat", lstat):
            self.explain(lambda: open(self.path + "/missing/file", "w"), decline)
        self.assertTrue(looked_up and all(map(os.path.exists, looked_up)), looked_up)

    def test_thread_that_is_still_running(self):
        done = threading.Event()
        thread = threading.Thread(target=lambda: done.wait(), daemon=True)
        self.addCleanup(thread.join)
        self.addCleanup(done.set)
        self.assertIn("still running", self.explain(thread.start, decline, owns_process=True))

    def test_error_of_a_call(self):
        def call():
            try:
                raise cf.ExecutionCrashed("lost")
            except cf.ExecutionCrashed:
                raise ValueError from None

        self.assertIn("error of a call", self.explain(call))


class ProtocolTest(unittest.TestCase):
    def outcomes(self, *messages):
        """Messages that start with < are received."""
        requests = []
        connection = _protocols.Connection(requests)
        for message in messages:
            if message.startswith(b"<"):
                connection.received(message[1:])
            else:
                connection.sent(message)
        return [request.outcome.value for request in requests if not request.is_tunnel]

    def test_conversations(self):
        post = b"POST / HTTP/1.1\r\n\r\n"
        tunnel = b"CONNECT a:1 HTTP/1.0\r\n\r\n", b"<HTTP/1.0 200 OK\r\n\r\n"
        mail = b"ehlo a\r\n", b"mail FROM:<a>\r\n", b"data\r\n"
        for *messages, want in [
            [post, b"<HTTP/1.1 100 Continue\r\n\r\n", b"body", ["lost"]],
            [post, b"<HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 4", b"<03 No\r\n", ["refused"]],
            [post, b"<HTTP/1.1 413 Large\r\n", b"body", ["refused"]],
            [post, b"<HTTP/1.1 200 OK\r\n\r\n", b"<HTTP/1.1 400 in the body", ["accepted"]],
            [post, post, b"<HTTP/1.1 400 No\r\n", ["lost", "refused"]],
            [post, b"<HTTP/1.1 101 Switching\r\n", b"frame", ["unclear", "lost"]],
            [post, b"<HTTP/1.1 401 No\r\n", b"POST /" + b"x" * 9000, ["refused", "lost"]],
            [*tunnel, []],
            [*tunnel, post, ["lost"]],
            [b"PRI * HTTP/2.0\r\n", b"<HTTP/1.1 400 No\r\n", ["unclear"]],
            [*mail, b"<554 no\r\n", b"rset\r\n", []],
            [*mail, b"<354 yes\r\n", b"quit it\r\n.\r\n", ["lost"]],
        ]:
            with self.subTest(messages):
                self.assertEqual(self.outcomes(*messages), want)
