"""The supervisor tells the sockets of HTTP clients from all others by a flag."""

import importlib.util
import os
import subprocess
import sys
import textwrap
import unittest
from pathlib import Path

# The server reads the flags of the client's socket when the first byte arrives, and hangs up.
PROGRAM = """
import asyncio, contextlib, fcntl, os, socket, threading
from coflux._runtime._executing import _preload

_preload.watch_libraries()
listener = socket.create_server(("127.0.0.1", 0))
address = "127.0.0.1:%d" % listener.getsockname()[1]

def serve():
    connection, peer = listener.accept()
    connection.recv(1)
    for fd in map(int, os.listdir("/proc/self/fd")):
        with contextlib.suppress(OSError), socket.fromfd(fd, socket.AF_INET, 1) as copy:
            if copy.getsockname() == peer:
                print(bool(fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_APPEND), flush=True)
                os._exit(0)

threading.Thread(target=serve, daemon=True).start()
"""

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
]


@unittest.skipUnless(sys.platform == "linux", "only Linux shows the flag to the supervisor")
class HTTPSocketsTest(unittest.TestCase):
    def is_marked(self, code):
        done = subprocess.run(
            [sys.executable, "-B", "-c", PROGRAM + textwrap.dedent(code)],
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
            for scheme in ("http",) if packages == "aiohttp" else ("http", "https"):
                with self.subTest(call=call, scheme=scheme):
                    if not all(map(importlib.util.find_spec, packages.split())):
                        self.skipTest(f"needs {packages}")
                    self.assertTrue(self.is_marked(f"url = '{scheme}://' + address\n{call}"))

    def test_other_sockets_are_not_marked(self):
        code = """
        import http.client
        client = socket.create_connection(listener.getsockname())
        client.send(b"x")
        client.recv(1)
        """
        self.assertFalse(self.is_marked(code))

    def test_stand_in_for_a_socket_marks_nothing(self):
        code = """
        import http.client
        from unittest import mock
        connection = http.client.HTTPConnection(address)
        connection.sock = fake = mock.MagicMock()
        assert connection.sock is fake
        print(bool(fcntl.fcntl(1, fcntl.F_GETFL) & os.O_APPEND))
        """
        self.assertFalse(self.is_marked(code))
