"""The large-value workloads, w9 to w11, for `coflux bench` and peers.py.

`coflux bench` runs it as a client: python large_values.py WORKLOAD SCALE URL NODE_PID...
"""

import itertools
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

COLUMNS = "abcd"
STEPS, CALLS = 5, 40
SETTLE_SECONDS = 0.5  # for processes to exit


class System(NamedTuple):
    submit: Callable[..., Any]  # takes a function and its arguments, which may be futures
    result: Callable[[Any], Any]
    put: Callable[[Any], Any]  # prepares a large argument
    broadcast: Callable[[Any, Any, range], list[Any]]  # calls function(value, i) for each i


def create(library: str, size: int) -> Any:
    """Returns size bytes of random floats, as an array or a table."""
    import numpy

    random = numpy.random.default_rng(0).random
    if library == "numpy":
        return random(size // 8)
    columns = {name: random(size // 8 // len(COLUMNS)) for name in COLUMNS}
    if library == "arrow":
        return __import__("pyarrow").table(columns)
    return __import__(library).DataFrame(columns)


def resolve(value: Any) -> Any:
    """Ray and Dask resolve the futures among a call's arguments; Coflux passes them on."""
    return value.result() if hasattr(value, "result") else value


def increment(value: Any) -> Any:
    """Changes every number, so that no part of the result equals a part of the argument."""
    value = resolve(value)
    if not hasattr(value, "column_names"):
        return value + 1
    import pyarrow.compute

    return pyarrow.table({name: pyarrow.compute.add(value[name], 1.0) for name in COLUMNS})


def element(value: Any, index: int) -> float:
    value = resolve(value)
    item = (value[COLUMNS[0]] if hasattr(value, "columns") else value)[index]
    return float(item.as_py() if hasattr(item, "as_py") else item)


def warm_up(library: str) -> None:
    increment(create(library, 1000))
    time.sleep(SETTLE_SECONDS)  # so that the other calls go to other processes


def round_trip(system: System, library: str, scale: float) -> Callable[[], bool]:
    value = create(library, int(400e6 * scale))
    last = len(value) - 1

    def run() -> bool:
        result = system.result(system.submit(increment, system.put(value)))
        return element(result, last) == element(value, last) + 1

    return run


def pipeline(system: System, library: str, scale: float) -> Callable[[], bool]:
    def run() -> bool:
        future = system.submit(create, library, int(200e6 * scale))
        for _ in range(STEPS):
            future = system.submit(increment, future)
        return int(system.result(system.submit(element, future, 0))) == STEPS

    return run


def broadcast(system: System, library: str, scale: float) -> Callable[[], bool]:
    value = create(library, int(200e6 * scale))
    expected = [element(value, index) for index in range(CALLS)]
    return lambda: system.broadcast(element, value, range(CALLS)) == expected


# Each function creates the input, and returns a function that runs the workload and checks it.
PATTERNS = {"w9": round_trip, "w10": pipeline, "w11": broadcast}
WORKLOADS = [f"{p}-{name}" for p in PATTERNS for name in ("numpy", "pandas", "arrow", "polars")]


def measure(
    system: System, workload: str, scale: float, node_pids: Sequence[str] = ()
) -> dict[str, float]:
    """Returns the usage of this process, the nodes and all their descendants."""
    pattern, library = workload.split("-")
    for future in [system.submit(warm_up, library) for _ in range(2 * max(len(node_pids), 1))]:
        system.result(future)
    run = PATTERNS[pattern](system, library, scale)
    time.sleep(SETTLE_SECONDS)
    script = os.path.join(os.path.dirname(__file__), "meter.py")
    command = [sys.executable, script, str(os.getpid()), *node_pids]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as meter:
        assert meter.stdout is not None
        meter.stdout.readline()
        start = time.perf_counter()
        if not run():
            raise RuntimeError(f"{workload} returned a wrong result")
        wall = time.perf_counter() - start
        time.sleep(SETTLE_SECONDS)
        return {"wall": wall, **json.loads(meter.communicate()[0])}


def main(workload: str, scale: str, url: str, *node_pids: str) -> None:
    import coflux

    system = System(
        submit=lambda function, *args: coflux.task(function).submit(*args),
        result=lambda future: future.result(),
        put=lambda value: value,
        broadcast=lambda function, value, indexes: coflux.task(function).map(
            itertools.repeat(value, len(indexes)), indexes
        ),
    )
    with coflux.connect(url, progress=False):
        print(json.dumps(measure(system, workload, float(scale), node_pids)))


if __name__ == "__main__":
    main(*sys.argv[1:])
