"""Runs workloads w1 to w4 of `coflux bench` on coflux-node, Celery, DBOS and Ray, in turn.

    pip install 'celery[redis]' dbos ray                # and redis-server, PostgreSQL
    python peers.py ROUNDS DIRECTORY...                 # directories that hold a coflux program

It prints the median of each cell. Celery and Ray get their calls from the client, without a parent
task, which is the fastest way to use them. DBOS runs in the client's process, without a queue.
A system that fails is marked in its row, and the exit status is then 1. Ray probes outside addresses,
so use a namespace with only loopback.

    python peers.py disk ROUNDS DIRECTORY               # also needs strace

runs the durable systems with 5 ms added to each sync.

    pip install ray 'dask[distributed]' cloudpickle numpy pandas pyarrow polars
    python peers.py large ROUNDS DIRECTORY [--scale FACTOR] [--workload NAME...]

runs the large-value workloads, w9 to w11, on coflux-node, Ray and Dask.

    pip install arq celery gevent redis                 # and redis-server
    python peers.py slow ROUNDS DIRECTORY

runs the slow calls of w12 on coflux-node, arq, and Celery with gevent.
"""

import argparse
import contextlib
import functools
import json
import math
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

import large_values
import slow_peers
from web import postgres

UNITS = ("W1 ms", "W2 ms", "W3 tasks/s", "W4 runs/s")
LARGE_UNITS = {"CPU": "s", "wall": "s", "written": "MB", "peak": "MB", "process peak": "MB"}


def identity(value: object) -> object:
    return value


if sys.argv[1:2] not in (["large"], ["large-peer"]):  # a Celery worker imports this module
    import celery

    app = celery.Celery("peers", broker=os.getenv("REDIS_URL"), backend=os.getenv("REDIS_URL"))
    celery_task = app.task(name="identity")(identity)


class Workloads(NamedTuple):
    hello: Callable[[], object]  # two calls in sequence
    call: Callable[[], object]  # one awaited call
    fan_out: Callable[[int], object]
    burst: Callable[[int], object]  # n concurrent runs of hello


def seconds(work: Callable[..., object], *args: object) -> float:
    start = time.perf_counter()
    work(*args)
    return time.perf_counter() - start


def measure(system: Workloads) -> list[float]:
    """Returns a value for each of UNITS."""
    system.fan_out(100)  # warms up all processes
    return [
        statistics.median(seconds(system.hello) for _ in range(100)) * 1000,
        statistics.mean(seconds(system.call) for _ in range(300)) * 1000,
        1000 / seconds(system.fan_out, 1000),
        500 / seconds(system.burst, 500),
    ]


@contextlib.contextmanager
def running(*command: str) -> Iterator[None]:
    with subprocess.Popen(command, stdout=sys.stderr, cwd=os.path.dirname(__file__)) as process:
        try:
            yield
        finally:
            process.terminate()


def measure_celery(*redis_options: str) -> list[float]:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = str(listener.getsockname()[1])
    url = os.environ["REDIS_URL"] = f"redis://127.0.0.1:{port}"
    app.conf.update(broker_url=url, result_backend=url)

    def start_hello() -> Any:
        return celery.chain(celery_task.s(0), celery_task.s())()

    def gather(results: list[Any]) -> object:  # faster than celery.group
        return [slow_peers.celery_result(result) for result in results]

    with (
        tempfile.TemporaryDirectory() as directory,
        running(
            "redis-server",
            "--bind",
            "127.0.0.1",
            "--port",
            port,
            "--dir",
            directory,
            *redis_options,
        ),
        running(sys.executable, "-m", "celery", "-A", "peers", "worker"),
    ):
        time.sleep(5)  # until the workers are idle
        return measure(
            Workloads(
                lambda: gather([start_hello()]),
                lambda: gather([celery_task.delay(0)]),
                lambda n: gather([celery_task.delay(i) for i in range(n)]),
                lambda n: gather([start_hello() for _ in range(n)]),
            )
        )


