"""Runs the programs of a release for make.py and inflight.py."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path
from typing import Any


class Client:
    """The program coflux, connected to a node."""

    def __init__(self, programs: Path, host: str) -> None:
        self.host = host
        self.client = [str(programs / "coflux"), "--host", self.host]

    def run(self, *words: str, text: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run([*self.client, *words], input=text, capture_output=True, text=True)

    def do(self, *words: str, text: str = "") -> str:
        done = self.run(*words, text=text)
        if done.returncode:
            raise SystemExit(f"{' '.join(words)}: {done.stderr}")
        return done.stdout

    def document(self, *words: str) -> Any:
        return json.loads(self.do("-o", "json", *words))

    def request(self, method: str, path: str, body: bytes, headers: dict[str, str]) -> Any:
        request = urllib.request.Request(
            f"http://{self.host}{path}",
            body,
            {"Content-Type": "application/json", **headers},
            method=method,
        )
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
            return json.load(response)

    def submit(self, target: str, *words: str) -> str:
        """Starts a workflow, and returns the run."""
        run: str = self.document("submit", target, *words, "--no-wait")["runId"]
        return run

    def status(self, run: str) -> str:
        runs: list[dict[str, Any]] = self.document("runs", "list", "--limit", "200")["runs"]
        return next((str(one["status"]) for one in runs if one["runId"] == run), "")

    def count_archived_runs(self) -> int:
        count: int = self.document("history")["workspaces"].popitem()[1]["runs"]
        return count

    def wait_until_suspended(self, *runs: str) -> None:
        """Waits until each run's workflow has released its process."""

        def is_suspended(run: str) -> bool:
            steps = json.loads(self.run("-o", "json", "runs", "inspect", run).stdout)["steps"]
            attempts = steps[f"{run}:1"]["executions"]
            return len(attempts) > 1 and not attempts[str(len(attempts))]["assignedAt"]

        wait(lambda: all(map(is_suspended, runs)))

    def wait_for_prompts(self, *runs: str) -> None:
        wait(lambda: all(f"{run}/i" in self.do("inputs", "list") for run in runs))


class Node(Client):
    """A node built from the commit, with the client of the same commit."""

    def __init__(self, programs: Path, home: Path, name: str, ports: int, *flags: str) -> None:
        super().__init__(programs, f"127.0.0.1:{ports}")
        (home / "notes").mkdir(parents=True, exist_ok=True)
        command: list[str | Path] = [
            programs / "coflux-node", "--path", home / "code", "--data-dir", home / name, "--name", name, "--drain-timeout", "1s",
            "--python", sys.executable,
            "--http-port", str(ports), "--gossip-port", str(ports + 1), "--peer-port", str(ports + 2), *flags,
        ]  # fmt: skip
        log = (home / f"{name}.log").open("ab")
        # Read by the workflows, also when the client imports them.
        os.environ["PROMISE"] = str(home / "notes")
        self.process = subprocess.Popen(command, cwd=home, stderr=log, stdout=log)
        modules = [flags[i + 1] for i, flag in enumerate(flags) if flag == "--repo"]
        wait(lambda: all(module in self.run("manifests", "inspect").stdout for module in modules))

    def stop(self) -> None:
        self.process.send_signal(signal.SIGTERM)
        self.process.wait()


def wait(done: Callable[[], bool]) -> None:
    end = time.monotonic() + 120
    while not done():
        if time.monotonic() > end:
            raise SystemExit(
                f"timed out waiting for the condition at line {done.__code__.co_firstlineno}"
            )
        time.sleep(0.05)
