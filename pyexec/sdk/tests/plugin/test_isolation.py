"""A test can access only its own workspace, and outside clients cannot access it."""

import http.client
import os
import socket
import urllib.parse

import pytest

import coflux
from coflux import task, workflow

counter = coflux.State("counter", default=0)


@task
def echo(value):
    return value


@workflow
def increment():
    counter.set(counter.get() + coflux.wait_for_event("amount"))
    return counter.get()


@pytest.fixture(scope="module")
def other_mesh():
    """Returns a socket that simulates the user's mesh, and a client created before the test."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setblocking(False)
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        yield listener, coflux.Client(address, workspace="production", token="real", patience=0)


@pytest.fixture(scope="module")
def cache():
    return {}


@pytest.mark.parametrize("repetition", range(2))
@pytest.mark.parametrize("origin", ["import", "first test"])
def test_existing_client_uses_the_test_workspace(
    other_mesh, cache, coflux_mesh, origin, repetition
):
    listener, client = other_mesh
    if origin == "first test":
        client = cache.setdefault("client", coflux.Client())
    assert client.get_state("counter") is None
    client.set_state("counter", 40)
    client.with_key("once").send_event("amount", 2)
    assert client.submit(increment).result() == coflux_mesh.get_state(counter) == 42
    with pytest.raises(BlockingIOError):
        listener.accept()


def test_client_settings_are_restored_afterwards(other_mesh):
    listener, client = other_mesh
    assert [node.port for node in client._mesh._nodes] == [listener.getsockname()[1]]
    assert (client._workspace, client._mesh.workspace_id) == ("production", "")


def test_node_requires_its_token(coflux_mesh):
    def status(headers):
        node = urllib.parse.urlsplit(os.environ["COFLUX_HOST"])
        connection = http.client.HTTPConnection(node.hostname, node.port)
        try:
            connection.request("GET", "/topics/workspaces", headers=headers)
            return connection.getresponse().status
        finally:
            connection.close()

    assert status({}) == status({"Authorization": "Bearer wrong"}) == 401
    assert status({"Authorization": f"Bearer {os.environ['COFLUX_TOKEN']}"}) == 200


def test_direct_calls_that_would_ignore_the_fixture_are_refused(coflux_mesh):
    @workflow
    def read():
        return counter.get()

    with pytest.raises(RuntimeError, match=r"use coflux_mesh.run\(read"):
        read()
    assert echo(1) == 1
    coflux_mesh.replace(echo, return_value=2)
    with pytest.raises(RuntimeError, match="echo was called directly"):
        echo(1)
