"""Measures how long a mesh of three nodes with default settings takes to get over a lost node.

    pip install psutil
    python recovery.py ROUNDS DIRECTORY  # which holds coflux and coflux-node

A killed node gets SIGKILL, so its connections close and its supervisor reports its death. A silent
node and all its processes get SIGSTOP, which to others looks like a loss of power.

Each time counts from the fault. Submissions have timeout=5, as in Django. The wait is for a run on
a survivor, which ends just after the fault. The running work is a durable workflow on the lost
node. The output is a Markdown table with the median and range of the rounds, in seconds.
"""

import contextlib
import json
import os
import random
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import psutil
from web import SDK, TIMEOUT, free_port, is_listening, wait_for

sys.path.insert(0, str(SDK))
import coflux

FLOWS = """
import os, pathlib, time
from coflux import workflow

@workflow(durable=True)
def held(directory):
    pathlib.Path(directory, os.environ["COFLUX_NODE"] + ".node").touch()
    while not os.path.exists(os.path.join(directory, "end")):
        time.sleep(0.01)

@workflow(retries=3)
def quick():
    pass
"""

FAULTS = [(fault, role) for fault in ("killed", "silent") for role in ("follower", "leader")]
COLUMNS = (
    "submission through a survivor",
    "submission through the lost node",
    "wait on the lost node",
    "running work resumes",
)
SETTLING_SECONDS = 2.0  # after a node has returned


class Node:
    def __init__(self, name: str, programs: Path, directory: Path, seed: "Node | None") -> None:
        self.name, self._programs, self._directory = name, programs, directory
        self._port, gossip_port = free_port(), free_port()
        self.host, self.gossip = f"127.0.0.1:{self._port}", f"127.0.0.1:{gossip_port}"
        self._flags = [
            *("--name", name, "--data-dir", name, "--repo", "flows", "--python", sys.executable),
            *("--http-port", self._port, "--gossip-port", gossip_port, "--peer-port", free_port()),
            *("--concurrency", 8),
            *(("--join", seed.gossip) if seed else ()),
        ]

    def start(self) -> None:
        command = [str(part) for part in (self._programs / "coflux-node", *self._flags)]
        with open(self._directory / f"{self.name}.log", "a") as log:
            self.process = psutil.Popen(command, cwd=self._directory, stdout=log, stderr=log)
        wait_for(lambda: is_listening(self._port))

    def processes(self) -> list[psutil.Process]:
        return [self.process, *self.process.children(recursive=True)]

    def stop(self) -> None:
        with contextlib.suppress(psutil.NoSuchProcess):
            send(signal.SIGKILL, self.processes())
        self.process.wait()

    def leader(self) -> str | None:
        """Returns the name of the leader, if this node sees three voters that serve the module."""
        command = [str(self._programs / "coflux"), "--host", self.host, "nodes", "-o", "json"]
        output = subprocess.run(command, capture_output=True, check=False).stdout
        roles = {
            node["name"]: node["role"]
            for node in (json.loads(output)["nodes"] if output else [])
            if node["state"] == "alive" and any(module["serving"] for module in node["modules"])
        }
        is_complete = sorted(roles.values()) == ["leader", "voter", "voter"]
        return min(roles, key=roles.__getitem__) if is_complete else None


class HeldRun:
    """A run that records its nodes, and lasts until end() is called."""

    def __init__(self, client: coflux.Client, parent: Path) -> None:
        self._directory = Path(tempfile.mkdtemp(dir=parent))
        self.id = client.submit("flows/held", str(self._directory)).id
        wait_for(self.nodes)

    def nodes(self) -> set[str]:
        return {path.stem for path in self._directory.glob("*.node")}

    def end(self) -> None:
        (self._directory / "end").touch()


def send(signum: int, processes: Iterable[psutil.Process]) -> None:
    for process in processes:
        with contextlib.suppress(psutil.NoSuchProcess):
            process.send_signal(signum)


