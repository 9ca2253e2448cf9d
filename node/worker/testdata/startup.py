"""Measures the CPU time and the downloads of a worker that starts, runs one NumPy call and exits.

Usage: python3 startup.py BIN [ROUNDS]

BIN is the directory of coflux and coflux-node. The deploys need uv and a package index.
"""

import contextlib
import ctypes
import os
import resource
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

PR_SET_CHILD_SUBREAPER = 36
STUDY = """import coflux, numpy
@coflux.workflow(requires={"pool": True})
def total(): return int(numpy.arange(5).sum())
"""
REPORTS = """import coflux, pandas, scipy.stats
@coflux.workflow()
def report(): pass
"""


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


class Proxy:
    """Counts the bytes that a node sends."""

    def __init__(self, port: int) -> None:
        self.sizes: list[int] = []
        self.server = socket.create_server(("127.0.0.1", 0))
        self.host = f"127.0.0.1:{self.server.getsockname()[1]}"
        threading.Thread(target=self.serve, args=(port,), daemon=True).start()

    def serve(self, port: int) -> None:
        while True:
            worker, node = self.server.accept()[0], socket.create_connection(("127.0.0.1", port))
            for args in (worker, node, []), (node, worker, self.sizes):
                threading.Thread(target=self.copy, args=args, daemon=True).start()

    def copy(self, source: socket.socket, sink: socket.socket, sizes: list[int]) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 20):
                sizes.append(len(data))
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)


def coflux(*args: str) -> str:
    return subprocess.check_output(["coflux", *args], text=True, stderr=subprocess.STDOUT)


def deploy(name: str, source: str, requirements: str) -> None:
    Path(name).mkdir()
    Path(name, name + ".py").write_text(source)
    Path(name, "requirements.txt").write_text(requirements)
    coflux("deploy", name)


def measure(proxy: Proxy, *flags: str) -> tuple[float, int]:
    call = subprocess.Popen(
        ["coflux", "submit", "--no-wait", "study/total"], stdout=subprocess.PIPE
    )
    call.communicate()
    proxy.sizes.clear()
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    flags += ("--deployed", "--provides=pool", "--concurrency=1", "--idle-timeout=1s")
    log = coflux("--host", proxy.host, "worker", "--python", sys.executable, *flags)
    time.sleep(0.5)
    while os.waitpid(-1, os.WNOHANG)[0]:  # its orphans count too
        pass
    cpu = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before
    assert call.returncode == 0 and "study" not in coflux("queue"), log
    return cpu, sum(proxy.sizes)


def report(proxy: Proxy, rounds: int) -> None:
    samples: dict[str, list[tuple[float, int]]] = {}
    for _ in range(rounds):
        samples.setdefault("no cache", []).append(measure(proxy))
        if "--cache-dir" in coflux("worker", "--help"):
            with tempfile.TemporaryDirectory() as cache:
                for case in "first start", "second start":
                    samples.setdefault(case, []).append(measure(proxy, "--cache-dir", cache))
    for case, values in samples.items():
        cpu, size = map(statistics.median, zip(*values, strict=True))
        print(f"  {case}: {cpu:.2f} s of CPU time, {size / 1e6:.3f} MB", flush=True)


def main(programs: str, rounds: str = "3") -> None:
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    port = free_port()
    os.environ["PATH"] = os.path.abspath(programs) + os.pathsep + os.environ["PATH"]
    os.environ["COFLUX_HOST"] = f"127.0.0.1:{port}"
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    command = ["coflux-node", "--python", sys.executable, f"--http-port={port}"]
    command += [f"--gossip-port={free_port()}", f"--peer-port={free_port()}"]
    with tempfile.TemporaryDirectory() as directory:
        os.chdir(directory)
        node = subprocess.Popen(command, stderr=subprocess.DEVNULL)
        try:
            while subprocess.run(["coflux", "nodes"], capture_output=True, check=False).returncode:
                assert node.poll() is None, "the node has exited"
                time.sleep(0.5)
            proxy = Proxy(port)
            deploy("study", STUDY, "numpy\n")
            print("NumPy")
            report(proxy, int(rounds))
            deploy("reports", REPORTS, "pandas\nscipy\n")
            print("with an unrelated deployment of pandas and SciPy")
            report(proxy, int(rounds))
        except subprocess.CalledProcessError as error:
            sys.exit(error.output)
        finally:
            node.terminate()
            node.wait()


if __name__ == "__main__":
    main(*sys.argv[1:])
