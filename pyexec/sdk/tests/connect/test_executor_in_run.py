"""Executor and the joblib backend inside tasks and workflows, on one node with one slot."""

from collections.abc import Iterator

import pytest
from harness import TIMEOUT, Mesh, Project, wait_for

import coflux

FLOWS = """
import concurrent.futures
import os
import time
from pathlib import Path

import coflux

coflux.connect()  # as in the notebook that this was copied from

shared = coflux.Executor(2)
BASE = 0


def set_base(base):
    global BASE
    BASE = base


def shift(x):
    return BASE + x


def run_id(_=None):
    return coflux.current().run_id


def record(path, value, seconds=0):
    time.sleep(seconds)
    with open(path, "a") as file:
        print(value, file=file)
    return value


def hold(path):
    Path(path).touch()
    try:
        time.sleep(100)
    finally:
        Path(path).unlink()


@coflux.task
def double(x):
    return 2 * x


@coflux.task(needs={"cpu": 2})
def search():
    import joblib
    from sklearn.datasets import load_iris
    from sklearn.model_selection import GridSearchCV
    from sklearn.tree import DecisionTreeClassifier

    def scores():
        model = GridSearchCV(DecisionTreeClassifier(random_state=0), {"max_depth": [2]}, cv=2)
        return list(model.fit(*load_iris(return_X_y=True)).cv_results_["mean_test_score"])

    with joblib.parallel_config("coflux"):
        remote = scores()
    return remote == scores()


@coflux.workflow
def nightly():
    return search()


@coflux.workflow(durable=True, strict=True)
def search_crashes(path):
    search.fn()
    if not os.path.exists(path):
        Path(path).touch()
        os._exit(1)


def everything():
    import joblib

    with coflux.Executor(2, initializer=set_base, initargs=(10,)) as pool:
        first = pool.submit(shift, 1)
        assert pool.submit(lambda xs: shift(xs[0]), [first]).result() == 21
        assert list(pool.map(shift, range(3), chunksize=2)) == [10, 11, 12]
        assert pool.submit(run_id).result() == pool.run_id == run_id()
        assert type(pool.submit(abs, pool.submit(divmod, 1, 0)).exception()) is ZeroDivisionError
    assert shared.submit(double, shared.submit(shift, 2)).result() == 4
    broken = coflux.Executor(initializer=divmod, initargs=(1, 0)).submit(int).exception()
    assert isinstance(broken, concurrent.futures.BrokenExecutor)
    assert "needs= is not available" in str(coflux.Executor(needs={"cpu": 1}).submit(int).exception())
    parallel = joblib.Parallel(2, "coflux", return_as="generator_unordered")
    assert sorted(parallel(joblib.delayed(abs)(-x) for x in range(6))) == [*range(6)]
    return "ok"


plain = coflux.workflow(name="plain")(everything)
durable = coflux.workflow(name="durable", durable=True)(everything)


@coflux.workflow
def unawaited(path):
    pool = coflux.Executor(1)
    for number in range(3):
        pool.submit(record, path, number)


@coflux.workflow
def held(path):
    with coflux.Executor() as pool:
        pool.submit(hold, path).result()


@coflux.workflow(durable=True, strict=True)
def crashes(path):
    import joblib

    # A retry of the slow first call would finish last, but on replay all have finished.
    with coflux.Executor(retries=coflux.Retries(1, backoff=(1, 1))) as pool:
        futures = [pool.submit(fail_once, path), *(pool.submit(record, path, n) for n in "ab")]
        order = [future.result() for future in concurrent.futures.as_completed(futures)]
        pool.submit(record, path, "".join(order))
    joblib.Parallel(2, "coflux")(joblib.delayed(record)(path, n) for n in range(6))
    if not os.path.exists(f"{path}.crashed"):
        Path(f"{path}.crashed").touch()
        os._exit(1)
    return "".join(order)


@coflux.workflow(cleanup="1m")
def cleans_up(path):
    try:
        with coflux.Executor(1) as pool:
            list(pool.map(hold, [path, path]))
    finally:
        with coflux.Executor() as pool:
            pool.submit(record, f"{path}.log", "cleaned")


@coflux.workflow(durable=True)
def fails(path):
    with coflux.Executor(1) as pool, coflux.suspense():
        first = pool.submit(record, path, "a")
        return pool.submit(str.__add__, first, pool.submit(fail_once, path)).result()


@coflux.task(reuse_process=True)
def item(x):
    import dask

    (doubled,) = dask.compute(dask.delayed(sum)([x, x]), scheduler=shared)
    return doubled


@coflux.workflow
def batches():
    return item.map(range(4), chunksize=2)


@coflux.workflow(durable=True)
def dask_in_child():
    return batches()


@coflux.workflow(durable=True)
def dask_in_task():
    return item(1)


def fail_once(path):
    if not os.path.exists(f"{path}.failed"):
        Path(f"{path}.failed").touch()
        raise ConnectionError
    return "z"
"""


