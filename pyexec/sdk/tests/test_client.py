"""The HTTP client, tested against a fake mesh."""

import asyncio
import collections
import concurrent.futures
import gc
import hashlib
import http.server
import json
import os
import socket
import sys
import tempfile
import threading
import time
import unittest
import urllib.parse
import warnings
from unittest import mock

from test_toml import needs_toml

import coflux as cf
from coflux._client import _credentials, _runs, _silence, _transport, _uploads, _values

# On a busy machine, fake nodes must not pass for silent ones.
_silence.SILENCE = _transport.DISCOVERY_WAIT = 3600

Point = collections.namedtuple("Point", "x y")


class FakeMesh:
    """The state that all fake nodes share.

    A workflow returns its first argument; slow ones finish when they are released.
    """

    def __init__(self, nodes=1):
        self.runs = {}  # by request id
        self.blobs = {}
        self.expired_id = ""
        self.polls = 0
        self.changed = threading.Condition()
        self.released = set()
        self.nodes = [FakeNode(self) for _ in range(nodes)]

    def close(self):
        for node in self.nodes:
            node.close()

    def handle(self, node, method, path, body):
        if path == "/topics/workspaces":
            return 200, {"W1": {"name": "default", "state": "active"}}
        if path == "/api/nodes":
            return 200, {
                "nodes": [
                    {"http": peer.address, "state": "alive", "role": "voter"} for peer in self.nodes
                ]
            }
        if path.startswith("/blobs/"):
            if method == "GET":
                return 200, self.blobs[path[7:]]
            self.blobs[hashlib.sha256(body).hexdigest()] = body
            return 204, b""
        if path.startswith("/api/read_stream?"):
            return 200, self.read_stream(**dict(urllib.parse.parse_qsl(path.partition("?")[2])))
        body = json.loads(body)
        return getattr(self, path[5:])(body)

    def read_stream(self, workspaceId, streamId, timeoutMs, **query):
        """Serves ten numbers in pages of four, with empty pages in between.

        The stream id contains the close reason.
        """
        first = int(query["from"])
        self.polls += 1
        count = 0 if self.polls % 2 else min(4, 10 - first)
        value = {"type": "raw", "references": []}
        page = {
            "items": [{"value": {**value, "data": first + n}} for n in range(count)],
            "next": first + count,
            "ended": None,
        }
        if first >= 10:
            reason = streamId.partition("_")[0]
            error = (
                {"type": "builtins.KeyError", "message": "'k'", "frames": []}
                if reason == "errored"
                else None
            )
            page["ended"] = {"reason": reason, "error": error}
        return page

    def submit_workflow(self, body):
        if body["target"] == "unknown":
            return 404, {
                "error": "not_found",
                "message": 'workflow "m/unknown" does not exist',
                "hint": "did you mean m/known?",
            }
        if body["target"] == "no_args":
            return 400, {
                "error": "bad_request",
                "message": "no_args takes 0 arguments, but 1 were given",
                "details": {"arguments": "too_many"},
            }
        if body["target"] == "late" and not self.expired_id:
            self.expired_id = body["requestId"]
            return 409, {
                "error": "expired",
                "message": "the id is too old",
                "details": {"logTime": "1000"},
            }
        run = self.runs.setdefault(body["requestId"], (f"R{len(self.runs)}", body))
        return 200, {"runId": run[0]}

    def await_runs(self, body):
        with self.changed:
            self.polls += 1
            self.changed.notify_all()
            finished_runs = {}
            self.changed.wait_for(
                lambda: finished_runs.update(self.finished(body["runIds"])) or finished_runs,
                body["timeoutMs"] / 1000,
            )
        pending = {"status": "running", "result": None, "reasons": ["no node serves m/slow"]}
        return 200, {
            "runs": finished_runs
            or {run: {**pending, "executionId": f"{run}:1:1"} for run in body["runIds"]}
        }

    def finished(self, ids):
        for run, body in self.runs.values():
            if run not in ids or body["target"] == "slow" and run not in self.released:
                continue
            if body["target"] == "fails":
                error = {
                    "type": "builtins.KeyError",
                    "message": "'k'",
                    "frames": [{"file": "f.py", "line": 3, "name": "fails", "code": "x['k']"}],
                }
                yield (
                    run,
                    {
                        "status": "failed",
                        "result": {"type": "error", "error": error},
                        "where": "fails, on node a",
                    },
                )
                continue
            value = json.loads(body["arguments"][0][1])
            content = (
                {"type": "raw", "data": value["data"]}
                if "data" in value
                else {"type": "blob", "key": value["key"]}
            )
            result = {"type": "value", "value": {**content, "references": value["references"]}}
            yield run, {"status": "completed", "result": result, "exact": value["exact"]}
        for run in set(ids) - {run for run, _ in self.runs.values()}:
            yield (
                run,
                {"status": "missing", "result": None, "reasons": [f'run "{run}" does not exist']},
            )

    def release(self, run):
        with self.changed:
            self.released.add(run)
            self.changed.notify_all()

    def cancel_execution(self, body):
        self.release(body["executionId"].partition(":")[0])
        return 200, {}


