"""A submission and the wait for its result share one request."""

import json
import socket
import threading
import unittest
from unittest import mock

from test_client import FakeMesh

import coflux as cf
from coflux._client import _awaiting, _runs


def send_chunk(handler, data):
    handler.wfile.write(b"%x\r\n%s\r\n" % (len(data), data))


class AwaitingTest(unittest.TestCase):
    def setUp(self):
        for module, name in (_awaiting, "MAX_WAIT_DELAY"), (_runs, "POLL_DELAY"):
            self.patch(module, name, 3600)
        self.patch(_awaiting, "TIMEOUT", 60)
        self.mesh = FakeMesh()
        self.addCleanup(self.mesh.close)
        self.node = self.mesh.nodes[0]
        self.node.send_lines = self.send_lines
        self.finish = self.send_outcome
        self.asked = 0
        self.client = cf.Client(self.node.address)
        self.assertEqual(self.client.submit("m/echo", 0).result(), 0)

    def patch(self, module, name, value):
        patcher = mock.patch.object(module, name, value)
        patcher.start()
        self.addCleanup(patcher.stop)

    def send_lines(self, handler, reply):
        self.asked += 1
        handler.send_response(200)
        handler.send_header("Content-Type", "application/x-ndjson")
        handler.send_header("Transfer-Encoding", "chunked")
        handler.end_headers()
        self.send_first_line(handler, json.dumps(reply).encode() + b"\n")
        self.finish(handler, reply["runId"])

    def send_first_line(self, handler, line):
        send_chunk(handler, line)

    def send_outcome(self, handler, run):
        for _, status in self.mesh.finished([run]):
            send_chunk(handler, json.dumps(status).encode() + b"\n")
        send_chunk(handler, b"")

    def test_one_request_on_one_connection(self):
        polls = self.mesh.polls
        for number in range(5):
            self.assertEqual(self.client.submit("m/echo", number).result(), number)
        with self.assertRaises(KeyError):
            self.client.submit("m/fails", 1).result()
        self.assertEqual((self.asked, self.mesh.polls), (6, polls))
        self.assertLess(len(self.node.connections), 6)

    def test_a_thread_that_stops_waiting_stops_asking(self):
        runs = [self.client.submit("m/echo", number) for number in range(5)]
        self.assertEqual([run.result() for run in runs], [*range(5)])
        self.assertEqual(self.asked, 1)

    def test_an_unfinished_run_is_polled(self):
        run = self.client.submit("m/slow", 1)
        with self.assertRaises(TimeoutError):
            run.result(0.05)
        self.mesh.release(run.id)
        self.assertEqual(run.result(), 1)

    def test_a_silent_node_has_delivered_the_id(self):
        self.patch(_awaiting, "TIMEOUT", 0.05)
        ended = threading.Event()
        self.addCleanup(ended.set)
        self.finish = lambda *_: ended.wait()
        run = self.client.submit("m/echo", 1)
        self.assertEqual((run.id, run.result()), ("R1", 1))

    def test_a_connection_that_is_lost_after_the_id(self):
        self.finish = lambda handler, _: handler.connection.shutdown(socket.SHUT_RDWR)
        self.assertEqual(self.client.submit("m/echo", 1).result(), 1)
        self.assertEqual((self.asked, len(self.mesh.runs)), (1, 2))

    def test_a_connection_that_is_lost_within_the_id(self):
        def cut(handler, line):
            del self.send_first_line
            send_chunk(handler, line[:5])
            handler.connection.shutdown(socket.SHUT_RDWR)

        self.send_first_line = cut
        self.assertEqual(self.client.submit("m/echo", 1).result(), 1)
        self.assertEqual((self.asked, len(self.mesh.runs)), (2, 2))

    def test_an_older_node(self):
        self.node.send_lines = None
        for number in range(3):
            self.assertEqual(self.client.submit("m/echo", number).result(), number)
