"""Measures the background jobs of a Django project on coflux-node and on Celery, in turn.

    pip install 'django>=6' 'psycopg[binary]' 'celery[redis]'  # and PostgreSQL and redis-server
    python web.py ROUNDS DIRECTORY                             # which holds coflux and coflux-node

The project is in webshop/. Its view inserts an order in a transaction and enqueues a job, which
inserts a row. It is called through Django's WSGI handler, without a web server.

Latency is the duration of the view while the workers are idle, over the requests of all rounds.
Throughput is the median of the rounds, from the first request of a burst to the row of its last
job. Celery has no result backend, as by default. The output is a Markdown table.
"""

import contextlib
import glob
import json
import os
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
import wsgiref.util
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

PROJECT = Path(__file__).resolve().parent / "webshop"
SDK = PROJECT.parents[3] / "pyexec" / "sdk"

BASELINE = "the view without a job"
SYSTEMS = (
    "coflux-node",
    "coflux-node with the outbox",
    "Celery, Redis with `appendfsync always`",
    "Celery, Redis with its defaults",
    "Celery, Redis with its defaults, `CELERY_DB_REUSE_MAX`",  # or each job connects to PostgreSQL
    BASELINE,
)

WARM_UP = 40  # jobs
LATENCY_SECONDS, BURST_SECONDS = 3.0, 3.0  # for each system and round
PAUSE = 0.003  # seconds between a job's row and the next request, in which the job ends
TIMEOUT = 120.0


def wait_for(condition: Callable[[], object], interval: float = 0.05) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"no progress within {TIMEOUT:.0f} s")
        time.sleep(interval)


