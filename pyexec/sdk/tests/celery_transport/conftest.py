"""Redis for results, and nodes with the deployed project. The pytest process is the sender."""

import gc
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import urllib.parse
from pathlib import Path

import pytest

HERE = Path(__file__).parent
sys.path[:0] = [str(HERE / "project"), str(HERE.parent / "connect")]

import harness  # noqa: E402

from coflux._client import _job_options  # noqa: E402

DATA = Path(tempfile.mkdtemp(prefix="coflux-celery-"))
(DATA / "notes").touch()
os.environ.update(SHOP_DATA=str(DATA), XDG_CONFIG_HOME=str(DATA / "config"))


def pytest_unconfigure():
    shutil.rmtree(DATA)


class Mesh(harness.Mesh):
    def token(self, role):
        output = self.cli("tokens", "create", f"--name={os.urandom(4).hex()}", f"--role={role}")
        return re.search(r"cflx_\S+", output)[0]

    def use(self, monkeypatch, role="submit"):
        """Makes the tasks of this process go to this mesh."""
        monkeypatch.setenv("COFLUX_HOST", ",".join(node.host for node in self.nodes))
        monkeypatch.setenv("COFLUX_TOKEN", self.token(role))
        monkeypatch.setattr(_job_options, "_clients", {})

    def runs(self, result):
        """Returns the summaries of a task's runs, oldest first."""
        query = {"workspaceId": self._workspace(), "search": f"label:celery_id={result.id}"}
        return self.get(f"/api/runs?{urllib.parse.urlencode(query)}")["runs"][::-1]

    def finished(self, result):
        """Waits for a task's only run to end, and returns its summary."""

        def find():
            (run,) = self.runs(result)
            return run["status"] not in ("queued", "running", "waiting") and run

        return harness.wait_for(find, f"the run of {result.id}")

    def story(self, result):
        """Returns the status of a task's run, and how each attempt has ended."""
        run = self.finished(result)
        return [run["status"], *self.results(run["runId"])[0]]


@pytest.fixture(scope="session")
def redis():
    flags = ["--port", "0", "--save", "", "--unixsocket", DATA / "redis"]
    with subprocess.Popen(["redis-server", *flags], cwd=DATA, stdout=subprocess.DEVNULL) as server:
        harness.wait_for((DATA / "redis").exists, "Redis")
        yield
        server.terminate()


@pytest.fixture
def broker(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    log = tmp_path / "redis.log"
    flags = ["--bind", "127.0.0.1", "--port", str(port), "--save", "", "--logfile", log]
    with subprocess.Popen(["redis-server", *flags], cwd=tmp_path) as server:
        harness.wait_for(lambda: log.exists() and "Ready to accept" in log.read_text(), "Redis")
        yield f"redis://127.0.0.1:{port}"
        server.terminate()


def start_mesh(directory, nodes):
    mesh = Mesh(directory)
    try:
        mesh.add_nodes(nodes, flags=["--provides=mail"])
        mesh.cli("env", "set", "CELERY_APP", "shop")
        mesh.cli("deploy", str(HERE / "project"))
        yield mesh
    finally:
        mesh.stop()


@pytest.fixture(scope="session")
def shared_mesh(redis, tmp_path_factory):
    yield from start_mesh(tmp_path_factory.mktemp("mesh"), 1)


@pytest.fixture
def mesh(shared_mesh, monkeypatch):
    shared_mesh.use(monkeypatch)
    return shared_mesh


@pytest.fixture
def three_nodes(redis, tmp_path, monkeypatch):
    for mesh in start_mesh(tmp_path, 3):
        mesh.use(monkeypatch)
        yield mesh


@pytest.fixture(autouse=True)
def collect_garbage_between_tests():
    """An AsyncResult that is collected while Celery talks to Redis deadlocks on redis-py's lock."""
    gc.disable()
    yield
    gc.collect()
    gc.enable()
