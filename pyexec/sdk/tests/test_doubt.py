"""Tests which exceptions, also of real clients, leave the outcome of a task open."""

import asyncio
import importlib.util
import json
import smtplib
import socket
import threading
import unittest
import urllib.request

from coflux import _doubt

TIMEOUT = 0.2


def with_urllib(url, timeout):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    opener.open(url, timeout=timeout).read()


def with_requests(url, timeout):
    import requests

    with requests.Session() as session:
        session.trust_env = False
        session.post(url, timeout=timeout)


def with_httpx(url, timeout):
    import httpx

    httpx.post(url, timeout=timeout, trust_env=False)


def with_aiohttp(url, timeout):
    import aiohttp

    async def post():
        async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(timeout)) as session:
            async with session.post(url) as response:
                await response.read()

    asyncio.run(post())


CLIENTS = {
    "urllib": with_urllib,
    "requests": with_requests,
    "httpx": with_httpx,
    "aiohttp": with_aiohttp,
}


class DoubtTest(unittest.TestCase):
    def serve(self, behavior):
        """Returns the port of a server that treats one request badly."""
        server = self.enter(socket.socket())
        server.bind(("127.0.0.1", 0))
        if behavior != "refuses":
            server.listen()

        def respond():
            with server.accept()[0] as connection:
                connection.recv(65536)
                if behavior == "truncates":
                    connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nx")

        if behavior in ("closes", "truncates"):
            threading.Thread(target=respond, daemon=True).start()
        return server.getsockname()[1]

    def enter(self, resource):
        self.addCleanup(resource.close)
        return resource

    def is_lost(self, function, *args, **kwargs):
        try:
            function(*args, **kwargs)
        except Exception as exc:
            return bool(_doubt.explain(exc, has_sent=False))
        self.fail("the call has succeeded")

    def test_http_clients(self):
        installed = {name: post for name, post in CLIENTS.items() if importlib.util.find_spec(name)}
        for name, post in installed.items():
            for behavior in "refuses", "hangs", "closes", "truncates":
                with self.subTest(client=name, server=behavior):
                    url = f"http://127.0.0.1:{self.serve(behavior)}/"
                    is_lost = self.is_lost(post, url, TIMEOUT if behavior == "hangs" else 60)
                    self.assertEqual(is_lost, behavior != "refuses")

    def test_mail_server_that_does_not_greet(self):
        port = self.serve("hangs")
        self.assertFalse(self.is_lost(smtplib.SMTP, "127.0.0.1", port, "local", timeout=TIMEOUT))

    def test_causes(self):
        def fail(keeps_cause):
            try:
                raise TimeoutError
            except TimeoutError as exc:
                raise ValueError from (exc if keeps_cause else None)

        self.assertTrue(self.is_lost(fail, True))
        self.assertFalse(self.is_lost(fail, False))

    def test_mistakes_after_a_request(self):
        def decline():
            raise ValueError("declined")

        for function, is_open in (
            (lambda: {}["id"], True),
            (lambda: json.loads("<html>"), True),
            (decline, False),
            (lambda: open("/missing/file"), False),
        ):
            try:
                function()
            except Exception as exc:
                self.assertEqual(bool(_doubt.explain(exc, has_sent=True)), is_open, exc)
                self.assertEqual(_doubt.explain(exc, has_sent=False), "")