def measure_dbos() -> list[float]:
    from dbos import DBOS

    step = DBOS.step(name="identity")(identity)

    @DBOS.workflow()
    def hello() -> object:
        return step(step(0))

    @DBOS.workflow()
    def task() -> None:
        pass

    @DBOS.workflow()
    def call_steps(n: int) -> None:
        for number in range(n):
            step(number)

    def run_all(workflow: Callable[[], object], n: int) -> object:
        handles = [DBOS.start_workflow(workflow) for _ in range(n)]
        return [handle.get_result() for handle in handles]

    with postgres():
        url = f"postgresql://bench@127.0.0.1:{os.environ['POSTGRES_PORT']}/postgres"
        DBOS(config={"name": "peers", "system_database_url": url, "log_level": "WARNING"})
        DBOS.launch()
        try:
            values = measure(
                Workloads(hello, task, lambda n: run_all(task, n), lambda n: run_all(hello, n))
            )
            values[1] = seconds(call_steps, 300) / 300 * 1000  # a step is cheaper than a workflow
            return values
        finally:
            DBOS.destroy()


def measure_ray() -> list[float]:
    os.environ["RAY_USAGE_STATS_ENABLED"] = "0"
    import ray

    with ray.init(include_dashboard=False, _node_ip_address="127.0.0.1"):
        submit = ray.remote(identity).remote
        return measure(
            Workloads(
                lambda: ray.get(submit(submit(0))),
                lambda: ray.get(submit(0)),
                lambda n: ray.get([submit(i) for i in range(n)]),
                lambda n: ray.get([submit(submit(0)) for _ in range(n)]),
            )
        )


PEERS: dict[str, Callable[[], list[float]]] = {
    "Celery": measure_celery,
    "Celery, fsync": lambda: measure_celery("--appendonly", "yes", "--appendfsync", "always"),
    "DBOS": measure_dbos,
    "Ray": measure_ray,
}


DURABLE_PEERS = ("Celery, fsync", "DBOS")

# strace stops a new thread at every call until its first traced one, hence the last two calls.
SLOW_SYNCS = (
    *("strace", "-fqq", "--seccomp-bpf", "-o", os.devnull, "-e", "signal=none"),
    *("-e", "trace=fsync,fdatasync,set_robust_list,sigaltstack"),
    *("-e", "inject=fsync,fdatasync:delay_enter=5000"),
)


def output(*command: str) -> list[float]:
    """Returns the values that a peer or `coflux bench` prints, or none if it fails."""
    with tempfile.TemporaryFile("w+") as out, tempfile.TemporaryFile("w+") as log:
        try:
            subprocess.run(
                ["timeout", "-k", "10", "30m", *command], stdout=out, stderr=log, check=True
            )
            out.seek(0)
            report = json.load(out)
        except (subprocess.CalledProcessError, ValueError) as error:
            log.seek(0)
            print(f"{error}\n{log.read()[-4000:]}", file=sys.stderr)
            return []
    if isinstance(report, list):
        return report
    values = [row["value"] for row in report["workloads"]]
    if report["workloads"][0]["name"] == "W1 inline":
        values.insert(2, math.nan)  # it has no W3
    return values


def bench_command(directory: str, nodes: int = 1, suffix: str = "") -> list[str]:
    numbers = (1, 2, 4) if suffix == "-inline" else (1, 2, 3, 4)
    names = ",".join(f"w{number}{suffix}" for number in numbers)
    options = ["--nodes", str(nodes), "--workload", names, "--python", sys.executable]
    return [os.path.join(directory, "coflux"), "bench", "-o", "json", *options]


def peer_command(name: str) -> list[str]:
    return [sys.executable, os.path.abspath(__file__), name]


def main(rounds: int, newest: str, *older: str) -> None:
    commands = {}
    for directory in (newest, *older):
        commands[directory] = bench_command(directory)
        commands[f"{directory}, reused"] = bench_command(directory, 1, "-reused")
    commands[f"{newest}, inline"] = bench_command(newest, 1, "-inline")
    commands[f"{newest}, shared"] = bench_command(newest, 1, "-shared")
    commands[f"{newest}, 3 nodes"] = bench_command(newest, 3)
    compare(UNITS, commands | {name: peer_command(name) for name in PEERS}, rounds)


def main_disk(rounds: int, directory: str) -> None:
    commands = {mode: bench_command(directory, 1, f"-{mode}") for mode in ("inline", "reused")}
    commands |= {name: peer_command(name) for name in DURABLE_PEERS}
    compare(UNITS, {name: [*SLOW_SYNCS, *command] for name, command in commands.items()}, rounds)


