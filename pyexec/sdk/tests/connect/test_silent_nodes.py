"""Clients get away from a node that is frozen or cut off, and no change is applied twice."""

import contextlib
import signal
import socket
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import TIMEOUT, Mesh, Node

import coflux
from coflux._client import _transport

WORKFLOW = "coflux.shell/run"


@pytest.fixture(autouse=True)
def no_timeouts(monkeypatch: pytest.MonkeyPatch) -> None:
    """A request that stays on a silent node outlasts the test."""
    monkeypatch.setattr(_transport, "REPLY_TIMEOUT", 2 * TIMEOUT)


class Link:
    """A TCP proxy for a node. While it is down, it holds all data back and closes nothing."""

    def __init__(self, node: Node) -> None:
        self.is_up = threading.Event()
        self.is_up.set()
        self.replies = threading.Semaphore(0)  # to the requests that were held back
        self._port = int(node.host.rpartition(":")[2])
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.host = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                threading.Thread(target=self._serve, args=[client], daemon=True).start()

    def _serve(self, client: socket.socket) -> None:
        was_held = threading.Event()

        def forward_replies() -> None:
            with contextlib.suppress(OSError), client, node:
                while data := node.recv(1 << 16):
                    self.is_up.wait()
                    if was_held.is_set():
                        self.replies.release()
                    client.sendall(data)

        with contextlib.suppress(OSError):
            node = socket.create_connection(("127.0.0.1", self._port))
            threading.Thread(target=forward_replies, daemon=True).start()
            while data := client.recv(1 << 16):
                if data.startswith(b"POST") and not self.is_up.is_set():
                    was_held.set()
                self.is_up.wait()
                node.sendall(data)


@contextlib.contextmanager
def frozen(node: Node) -> Iterator[None]:
    node.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        node.process.send_signal(signal.SIGCONT)


def connected_client(mesh: Mesh, host: str) -> coflux.Client:
    client = coflux.Client([host, *(node.host for node in mesh.nodes)], timeout=TIMEOUT)
    client._find_workspace(create=True)
    return client


def run_ids(mesh: Mesh) -> set[str]:
    runs = mesh.get(f"/api/runs?workspaceId={mesh._workspace()}")["runs"]
    return {run["runId"] for run in runs}


def test_frozen_leader(start_mesh: Callable[..., Mesh]) -> None:
    mesh = start_mesh()
    leader = mesh.leader()
    sender, waiter = (connected_client(mesh, leader.host) for _ in range(2))
    first = sender.submit(WORKFLOW, "true")
    first.result(TIMEOUT)
    with frozen(leader), ThreadPoolExecutor(20) as pool:
        waiting = waiter.run(first.id)
        runs = list(pool.map(lambda _: sender.submit(WORKFLOW, "true"), range(20)))
        waiting.result(TIMEOUT)
    mesh.wait_until_ready()
    assert run_ids(mesh) == {run.id for run in [first, *runs]}
    assert len(run_ids(mesh)) == 21


def test_requests_that_a_dropped_link_delivers_late(start_mesh: Callable[..., Mesh]) -> None:
    mesh = start_mesh()
    link = Link(mesh.nodes[0])
    with link.listener:
        sender, writer = (connected_client(mesh, link.host) for _ in range(2))
        writer.set_state("cursor", 0)
        link.is_up.clear()
        run = sender.submit(WORKFLOW, "true")
        writer.set_state("cursor", 1)
        writer.set_state("cursor", 2)
        link.is_up.set()
        assert all(link.replies.acquire(timeout=TIMEOUT) for _ in range(2))
    assert writer.get_state("cursor") == 2
    assert run_ids(mesh) == {run.id}
