"""Compares connect(), Executor and the joblib backend with Dask, Ray and joblib's own processes.

    python benchmark.py [--nodes N] [--rounds N] [SYSTEM...]

It needs `coflux` on the PATH, and cloudpickle, scikit-learn, dask[distributed] and ray. Each
measurement is a new client process with a new cluster on this machine, and the systems are
interleaved. Cluster startup is not timed.
"""

import argparse
import concurrent.futures
import contextlib
import os
import re
import statistics
import subprocess
import sys
import time

CALLS = 10_000
CPUS = os.cpu_count()


def identity(x):
    return x


def grid_search(backend):
    """Returns a function that runs the search with a joblib backend."""
    import joblib
    from sklearn.datasets import make_classification
    from sklearn.ensemble import GradientBoostingClassifier
    from sklearn.model_selection import GridSearchCV

    X, y = make_classification(n_samples=3000, n_features=20, random_state=0)
    grid = {"max_depth": [2, 3, 4, 5], "learning_rate": [0.03, 0.1, 0.3]}
    search = GridSearchCV(GradientBoostingClassifier(random_state=0), grid, n_jobs=-1, refit=False)

    def run():
        with joblib.parallel_config(backend=backend):
            search.fit(X, y)

    return run


@contextlib.contextmanager
def coflux_workloads(nodes):
    command = ["coflux", "dev", f"--nodes={nodes}", "--empty", "--python", sys.executable]
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as mesh:
        try:
            for line in mesh.stdout:
                if found := re.search(r"^Open (http://[^/]+)", line):
                    os.environ["COFLUX_HOST"] = found[1]
                    break
            import coflux

            pools = []

            def first():
                pools.append(coflux.Executor())
                pools[0].submit(identity, 1).result()

            def search():
                coflux.register_joblib()
                return grid_search("coflux")

            yield (
                {
                    "first": first,
                    "map": lambda: list(pools[0].map(identity, range(CALLS))),
                    "submit": lambda: concurrent.futures.wait(
                        [pools[0].submit(identity, i) for i in range(CALLS)]
                    ),
                },
                search,
            )
        finally:
            mesh.terminate()


@contextlib.contextmanager
def dask_workloads(nodes):
    import dask.bag
    from distributed import Client, LocalCluster

    with LocalCluster(n_workers=CPUS, threads_per_worker=1, dashboard_address=None) as cluster:
        clients = []

        def first():
            clients.append(Client(cluster.scheduler_address))
            clients[0].submit(identity, 1, pure=False).result()

        yield (
            {
                "first": first,
                "map": lambda: dask.bag.from_sequence(range(CALLS)).map(identity).compute(),
                # One task per item, and faster than calling submit() for each.
                "submit": lambda: clients[0].gather(
                    clients[0].map(identity, range(CALLS), pure=False)
                ),
            },
            lambda: grid_search("dask"),
        )
        clients[0].close()


@contextlib.contextmanager
def ray_workloads(nodes):
    os.environ["RAY_USAGE_STATS_ENABLED"] = "0"
    import ray
    from ray.util.joblib import register_ray
    from ray.util.multiprocessing import Pool

    ray.init(num_cpus=CPUS, include_dashboard=False, _node_ip_address="127.0.0.1")
    register_ray()
    remote = ray.remote(identity)

    def pool_map():
        with Pool() as pool:
            pool.map(identity, range(CALLS))

    yield (
        {
            "first": lambda: ray.get(remote.remote(1)),
            "map": pool_map,
            "submit": lambda: ray.get([remote.remote(i) for i in range(CALLS)]),
        },
        lambda: grid_search("ray"),
    )
    ray.shutdown()


@contextlib.contextmanager
def joblib_workloads(nodes):
    yield {}, lambda: grid_search("loky")


SYSTEMS = {
    "coflux": coflux_workloads,
    "dask": dask_workloads,
    "ray": ray_workloads,
    "joblib": joblib_workloads,
}


def measure(system, nodes):
    """Prints the seconds that each workload takes."""

    def timed(name, work):
        start = time.perf_counter()
        work()
        print("seconds", name, time.perf_counter() - start, flush=True)

    with SYSTEMS[system](nodes) as (workloads, prepare_search):
        for name, work in workloads.items():
            timed(name, work)
        timed("search", prepare_search())


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("systems", nargs="*", default=list(SYSTEMS))
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--measure", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.measure:
        return measure(options.systems[0], options.nodes)
    times = {}
    for _ in range(options.rounds):
        for system in options.systems:
            command = [sys.executable, __file__, system, "--measure", f"--nodes={options.nodes}"]
            output = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout
            for name, seconds in re.findall(r"^seconds (\w+) (\S+)$", output, re.MULTILINE):
                times.setdefault((name, system), []).append(float(seconds))
    for (name, system), seconds in sorted(times.items()):
        rounds = ", ".join(f"{value:.3f}" for value in seconds)
        print(f"{name:8}{system:8}{statistics.median(seconds):8.3f} s  ({rounds})")


if __name__ == "__main__":
    main()
