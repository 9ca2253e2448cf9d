"""Writes ten times the disk limit through three nodes, and prints their disk and memory usage.

    python3 disk.py DIRECTORY [--limit MIB] [--seconds SECONDS]

DIRECTORY contains coflux and coflux-node. The nodes use the default settings, except for the limit.
"""

import argparse
import contextlib
import pathlib
import re
import subprocess
import tempfile
import time

MODULE = """
import os
import coflux

@coflux.task
def produce():
    print("a log line " * 100)
    return os.urandom(4 << 20)

@coflux.workflow
def write():
    return len(produce())
"""
RUN_MIB = 4
FIRST_PORT = 17700
SETTLE_SECONDS = 90


def disk_mib(directory: pathlib.Path) -> int:
    # du fails if a file is removed meanwhile, but still prints the total.
    return int(subprocess.run(["du", "-sm", directory], capture_output=True).stdout.split()[0])


def memory_mib(pid: int) -> int:
    status = pathlib.Path(f"/proc/{pid}/status").read_text()
    return int(re.findall(r"RssAnon:\s*(\d+)", status)[0]) >> 10


class Mesh:
    def __init__(self, programs: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.programs = programs
        self.root = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        (self.root / "disk_flows.py").write_text(MODULE)
        self.pids: list[int] = []
        for index in range(3):
            port = FIRST_PORT + 3 * index
            flags = f"--name n{index} --data-dir n{index} --repo disk_flows --http-port {port}"
            flags += f" --gossip-port {port + 1} --peer-port {port + 2}"
            flags += f" --join 127.0.0.1:{FIRST_PORT + 1}" if index else ""
            node = subprocess.Popen(
                [programs / "coflux-node", *flags.split()],
                cwd=self.root,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
            )
            stack.enter_context(node)
            stack.callback(node.kill)
            self.pids.append(node.pid)
            time.sleep(5)

    def cli(self, node: int, command: str) -> None:
        host = f"127.0.0.1:{FIRST_PORT + 3 * node}"
        arguments = [str(self.programs / "coflux"), "--host", host, *command.split()]
        subprocess.run(arguments, check=True, capture_output=True)

    def disk(self) -> int:
        return max(disk_mib(self.root / f"n{index}") for index in range(3))

    def report(self, label: str, disk: int) -> None:
        print(f"{label:>12} {disk:>14} {max(map(memory_mib, self.pids)):>12}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=pathlib.Path)
    parser.add_argument("--limit", type=int, default=512)
    parser.add_argument("--seconds", type=float, default=1800)
    options = parser.parse_args()
    runs_per_limit = options.limit // RUN_MIB
    with contextlib.ExitStack() as stack:
        mesh = Mesh(options.directory.resolve(), stack)
        mesh.cli(0, f"history set --keep-disk {options.limit}M")
        print(" written MiB  peak disk MiB   memory MiB")
        mesh.report("0", mesh.disk())
        start, peak = time.monotonic(), 0
        for run in range(1, 10 * runs_per_limit + 1):
            mesh.cli(run % 3, "submit disk_flows/write")
            peak = max(peak, mesh.disk())
            if run % runs_per_limit == 0:
                mesh.report(str(run * RUN_MIB), peak)
                peak = 0
            due = start + options.seconds * run / (10 * runs_per_limit)
            time.sleep(max(0, due - time.monotonic()))
        time.sleep(SETTLE_SECONDS)
        mesh.report("settled", mesh.disk())


if __name__ == "__main__":
    main()
