"""The client leaves a silent node early, and does not add to the load of a slow one."""

import json
import socket
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from test_client import FakeMesh

import coflux as cf
from coflux._client import _http, _outcome, _runs, _silence, _transport

SUBMIT = "/api/submit_workflow"
WAIT = 60  # seconds; only a failing test waits this long


class SilenceTest(unittest.TestCase):
    """The client starts at node 0, which holds the requests for the paths in self.held."""

    def setUp(self):
        self.mesh = FakeMesh(2)
        self.addCleanup(self.mesh.close)
        self.client = cf.Client(self.mesh.nodes[0].address)
        self.client._find_workspace()
        self.held, self.thawed = set(), threading.Event()
        self.addCleanup(self.thawed.set)
        self.requests = []  # the node's index, the path and the body
        self.handle, self.mesh.handle = self.mesh.handle, self.hold
        self.patch(_transport, "REPLY_TIMEOUT", 3600)
        self.patch(_runs, "POLL_DELAY", 3600)
        self.patch(_silence, "CHECK_INTERVAL", 0.01)
        self.patch(_silence, "SILENCE", 0.05)
        # Only the test decides which nodes respond to probes, regardless of the machine's speed.
        self.lost = set()
        self.liveness = self.client._mesh._liveness
        self.liveness._next_probe.clear()
        self.liveness._responds = lambda node: f"{node.host}:{node.port}" not in self.lost

    def patch(self, *arguments):
        patcher = mock.patch.object(*arguments)
        patcher.start()
        self.addCleanup(patcher.stop)

    def hold(self, node, method, path, body):
        index = self.mesh.nodes.index(node)
        self.requests.append((index, path, body))
        if index == 0 and path in self.held:
            self.thawed.wait()
        return self.handle(node, method, path, body)

    def received(self, index, path=SUBMIT):
        return [body for *request, body in self.requests if request == [index, path]]

    def thaw_after_checks(self, count, condition=lambda: True):
        """Thaws node 0 once attempts have been checked that often while the condition held."""
        check, checks = _silence.Watch.check, []

        def counted(watch):
            interval = check(watch)
            if condition():
                checks.append(watch)
            if len(checks) >= count:
                self.thawed.set()
            return interval

        self.patch(_silence.Watch, "check", counted)

    def test_copy_has_the_same_id_and_the_node_is_avoided(self):
        self.held = {SUBMIT}
        run = self.client.submit("m/echo", 1)
        self.assertEqual(self.client._mesh.url, f"http://{self.mesh.nodes[1].address}")
        self.assertEqual(run.result(WAIT), 1)
        ids = {json.loads(body)["requestId"] for body in self.received(0) + self.received(1)}
        self.assertEqual(ids, set(self.mesh.runs))
        self.assertEqual(len(ids), 1)

    def test_first_request_stays_open(self):
        self.held = {SUBMIT}
        self.mesh.nodes[1].error = 403, {"error": "forbidden"}
        self.thaw_after_checks(5, lambda: self.mesh.nodes[1].connections)
        self.client.submit("m/echo", 1)
        self.assertEqual(len(self.received(0)), 1)

    def test_refusal_is_unknown_while_a_silent_node_has_the_request(self):
        self.held, self.lost = {SUBMIT}, {self.mesh.nodes[0].address}
        with self.assertRaises(LookupError) as caught:
            self.client.submit("m/unknown")
        self.assertIsInstance(caught.exception, cf.OutcomeUnknown)

    def test_outcome_is_unknown_only_if_the_copy_may_be_applied(self):
        self.held = {SUBMIT}
        self.mesh.nodes[1].error = 503, {"error": "no_quorum", "outcome": "unknown"}
        self.thaw_after_checks(1)
        with self.assertRaises(cf.OutcomeUnknown):
            self.client.submit("m/unknown")
        self.mesh.nodes[1].error = None
        self.thawed.clear()
        self.liveness._earned += _silence.REPLIES_PER_COPY
        with self.assertRaises(LookupError) as caught:
            self.client.submit("m/unknown")
        self.assertNotIsInstance(caught.exception, cf.OutcomeUnknown)

    def test_refusal_does_not_wait_for_a_copy_on_a_lost_node(self):
        frozen = socket.create_server(("127.0.0.1", 0))
        self.addCleanup(frozen.close)
        address = f"127.0.0.1:{frozen.getsockname()[1]}"
        self.client._mesh._nodes[1] = _transport.parse(address)
        self.held, self.lost = {SUBMIT}, {address}
        self.thaw_after_checks(1)
        with self.assertRaises(LookupError):
            self.client.submit("m/unknown")

    def test_all_threads_leave_a_lost_node(self):
        self.held, self.lost = {SUBMIT}, {self.mesh.nodes[0].address}
        self.liveness.pay_for_copy = lambda: False
        with ThreadPoolExecutor(4) as pool:
            runs = [*pool.map(lambda n: self.client.submit("m/echo", n), range(4), timeout=WAIT)]
        self.assertEqual(len({run.id for run in runs}), 4)

    def test_request_stays_if_no_node_responds_to_probes(self):
        self.held, self.lost = {SUBMIT}, {node.address for node in self.mesh.nodes}
        self.liveness.pay_for_copy = lambda: False
        self.thaw_after_checks(20)
        self.client.submit("m/echo", 1)
        self.assertEqual(self.received(1), [])

    def test_budget(self):
        liveness = _silence.Liveness(None, None)
        self.assertEqual([liveness.pay_for_copy() for _ in range(2)], [True, False])
        copies = 0
        for _ in range(1000):
            liveness.record_reply("node")
            copies += liveness.pay_for_copy()
        self.assertEqual(copies, 100)
        for _ in range(1000):
            liveness.record_reply("node")
        self.assertEqual(sum(liveness.pay_for_copy() for _ in range(100)), 10)

    def test_wait_leaves_a_lost_node(self):
        self.held, self.lost = {"/api/await_runs"}, {self.mesh.nodes[0].address}
        self.assertEqual(self.client.submit("m/echo", 1).result(WAIT), 1)

    def test_wait_is_not_repeated_for_being_slow(self):
        self.held = {"/api/await_runs"}
        self.thaw_after_checks(20)
        self.assertEqual(self.client._run_statuses(["R9"], wait=1)["R9"]["status"], "missing")
        self.assertEqual(self.received(1, "/api/await_runs"), [])

    def test_only_writes_with_an_id_are_repeated(self):
        self.assertTrue(_outcome.is_repeatable("POST", "/api/set_state", {"requestId": "1"}))
        for route in ("cancel_execution", "revoke_tasks", "submit_calls", "close_connection"):
            self.assertFalse(_outcome.is_repeatable("POST", f"/api/{route}", {}), route)
        self.assertFalse(_outcome.is_repeatable("PUT", "/blobs/1", None))

    def test_slow_connection_is_tried_last_with_the_full_timeout(self):
        self.patch(_silence, "SILENCE", 4)
        connect, attempts = _transport.Mesh._connect, []

        def slowly(mesh, node, connection):
            attempts.append((node.port, connection.timeout))
            if connection.timeout < _transport.CONNECT_TIMEOUT:
                raise TimeoutError
            connect(mesh, node, connection)

        self.patch(_transport.Mesh, "_connect", slowly)
        self.client._mesh.request("PUT", "/blobs/1", _transport.Binary([b"1"]), retry_timeout=0)
        first, second = (node.server.server_port for node in self.mesh.nodes)
        self.assertEqual(attempts, [(first, 4), (second, 4), (first, 5)])

    def test_discovery_does_not_block_and_keeps_a_silent_node_last(self):
        self.patch(_transport, "DISCOVERY_WAIT", 0)
        self.held = {"/api/nodes"}
        cf.Client(self.mesh.nodes[0].address).submit("m/echo", 1)
        self.thawed.set()
        self.mesh.nodes.append(type(self.mesh.nodes[0])(self.mesh))
        self.patch(_silence, "SILENCE", 3600)
        mesh = self.client._mesh
        mesh._avoid(silent := mesh._nodes[0])
        mesh._fetch_nodes(secure=False)
        self.assertEqual(mesh._nodes.index(silent), 2)

    def test_probe(self):
        self.patch(_silence, "SILENCE", WAIT)
        self.mesh.nodes[0].error = 503, {}
        self.mesh.nodes[1].close()
        mesh = self.client._mesh
        self.assertEqual([*map(mesh._responds, mesh._nodes)], [True, False])

    def test_reply_is_intact_after_silence(self):
        sock, peer = socket.socketpair()

        def reply():
            peer.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
            return WAIT

        with sock, peer, _http.Response(sock) as response:
            sock.settimeout(WAIT)
            response.await_first_byte(sock, reply)
            response.begin()
            self.assertEqual((response.read(), sock.gettimeout()), (b"ok", WAIT))

    def test_fast_request_starts_no_thread(self):
        self.patch(_silence, "SILENCE", 3600)
        with mock.patch.object(_silence, "start_thread") as start_thread:
            self.client.submit("m/echo", 1)
        start_thread.assert_not_called()
