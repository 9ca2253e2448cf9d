"""The client never lets an older node ignore a field."""

import http.server
import itertools
import json
import threading
import unittest
from unittest import mock

from coflux._client import _added_fields, _compat, _transport

SUBMIT = "/api/submit_workflow"
LABELED = {"labels": {"a": "b"}}


class Handler(http.server.BaseHTTPRequestHandler):
    """A load balancer that serves a mesh under /flows, and cycles through the server's builds."""

    def do_GET(self):
        self.rfile.read(int(self.headers["Content-Length"] or 0))
        build = next(self.server.builds)
        status = 200
        headers = {}
        required = self.headers["X-API-Version"].partition("; requires=")[2]
        self.server.requests += 1
        if build == "gateway":
            status = 502
        elif build == "previous" and required:
            status = 409
            headers[_compat.UNSUPPORTED_HEADER] = required
        if status == 200 and self.command == "POST":
            self.server.executed.append(build)
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(json.dumps(build).encode())

    do_POST = do_GET

    def log_message(self, *_):
        pass


class CompatTest(unittest.TestCase):
    def setUp(self):
        self.server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
        thread = threading.Thread(target=self.server.serve_forever, args=(0.01,))
        thread.start()
        self.addCleanup(self.server.server_close)
        self.addCleanup(thread.join)
        self.addCleanup(self.server.shutdown)
        self.url = f"http://127.0.0.1:{self.server.server_port}/flows"
        self.mesh = _transport.Mesh([_transport.parse(self.url)], {}, 60)
        future = {
            f"POST {SUBMIT}": ["labels.*", "color", "steps.*.color"],
            "GET /topics/things/{id}": ["?color"],
        }
        _compat._checks.cache_clear()
        self.addCleanup(_compat._checks.cache_clear)
        patch = mock.patch.dict(_added_fields.ADDED, future)
        patch.start()
        self.addCleanup(patch.stop)

    def send(self, builds, path, body=None):
        """Returns the build that responded, or the unsupported fields."""
        self.server.builds, self.server.requests, self.server.executed = (
            itertools.cycle(builds.split()),
            0,
            [],
        )
        try:
            responding_build = self.mesh.request("GET" if body is None else "POST", path, body)
        except _transport.Refusal as refusal:
            self.assertEqual((refusal.code, self.server.executed), ("upgrade_needed", []))
            self.message = str(refusal)
            return refusal.details["unsupportedFields"]
        self.assertEqual(self.server.executed, [] if body is None else [responding_build])
        return responding_build

    def test_builds(self):
        """One client talks to all builds, so it must not cache what a build supports."""
        for builds, path, body, want, requests in [
            ("current", SUBMIT, LABELED, "current", 1),
            ("previous", SUBMIT, {**LABELED, "color": False}, "labels.*,color", 1),
            ("previous", SUBMIT, {"steps": [{}, {"color": 0}]}, "steps.*.color", 1),
            ("previous", SUBMIT, {"color": None, "labels": {}, "a": {"color": 1}}, "previous", 1),
            ("previous", "/topics/things/7?color=", None, "previous", 1),
            ("previous", "/topics/things/7?color=red", None, "?color", 1),
            ("gateway current", SUBMIT, LABELED, "current", 2),
        ]:
            with self.subTest(builds=builds, path=path, body=body):
                self.assertEqual(
                    (self.send(builds, path, body), self.server.requests), (want, requests)
                )

    def test_message(self):
        self.send("previous", SUBMIT, LABELED)
        self.assertIn(
            f"the node at {self.url} runs an older version that does not support labels: upgrade that node",
            self.message,
        )
        self.send("gateway previous", SUBMIT, LABELED)
        self.assertIn("may have been applied", self.message)
