"""Client.submit_many on real nodes."""

import asyncio
import collections
import email.message
import itertools
import re
import threading
import time

import pytest
from harness import TIMEOUT, Mesh, wait_for

import coflux as cf
from coflux._client import _outcome, _submissions, _submit_many, _transport

FLOWS = """
import dataclasses
import coflux as cf

@dataclasses.dataclass
class Order:
    number: int

@cf.workflow()
def echo(a, b=None):
    return a if b is None else [a, b]

@cf.workflow()
def ship(order: Order):
    return order.number

@cf.workflow(delay=86400)
def later(a):
    pass
"""


def deploy(mesh):
    (directory := mesh.directory / "code").mkdir()
    (directory / "flows.py").write_text(FLOWS)
    mesh.cli("deploy", str(directory))
    return mesh


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    mesh = Mesh(tmp_path_factory.mktemp("mesh"))
    try:
        mesh.add_nodes(1)
        yield deploy(mesh)
    finally:
        mesh.stop()


@pytest.fixture
def client(node, request):
    return cf.Client(node.host, patience=0.5).with_labels(test=request.node.name)


@pytest.fixture
def network(monkeypatch):
    """Counts requests by path. Its `lose` decides which replies are lost."""
    counts, send = collections.Counter(), _transport.Mesh._send_once
    counts.lose = lambda path: False

    def send_once(self, node, method, path, *args):
        counts[path] += 1
        response = send(self, node, method, path, *args)
        if counts.lose(path):
            raise ConnectionResetError
        return response

    monkeypatch.setattr(_transport.Mesh, "_send_once", send_once)
    monkeypatch.setattr(_transport._silence, "SILENCE", 3600)  # no copies on a busy machine
    return counts


@pytest.fixture
def small_batches(monkeypatch):
    monkeypatch.setattr(_submissions, "MAX_COUNT", 4)


@pytest.fixture(autouse=True)
def full_batches(monkeypatch):
    monkeypatch.setattr(_submit_many, "MAX_BATCH_AGE", TIMEOUT)


def ids(runs):
    return [run.id for run in runs]


def results(runs):
    return [run and run.result(TIMEOUT) for run in runs]


def stored(client):
    """Returns the sorted IDs of the runs that have the client's label."""
    found, cursor = [], ""
    query = f"workspaceId={client._find_workspace()}&search=label:test={client._labels['test']}"
    while True:
        page = client._request("GET", f"/api/runs?{query}&limit=500&before={cursor}")
        found += [run["runId"] for run in page["runs"]]
        if not (cursor := page.get("cursor")):
            return sorted(found)


def incomplete(client, *args, **kwargs):
    with pytest.raises(cf.IncompleteSubmission) as caught:
        client.submit_many(*args, **kwargs)
    return caught.value


def test_items_are_taken_as_by_map(client):
    def reused():
        item = []
        for n in range(2):
            item.append(n)
            yield item

    runs = client.submit_many("flows/echo", reused(), itertools.count())
    assert results(runs) == [[[0], 0], [[0, 1], 1]]
    assert results(asyncio.run(client.asubmit_many("flows/echo", [(1, 2), {3}]))) == [(1, 2), {3}]
    assert client.submit_many("flows/echo", []) == []


def test_runs_cost_no_request_or_thread(client, network):
    client._find_workspace()
    network.clear()
    threads = set(threading.enumerate())
    runs = client.submit_many("flows/later", iter(range(1200)))
    assert set(threading.enumerate()) <= threads
    assert [*network] == [_submissions.BATCH_PATH] and network.total() < 12
    assert sorted(ids(runs)) == stored(client) and len(runs) == 1200


def test_large_arguments(client):
    assert len(client.submit_many("flows/later", (f'{n}"é' * 4000 for n in range(60)))) == 60
    assert not client._mesh.no_batches_until
    items = ["x" * 2_000_000, b"y" * 2_000_000]
    assert results(client.submit_many("flows/echo", items)) == items


def test_keys(client):
    single = client.with_key("k1").submit("flows/later", 1)
    a = ids(client.submit_many("flows/later", range(4), keys=["k0", "k1", "k0", None]))
    b = ids(client.submit_many("flows/later", range(2), keys=lambda n: f"k{n}"))
    assert a[:3] == [b[0], single.id, b[0]] and b[1] == single.id and len(stored(client)) == 3
    assert "fewer keys" in str(incomplete(client, "flows/later", range(2), keys=["k0"]))
    with pytest.raises(ValueError, match="pass keys="):
        client.with_key("k").submit_many("flows/later", range(2))


