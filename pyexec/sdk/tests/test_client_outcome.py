"""The client's timeout, and writes whose outcome is unknown."""

import pickle
import socket
import unittest
from unittest import mock

from test_client import FakeMesh

import coflux as cf
from coflux._client import _outcome, _timeout, _transport

KEY = "retry-01KDHX5V8N3Q7T2M9RZC4WB6YE"


class OutcomeTest(unittest.TestCase):
    def mesh(self, nodes=1):
        mesh = FakeMesh(nodes)
        self.addCleanup(mesh.close)
        client = cf.Client(mesh.nodes[0].address, patience=0)
        client._find_workspace()
        return mesh, client

    def test_lost_reply_is_retried_safely(self):
        mesh, client = self.mesh()
        mesh.nodes[0].drop_paths.add("/api/submit_workflow")
        with self.assertRaisesRegex(ConnectionError, "may have been applied.*retry-") as caught:
            client.submit("m/echo", 1)
        mesh.nodes[0].drop_paths.clear()
        retry = client.with_retry_key(pickle.loads(pickle.dumps(caught.exception)).retry_key)
        self.assertEqual(retry.submit("m/echo", 1).result(), 1)
        self.assertEqual(len(mesh.runs), 1)
        with self.assertRaisesRegex(ValueError, "original client"):
            retry.submit("m/echo", 2)

    def test_refusal_after_failed_attempt(self):
        for fields, unknown in [
            ({}, True),
            ({"outcome": "unknown"}, True),
            ({"outcome": "not_applied"}, False),
        ]:
            mesh, client = self.mesh(2)
            mesh.nodes[0].error = 503, {"error": "no_quorum", **fields}
            with self.assertRaises(LookupError) as caught:
                client.submit("m/unknown")
            self.assertEqual(isinstance(caught.exception, cf.OutcomeUnknown), unknown, fields)

    def test_unsent_write_is_not_unknown(self):
        mesh, client = self.mesh()
        mesh.close()
        with self.assertRaises(ConnectionError) as caught:
            client.submit("m/echo", 1)
        self.assertNotIsInstance(caught.exception, cf.OutcomeUnknown)

    def test_expired_key_is_not_replaced(self):
        mesh, client = self.mesh()
        with self.assertRaisesRegex(cf.OutcomeUnknown, "expired") as caught:
            client.with_retry_key(KEY).submit("m/late", 1)
        self.assertEqual(mesh.runs, {})
        for key in (caught.exception.retry_key, "order-7"):
            self.assertRaises(ValueError, client.with_retry_key, key)

    def test_request_id_matches_go_client(self):
        self.assertEqual(
            _outcome.request_id(KEY, "/api/send_event", {"key": "paid"}),
            "01KDHX5V8NT008QFYDD40EQPGV",
        )

    def test_timeout_on_frozen_node(self):
        mesh, _ = self.mesh()
        with socket.create_server(("127.0.0.1", 0)) as frozen:
            nodes = [f"127.0.0.1:{frozen.getsockname()[1]}", mesh.nodes[0].address]
            client = cf.Client(nodes, timeout=0.5)
            with (
                mock.patch.object(_transport, "REPLY_TIMEOUT", 3600),
                self.assertRaisesRegex(ConnectionError, "timeout of 0.5 s"),
            ):
                client.submit("m/echo", 1)
            client._mesh._timeout = None  # a busy machine may need longer
            self.assertEqual(client._mesh.url, f"http://{nodes[1]}")
            self.assertEqual(client.submit("m/echo", 1).result(), 1)

    def test_timeout_does_not_limit_waits(self):
        mesh, client = self.mesh()
        run = client.submit("m/slow", 1)
        client._mesh._timeout = 1e-9
        with self.assertRaises(ConnectionError):
            client.submit("m/echo", 1)
        other = client.run(run.id)
        mesh.release(run.id)
        self.assertEqual(other.result(), 1)

    def test_progress_extends_timeout(self):
        with mock.patch.object(_timeout, "time") as clock:
            clock.monotonic.return_value = 0
            timeout = _timeout.IdleTimeout(2)
            for _ in _transport._chunks("", bytes(10 * _transport.CHUNK_SIZE), timeout):
                clock.monotonic.return_value += 1
                self.assertFalse(timeout.expired)
            clock.monotonic.return_value += 2
            self.assertTrue(timeout.expired)
