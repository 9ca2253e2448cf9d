"""A redirect or a web page in front of a node is reported with its status and likely cause."""

import http.server
import os
import tempfile
import threading
import unittest

import coflux as cf
from coflux._client import _transport

HTML = {"Content-Type": "text/html; charset=utf-8"}
PAGE = b"<html><title>Sign\n in</title></html>"
CASES = {
    "tls": (301, {"Location": "https://flows.test{path}"}, b"", "301.*Use https://flows.test in"),
    "sso": (302, {"Location": "/login?state=x", **HTML}, PAGE, "302.*/login: .*requires a login"),
    "login": (200, HTML, PAGE, "200.*'Sign in'.*requires a login"),
    "denied": (403, HTML, PAGE, "403.*'Sign in'.*requires a login"),
    "other": (404, HTML, PAGE, "404.*not that of a node"),
}


class Proxy(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers["Content-Length"] or 0))
        status, headers, body, _ = CASES.get(self.path.split("/")[1], (200, {}, b"Hello", ""))
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value.format(path=self.path))
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_GET

    def log_message(self, *args):
        pass


class ProxyTest(unittest.TestCase):
    def setUp(self):
        server = http.server.HTTPServer(("127.0.0.1", 0), Proxy)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.url = f"http://127.0.0.1:{server.server_port}"

    def test_submit(self):
        for name, (*_, message) in {**CASES, "text": ("200: Hello",)}.items():
            with self.subTest(name), self.assertRaisesRegex(Exception, message) as caught:
                cf.Client(f"{self.url}/{name}").submit("shop/order")
            self.assertIsInstance(caught.exception, cf.ClientError)

    def test_page_is_not_downloaded(self):
        mesh = _transport.Mesh([_transport.parse(f"{self.url}/login")], {}, 0)
        with tempfile.TemporaryDirectory() as directory:
            with self.assertRaisesRegex(_transport.Refusal, "requires a login"):
                mesh.request("GET", "/blobs/key", output=os.path.join(directory, "file"))
            self.assertEqual(os.listdir(directory), [])
