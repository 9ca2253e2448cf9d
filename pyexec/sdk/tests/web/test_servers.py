"""The applications of client.md (FastAPI) and examples/flask, under real servers."""

from __future__ import annotations

import concurrent.futures
import contextlib
import http.client
import json
import os
import signal
import socket
import subprocess
import sys

import pytest
from harness import TIMEOUT, Project, wait_for
from recipes import copy_blocks, deploy

import coflux

FLOWS = """
from coflux import workflow

@workflow
def ship(order: int) -> str:
    return f"shipped {order}"
"""

# With --preload, workers are forked from a process whose threads are using the client.
BUSY_APP = """
import threading, time
from {module} import app, client

pending = client.submit("shop.flows/ship", -1)
pending.result()

def use_client():
    while True:
        client.run(pending.id).result()
        time.sleep(0.02)

threading.Thread(target=use_client, daemon=True).start()
"""

GUNICORN = "gunicorn --bind fd://{fd} --workers 2 --preload --max-requests 20"
SERVERS = {
    "flask on gunicorn": ("flask_app", f"{GUNICORN} --worker-class sync"),
    "flask on gunicorn with threads": (
        "flask_app",
        "gunicorn --bind fd://{fd} --preload --threads 4",
    ),
    "fastapi on gunicorn": (
        "fastapi_app",
        "gunicorn --bind fd://{fd} --workers 2 --preload -k uvicorn_worker.UvicornWorker",
    ),
    "fastapi on uvicorn": ("fastapi_app", "uvicorn --fd {fd}"),
}


@pytest.fixture(scope="module")
def shop(shared_mesh, tmp_path_factory):
    project = Project(tmp_path_factory.mktemp("shop"))
    project.write("shop/__init__.py", "")
    project.write("shop/flows.py", FLOWS)
    deploy(shared_mesh, project)


@contextlib.contextmanager
def serving(command, project, mesh):
    """Starts a server, and yields a function that sends it a request."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port, fd = listener.getsockname()[1], listener.fileno()
        server = subprocess.Popen(
            [sys.executable, "-m", *command.format(fd=fd).split(), "busy:app"],
            cwd=project.directory,
            env={**project.environment(mesh), "HOME": str(project.directory)},
            pass_fds=[fd],
            start_new_session=True,
        )

    def request(method, path):
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT)
        with contextlib.closing(connection):
            connection.request(method, path)
            response = connection.getresponse()
            body = response.read()
            return response.status, json.loads(body) if response.status < 300 else body

    try:
        yield request
    finally:
        os.killpg(server.pid, signal.SIGKILL)
        server.wait()


@pytest.mark.parametrize("server", SERVERS)
def test_concurrent_requests(server, shop, mesh, project):
    module, command = SERVERS[server]
    page = "../../examples/flask/README.md" if module == "flask_app" else "client.md"
    copy_blocks(project, page, f"{module}.py")
    project.write("busy.py", BUSY_APP.format(module=module))
    first = 100 * list(SERVERS).index(server)
    with serving(command, project, mesh) as request:

        def ship(order):
            status, reply = request("POST", f"/orders/{order}/shipment")
            assert status == 202, reply

            def result():
                status, run = request("GET", f"/runs/{reply['run']}")
                assert status == 200, run
                return run["result"]

            assert wait_for(result) == f"shipped {order}"
            assert request("GET", "/runs/unknown%20run")[0] == 404
            return reply["run"]

        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            runs = list(pool.map(ship, [first + number // 2 for number in range(40)]))
    assert runs[::2] == runs[1::2] and len(set(runs)) == 20


def test_forks_while_threads_submit(shop, mesh, project):
    project.run(
        mesh,
        """
        import concurrent.futures, os, signal, threading, coflux

        client = coflux.Client()
        runs, done = [], threading.Event()

        def submit():
            while not done.is_set():
                runs.append(run := client.submit("shop.flows/ship", 1))
                assert run.result() == "shipped 1"

        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            threads = [pool.submit(submit) for _ in range(3)]
            try:
                for _ in range(25):
                    if os.fork() == 0:
                        signal.alarm(60)  # ends a deadlock
                        waited = [*runs[-3:], client.submit("shop.flows/ship", 1)]
                        results = {run.result() for run in concurrent.futures.as_completed(waited)}
                        os._exit(results != {"shipped 1"})
                    assert os.wait()[1] == 0
            finally:
                done.set()
        for thread in threads:
            thread.result()
        """,
    )


def test_first_request_imports_nothing(shop, mesh, project):
    """A process that is forked while another thread imports a module can never import it."""
    script = project.run(
        mesh,
        """
        import sys, coflux

        client, before = coflux.Client(), set(sys.modules)
        client.submit("shop.flows/ship", 1).result()
        print(sorted(set(sys.modules) - before))
        """,
    )
    assert script.stdout == "[]\n"


def test_delayed_run_is_queued_and_can_be_cancelled(shop, mesh):
    @coflux.stub("shop.flows", type="workflow")
    def ship(order: int) -> str: ...

    client = coflux.Client()
    run = client.submit(ship.with_delay("10m"), 7)
    for unknown in ("", 7):  # does not disturb the wait for other runs
        with pytest.raises(LookupError):
            client.run(unknown).result()
    assert (run.status, run.cancel()) == ("queued", True)
    with pytest.raises(coflux.ExecutionCancelled):
        run.result()