class FakeNode:
    """A fake node. It can drop replies, return errors, or shut down."""

    send_lines = None  # responds to a submission that asks for its outcome; version 0.6.0 does not

    def __init__(self, mesh):
        self.drop_paths, self.error, self.connections = set(), None, set()

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

            def do_GET(handler):
                path = handler.path
                body = handler.rfile.read(int(handler.headers["Content-Length"] or 0))
                self.connections.add(handler.connection)
                status, reply = self.error or mesh.handle(self, handler.command, path, body)
                if path in self.drop_paths:
                    handler.connection.shutdown(socket.SHUT_RDWR)
                    return
                if handler.headers["Coflux-Await"] and status == 200 and self.send_lines:
                    self.send_lines(handler, reply)
                    return
                reply = reply if isinstance(reply, bytes) else json.dumps(reply).encode()
                try:
                    handler.send_response(status)
                    handler.send_header("Content-Length", str(len(reply)))
                    handler.end_headers()
                    handler.wfile.write(reply)
                except OSError:
                    pass  # the client has disconnected

            do_POST = do_PUT = do_GET

            def log_message(handler, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.daemon_threads = True
        self.server.handle_error = lambda *_: None
        self.address = f"127.0.0.1:{self.server.server_port}"
        self.thread = threading.Thread(target=self.server.serve_forever, args=(0.01,))
        self.thread.start()

    def close(self):
        """Simulates a crash: open connections are dropped."""
        if self.thread.is_alive():
            self.server.shutdown()
            self.thread.join()
            self.server.server_close()
            for connection in self.connections:
                try:
                    connection.shutdown(socket.SHUT_RDWR)
                except OSError:
                    pass


class ClientTest(unittest.TestCase):
    def mesh(self, nodes=1, **options):
        mesh = FakeMesh(nodes)
        self.addCleanup(mesh.close)
        return mesh, cf.Client(mesh.nodes[0].address, **options)

    def test_streams(self):
        """A client can read a stream, whether it has ended or not."""
        _, client = self.mesh()
        stream = client.submit("m/echo", [cf.Stream("complete_0")]).result()[0]
        self.assertEqual(list(stream), list(range(10)))
        self.assertEqual(
            (list(stream.slice(3, 5)), list(stream.partition(4, 1))), ([3, 4], [1, 5, 9])
        )
        for reason, error_type in {
            "errored": KeyError,
            "abandoned": cf.ExecutionAbandoned,
            "crashed": cf.ExecutionCrashed,
        }.items():
            items = iter(client.submit("m/echo", cf.Stream(f"{reason}_0")).result())
            self.assertEqual([next(items) for _ in range(10)], list(range(10)))
            with self.assertRaises(error_type):
                next(items)

    def test_values_round_trip(self):
        _, client = self.mesh()
        for value in [
            7,
            "x",
            None,
            {"b": 1, "a": (1, 2)},
            b"abc",
            Point(1, 2),
            {3: [b"x", Point(3, 4)]},
            list(range(30_000)),
            Point("x" * 9000, 1),
        ]:
            with self.subTest(value=str(value)[:50]):
                got = client.submit("m/echo", value).result(30)
                self.assertEqual((got, type(got)), (value, type(value)))

    def test_embedding_leaves_other_values_unchanged(self):
        """Stored cache keys depend on these bytes."""
        mesh, client = self.mesh()
        tagged = collections.OrderedDict(a=1)
        tagged.error, tagged.point = OSError(2, "missing"), Point(1, 2)
        for value in [tagged, Point(1, 2), [Point(1, 1j)] * 40, Point, len, {"b": 1j, "a": {2}}]:
            with self.subTest(value=str(value)[:50]):
                client.submit("m/echo", value)
                *_, (_, body) = mesh.runs.values()
                plain = _values.send(client._mesh, "W1", value, "", _uploads.Uploads(client))
                self.assertEqual(body["arguments"], [plain])

    def test_code_of_main_without_cloudpickle(self):
        _, client = self.mesh()
        main = {"__name__": "__main__", "cf": cf}
        exec(
            "@cf.workflow\ndef flow(): pass\n@cf.task\ndef step(): pass\n"
            "@cf.stub('m', type='workflow')\ndef echo(x): ...\n"
            "@cf.stub('__main__', type='workflow')\ndef unserved(): ...\n",
            main,
        )
        with mock.patch.dict(sys.modules, cloudpickle=None):
            self.assertEqual(client.submit(main["echo"], 1).result(30), 1)
            for name, message in {
                "flow": "flow is defined in this program, and .* pip install cloudpickle",
                "step": "step is a task",
                "unserved": "must name a module that nodes serve",
            }.items():
                self.assertRaisesRegex(ValueError, message, client.submit, main[name])
            with self.assertRaisesRegex(TypeError, "pip install cloudpickle"):
                client.submit("m/echo", main["flow"].fn)

    def test_lost_reply_does_not_duplicate_the_run(self):
        mesh, client = self.mesh(2)
        client._find_workspace()
        mesh.nodes[0].drop_paths = {"/api/submit_workflow"}
        self.assertEqual(client.submit("m/echo", 7).result(30), 7)
        self.assertEqual(len(mesh.runs), 1)

    def test_failover_when_the_connected_node_dies(self):
        mesh, client = self.mesh(3)
        run = client.submit("m/slow", 7)
        with mesh.changed:
            self.assertTrue(mesh.changed.wait_for(lambda: mesh.polls, 30))
        mesh.nodes[0].close()
        with self.assertRaisesRegex(
            TimeoutError, f"^run {run.id} has not finished after 0.01 seconds; it continues$"
        ):
            run.result(0.01)
        mesh.release(run.id)
        self.assertEqual(run.result(30), 7)
        self.assertEqual(client.submit("m/echo", 8).result(30), 8)

    def test_failover_when_a_node_has_no_quorum(self):
        mesh, client = self.mesh(2, patience=0)
        client._find_workspace()
        mesh.nodes[0].error = 503, {"error": "no_quorum", "message": "no majority can be reached"}
        self.assertEqual(client.submit("m/echo", 7).result(30), 7)
        mesh.nodes[1].error = mesh.nodes[0].error
        with self.assertRaisesRegex(
            ConnectionError, "^no majority can be reached: a majority must be up; "
        ):
            client.submit("m/echo", 7)

    def test_full_disks_are_not_reported_as_missing_nodes(self):
        mesh, client = self.mesh(patience=0)
        client._find_workspace()
        error = {"error": "no_quorum", "message": "n1 is full", "details": {"fullDisks": ["n1"]}}
        mesh.nodes[0].error = 503, error
        with self.assertRaisesRegex(ConnectionError, "^n1 is full: free up disk space"):
            client.submit("m/echo", 7)

    def test_api_errors_become_builtin_exceptions(self):
        mesh, client = self.mesh()
        for workflow, arguments, error_type, message in [
            (
                "m/unknown",
                [],
                LookupError,
                'workflow "m/unknown" does not exist: did you mean m/known?',
            ),
            ("m/no_args", [1], TypeError, "no_args takes 0 arguments, but 1 were given"),
            (
                "m/echo",
                [(i for i in [])],
                TypeError,
                "echo() was given a generator, which cannot be sent to another process",
            ),
            (
                "m/echo",
                [cf.task(len).submit("")],
                TypeError,
                "echo() was given the execution local:",
            ),
            ("echo", [], ValueError, "'echo' is not a valid workflow name"),
        ]:
            with self.subTest(workflow=workflow):
                with self.assertRaises(error_type) as caught:
                    client.submit(workflow, *arguments)
                self.assertIn(message, str(caught.exception))
        with self.assertRaisesRegex(LookupError, "Rnone"):
            client.run("Rnone").result(30)
        mesh.close()
        with self.assertRaisesRegex(
            ConnectionError,
            rf"^no node of the mesh responds; tried http://{mesh.nodes[0].address} \(.+\): is a node running there",
        ):
            cf.Client(mesh.nodes[0].address, patience=0).submit("m/echo")

    def test_clock_skew(self):
        mesh, client = self.mesh()
        self.assertEqual(client.submit("m/late", 7).result(30), 7)
        self.assertEqual([key[:10] for key in mesh.runs], ["00000000Z8"])
        self.assertGreater(mesh.expired_id, "00000000Z9")

    def test_another_thread_resets_the_workspace_id(self):
        """Simulates an API error in another thread, at the worst possible moment."""
        mesh, client = self.mesh()
        with mock.patch.object(
            client._mesh, "discover_nodes", lambda: setattr(client._mesh, "workspace_id", "")
        ):
            client.submit("m/echo", 7)
        self.assertEqual([body["workspaceId"] for _, body in mesh.runs.values()], ["W1"])

    def test_result_raises_the_workflow_exception(self):
        _, client = self.mesh()
        run = client.submit("m/fails")
        with self.assertRaises(KeyError) as caught:
            run.result(30)
        self.assertIsInstance(run.exception(), cf.ExecutionError)
        self.assertEqual(
            str(caught.exception.__cause__),
            "\nin fails, on node a\n  File \"f.py\", line 3, in fails\n    x['k']\n",
        )

    def test_runs_are_futures(self):
        mesh, client = self.mesh()
        runs = [client.submit("m/echo", i) for i in range(20)]
        self.assertEqual(
            sorted(run.result() for run in concurrent.futures.as_completed(runs, 30)),
            list(range(20)),
        )
        called = threading.Event()
        # Nothing else refers to the run.
        client.submit("m/echo", 1).add_done_callback(lambda _: called.set())
        gc.collect()
        self.assertTrue(called.wait(30))
        slow = client.submit("m/slow", 1)
        self.assertEqual((slow.status, slow.done(), slow.cancel()), ("running", False, True))
        # The fake mesh completes a cancelled run instead of reporting a cancellation.
        self.assertEqual((slow.result(30), slow.cancel(), slow.cancelled()), (1, False, False))

    def test_new_handle_knows_whether_the_run_has_finished(self):
        mesh, client = self.mesh()
        finished, slow = client.submit("m/echo", 7).id, client.submit("m/slow", 1).id
        with mock.patch.object(_runs._ProcessPoller, "_poll_loop"):  # only requests can tell
            client = cf.Client(mesh.nodes[0].address)
            self.assertTrue(client.run(finished).done())
            self.assertFalse(client.run(finished).running())
            self.assertEqual(client.run(finished).result(0), 7)
            self.assertIsNone(client.run(finished).exception(0))
            run = client.run(slow)
            self.assertEqual((run.done(), run.running(), run.cancelled()), (False, True, False))
            mesh.release(slow)
            self.assertEqual((run.status, run.done()), ("completed", True))

    def test_done_does_not_call_callbacks_in_its_thread(self):
        mesh, client = self.mesh()
        run_id, lock, called = client.submit("m/echo", 7).id, threading.Lock(), threading.Event()

        def callback(_):
            with lock:
                called.set()

        with mock.patch.object(_runs._ProcessPoller, "_poll_loop"):
            run = cf.Client(mesh.nodes[0].address).run(run_id)
            run.add_done_callback(callback)
            with lock:
                self.assertTrue(run.done())
        self.assertTrue(called.wait(60))

    def test_done_checks_many_runs_with_one_request(self):
        mesh, client = self.mesh()
        run_id = client.submit("m/slow", 1).id
        with mock.patch.object(_runs._ProcessPoller, "_poll_loop"):
            client = cf.Client(mesh.nodes[0].address)
            runs = [client.run(run_id) for _ in range(_runs.MAX_RUNS_PER_POLL)]
            with mock.patch.object(client, "_run_statuses", wraps=client._run_statuses) as request:
                self.assertFalse(any(run.done() for run in runs * 2))
        self.assertEqual(request.call_count, 1)

    def test_event_loops(self):
        mesh, client = self.mesh()

        async def main():
            runs = await asyncio.gather(*[client.asubmit("m/echo", i) for i in range(20)])
            slow = await client.asubmit("m/slow", 7)
            with self.assertRaises(asyncio.TimeoutError):
                await asyncio.wait_for(slow, 0.01)
            if sys.version_info >= (3, 11):
                with self.assertRaisesRegex(TypeError, r"pass asyncio.ensure_future\(run\)"):
                    await asyncio.wait([slow])
            mesh.release(slow.id)  # it was not cancelled
            return await asyncio.gather(*runs), await slow

        self.assertEqual(asyncio.run(main()), (list(range(20)), 7))

    def test_queued_run_logs_the_reason(self):
        mesh, client = self.mesh()
        with (
            mock.patch.object(_runs, "POLL_TIMEOUT", 0.01),
            self.assertLogs("coflux", "WARNING") as logs,
        ):
            run = client.submit("m/slow", 1)
            with mesh.changed:
                self.assertTrue(mesh.changed.wait_for(lambda: mesh.polls > 5, 30))
            mesh.release(run.id)
            self.assertEqual(run.result(30), 1)
        self.assertEqual(
            logs.output, [f"WARNING:coflux:run {run.id} is queued: no node serves m/slow"]
        )

    def test_outcomes_arrive_while_runs_are_added(self):
        mesh, client = self.mesh()
        run, others, deadline = client.submit("m/slow", 7), [], time.monotonic() + 30
        mesh.release(run.id)
        while not run.done():
            self.assertLess(time.monotonic(), deadline)
            others.append(client.submit("m/slow", 1))

    def test_options_and_keys(self):
        mesh, client = self.mesh()
        echo = cf.stub("m", name="echo", type="workflow", cache=cf.Cache(60, version="2"))(
            lambda x, *rest: None
        )
        run = (
            client.with_key("today")
            .with_priority(8)
            .with_refresh("load", echo)
            .with_labels(customer=4711)
            .submit(echo.with_retries(cf.Retries(3, backoff=(1, 2))).with_delay(0), 7, 8)
        )
        self.assertEqual(run.result(30), 7)
        body = next(iter(mesh.runs.values()))[1]
        want = {
            "cache": {"params": True, "maxAge": 60_000, "version": "2"},
            "retries": {"limit": 3, "backoffMin": 1000, "backoffMax": 2000},
            "delay": None,
            "idempotencyKey": "today",
            "priority": 8,
            "refresh": {"tasks": ["load", "m/echo"]},
            "labels": {"customer": "4711"},
        }
        self.assertEqual({key: body[key] for key in want}, want)
        self.assertEqual(
            [json.loads(text)["data"] for _, text in body["arguments"]],
            [7, {"type": "tuple", "items": [8]}],
        )
        with self.assertRaisesRegex(ValueError, "priority must be a number from 0 to 9, not 10"):
            client.with_priority(10)
        with self.assertRaisesRegex(TypeError, "takes tasks or their names"):
            client.with_refresh(["load"])
        namespace = {"__name__": "__main__"}
        exec("def local(): pass", namespace)
        with self.assertRaisesRegex(ValueError, "does not apply to code from a notebook"):
            client.with_refresh().submit(cf.workflow(namespace["local"]))

    def test_unreferenced_runs_are_not_polled(self):
        _, client = self.mesh()
        with mock.patch.object(_runs, "POLL_TIMEOUT", 0.01):
            client.submit("m/slow", 1).done()
            deadline = time.monotonic() + 30
            while client._poller._process.get()._thread is not None:
                self.assertLess(time.monotonic(), deadline)
                time.sleep(0.01)

    def test_forked_child_starts_its_own_poller(self):
        mesh, client = self.mesh()
        run = client.submit("m/slow", 1)
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")  # Python warns about forking with threads
            child = os.fork()
        if child == 0:
            try:
                os._exit(client.submit("m/echo", 7).result(30) + run.result(30))
            finally:
                os._exit(1)
        mesh.release(run.id)
        self.assertEqual(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]), 8)
        self.assertEqual(run.result(30), 1)