def compare(headings: Iterable[str], commands: dict[str, list[str]], rounds: int) -> None:
    """Runs the commands in turn, and prints the medians of their values."""
    results: dict[str, list[list[float]]] = {name: [] for name in commands}
    for name in list(commands) * rounds:
        if values := output(*commands[name]):
            results[name].append(values)
    print("".ljust(32), *(heading.rjust(15) for heading in headings))
    for name, rows in results.items():
        cells = [f"{statistics.median(column):15.2f}" for column in zip(*rows)]
        if len(rows) < rounds:
            cells.append(f"failed in {rounds - len(rows)} of {rounds} rounds")
        print(name.ljust(32), *cells)
    sys.exit(any(len(rows) < rounds for rows in results.values()))


@contextlib.contextmanager
def large_ray() -> Iterator[large_values.System]:
    os.environ["RAY_USAGE_STATS_ENABLED"] = "0"
    os.environ["RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER"] = "0"  # keeps it on loopback
    import ray

    remote = functools.cache(ray.remote)

    def submit(function: Any, *args: object) -> Any:
        return remote(function).remote(*args)

    def broadcast(function: Any, value: object, indexes: range) -> Any:
        shared = ray.put(value)
        return ray.get([submit(function, shared, index) for index in indexes])

    with ray.init(
        "local",
        include_dashboard=False,
        object_store_memory=2 * 10**9,
        _node_ip_address="127.0.0.1",
    ):
        yield large_values.System(submit, ray.get, ray.put, broadcast)


@contextlib.contextmanager
def large_dask() -> Iterator[large_values.System]:
    from distributed import Client

    # The threads of one worker share values without copying them.
    with Client(n_workers=1, host="127.0.0.1", dashboard_address=None) as client:
        submit = functools.partial(client.submit, pure=False)

        def put(value: object) -> Any:
            return client.scatter([value], hash=False)[0]

        def broadcast(function: Any, value: object, indexes: range) -> Any:
            shared = put(value)
            return client.gather([submit(function, shared, index) for index in indexes])

        yield large_values.System(submit, client.gather, put, broadcast)


LARGE_PEERS = {"Ray": large_ray, "Dask": large_dask}


def measure_large_peer(name: str, workload: str, scale: str) -> list[float]:
    with contextlib.redirect_stdout(sys.stderr), LARGE_PEERS[name]() as system:
        usage = large_values.measure(system, workload, float(scale))
    return [usage[metric] for metric in LARGE_UNITS]


def main_large(arguments: list[str]) -> None:
    parser = argparse.ArgumentParser(prog="peers.py large")
    parser.add_argument("rounds", type=int)
    parser.add_argument("directory")
    parser.add_argument("--scale", default="1")
    parser.add_argument("--workload", nargs="+", choices=large_values.WORKLOADS)
    options = parser.parse_args(arguments)
    bench = [os.path.join(options.directory, "coflux"), "bench", "-o", "json"]
    bench += ["--python", sys.executable, "--scale", options.scale]
    peer = [sys.executable, os.path.abspath(__file__), "large-peer"]
    commands = {}
    for workload in options.workload or large_values.WORKLOADS:
        commands[f"{workload}, coflux-node"] = [*bench, "--workload", workload]
        for name in LARGE_PEERS:
            commands[f"{workload}, {name}"] = [*peer, name, workload, options.scale]
    compare(map(" ".join, LARGE_UNITS.items()), commands, options.rounds)


def main_slow(rounds: int, directory: str) -> None:
    bench = [os.path.join(directory, "coflux"), "bench", "-o", "json", "--python", sys.executable]
    commands = {"coflux-node": [*bench, "--workload", "w12"]}
    for name in slow_peers.PEERS:
        commands[name] = [sys.executable, os.path.abspath(slow_peers.__file__), name]
    compare(("W12 s", "in flight", "MiB"), commands, rounds)


if __name__ == "__main__":
    if len(sys.argv) == 2 and sys.argv[1] in PEERS:  # each peer gets a new process
        with contextlib.redirect_stdout(sys.stderr):
            values = PEERS[sys.argv[1]]()
        print(json.dumps(values))
    elif sys.argv[1:2] == ["disk"]:
        main_disk(int(sys.argv[2]), sys.argv[3])
    elif sys.argv[1:2] == ["slow"]:
        main_slow(int(sys.argv[2]), sys.argv[3])
    elif sys.argv[1:2] == ["large"]:
        main_large(sys.argv[2:])
    elif sys.argv[1:2] == ["large-peer"]:
        print(json.dumps(measure_large_peer(*sys.argv[2:])))
    elif len(sys.argv) > 2 and sys.argv[1].isdigit():
        main(int(sys.argv[1]), *sys.argv[2:])
    else:
        sys.exit(__doc__)
