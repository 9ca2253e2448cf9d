"""Measures runs of one step that does nothing, submitted one by one and in bulk, beside Celery.

    pip install 'celery[redis]' psutil  # and redis-server
    python jobs.py COUNT DIRECTORY      # which holds coflux and coflux-node

submit_many sends COUNT jobs, and the others a twentieth of that. The node and Celery have their
default settings. Times run from the first submission until all jobs have finished. CPU time is that
of the whole machine, so keep it idle. The output is a Markdown table.
"""

import contextlib
import importlib
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import celery_tasks
import psutil
import redis
from web import SDK, free_port, is_listening, running, wait_for

WORKFLOWS = """
from coflux import workflow

@workflow(reuse_process=True)
def plain(value):
    return value

@workflow(reuse_process=True, retries=2)
def retried(value):
    return value
"""


def cpu_seconds() -> float:
    times = psutil.cpu_times()
    return float(times.user + times.nice + times.system + times.irq + times.softirq)


def report(name: str, run: Callable[[int], object], count: int) -> None:
    run(400)  # warms up all processes
    start, cpu = time.perf_counter(), cpu_seconds()
    run(count)
    rate, cost = count / (time.perf_counter() - start), (cpu_seconds() - cpu) / count
    print(f"| {name} | {count:,} | {rate:,.0f} | {cost * 1000:.1f} |", flush=True)


@contextlib.contextmanager
def node(programs: Path, project: str) -> Iterator[Any]:
    """Starts a node, and yields its client."""
    port = free_port()
    os.environ["COFLUX_HOST"] = f"127.0.0.1:{port}"
    options = [
        "--python",
        sys.executable,
        "--http-port",
        port,
        "--gossip-port",
        0,
        "--peer-port",
        0,
    ]
    with (
        tempfile.TemporaryDirectory() as data,
        running(
            programs / "coflux-node", "--repo", "flows", "--data-dir", data, *options, cwd=project
        ),
    ):
        first = [programs / "coflux", "submit", "--result", "flows/plain", "0"]
        wait_for(lambda: subprocess.run(first, capture_output=True).returncode == 0)
        yield importlib.import_module("coflux").Client()


def measure_mesh(programs: Path, project: str, method: str, workflow: str, count: int) -> None:
    with node(programs, project) as client:

        def run(count: int) -> None:
            if method == "submit":
                ids = [client.submit(f"flows/{workflow}", n).id for n in range(count)]
            else:
                ids = [each.id for each in client.submit_many(f"flows/{workflow}", range(count))]
            for run_id in ids[:-20:-1]:  # they start in order
                client.run(run_id).result()

        report(f"`{method}`" + (", with retries" if workflow == "retried" else ""), run, count)


def measure_celery(project: str, count: int) -> None:
    port = free_port()
    os.environ.update(SYSTEM="Celery", REDIS_URL=f"redis://127.0.0.1:{port}")
    results = redis.Redis(port=port, db=1)

    def run(count: int) -> None:
        results.flushdb()
        celery_tasks.send(count)
        wait_for(lambda: results.dbsize() == count, 0.01)

    with running("redis-server", "--bind", "127.0.0.1", "--port", port, cwd=project):
        wait_for(lambda: is_listening(port))
        with running(sys.executable, "-m", "celery", "-A", "shop", "worker", cwd=project):
            report("Celery, Redis with its defaults", run, count)


def main(count: int, programs: Path) -> None:
    for name in [name for name in os.environ if name.startswith("COFLUX_")]:
        del os.environ[name]
    with tempfile.TemporaryDirectory() as project:
        Path(project, "flows.py").write_text(WORKFLOWS)
        Path(project, "shop.py").write_text(celery_tasks.APPLICATION)
        sys.path[:0] = [project, str(SDK)]
        print("| system | jobs | jobs per second | CPU time per job (ms) |\n|---|---|---|---|")
        measure_mesh(programs, project, "submit", "plain", count // 20)
        measure_mesh(programs, project, "submit_many", "plain", count)
        measure_mesh(programs, project, "submit_many", "retried", count)
        measure_celery(project, count // 20)


if __name__ == "__main__":
    if len(sys.argv) != 3 or not sys.argv[1].isdigit():
        sys.exit(__doc__)
    main(int(sys.argv[1]), Path(sys.argv[2]).resolve())