def place(client: coflux.Client, directory: Path, victim: Node) -> tuple[HeldRun, HeldRun]:
    """Returns a run on the victim, and one on a survivor."""
    runs: list[HeldRun] = []
    by_place: dict[bool, HeldRun] = {}
    while len(by_place) < 2:  # a full node makes the mesh choose another one
        runs.append(run := HeldRun(client, directory))
        by_place[victim.name in run.nodes()] = run
    for run in set(runs) - set(by_place.values()):
        run.end()
    return by_place[True], by_place[False]


def connect(nodes: Iterable[Node]) -> coflux.Client:
    """Returns a client that has a connection to the first node."""
    client = coflux.Client([node.host for node in nodes], timeout=5)
    client.submit("flows/quick").result(TIMEOUT)
    return client


def measure(nodes: list[Node], directory: Path, fault: str, role: str) -> list[float]:
    """Injects a fault, and repairs it. Returns the seconds for each column."""
    wait_for(lambda: all(node.leader() for node in nodes), 0.2)
    time.sleep(SETTLING_SECONDS)
    leader = nodes[0].leader()
    victim = next(node for node in nodes if (node.name == leader) == (role == "leader"))
    survivors = [node for node in nodes if node is not victim]
    bystander = connect(survivors)
    sender, waiter = connect([victim, *survivors]), connect([victim, *survivors])
    lost, surviving = place(bystander, directory, victim)
    awaited = waiter.run(surviving.id)
    time.sleep(1 + 2 * random.random())  # so that the fault hits any phase of the timers
    if victim.leader() != leader:
        raise RuntimeError("the leader has changed without a fault: use a quieter machine")
    actions: list[Callable[[], Any]] = [
        lambda: bystander.submit("flows/quick"),
        lambda: sender.submit("flows/quick"),
        lambda: awaited.result(TIMEOUT),
        lambda: wait_for(lambda: len(lost.nodes()) > 1, 0.01),
    ]

    def timed(action: Callable[[], Any]) -> float:
        action()
        return time.monotonic() - start

    processes = victim.processes() if fault == "silent" else [victim.process]
    start = time.monotonic()
    send(signal.SIGSTOP if fault == "silent" else signal.SIGKILL, processes)
    surviving.end()
    with ThreadPoolExecutor(len(actions)) as pool:
        seconds = list(pool.map(timed, actions))
    lost.end()
    if fault == "silent":
        send(signal.SIGCONT, processes)
    else:
        victim.process.wait()
        victim.start()
    return seconds


def summarize(samples: list[float]) -> str:
    spread = f" ({min(samples):.2f}–{max(samples):.2f})" if len(samples) > 1 else ""
    return f"{statistics.median(samples):.2f}{spread}"


def main(rounds: int, programs: Path) -> None:
    for name in [name for name in os.environ if name.startswith("COFLUX_")]:
        del os.environ[name]
    results: dict[tuple[str, str], list[list[float]]] = {case: [] for case in FAULTS}
    with tempfile.TemporaryDirectory() as temporary, contextlib.ExitStack() as stack:
        directory = Path(temporary)
        (directory / "flows.py").write_text(FLOWS)
        nodes: list[Node] = []
        for name in "abc":
            nodes.append(node := Node(name, programs, directory, nodes[0] if nodes else None))
            stack.callback(node.stop)
            node.start()
        for case in FAULTS * rounds:
            results[case].append(measure(nodes, directory, *case))
    print(f"| lost node | {' | '.join(COLUMNS)} |")
    print("|---" * (1 + len(COLUMNS)) + "|")
    for (fault, role), rows in results.items():
        cells = [summarize(list(column)) for column in zip(*rows)]
        print(f"| {fault} {role} | {' | '.join(cells)} |")


if __name__ == "__main__":
    if len(sys.argv) == 3 and sys.argv[1].isdigit():
        main(int(sys.argv[1]), Path(sys.argv[2]).resolve())
    else:
        sys.exit(__doc__)