class AddressTest(unittest.TestCase):
    def setUp(self):
        patch = mock.patch.dict(os.environ, COFLUX_HOST="")  # these tests send no request
        patch.start()
        self.addCleanup(patch.stop)

    def test_addresses(self):
        for address, secure, want in [
            ("localhost", None, "http://localhost:7777"),
            ("10.0.0.2:8000", None, "http://10.0.0.2:8000"),
            ("https://mesh.example.com/", None, "https://mesh.example.com:443"),
            ("mesh.example.com", True, "https://mesh.example.com:443"),
            ("https://intranet/flows/", None, "https://intranet:443/flows"),
            ("http://intranet/a/b", None, "http://intranet:80/a/b"),
            ("::1", None, "http://[::1]:7777"),
            ("[fe80::1]:80", None, "http://[fe80::1]:80"),
        ]:
            self.assertEqual(str(_transport.parse(address, secure)), want)
        for bad in ["", "a b", "ftp://a", "a:port", "a/b", "http://a?b", "me@a", ":7777"]:
            with (
                self.subTest(bad=bad),
                self.assertRaisesRegex(ValueError, "is not a valid node address"),
            ):
                _transport.parse(bad)

    def test_local_addresses_bypass_the_proxy(self):
        proxies = {
            "http": "http://proxy:3128",
            "https": "http://proxy:3129",
            "no": "mesh.example.com,.inside.example.com",
        }
        for host, want in {
            "localhost": None, "shop.localhost": None, "127.0.0.1": None, "::1": None, "10.0.0.2": None, "192.168.1.2": None, "172.16.0.9": None,
            "100.64.0.1": None, "169.254.1.1": None, "fd00::1": None, "fe80::1%eth0": None, "node1": None, "mesh.example.com": None, "a.inside.example.com": None,
            "8.8.8.8": "http://proxy:3128", "example.com": "http://proxy:3128", "2606:4700::1": "http://proxy:3128",
        }.items():  # fmt: skip
            self.assertEqual(_transport.proxy_for("http", host, proxies), want, host)
        self.assertEqual(_transport.proxy_for("https", "example.com", proxies), "http://proxy:3129")
        self.assertIsNone(_transport.proxy_for("http", "example.com", {}))

    def test_proxy_request_format(self):
        """Checks the request target and headers without opening a connection."""
        proxies = {"http": "http://me:pass%20word@proxy:3128", "https": "proxy:3129"}
        with mock.patch.object(_transport.urllib.request, "getproxies", lambda: proxies):
            headers = {}
            connection, path = _transport._connection(
                _transport.parse("example.com"), "/api/nodes", headers
            )
            self.assertEqual(
                (connection.host, connection.port, path),
                ("proxy", 3128, "http://example.com:7777/api/nodes"),
            )
            self.assertEqual(
                headers,
                {"Proxy-Authorization": "Basic bWU6cGFzcyB3b3Jk", "Host": "example.com:7777"},
            )
            connection, path = _transport._connection(
                _transport.parse("https://example.com"), "/api/nodes", {}
            )
            self.assertEqual(
                (connection.host, connection.port, path), ("proxy", 3129, "/api/nodes")
            )
            self.assertEqual(
                (connection._tunnel_host, connection._tunnel_port), ("example.com", 443)
            )
            connection, path = _transport._connection(
                _transport.parse("shop.localhost"), "/api/nodes", headers
            )
            self.assertEqual(
                (connection.host, path, headers["Host"]),
                ("localhost", "/api/nodes", "shop.localhost:7777"),
            )

    def test_settings_match_the_command_line(self):
        env = {
            "COFLUX_HOST": "shop.localhost:8000",
            "COFLUX_TOKEN": "secret",
            "COFLUX_WORKSPACE": "staging",
            "COFLUX_CONFIG": "/nothing/here",
        }
        with mock.patch.dict(os.environ, env):
            client, other = cf.Client(), cf.Client("a,b:1", workspace="mine", project="p")
        self.assertEqual(
            [str(node) for node in client._mesh._nodes], ["http://shop.localhost:8000"]
        )
        self.assertEqual(
            (client._workspace, client._mesh._headers["X-Project"]), ("staging", "shop")
        )
        self.assertEqual(client._mesh._headers["Authorization"], "Bearer secret")
        self.assertEqual(
            [str(node) for node in other._mesh._nodes], ["http://a:7777", "http://b:1"]
        )
        self.assertEqual((other._workspace, other._mesh._headers["X-Project"]), ("mine", "p"))
        with (
            mock.patch.dict(os.environ, COFLUX_SECURE="maybe"),
            self.assertRaisesRegex(ValueError, "COFLUX_SECURE is 'maybe'"),
        ):
            cf.Client()

    def test_mesh_token_implies_https(self):
        token = "cflx_" + "A" * 64
        with mock.patch.dict(os.environ, COFLUX_TOKEN=token, COFLUX_CONFIG="/nothing/here"):
            client = cf.Client("10.0.0.1,localhost,http://b:1")
        self.assertEqual(
            [str(node) for node in client._mesh._nodes],
            ["https://10.0.0.1:7777", "http://localhost:7777", "http://b:1"],
        )
        self.assertEqual(client._mesh._fingerprint, bytes(16))
        for other in ("secret", "cflx_x", "cflj_" + "A" * 64, ""):
            self.assertEqual(_credentials.token_fingerprint(other), b"", other)

    def test_saved_login(self):
        with tempfile.TemporaryDirectory() as home:
            config = os.path.join(home, ".config")
            os.makedirs(os.path.join(config, "coflux"))
            with open(os.path.join(config, "coflux", "contexts.json"), "w") as file:
                file.write(
                    '{"current":"a:7777","contexts":{"a:7777":{"url":"https://a:7777","token":"one"},"b:1":{"url":"https://b:1","token":"two"}}}'
                )
            with mock.patch.dict(os.environ, XDG_CONFIG_HOME=config, COFLUX_CONFIG="/nothing/here"):
                default, second, third = cf.Client(), cf.Client("b:1"), cf.Client("c")
            for home_variables in ({"HOME": home}, {"HOME": "", "USERPROFILE": home}):
                with mock.patch.dict(os.environ, home_variables, XDG_CONFIG_HOME=""):
                    self.assertEqual(_credentials.logins()["current"], "a:7777")
        self.assertEqual(
            (str(default._mesh._nodes[0]), default._mesh._headers["Authorization"]),
            ("https://a:7777", "Bearer one"),
        )
        self.assertEqual(second._mesh._headers["Authorization"], "Bearer two")
        self.assertNotIn("Authorization", third._mesh._headers)

    def test_saved_login_provides_the_workspace(self):
        logins = {
            "current": "a:7777",
            "contexts": {
                "a:7777": {"url": "https://a:7777", "token": "one", "workspace": "team/joe"}
            },
        }
        with (
            mock.patch.object(_credentials, "logins", lambda: logins),
            mock.patch.dict(os.environ, COFLUX_CONFIG="/nothing/here"),
        ):
            self.assertEqual(cf.Client()._workspace, "team/joe")
            self.assertEqual(cf.Client(workspace="other")._workspace, "other")
            self.assertEqual(cf.Client("b")._workspace, "default")
            with mock.patch.dict(os.environ, COFLUX_WORKSPACE="staging"):
                self.assertEqual(cf.Client()._workspace, "staging")

    def test_saved_login_provides_the_nodes(self):
        login = {
            "url": "https://a:7777",
            "token": "one",
            "nodes": ["https://10.0.0.2:7777", "https://127.0.0.1:8"],
        }
        logins = {"current": "a:7777", "contexts": {"a:7777": login}}
        with (
            mock.patch.object(_credentials, "logins", lambda: logins),
            mock.patch.dict(os.environ, COFLUX_CONFIG="/nothing/here"),
        ):
            self.assertEqual(
                [str(node) for node in cf.Client()._mesh._nodes],
                ["https://10.0.0.2:7777", "https://127.0.0.1:8", "https://a:7777"],
            )
            for address, has_token in {
                "10.0.0.2": True, "https://10.0.0.2:7777": True, "a": True, "https://127.0.0.1:8": True,
                "http://10.0.0.2:7777": False, "127.0.0.1:8": False, "10.0.0.2:1": False,
            }.items():  # fmt: skip
                self.assertEqual(
                    "Authorization" in cf.Client(address)._mesh._headers, has_token, address
                )

    @needs_toml
    def test_configuration_file(self):
        with tempfile.NamedTemporaryFile("w", suffix=".toml") as file:
            file.write('host = "mesh.example.com"\nsecure = true\nworkspace = "staging"\n')
            file.flush()
            with mock.patch.dict(os.environ, COFLUX_CONFIG=file.name, COFLUX_WORKSPACE="mine"):
                client = cf.Client()
        self.assertEqual(
            (str(client._mesh._nodes[0]), client._workspace),
            ("https://mesh.example.com:443", "mine"),
        )

    @needs_toml
    def test_configuration_file_with_bom_or_unknown_key(self):
        with (
            tempfile.NamedTemporaryFile("wb") as file,
            mock.patch.dict(os.environ, COFLUX_CONFIG=file.name, COFLUX_HOST="mesh\r"),
        ):
            file.write(b'\xef\xbb\xbfworkspace = "staging"\r\n')
            file.flush()
            client = cf.Client()
            self.assertEqual(
                (str(client._mesh._nodes[0]), client._workspace), ("http://mesh:7777", "staging")
            )
            file.write(b'workspase = "staging"\r\n')
            file.flush()
            with self.assertRaisesRegex(
                ValueError, "unknown key 'workspase': valid keys are host, .* blobs$"
            ):
                cf.Client()


if __name__ == "__main__":
    unittest.main()