def measure() -> dict[str, Any]:
    """Acts as the web process. Returns the view's durations in ms, and the jobs per second."""
    from django.core.wsgi import get_wsgi_application
    from django.db import connection

    application = get_wsgi_application()
    from shop.models import Shipment

    has_jobs = os.environ["SYSTEM"] != BASELINE
    with connection.cursor() as cursor:
        cursor.execute("truncate shop_order, shop_shipment restart identity")

    def check_status(status: str, *_: object) -> None:
        assert status.startswith("202"), status

    def request() -> float:
        environ: dict[str, Any] = {"REQUEST_METHOD": "POST"}
        wsgiref.util.setup_testing_defaults(environ)
        start = time.perf_counter()
        application(environ, check_status).close()
        return (time.perf_counter() - start) * 1000

    def burst(jobs: int) -> float:
        start, expected = time.perf_counter(), Shipment.objects.count() + jobs
        for _ in range(jobs):
            request()
        wait_for(lambda: not has_jobs or Shipment.objects.count() == expected, 0.01)
        return jobs / (time.perf_counter() - start)

    burst(WARM_UP // 2)
    burst_size = round(burst(WARM_UP // 2) * BURST_SECONDS)
    time.sleep(0.2)
    durations: list[float] = []
    end = time.monotonic() + LATENCY_SECONDS
    while time.monotonic() < end:
        durations.append(request())
        shipment = Shipment.objects.filter(pk=WARM_UP + len(durations))
        time.sleep(PAUSE)
        wait_for(shipment.exists if has_jobs else lambda: True, PAUSE)
        time.sleep(PAUSE)
    return {"durations": durations, "rate": burst(burst_size) if has_jobs else None}


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def running(*command: object, stop: int = signal.SIGTERM, **options: Any) -> Iterator[None]:
    """Runs a server, and shows its output only if the block fails."""
    with tempfile.TemporaryFile("w+") as log:
        arguments = [str(argument) for argument in command]
        with subprocess.Popen(arguments, stdout=log, stderr=log, **options) as process:
            try:
                yield
            except Exception:
                log.seek(0)
                print(log.read()[-4000:], file=sys.stderr)
                raise
            finally:
                process.send_signal(stop)


@contextlib.contextmanager
def postgres() -> Iterator[None]:
    programs = Path(max(glob.glob("/usr/lib/postgresql/*/bin/initdb"), default="initdb")).parent
    user = "nobody" if os.getuid() == 0 else None  # it refuses to run as root
    port = os.environ["POSTGRES_PORT"] = str(free_port())
    with tempfile.TemporaryDirectory() as directory:
        if user:
            shutil.chown(directory, user)
        options: dict[str, Any] = {"user": user, "cwd": directory}
        initdb = [programs / "initdb", "-D", "data", "-U", "bench", "-A", "trust", "-E", "UTF8"]
        subprocess.run(initdb, check=True, stdout=subprocess.DEVNULL, **options)
        server = [programs / "postgres", "-D", "data", "-h", "127.0.0.1", "-p", port, "-k", ""]
        with running(*server, stop=signal.SIGINT, **options):
            is_ready = [programs / "pg_isready", "-q", "-h", "127.0.0.1", "-p", port]
            wait_for(lambda: subprocess.call(is_ready) == 0)
            yield


@contextlib.contextmanager
def coflux_node(programs: Path, directory: str) -> Iterator[None]:
    project = shutil.copytree(PROJECT, Path(directory, "webshop"))
    port = free_port()
    os.environ["COFLUX_HOST"] = f"127.0.0.1:{port}"
    ports = ["--http-port", port, "--gossip-port", 0, "--peer-port", 0]
    environment = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    node = [programs / "coflux-node", "--python", sys.executable, *ports]
    with running(*node, cwd=directory, env=environment):
        wait_for(lambda: is_listening(port))
        subprocess.run([programs / "coflux", "deploy", project], check=True, stdout=sys.stderr)
        yield


@contextlib.contextmanager
def celery_worker(fsync: bool, directory: str) -> Iterator[None]:
    port = free_port()
    os.environ["REDIS_URL"] = f"redis://127.0.0.1:{port}"
    options = ["--appendonly", "yes", "--appendfsync", "always"] if fsync else []
    with running("redis-server", "--bind", "127.0.0.1", "--port", port, *options, cwd=directory):
        wait_for(lambda: is_listening(port))
        worker = "import django, celery.__main__; django.setup(); celery.__main__.main()"
        with running(sys.executable, "-c", worker, "-A", "shop.tasks", "worker", cwd=directory):
            yield


def measure_system(system: str, programs: Path) -> Any:
    os.environ["SYSTEM"] = system
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        if system.startswith("coflux"):
            stack.enter_context(coflux_node(programs, directory))
        elif system.startswith("Celery"):
            stack.enter_context(celery_worker("appendfsync" in system, directory))
        command = [sys.executable, os.path.abspath(__file__), "measure"]
        return json.loads(subprocess.check_output(command, cwd=directory))


def main(rounds: int, programs: Path) -> None:
    for name in [name for name in os.environ if name.startswith("COFLUX_")]:
        del os.environ[name]
    os.environ.update(DJANGO_SETTINGS_MODULE="settings", PYTHONPATH=f"{PROJECT}:{SDK}")
    results: dict[str, list[Any]] = {system: [] for system in SYSTEMS}
    with postgres():
        migrate = [sys.executable, "-m", "django", "migrate", "--run-syncdb", "-v0"]
        subprocess.run(migrate, env={**os.environ, "SYSTEM": BASELINE}, check=True)
        for system in SYSTEMS * rounds:
            results[system].append(measure_system(system, programs))
    print("| system | view, median (ms) | view, 99th percentile (ms) | jobs per second |")
    print("|---|---|---|---|")
    for system, samples in results.items():
        durations = [duration for sample in samples for duration in sample["durations"]]
        percentiles = statistics.quantiles(durations, n=100, method="inclusive")
        rates = [sample["rate"] for sample in samples]
        rate = "" if system == BASELINE else f"{statistics.median(rates):,.0f}"
        print(f"| {system} | {percentiles[49]:.2f} | {percentiles[98]:.2f} | {rate} |")


if __name__ == "__main__":
    if sys.argv[1:] == ["measure"]:
        print(json.dumps(measure()))
    elif len(sys.argv) == 3 and sys.argv[1].isdigit():
        main(int(sys.argv[1]), Path(sys.argv[2]).resolve())
    else:
        sys.exit(__doc__)
