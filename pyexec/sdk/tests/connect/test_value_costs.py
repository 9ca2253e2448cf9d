"""Limits on the bytes written and the peak memory for large values. Neither depends on timing."""

import json
import subprocess

import pytest

SIZE = 48_000_000

MEASURE = f"""
import numpy, pandas, polars, pyarrow.compute

def make(kind, size={SIZE}):
    column = numpy.random.default_rng().random(size // 8)
    return {{
        "numpy": lambda: column,
        "pandas": lambda: pandas.DataFrame({{"a": column}}, copy=False),
        "arrow": lambda: pyarrow.table({{"a": column}}),
        "polars": lambda: polars.DataFrame({{"a": column}}),
    }}[kind]()

def read(path, field):
    with open(path) as file:
        return int(file.read().split(field + ":")[1].split()[0])

def reset_peak():
    with open("/proc/self/clear_refs", "w") as file:
        file.write("5")
    return peak()

def peak():
    return read("/proc/self/status", "VmHWM") * 1024

def written(pid="self"):
    return read(f"/proc/{{pid}}/io", "write_bytes")
"""


def stored(mesh):
    return sum(path.stat().st_size for path in mesh.nodes[0].directory.rglob("blobs/??/??/*"))


def test_bytes_written_and_peak_memory(start_mesh, project):
    mesh = start_mesh(1)
    project.write("measure.py", MEASURE)
    script = project.run(
        mesh,
        """
        import json, os

        import coflux
        from measure import make, peak, reset_peak, written

        @coflux.task
        def replace(value, kind):
            return make(kind)

        @coflux.task
        def length(value, index):
            return len(value)

        def costs(node):
            report = {}
            for kind in ("numpy", "pandas", "arrow", "polars"):
                make(kind, 800)
                memory, own, by_node = reset_peak(), written(), written(node)
                value = make(kind)
                result = replace(value, kind)
                assert length.map([value, result] * 3, range(6)) == [len(value)] * 6
                assert length(result, 0) == len(value)
                report[kind] = peak() - memory, written() - own, written(node) - by_node
                del value, result
            return report

        with coflux.connect(progress=False):
            node = os.environ["NODE_PID"]
            print(json.dumps({"client": costs(node), "task": coflux.workflow(costs)(node)}))
        """,
        env={"NODE_PID": str(mesh.nodes[0].process.pid)},
    )
    report = json.loads(script.stdout.splitlines()[-1])
    assert 16 * SIZE <= stored(mesh) <= 1.2 * 16 * SIZE
    for caller, kinds in report.items():
        for kind, (memory, _, _) in kinds.items():
            assert memory <= 1.3 * 2 * SIZE, (caller, kind, report)
    file_system = subprocess.check_output(["stat", "-fc", "%T", mesh.nodes[0].directory], text=True)
    if not file_system.startswith(("ext", "xfs", "btrfs")):
        pytest.skip(f"a node may have to copy its tasks' files on {file_system}")
    for caller, kinds in report.items():
        for kind, (_, own, by_node) in kinds.items():  # replace() writes the result itself
            assert SIZE <= own + by_node <= 1.2 * SIZE, (caller, kind, report)


def test_joblib_stores_a_repeated_value_once(start_mesh, project):
    mesh = start_mesh(1)
    project.run(
        mesh,
        """
        import os

        import coflux, joblib, numpy, polars

        class Forest(list):
            pass

        coflux.register_joblib()
        random = numpy.random.default_rng().random
        forest = Forest(random(5000) for _ in range(100))
        for value in forest, polars.DataFrame({"a": random(500_000)}), os.urandom(4_000_000):
            calls = (joblib.delayed(lambda v, i: len(v) + i)(value, i) for i in range(6))
            results = joblib.Parallel(2, backend="coflux", batch_size=2)(calls)
            assert results == [len(value) + i for i in range(6)]
        """,
    )
    assert 12e6 <= stored(mesh) <= 1.2 * 12e6


def test_repeated_text_is_stored_once_and_keeps_its_cache_key(start_mesh, project):
    mesh = start_mesh(1)
    project.run(
        mesh,
        """
        import os

        import coflux

        @coflux.task(cache=True)
        def sample(options):
            return len(options["data"]["text"]), os.urandom(8).hex()

        def sweep():
            data = {"text": os.urandom(250_000).hex()}
            results = [sample({"data": data, "seed": seed}) for seed in range(8)]
            assert len(set(results)) == 8 and results[-1][0] == 500_000
            # The first call had the text in its JSON. In another order, it is new and is split.
            assert sample({"seed": 0, "data": data}) == results[0]

        with coflux.connect(progress=False):
            sweep()
            coflux.workflow(sweep)()
        """,
    )
    assert stored(mesh) <= 2 * 2.4 * 500_000


def test_repeated_text_with_a_secret_stays_encrypted(start_mesh, project):
    mesh = start_mesh(1)
    mesh.cli("secrets", "set", "TOKEN", "--file", str(project.write("token", "canary-12345678")))
    project.run(
        mesh,
        """
        import os

        import coflux

        @coflux.task
        def length(*args):
            return len(args[0])

        def sweep(text):
            assert [length(text, seed) for seed in range(3)] == [len(text)] * 3

        @coflux.task(secrets=["TOKEN"])
        def read():
            sweep(text := os.environ["TOKEN"] + "x" * 100_000)
            return text

        @coflux.workflow
        def forward():
            sweep(read())

        with coflux.connect(progress=False):
            forward()
        """,
    )
    blobs = list(mesh.nodes[0].directory.rglob("blobs/??/??/*"))
    assert blobs and not any(b"canary-12345678" in path.read_bytes() for path in blobs)
