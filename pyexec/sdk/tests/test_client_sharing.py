"""One client is shared between threads, event loops and forked processes."""

import asyncio
import concurrent.futures
import contextlib
import os
import signal
import socket
import threading
import time
import unittest
import warnings
from unittest import mock

from test_client import FakeMesh

import coflux as cf
from coflux._client import _runs, _transport


@contextlib.contextmanager
def held_by_another_thread(*locks):
    held, done = threading.Event(), threading.Event()

    def hold():
        with contextlib.ExitStack() as stack:
            for lock in locks:
                stack.enter_context(lock)
            held.set()
            done.wait()

    thread = threading.Thread(target=hold)
    thread.start()
    held.wait()
    try:
        yield
    finally:
        done.set()
        thread.join()


def fork(function):
    """Calls a function in a child process. Returns a function that waits for its result."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # Python warns about forking with threads
        child = os.fork()
    if child == 0:
        try:
            signal.alarm(60)  # ends a deadlock
            os._exit(function())
        finally:
            os._exit(255)
    return lambda: os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


class SharingTest(unittest.TestCase):
    def setUp(self):
        self.mesh = FakeMesh()
        self.addCleanup(self.mesh.close)
        self.client = cf.Client(self.mesh.nodes[0].address)

    def test_threads_with_their_own_event_loops(self):
        async def echo(number):
            return await (await self.client.with_labels(n=number).asubmit("m/echo", number))

        async def echo_all(first):
            return await asyncio.gather(echo(first), echo(first + 1))

        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            pairs = pool.map(lambda first: asyncio.run(echo_all(first)), range(0, 24, 2))
            self.assertEqual(sum(pairs, []), list(range(24)))

    def test_fork_while_other_threads_hold_every_lock(self):
        client, run = self.client, self.client.submit("m/slow", 7)
        locks = (
            run._condition,
            run._decode_lock.get(),
            client._poller._process.get()._lock,
            client._mesh._lock.get(),
        )

        def child():
            client._mesh._avoid(client._mesh._nodes[0])  # as in a failover
            return run.result() + client.submit("m/echo", 1).result()

        with held_by_another_thread(*locks):
            wait = fork(child)
        self.mesh.release(run.id)
        self.assertEqual((wait(), run.result(60)), (8, 7))

    def test_child_waits_for_an_inherited_run_as_a_future(self):
        run = self.client.submit("m/slow", 7)
        self.assertFalse(run.done())
        wait = fork(lambda: len(concurrent.futures.wait([run]).done))
        self.mesh.release(run.id)
        self.assertEqual(wait(), 1)

    def test_child_does_not_call_the_callbacks_of_its_parent(self):
        run, called = self.client.submit("m/slow", 7), threading.Event()
        run.add_done_callback(lambda _: called.set())

        def child():
            finished = threading.Event()
            run.add_done_callback(lambda _: finished.set())  # callbacks are called in order
            finished.wait()
            return int(called.is_set())

        wait = fork(child)
        self.mesh.release(run.id)
        self.assertEqual((wait(), called.wait(60)), (0, True))

    def test_abort_while_the_connection_is_being_closed(self):
        call, (sock, peer) = _transport.Call(), socket.socketpair()
        call.connection = mock.Mock()
        type(call.connection).sock = mock.PropertyMock(side_effect=[sock, None])
        with sock, peer:
            call.abort()
            self.assertEqual(peer.recv(1, socket.MSG_DONTWAIT), b"")

    def test_each_later_submission_is_one_request(self):
        self.client.with_key("first").submit("m/echo", 0).result(60)
        with (
            mock.patch.object(_runs, "POLL_DELAY", 3600),
            mock.patch.object(self.mesh, "handle", wraps=self.mesh.handle) as handle,
        ):
            for key in "abc":
                self.client.with_key(key).submit("m/echo", 1)
        paths = [call.args[2] for call in handle.call_args_list]
        self.assertEqual(paths, ["/api/submit_workflow"] * 3)

    def test_writes_reuse_a_connection_of_their_own_process(self):
        connections = self.mesh.nodes[0].connections
        with mock.patch.object(_runs, "POLL_DELAY", 3600):
            self.client.submit("m/echo", 1)
            before = len(connections)
            self.client.submit("m/echo", 1)
            self.assertEqual(len(connections), before)
            self.assertEqual(fork(lambda: len(self.client.submit("m/echo", 1).id))(), 2)
            self.client.submit("m/echo", 1)
            self.assertEqual(len(connections), before + 1)

    def test_closed_connection_does_not_make_an_outcome_unknown(self):
        client = cf.Client(self.mesh.nodes[0].address, patience=0)
        client.submit("m/echo", 1)
        self.mesh.close()
        with self.assertRaises(ConnectionError) as raised:
            client.submit("m/echo", 1)
        self.assertNotIsInstance(raised.exception, cf.OutcomeUnknown)

    def test_process_of_a_node_keeps_no_socket(self):
        with mock.patch.dict(os.environ, COFLUX_NODE="a"):
            self.client.submit("m/echo", 1)
        self.assertIsNone(self.client._mesh._idle.get().take(self.client._mesh._nodes[0]))

    def test_run_finishes_without_a_waiter(self):
        run, deadline = self.client.submit("m/echo", 7), time.monotonic() + 60
        while run._state == "RUNNING":
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.01)
        self.assertTrue(run.done())
