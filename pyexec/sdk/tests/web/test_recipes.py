"""The recipes in monitoring.md and recipes.md, with the real libraries."""

import gzip
import http.server
import json
import threading

import pytest
from harness import wait_for
from recipes import copy_blocks, deploy, running_mesh

import coflux


@pytest.fixture
def sentry():
    """A server that accepts Sentry's envelopes. Yields its DSN and the events that it has received."""
    events = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            body = gzip.decompress(self.rfile.read(int(self.headers["Content-Length"])))
            lines = [json.loads(line) for line in body.splitlines()]
            items = zip(lines[1::2], lines[2::2])
            events.extend(payload for header, payload in items if header["type"] == "event")
            self.send_response(200)
            self.end_headers()

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield f"http://key@127.0.0.1:{server.server_port}/1", events
        server.shutdown()


PROBES = """
import os
from coflux import workflow
from monitoring import reported

IMPORTED_BY = eval("os.getpid()")  # a direct call would make each process run the module

@workflow(reuse_process=True)
@reported()
def processes():
    return IMPORTED_BY, os.getpid()

@workflow
async def fails_async():
    with reported():
        raise KeyError("async")
"""


@pytest.fixture
def monitored_mesh(sentry, monkeypatch, tmp_path_factory):
    monkeypatch.setenv("SENTRY_DSN", sentry[0])
    with running_mesh(tmp_path_factory.mktemp("mesh")) as mesh:
        yield mesh


def test_sentry(monitored_mesh, project, sentry):
    mesh, events = monitored_mesh, sentry[1]
    copy_blocks(project, "monitoring.md", "monitoring.py", "billing.py")
    project.write("pyproject.toml", '[tool.coflux]\nsetup = "monitoring:setup"\n')
    project.write("probes.py", PROBES)
    deploy(mesh, project)
    client = coflux.Client(mesh.host)

    def is_forked_and_reused():
        first, second = (client.submit("probes/processes").result() for _ in range(2))
        return first == second and first[0] != first[1]

    wait_for(is_forked_and_reused)
    assert client.submit("billing/invoice", 6, 3).result() == 2
    assert events == []

    # No wait is needed: the events arrive before the outcome.
    failed = client.submit("billing/invoice", 6, 0)
    assert isinstance(failed.exception(), ZeroDivisionError)
    assert [
        (e["exception"]["values"][0]["type"], e["tags"]["run"], e["contexts"]["coflux"]["attempt"])
        for e in events
    ] == [("ZeroDivisionError", failed.id, attempt) for attempt in (1, 2)]
    assert failed.id in events[0]["contexts"]["coflux"]["url"]

    logged = client.submit("billing/invoice", -6, 3)
    assert logged.result() == -2
    assert [(e["logentry"]["message"], e["tags"]["run"]) for e in events[2:]] == [
        ("negative total", logged.id)
    ]
    assert isinstance(client.submit("probes/fails_async").exception(), KeyError)
    assert [e["exception"]["values"][0]["type"] for e in events[3:]] == ["KeyError"]
