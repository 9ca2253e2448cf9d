"""The joblib backend."""

import signal
import textwrap
from collections.abc import Callable

import pytest
from harness import Gate, Mesh, Project, wait_for

PRELUDE = """
import os
import time

import joblib
import pytest
from joblib import Parallel, delayed, parallel_config

import coflux

coflux.register_joblib()

def node(_=None):
    return os.environ.get("TEST_NODE")
"""


def source(body: str) -> str:
    return PRELUDE + textwrap.dedent(body)


def test_n_jobs_and_calling_conventions(mesh: Mesh, project: Project) -> None:
    body = """
        def squares(count):
            return (delayed(pow)(x, 2) for x in range(count))

        expected = [x * x for x in range(3000)]
        assert all(Parallel(backend="coflux")(delayed(node)() for _ in range(3)))
        with parallel_config(backend="coflux"):
            for n_jobs, workers in {None: 12, -1: 12, -2: 11, -99: 2, 3: 3}.items():
                assert joblib.effective_n_jobs(n_jobs) == workers
                assert all(Parallel(n_jobs)(delayed(node)() for _ in range(3)))
            assert Parallel(1)([delayed(node)()]) == [None]
            with pytest.raises(ValueError, match="n_jobs"):
                Parallel(0)(squares(1))

            assert Parallel()([]) == []
            assert Parallel()(squares(3000)) == expected
            assert Parallel(batch_size=7, pre_dispatch="all")(squares(50)) == expected[:50]
            assert sorted(Parallel(return_as="generator_unordered")(squares(50))) == expected[:50]
            first, second = (Parallel(return_as="generator")(squares(n)) for n in (5, 200))
            assert (list(first), list(second)) == (expected[:5], expected[:200])

            with Parallel(3) as parallel:
                assert parallel(squares(5)) == expected[:5]
                with pytest.raises(ZeroDivisionError):
                    parallel(delayed(divmod)(1, x) for x in range(5))
                assert parallel(squares(9)) == expected[:9]
    """
    project.run(mesh, source(body))


def test_n_jobs_limits_concurrent_calls(mesh: Mesh, project: Project) -> None:
    body = """
        def interval():
            start = time.time()
            time.sleep(0.1)
            return start, time.time()

        spans = Parallel(3, "coflux", pre_dispatch="all")(delayed(interval)() for _ in range(12))
        assert all(sum(a <= start < b for a, b in spans) <= 3 for start, _ in spans)
    """
    project.run(mesh, source(body))


def test_errors(mesh: Mesh, project: Project) -> None:
    body = """
        import threading

        class Rejected(ValueError):
            pass

        def check(x):
            if x == 40:
                raise Rejected(x)

        with parallel_config(backend="coflux"):
            with pytest.raises(Rejected, match="40") as error:
                Parallel()(delayed(check)(x) for x in range(99))
            assert "raise Rejected(x)" in str(error.value.__cause__)
            for position in (0, 60):  # joblib submits later calls from a callback
                items = [*range(position), threading.Lock()]
                with pytest.raises(TypeError, match="lock"):
                    Parallel()(delayed(node)(item) for item in items)
    """
    project.run(mesh, source(body))


@pytest.mark.parametrize("reason", ["timeout", "interrupt", "error", "closed generator"])
def test_abort_cancels_running_calls(mesh: Mesh, project: Project, reason: str) -> None:
    gate = Gate(project)
    body = """
        import gate

        def calls(first):
            yield first
            yield from (delayed(gate.wait)() for _ in range(99))

        with parallel_config(backend="coflux"):
            reason = os.environ["REASON"]
            if reason == "timeout":
                with pytest.raises(joblib.parallel.TimeoutError):
                    Parallel(timeout=1)(calls(delayed(gate.wait)()))
            elif reason == "interrupt":
                with pytest.raises(KeyboardInterrupt):
                    Parallel()(calls(delayed(node)()))
            elif reason == "error":
                with pytest.raises(ZeroDivisionError):
                    Parallel()(calls(delayed(divmod)(1, 0)))
            else:
                results = Parallel(return_as="generator")(calls(delayed(node)()))
                next(results)
                results.close()
        print("aborted")
        input()
    """
    script = project.start(mesh, source(body), env={"REASON": reason})
    if reason == "interrupt":
        script.wait_for(gate.nodes)
        script.process.send_signal(signal.SIGINT)
    script.wait_for(lambda: "aborted" in script.stdout)
    run = mesh.latest_run()
    wait_for(lambda: all(attempts[-1] for attempts in mesh.results(run)))
    assert mesh.results(run)[0] == ["cancelled"]
    script.resume()
    script.wait()


