"""The processes of a Celery application behave like those of Celery's pool."""

import gzip
import http.server
import os
import threading
from pathlib import Path

import pytest
from celery import Celery, exceptions
from deployment import Application
from harness import TIMEOUT, wait_for

SLOTS = 4


def send(application, task, *args, **options):
    sender = Celery(backend=f"file://{application.data}", set_as_current=False)
    sender.conf.broker_transport = "coflux.celery:Transport"
    sender.conf.broker_transport_options = {"address": application.mesh.host, "timeout": TIMEOUT}
    return sender.send_task(f"{task}.run", args, **options)


def call(application, task, *args, **options):
    result = send(application, task, *args, **options)
    application.mesh.finished(result)
    return result.result


@pytest.fixture(scope="module")
def pool(tmp_path_factory):
    with Application("pool", tmp_path_factory.mktemp("pool")).deployed() as application:
        yield application


def test_the_context_of_worker_process_init_remains(pool):
    for _ in range(SLOTS + 1):
        assert call(pool, "context") == ["2.67", "site"]
    assert len(pool.notes("imports")) == 2  # to list the tasks, and to fork from


def test_a_log_handler_of_celeryd_after_setup_remains(pool):
    for _ in range(SLOTS + 1):
        call(pool, "logs")
    assert pool.notes("job log") == ["step"] * (SLOTS + 1)


def test_an_alias(pool):
    assert call(pool, "former") == ["2.67", "site"]


def test_a_process_survives_failures_retries_and_expiry(pool):
    before = len(pool.notes("processes"))
    for _ in range(SLOTS + 1):
        assert isinstance(call(pool, "fails"), ValueError)
        assert isinstance(call(pool, "fails", expires=-1), exceptions.TaskRevokedError)
    assert call(pool, "retries", True) is None and call(pool, "retries", False) is None
    assert len(set(pool.notes("processes")[before:])) <= SLOTS


def test_temporary_files_outlive_their_process(pool):
    path = Path(call(pool, "export"))
    assert isinstance(call(pool, "exits"), exceptions.WorkerLostError)
    wait_for(lambda: not os.path.exists(f"/proc/{pool.notes('exited')[0]}"))
    assert path.exists() and path.parent == pool.mesh.nodes[0].directory


def test_threads_and_subprocesses_remain(pool):
    call(pool, "background")
    (pool.data / "go").touch()
    assert wait_for(lambda: pool.notes("child")) == ["None"]
    wait_for(lambda: "while its process runs no task" in pool.mesh.nodes[0].log.read_text())
    assert call(pool, "context") == ["2.67", "site"]


def test_each_process_has_an_index(pool):
    for _ in range(SLOTS):
        send(pool, "index")
    wait_for(lambda: len(pool.notes("indexes")) == SLOTS)
    (pool.data / "counted").touch()
    assert sorted(map(int, pool.notes("indexes"))) == [*range(SLOTS)]


@pytest.mark.parametrize("native", [False, True])
def test_the_deploy_says_why_it_cannot_fork(tmp_path, native):
    with Application("pool", tmp_path, unsafe=True, native=native).deployed() as pool:
        for part in "starts threads (metrics)", "pool.py", "force_fork":
            assert part in pool.deploy_output
        assert call(pool, "context") == ["2.67", "site"]
        assert len(pool.notes("imports")) <= 3 + 2 * native


def test_force_fork(tmp_path):
    settings = {"broker_transport_options": {"force_fork": True}, "worker_max_tasks_per_child": 1}
    (tmp_path / "journal").write_text("yesterday's entries\n")
    pool = Application("pool", tmp_path, unsafe=True, resources=True, settings=settings)
    with pool.deployed():
        assert "force_fork" not in pool.deploy_output
        assert [call(pool, "inherited") for _ in range(3)] == [True] * 3
        assert pool.notes("journal") == ["opened", *["written"] * 3]
        assert call(pool, "retries", False) is None
        assert len(pool.notes("imports")) == 2


@pytest.mark.parametrize("force", [False, True])
def test_soft_limits_under_gevent(tmp_path, force):
    settings = {"broker_transport_options": {"force_fork": force}}
    with Application("pool", tmp_path, gevent=True, settings=settings).deployed() as pool:
        assert [call(pool, "slow", is_busy) for is_busy in (False, True, False)] == ["soft"] * 3
        assert len(pool.notes("imports")) == 2 or not force


def test_sentry_and_a_stopping_node(tmp_path):
    envelopes = []

    class Receiver(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["Content-Length"]))
            envelopes.append(gzip.decompress(body).decode())
            self.send_response(200)
            self.end_headers()

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        dsn = f"http://key@127.0.0.1:{server.server_port}/1"
        with Application("pool", tmp_path, sentry=dsn).deployed() as pool:
            for task in ["context", "fails"] * 10:
                call(pool, task)
            wait_for(lambda: sum('"type":"ValueError"' in e for e in envelopes) == 10, "the errors")
            wait_for(lambda: any('"context.run"' in e for e in envelopes), "the traces")
            processes = set(pool.notes("processes"))
            assert len(processes) <= SLOTS and len(pool.notes("imports")) == 2
            pool.mesh.nodes[0].process.terminate()
            wait_for(lambda: set(pool.notes("stopped")) == processes, "worker_process_shutdown")
        server.shutdown()