def test_each_refusal_is_reported(client):
    keys = [None, None, "k" * 201, None]
    error = incomplete(client, "flows/echo", [0, threading.Lock(), 2, 3], keys=keys)
    assert results(error.runs) == [0, None, None, 3] and not error.stopped
    assert isinstance(error.errors[1], TypeError) and error.errors[2].code == "bad_request"
    assert "2 of the first 4 items have a run" in str(error)


def test_a_call_stops_early(client, small_batches):
    error = incomplete(client, "flows/missing", itertools.count())
    assert error.stopped and isinstance(error.__cause__, LookupError)
    error = incomplete(client, "flows/later", (1 / n for n in range(6, -3, -1)))
    assert error.stopped and isinstance(error.__cause__, ZeroDivisionError)
    assert sorted(ids(error.runs)) == stored(client) and len(error.runs) == 6


def test_lost_replies_double_nothing(client, network, small_batches):
    network.lose = lambda path: path == _submissions.BATCH_PATH and network[path] != 2
    client._mesh._nodes *= 2  # the first retry needs no patience
    client._mesh.workspace_id = client._existing_workspace()
    error = incomplete(client, "flows/later", range(10))
    assert [*error.errors] == [4, 5, 6, 7] and len(error.runs) == 8 and error.stopped
    assert all(isinstance(e, cf.OutcomeUnknown) for e in error.errors.values())
    network.lose = lambda path: False
    fifth = client.with_retry_key(error.errors[5].retry_key).submit("flows/later", 5)
    retry = client.with_retry_key(error.retry_key)
    runs = ids(retry.submit_many("flows/later", range(10)))
    assert runs[:4] == ids(error.runs[:4]) and runs[5] == fifth.id
    assert sorted(runs) == stored(client)
    with pytest.raises(ValueError, match="the retry has succeeded"):
        retry.submit_many("flows/later", range(10))


def test_a_proxy_that_refuses_large_requests(client, network, monkeypatch):
    send = _transport.Mesh._send_once

    def through_proxy(self, node, method, path, *args):
        if path != _submissions.BATCH_PATH:
            return send(self, node, method, path, *args)
        network[path] += 1
        return 413, email.message.Message(), b"too large"

    monkeypatch.setattr(_transport.Mesh, "_send_once", through_proxy)
    error = incomplete(client, "flows/echo", range(3), keys=[None, "k" * 201, None])
    assert results(error.runs) == [0, None, 2]
    assert network[_submissions.BATCH_PATH] == 1 and network[_submissions.PATH] == 3


def test_expired_keys(client, monkeypatch, small_batches):
    old = _outcome.new_key(int(time.time() - 3600) * 1000)
    error = incomplete(client.with_retry_key(old), "flows/later", itertools.count())
    assert error.retry_key is None and not stored(client)
    monkeypatch.setattr(_submit_many, "_new_key", lambda: old)  # a slow clock
    assert sorted(ids(client.submit_many("flows/later", range(5)))) == stored(client)


def test_cancellation_stops_reading(client, caplog):
    async def cancel():
        loop, reading = asyncio.get_running_loop(), asyncio.Event()
        items = (loop.call_soon_threadsafe(reading.set) and n for n in itertools.count())
        call = asyncio.ensure_future(client.asubmit_many("flows/later", items))
        await reading.wait()
        call.cancel()

    asyncio.run(cancel())
    assert f"was interrupted: {len(stored(client))} of" in caplog.text


def test_a_submit_token_sends_no_pickles(node, project):
    token = re.search(r"cflx_\S+", node.cli("tokens", "create", "--name=a", "--role=submit"))[0]
    project.write("flows.py", FLOWS)
    source = """
        import coflux as cf, flows

        try:
            cf.Client().submit_many(flows.ship, [flows.Order(1), range(2), flows.Order(3)])
        except cf.IncompleteSubmission as error:
            print([run and run.result() for run in error.runs], error.errors[1].code)
        """
    assert (
        project.run(node, source, env={"COFLUX_TOKEN": token}).stdout == "[1, None, 3] forbidden\n"
    )


def test_a_workflow_of_the_main_script(node, project):
    source = """
        import coflux as cf

        @cf.workflow()
        def double(n):
            return 2 * n

        print([run.result() for run in cf.Client().submit_many(double, [1, 2])])
        """
    assert project.run(node, source).stdout == "[2, 4]\n"


def test_the_leader_dies(start_mesh):
    mesh = deploy(start_mesh())
    leader, killed = mesh.leader(), threading.Event()
    hosts = [node.host for node in mesh.nodes if node is not leader]
    client = cf.Client(hosts, patience=TIMEOUT).with_labels(test="failover")

    def kill():
        try:
            wait_for(lambda: stored(client))
            leader.kill()
        finally:
            killed.set()

    threading.Thread(target=kill).start()
    items = itertools.chain(iter(killed.is_set, True), range(600))
    assert sorted(ids(client.submit_many("flows/later", items))) == stored(client)
