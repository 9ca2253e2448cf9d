"""Real nodes on loopback, and scripts that use them. conftest.py has the fixtures."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import textwrap
import time
import urllib.request
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")

SDK = Path(__file__).resolve().parents[2]
TIMEOUT = 120.0  # seconds; only a failing test waits this long

_opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def wait_for(condition: Callable[[], T | None], description: str = "the condition") -> T:
    """Polls condition, and returns its first truthy value."""
    deadline = time.monotonic() + TIMEOUT
    while not (value := condition()):
        assert time.monotonic() < deadline, f"timed out waiting for {description}"
        time.sleep(0.05)
    return value


def program(name: str) -> str:
    """Returns the path of coflux or coflux-node."""
    directory = os.environ.get("COFLUX_TEST_PROGRAMS")
    assert directory, "run .ci/connect, or set COFLUX_TEST_PROGRAMS to the programs' directory"
    return os.path.join(directory, name)


def base_environment() -> dict[str, str]:
    """Returns this process's environment without COFLUX_* variables and PYTHONPATH."""
    return {
        name: value
        for name, value in os.environ.items()
        if not name.startswith("COFLUX_") and name != "PYTHONPATH"
    }


class Node:
    """A coflux-node process. Its tasks can read the node's name from TEST_NODE."""

    def __init__(self, name: str, directory: Path, flags: Sequence[str]) -> None:
        self.name, self.directory, self._flags = name, directory, flags
        self.log = directory / "log"
        self._ports = {"gossip": 0, "peer": 0, "http": 0}
        directory.mkdir()
        self.start()

    def start(self) -> None:
        """Starts the process. After kill(), it has the same ports and data."""
        ports = [f"--{kind}-port={port}" for kind, port in self._ports.items()]
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                [program("coflux-node"), "--name", self.name, "--log-json", *ports, *self._flags],
                cwd=self.directory,
                env={
                    **base_environment(),
                    "COFLUX_TEST_NEWEST_SCHEMA": "1",
                    "TEST_NODE": self.name,
                    "TMPDIR": str(self.directory),
                },
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def wait_until_up(self) -> None:
        def announcement() -> Any:
            text = self.log.read_text()
            assert self.process.poll() is None, f"node {self.name} has exited:\n{text}"
            lines = text.split("\n")[:-1]
            return next((json.loads(line) for line in lines if '"node is up"' in line), None)

        entry = wait_for(announcement, f"node {self.name} to start")
        self.gossip: str = entry["gossip"]
        self._ports = {
            "gossip": int(self.gossip.rpartition(":")[2]),
            "peer": entry["peer"]["Port"],
            "http": entry["http"]["Port"],
        }
        self.host = f"127.0.0.1:{self._ports['http']}"

    @property
    def is_running(self) -> bool:
        return self.process.poll() is None

    def kill(self) -> None:
        """Sends SIGKILL. The node's supervisor then ends its Python processes."""
        self.process.kill()
        self.process.wait()


