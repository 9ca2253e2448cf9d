"""The application in beat_project, with its store and its nodes."""

import contextlib
import json
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import redis
from conftest import HERE, Mesh
from harness import SDK, base_environment, wait_for

TRIGGER = "celery/beat-scheduler"
LIBRARIES = {"database": "django", "redis": "redbeat.RedBeatScheduler"}


class Shell:
    """A process that runs clock_shell.py."""

    def __init__(self, process):
        self.process = process

    def start(self, function, *args, **kwargs):
        print(json.dumps([function, args, kwargs]), file=self.process.stdin, flush=True)

    def result(self):
        return json.loads(self.process.stdout.readline())

    def __call__(self, *args, **kwargs):
        time.sleep(0.002)  # beat_max_loop_interval
        self.start(*args, **kwargs)
        return self.result()


class Clock(contextlib.ExitStack):
    def __init__(self, store, schedule={}, **variables):
        super().__init__()
        self.store = store
        self.data = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="coflux-beat-")))
        self.project = shutil.copytree(HERE / "beat_project", self.data / "project")
        self.variables = {
            "CELERY_APP": "clock",
            "CLOCK_DATA": str(self.data),
            "CLOCK_STORE": store,
            "CLOCK_SCHEDULE": json.dumps(schedule),
            **variables,
        }
        (self.data / "notes").touch()
        (self.data / "store").mkdir()
        if store in LIBRARIES:
            self.admin = self.shell()
            self._start_redis() if store == "redis" else self.admin("migrate")

    def _start(self, *command, **options):
        process = self.enter_context(subprocess.Popen(command, text=True, **options))
        self.callback(process.kill)
        return process

    def _start_redis(self):
        socket = str(self.data / "redis")
        flags = "--port", "0", "--appendonly", "yes", "--unixsocket", socket
        self._redis = self._start("redis-server", *flags, cwd=self.data, stdout=subprocess.DEVNULL)

        def is_up():
            with contextlib.suppress(redis.ConnectionError):
                return redis.Redis(unix_socket_path=socket).ping()

        wait_for(is_up, "Redis")

    def shell(self):
        environment = {**base_environment(), **self.variables}
        environment.update(PYTHONPATH=str(SDK), TMPDIR=str(self.data))
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        command = sys.executable, "clock_shell.py"
        return Shell(self._start(*command, cwd=self.project, env=environment, **pipes))

    @contextlib.contextmanager
    def outage(self):
        if self.store == "redis":
            self._redis.terminate()
            self._redis.wait()
            yield
            self._start_redis()
        else:
            moved = (self.data / "store").rename(self.data / "moved")
            yield
            moved.rename(self.data / "store")

    def deploy(self, directory, nodes=1):
        """Starts nodes with one slot each."""
        self.mesh = Mesh(directory)
        self.callback(self.mesh.stop)
        self.mesh.add_nodes(nodes, flags=["--concurrency=1"])
        self.mesh.cli("env", "set", *map("=".join, self.variables.items()))
        self.mesh.cli("deploy", str(self.project))
        return self.mesh

    def redeploy(self, old, new):
        source = self.project / "clock.py"
        source.write_text(source.read_text().replace(old, new))
        self.mesh.cli("deploy", str(self.project))

    def trigger(self):
        return self.mesh.get(f"/topics/workspaces/{self.mesh._workspace()}/triggers").get(TRIGGER)

    def runs(self, status):
        runs = self.mesh.get(f"/api/runs?workspaceId={self.mesh._workspace()}")["runs"]
        return [run for run in runs if run["status"] == status]

    def notes(self, *words):
        lines = map(str.split, (self.data / "notes").read_text().splitlines())
        return [" ".join(line[len(words) :]) for line in lines if line[: len(words)] == [*words]]

    def noted(self, *words, count=1):
        wait_for(lambda: len(self.notes(*words)) >= count, f"the note {words}")
        return self.notes(*words)

    def hold(self, point):
        (self.data / point).touch()

    def release(self, point):
        (self.data / f"{point}.held").unlink()