def test_nested_calls_and_estimators_that_prefer_threads(mesh: Mesh, project: Project) -> None:
    body = """
        import numpy as np
        from sklearn.datasets import load_iris
        from sklearn.ensemble import RandomForestClassifier
        from sklearn.model_selection import cross_val_score

        def nested():
            return {os.getpid(), *Parallel(2)(delayed(os.getpid)() for _ in range(4))}

        X, y = load_iris(return_X_y=True)
        forest = RandomForestClassifier(4, random_state=0, n_jobs=2)
        probabilities = forest.fit(X, y).predict_proba(X)
        scores = cross_val_score(forest, X, y, cv=2)
        with parallel_config(backend="coflux"):
            assert len(Parallel()([delayed(nested)()])[0]) == 1  # threads, as in other backends
            assert Parallel(2, require="sharedmem")([delayed(node)()]) == [None]
            assert all(Parallel(2, prefer="threads")([delayed(node)()]))
            assert np.allclose(forest.fit(X, y).predict_proba(X), probabilities)
            assert np.array_equal(cross_val_score(forest, X, y, cv=2), scores)
    """
    project.run(mesh, source(body))


def test_large_array_is_uploaded_once(mesh: Mesh, project: Project) -> None:
    body = """
        import numpy as np

        from coflux._client._transport import Mesh

        request, uploaded = Mesh.request, []

        def record(self, method, path, body=None, **options):
            if method == "PUT":
                uploaded.append(len(body) if body else os.path.getsize(options["file"]))
            return request(self, method, path, body, **options)

        Mesh.request = record
        X = np.random.default_rng().random((2000, 1000))
        for _ in range(2):
            sums = Parallel(3, "coflux")(delayed(lambda X, i: X[i].sum())(X, i) for i in range(40))
            assert sums == [row.sum() for row in X[:40]]
        assert X.nbytes <= sum(uploaded) < 1.5 * X.nbytes, uploaded
    """
    project.run(mesh, source(body))


def test_options(mesh: Mesh, project: Project) -> None:
    body = """
        calls = [delayed(node)() for _ in range(6)]
        with parallel_config(backend="coflux", requires={"node": "b"}, needs={"cpu": 2}):
            assert set(Parallel()(calls)) == {"b"}
            assert set(Parallel(requires={"node": "c"})(calls)) == {"c"}
        with coflux.connect(requires={"node": "a"}):
            assert set(Parallel(backend="coflux")(calls)) == {"a"}

        with pytest.raises(TypeError, match="no option 'need': its options are .*needs"):
            parallel_config(backend="coflux", need={"cpu": 2})
        with pytest.warns(match="no option 'need'"):
            Parallel(backend="coflux", need={"cpu": 2})(calls)
        for n_jobs in (2, -1):
            with parallel_config(backend="coflux", deployment="absent"):
                with pytest.raises(LookupError, match="absent"):
                    Parallel(n_jobs)(calls)
    """
    project.run(mesh, source(body))


def test_nodes_do_not_need_joblib(
    start_mesh: Callable[..., Mesh], project: Project, bare_python: str
) -> None:
    body = """
        assert Parallel(backend="coflux")(delayed(node)(x) for x in range(3)) == ["a"] * 3
    """
    project.run(start_mesh(1, bare_python), source(body))


@pytest.mark.parametrize("first", ["import joblib", "assert 'joblib' not in sys.modules"])
def test_connect_registers_the_backend(mesh: Mesh, project: Project, first: str) -> None:
    project.run(
        mesh,
        f"""
        import sys
        import coflux

        {first}
        coflux.connect()
        {first}
        from joblib import Parallel, delayed

        assert Parallel(backend="coflux")([delayed(abs)(-1)]) == [1]
        """,
    )
