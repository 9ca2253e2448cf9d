"""Measures one Celery application on coflux-node and on Celery's own worker, in turn.

    pip install 'celery[redis]' psutil      # and redis-server
    python celery_tasks.py ROUNDS DIRECTORY # which holds coflux and coflux-node

The application has 20 tasks that do nothing, and stores their results in Redis. Every system runs
as many tasks at a time as the machine has CPUs. Throughput is from the first delay() of a burst to
its last result, with one sender and with several. Memory is the peak PSS of the broker, the result
backend and the workers or the node. The output is a Markdown table of the medians.
"""

import contextlib
import importlib
import multiprocessing
import os
import statistics
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import psutil
import redis
from web import SDK, free_port, is_listening, running, wait_for

MESH = "coflux-node"
SYSTEMS = (MESH, "Celery, Redis with `appendfsync always`", "Celery, Redis with its defaults")
BURST, SENDERS = 2000, (1, 4)

APPLICATION = """
import os
from celery import Celery

app = Celery("shop", broker=os.environ["REDIS_URL"], backend=os.environ["REDIS_URL"] + "/1")
if os.environ["SYSTEM"] == "coflux-node":
    app.conf.broker_transport = "coflux.celery:Transport"

def noop(value):
    return value

tasks = [app.task(noop, name=f"shop.task{number}") for number in range(20)]
"""


def send(count: int) -> None:
    tasks = importlib.import_module("shop").tasks
    for number in range(count):
        tasks[number % len(tasks)].delay(number)


def memory(processes: list[psutil.Process]) -> float:
    total = 0
    for process in processes:
        with contextlib.suppress(psutil.NoSuchProcess):
            total += process.memory_full_info().pss
    return total / 2**20


def measure(system: str, programs: Path, directory: Path) -> list[float]:
    """Returns the tasks per second for each number of senders, and then the memory in MiB."""
    port, http, slots = free_port(), free_port(), os.cpu_count()
    os.environ.update(SYSTEM=system, REDIS_URL=f"redis://127.0.0.1:{port}", CELERY_APP="shop")
    os.environ["COFLUX_HOST"] = f"127.0.0.1:{http}"
    fsync = ["--appendonly", "yes", "--appendfsync", "always"] if "appendfsync" in system else []
    worker: list[object] = [sys.executable, "-m", "celery", "worker", "--concurrency", slots]
    if system == MESH:
        worker = [programs / "coflux-node", "--python", sys.executable, "--concurrency", slots]
        worker += ["--repo", "shop", "--http-port", http, "--gossip-port", 0, "--peer-port", 0]
    with tempfile.TemporaryDirectory() as data, contextlib.ExitStack() as stack:
        server = ["redis-server", "--bind", "127.0.0.1", "--port", port, *fsync]
        stack.enter_context(running(*server, cwd=data))
        wait_for(lambda: is_listening(port))
        worker += ["--data-dir", Path(data, "node")] if system == MESH else []
        stack.enter_context(running(*worker, cwd=directory))
        if system == MESH:
            first = [programs / "coflux", "submit", "--result", "shop/task0", "[0]"]
            wait_for(lambda: subprocess.run(first, capture_output=True).returncode == 0)
        results, rates, peak = redis.Redis(port=port, db=1), [], 0.0
        servers = psutil.Process().children()
        fork = multiprocessing.get_context("fork")  # a fork server would keep the first environment
        with ProcessPoolExecutor(max(SENDERS), fork) as pool:
            for count, senders in [(400, max(SENDERS)), *((BURST, n) for n in SENDERS)]:
                results.flushdb()
                start = time.perf_counter()
                list(pool.map(send, [count // senders] * senders))
                wait_for(lambda: results.dbsize() == count, 0.01)  # noqa: B023
                rates.append(count / (time.perf_counter() - start))
                peak = max(peak, memory([c for p in servers for c in [p, *p.children(True)]]))
    return [*rates[1:], peak]


def main(rounds: int, programs: Path) -> None:
    for name in [name for name in os.environ if name.startswith("COFLUX_")]:
        del os.environ[name]
    samples: dict[str, list[list[float]]] = {system: [] for system in SYSTEMS}
    with tempfile.TemporaryDirectory() as project:
        Path(project, "shop.py").write_text(APPLICATION)
        Path(project, "pyproject.toml").write_text('[tool.coflux]\nsetup = "coflux.celery:setup"\n')
        sys.path[:0] = [project, str(SDK)]
        for system in SYSTEMS * rounds:
            samples[system].append(measure(system, programs, Path(project)))
    print("| system | tasks per second, one sender | with four senders | memory (MiB) |")
    print("|---|---|---|---|")
    for system, rows in samples.items():
        medians = (f"{statistics.median(column):,.0f}" for column in zip(*rows))
        print(f"| {system} | {' | '.join(medians)} |")


if __name__ == "__main__":
    if len(sys.argv) != 3 or not sys.argv[1].isdigit():
        sys.exit(__doc__)
    main(int(sys.argv[1]), Path(sys.argv[2]).resolve())
