"""The fixture judges the failures and keys of once= tasks as a node does."""

import threading
import urllib.request
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

import coflux
from coflux import task, workflow


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(1)
        self.send_response(self.server.statuses.pop(0))
        self.end_headers()

    def log_message(self, *args):
        pass


@pytest.fixture
def server():
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


@task(once="{order}", retries=2)
def charge(order, port):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://127.0.0.1:{port}", b"x") as response:
        return response.status


@task(once="{order}")
def ship(order, port):
    return "shipped"


@workflow(durable=True)
def pay(order, port):
    return charge(order, port)


@workflow(durable=True)
def fulfil(order, port):
    return [charge(order, port), ship(order, port)]


def test_refusals_are_retried(coflux_mesh, server):
    server.statuses = [429, 429, 200]
    assert coflux_mesh.run(pay, "A", server.server_port) == 200


def test_gateway_timeout_stops_the_run(coflux_mesh, server):
    server.statuses = [504, 200]
    with pytest.raises(coflux.EffectUnknown, match="got the status 504"):
        coflux_mesh.run(pay, "A", server.server_port)
    assert server.statuses == [200]


def test_key_of_another_function(coflux_mesh, server):
    server.statuses = [200]
    with pytest.raises(coflux.OnceError, match="belongs to charge"):
        coflux_mesh.run(fulfil, "A", server.server_port)