@pytest.fixture(scope="module")
def small_mesh(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Mesh]:
    mesh = Mesh(tmp_path_factory.mktemp("mesh"))
    try:
        mesh.add_nodes(1, flags=["--concurrency=1"])
        project = Project(tmp_path_factory.mktemp("project"))
        project.write("flows.py", FLOWS)
        mesh.cli("deploy", cwd=project.directory)
        yield mesh
    finally:
        mesh.stop()


def submit(mesh, name, *args):
    return coflux.Client(mesh.host).submit(f"flows/{name}", *args)


@pytest.mark.parametrize("name", ["plain", "durable"])
def test_deployed_workflow(small_mesh, name):
    assert submit(small_mesh, name).result(TIMEOUT) == "ok"
    assert "_executor_call" not in small_mesh.cli("sessions", "-o", "json")


def test_grid_search_in_a_task_that_holds_all_cpus(small_mesh):
    run = submit(small_mesh, "nightly")
    assert run.result(TIMEOUT) is True
    assert len(small_mesh.results(run.id)) == 4


def test_queued_calls_finish_before_their_step(small_mesh, tmp_path):
    submit(small_mesh, "unawaited", str(tmp_path / "log")).result(TIMEOUT)
    assert (tmp_path / "log").read_text().split() == ["0", "1", "2"]


@pytest.mark.parametrize("name", ["held", "cleans_up"])
def test_calls_are_cancelled_with_their_run(small_mesh, tmp_path, name):
    run = submit(small_mesh, name, str(tmp_path / "held"))
    wait_for((tmp_path / "held").exists)
    run.cancel()
    wait_for(lambda: not (tmp_path / "held").exists())
    cleanup = [["value"]] * (name == "cleans_up")
    wait_for(lambda: small_mesh.results(run.id) == [["cancelled"], ["cancelled"], *cleanup])


def test_suspension_and_rerun(small_mesh, tmp_path):
    run = submit(small_mesh, "fails", str(tmp_path / "log"))
    with pytest.raises(ConnectionError):
        run.result(TIMEOUT)
    small_mesh.cli("runs", "rerun", run.id)
    assert coflux.Client(small_mesh.host).run(run.id).result(TIMEOUT) == "az"
    assert (tmp_path / "log").read_text() == "a\n"


def test_dask_in_batches_and_reused_processes(small_mesh):
    assert submit(small_mesh, "dask_in_child").result(TIMEOUT) == [0, 2, 4, 6]


def test_dask_is_refused_in_a_task_of_a_durable_run(small_mesh):
    with pytest.raises(RuntimeError, match="cannot have callbacks"):
        submit(small_mesh, "dask_in_task").result(TIMEOUT)


def test_replay_after_a_crash(small_mesh, tmp_path):
    run = submit(small_mesh, "crashes", str(tmp_path / "log"))
    order = run.result(TIMEOUT)
    assert len(small_mesh.results(run.id)[0]) == 2
    assert sorted((tmp_path / "log").read_text().split()) == sorted([*"ab012345", order])


def test_grid_search_is_replayed(small_mesh, tmp_path):
    run = submit(small_mesh, "search_crashes", str(tmp_path / "crashed"))
    run.result(TIMEOUT)
    assert [len(attempts) for attempts in small_mesh.results(run.id)] == [2, 1, 1]


def test_sent_code(small_mesh, project):
    project.run(
        small_mesh,
        """
        import coflux, joblib

        NAME = "none"

        def set_name(name):
            global NAME
            NAME = name

        def inner(name):
            with coflux.Executor(initializer=set_name, initargs=(name,)) as pool:
                nested = [pool.submit(lambda: NAME).result() for _ in range(2)]
            names = joblib.Parallel(2, "coflux")([joblib.delayed(lambda: NAME)()])
            return NAME, *nested, *names

        @coflux.workflow(durable=True)
        def sweep():
            with coflux.Executor(needs={"cpu": 2}) as pool:
                return list(pool.map(lambda x: x + len(NAME), range(2)))

        with coflux.Executor(initializer=set_name, initargs=("outer",)) as pool:
            for name in "ab":
                assert pool.submit(inner, name).result() == ("outer", name, name, "outer")
        assert coflux.Client().submit(sweep).result() == [4, 5]
        """,
    )