class Mesh:
    """Nodes named a, b, c and so on. Each has 2 CPUs and 4 slots, regardless of the hardware."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.nodes: list[Node] = []

    def add_nodes(
        self, count: int, python: str = sys.executable, flags: Sequence[str] = ()
    ) -> list[Node]:
        """Starts nodes, and waits until the mesh can use them."""
        defaults = ["--repo=coflux.shell", "--concurrency=4", "--resource=cpu=2"]
        for _ in range(count):
            name = chr(ord("a") + len(self.nodes))
            join = ["--join", self.nodes[0].gossip] if self.nodes else []
            arguments = [*defaults, "--python", python, *join, *flags]
            self.nodes.append(Node(name, self.directory / name, arguments))
            self.nodes[0].wait_until_up()
        self.wait_until_ready()
        return self.nodes[-count:]

    def wait_until_ready(self) -> None:
        """Waits until all nodes serve their modules and vote, and the schema is the newest."""
        for node in self.nodes:
            node.wait_until_up()

        def is_ready() -> bool:
            try:
                status = self.get("/api/nodes")
            except OSError:
                return False
            serving = [
                node
                for node in status["nodes"]
                if node["state"] == "alive"
                and node.get("modules")
                and all(module["serving"] for module in node["modules"])
            ]
            count = len(self.nodes)
            return (
                bool(status["quorum"])
                and len(serving) == count
                and status["survives"] == (count - 1) // 2
            )

        wait_for(is_ready, "the mesh to be ready")
        wait_for(self._has_newest_schema, "the newest schema")

    def _has_newest_schema(self) -> bool:
        with _opener.open(f"http://{self.host}/metrics", timeout=TIMEOUT) as response:
            lines: list[str] = response.read().decode().splitlines()
        metrics = dict(line.rsplit(" ", 1) for line in lines)
        return metrics["coflux_schema"] == metrics["coflux_node_schema_supported"]

    @property
    def host(self) -> str:
        """The address of the first node that is running."""
        return next(node.host for node in self.nodes if node.is_running)

    def node(self, name: str) -> Node:
        return next(node for node in self.nodes if node.name == name)

    def leader(self) -> Node:
        def find() -> str | None:
            nodes = self.get("/api/nodes")["nodes"]
            return next((node["name"] for node in nodes if node["role"] == "leader"), None)

        return self.node(wait_for(find, "a leader"))

    def get(self, path: str) -> Any:
        """Returns a document of the HTTP API."""
        with _opener.open(f"http://{self.host}{path}", timeout=TIMEOUT) as response:
            return json.load(response)

    def run(self, run_id: str) -> Any:
        """Returns a run of the default workspace, with all of its steps."""
        return self.get(f"/topics/workspaces/{self._workspace()}/runs/{run_id}")

    def results(self, run_id: str) -> list[list[str | None]]:
        """Returns the result type of each attempt of each step, starting with the root."""
        steps = sorted(self.run(run_id)["steps"].values(), key=lambda step: step["stepNumber"])
        return [
            [(attempt["result"] or {}).get("type") for attempt in step["executions"].values()]
            for step in steps
        ]

    def latest_run(self) -> str:
        """Returns the id of the newest run of the default workspace."""
        return str(self.get(f"/api/runs?workspaceId={self._workspace()}")["runs"][0]["runId"])

    def _workspace(self) -> str:
        workspaces = self.get("/topics/workspaces")
        return next(key for key, value in workspaces.items() if value["name"] == "default")

    def cli(self, *arguments: str, cwd: Path | None = None) -> str:
        """Runs a coflux command that must succeed, and returns its stdout."""
        result = subprocess.run(
            [program("coflux"), "--host", self.host, *arguments],
            cwd=cwd or self.directory,
            env=base_environment(),
            capture_output=True,
            text=True,
            timeout=TIMEOUT,
        )
        assert result.returncode == 0, result.stderr
        return result.stdout

    def stop(self) -> None:
        for node in self.nodes:
            node.kill()


class Script:
    """A Python program that runs as __main__. Its output goes to files next to it."""

    def __init__(self, path: Path, python: str, environment: Mapping[str, str]) -> None:
        self._stdout, self._stderr = path.with_suffix(".out"), path.with_suffix(".err")
        with self._stdout.open("w") as stdout, self._stderr.open("w") as stderr:
            self.process = subprocess.Popen(
                [python, "-u", path.name],
                cwd=path.parent,
                env=environment,
                stdin=subprocess.PIPE,
                stdout=stdout,
                stderr=stderr,
                start_new_session=True,
                # A shell ignores SIGINT in background jobs, and Python would inherit that.
                preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
            )

    @property
    def stdout(self) -> str:
        return self._stdout.read_text()

    @property
    def stderr(self) -> str:
        return self._stderr.read_text()

    def wait_for(self, condition: Callable[[], T | None], description: str = "the condition") -> T:
        """Like wait_for(), but fails as soon as the script has exited."""

        def check() -> T | None:
            is_running, value = self.process.poll() is None, condition()
            assert value or is_running, f"the script has exited:\n{self.stdout}\n{self.stderr}"
            return value

        return wait_for(check, description)

    def resume(self) -> None:
        """Makes one input() in the script return."""
        assert self.process.stdin is not None
        self.process.stdin.write(b"\n")
        self.process.stdin.flush()

    def wait(self, status: int = 0) -> Script:
        """Waits for the script to exit, and checks its exit status."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(TIMEOUT)
        actual = self.process.returncode
        assert actual == status, f"exit status {actual}:\n{self.stdout}\n{self.stderr}"
        return self

    def kill(self) -> None:
        """Kills the script and its child processes."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        assert self.process.stdin is not None
        self.process.stdin.close()


class Gate:
    """Holds calls on the nodes until a test opens it. They use it with `import gate; gate.wait()`.

    free: the number of calls that pass before the others are held.
    """

    def __init__(self, project: Project, free: int = 0) -> None:
        self._directory = Path(tempfile.mkdtemp(prefix="gate.", dir=project.directory))
        project.write(
            "gate.py",
            f"""
            import os
            import time

            DIRECTORY = {str(self._directory)!r}

            def _record(kind):
                name = f"{{kind}} {{os.environ['TEST_NODE']}} {{os.urandom(8).hex()}}"
                open(os.path.join(DIRECTORY, name), "x").close()

            def wait(value=None):
                if "TEST_NODE" in os.environ:  # a local call is never held
                    is_held = len(os.listdir(DIRECTORY)) >= {free}
                    _record("held" if is_held else "free")
                    while is_held and "open" not in os.listdir(DIRECTORY):
                        time.sleep(0.05)
                return value
            """,
        )

    def nodes(self, kind: str = "") -> list[str]:
        """Returns the node of each call that has arrived. kind may be "held" or "free"."""
        return [path.name.split()[1] for path in self._directory.glob(f"{kind}* *")]

    def open(self) -> None:
        (self._directory / "open").touch()

    def remove(self) -> None:
        """Makes the held calls fail."""
        shutil.rmtree(self._directory)


class Project:
    """A directory with a user's scripts and modules."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self._scripts: list[Script] = []

    def write(self, name: str, source: str) -> Path:
        """Writes a file, without the common indentation of source."""
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(textwrap.dedent(source))
        return path

    def environment(self, mesh: Mesh) -> dict[str, str]:
        """Returns the environment of a client. PROJECT is a directory that its tasks can share."""
        return {
            **base_environment(),
            "COFLUX_HOST": mesh.host,
            "PYTHONPATH": str(SDK),
            "PROJECT": str(self.directory),
        }

    def start(
        self,
        mesh: Mesh,
        source: str,
        *,
        python: str = sys.executable,
        env: Mapping[str, str] = {},
    ) -> Script:
        """Starts source as a script that is a client of mesh."""
        path = self.write(f"script{len(self._scripts) + 1}.py", source)
        self._scripts.append(Script(path, python, {**self.environment(mesh), **env}))
        return self._scripts[-1]

    def run(self, mesh: Mesh, source: str, *, status: int = 0, **options: Any) -> Script:
        """Like start(), but waits for the script and checks its exit status."""
        return self.start(mesh, source, **options).wait(status)

    def close(self) -> None:
        for script in self._scripts:
            script.kill()
