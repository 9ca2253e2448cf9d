"""The supervisor tells the sockets of HTTP clients from all others by a flag."""

import importlib.util
import os
import shutil
import subprocess
import sys
import tempfile
import textwrap
import unittest
from pathlib import Path

# The server reads the flags of the client's socket when the first plain text arrives.
PROGRAM = """
import asyncio, contextlib, fcntl, os, socket, ssl, sys, threading
from coflux._runtime._executing import _preload

_preload.watch_libraries()
listener = socket.create_server(("127.0.0.1", 0))
certificate = sys.argv[1]
url = "%s://127.0.0.1:%d" % ("https" if certificate else "http", listener.getsockname()[1])
os.environ["SSL_CERT_FILE"] = os.environ["REQUESTS_CA_BUNDLE"] = certificate

def serve():
    connection, peer = listener.accept()
    if certificate:
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        tls.load_cert_chain(certificate)
        connection = tls.wrap_socket(connection, server_side=True)
    connection.recv(1)
    for fd in map(int, os.listdir("/proc/self/fd")):
        with contextlib.suppress(OSError), socket.fromfd(fd, socket.AF_INET, 1) as copy:
            if copy.getsockname() == peer:
                print(bool(fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_APPEND), flush=True)
                os._exit(0)

threading.Thread(target=serve, daemon=True).start()
"""

STREAM = """
async def main():
    reader, writer = await asyncio.open_connection(*listener.getsockname(), ssl=bool(certificate))
    writer.writelines(%r)
    await reader.read()
asyncio.run(main())
"""

OPENAI = "import openai; %s(openai.%s(api_key='x', base_url=url).models.retrieve('m'))"
ANTHROPIC = "import anthropic; %s(anthropic.%s(api_key='x', base_url=url).models.retrieve('m'))"

AIOHTTP = """
import aiohttp
async def main():
    async with aiohttp.ClientSession() as session:
        await session.get(url)
asyncio.run(main())
"""

CLIENTS = [
    ("urllib", "import urllib.request; urllib.request.urlopen(url)"),
    ("requests", "import requests; requests.get(url)"),
    ("httpx", "import httpx; httpx.get(url)"),
    ("httpx", "import httpx; asyncio.run(httpx.AsyncClient().get(url))"),
    ("httpx trio", "import httpx, trio; trio.run(httpx.AsyncClient().get, url)"),
    ("aiohttp", AIOHTTP),
    ("openai", OPENAI % ("print", "OpenAI")),
    ("openai", OPENAI % ("asyncio.run", "AsyncOpenAI")),
    ("anthropic", ANTHROPIC % ("print", "Anthropic")),
    ("anthropic", ANTHROPIC % ("asyncio.run", "AsyncAnthropic")),
    ("asyncio", STREAM % [b"GET / HTTP/1.1\r\n", b"\r\n"]),
]


@unittest.skipUnless(sys.platform == "linux", "only Linux shows the flag to the supervisor")
class HTTPSocketsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        directory = tempfile.TemporaryDirectory()
        cls.addClassCleanup(directory.cleanup)
        cls.certificates = [""]
        if shutil.which("openssl"):
            path = os.path.join(directory.name, "server.pem")
            options = "req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /CN=test"
            options += " -addext subjectAltName=IP:127.0.0.1 -keyout - -out -"
            done = subprocess.run(["openssl", *options.split()], capture_output=True, check=True)
            Path(path).write_bytes(done.stdout)
            cls.certificates.append(path)

    def is_marked(self, code, certificate=""):
        done = subprocess.run(
            [sys.executable, "-B", "-c", PROGRAM + textwrap.dedent(code), certificate],
            cwd=Path(__file__).parent.parent,
            env={**os.environ, "no_proxy": "*"},
            capture_output=True,
            text=True,
            timeout=120,
        )
        self.assertIn(done.stdout, ("True\n", "False\n"), done.stderr)
        return done.stdout == "True\n"

    def test_clients_mark_their_sockets(self):
        for packages, call in CLIENTS:
            for certificate in self.certificates:
                with self.subTest(call=call, has_tls=bool(certificate)):
                    if not all(map(importlib.util.find_spec, packages.split())):
                        self.skipTest(f"needs {packages}")
                    self.assertTrue(self.is_marked(call, certificate))

    def test_other_sockets_are_not_marked(self):
        for certificate in self.certificates:
            with self.subTest(has_tls=bool(certificate)):
                self.assertFalse(self.is_marked(STREAM % [b"PING\r\n"], certificate))

    def test_request_as_data_of_another_protocol_marks_nothing(self):
        code = """
        server = socket.create_server(("127.0.0.1", 0))
        client = socket.create_connection(server.getsockname())
        client.sendall(b"SET page 16\\r\\n")
        client.sendall(b"GET / HTTP/1.1\\r\\n")
        print(bool(fcntl.fcntl(client, fcntl.F_GETFL) & os.O_APPEND))
        """
        self.assertFalse(self.is_marked(code))
