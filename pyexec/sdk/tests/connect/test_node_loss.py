"""Real clients get correct results even if a node is killed while it runs their calls."""

from collections.abc import Callable

from harness import Gate, Mesh, Node, Project

SCIKIT_LEARN = """
    import joblib
    import numpy as np
    from sklearn.base import BaseEstimator, TransformerMixin
    from sklearn.datasets import load_iris
    from sklearn.model_selection import GridSearchCV, cross_val_score
    from sklearn.pipeline import make_pipeline
    from sklearn.svm import SVC

    import coflux
    import gate

    class Power(TransformerMixin, BaseEstimator):
        def __init__(self, exponent=1.0):
            self.exponent = exponent

        def fit(self, X, y=None):
            return gate.wait(self)

        def transform(self, X):
            return X**self.exponent

    X, y = load_iris(return_X_y=True)
    model = make_pipeline(Power(), SVC())
    coflux.connect()
"""


def run_with_loss(mesh: Mesh, project: Project, victim: Node, source: str) -> None:
    """Runs a script that talks to the first node, and kills the victim during one of its calls."""
    gate = Gate(project, free=3)
    script = project.start(mesh, source)
    script.wait_for(lambda: len(set(gate.nodes("held"))) == 3, "a call on each node")
    run = mesh.latest_run()
    victim.kill()
    gate.open()
    script.wait()
    results = mesh.results(run)
    assert any(len(attempts) > 1 for attempts in results)
    assert all(attempts[-1] == "value" for attempts in results)
    assert all(attempts.count("value") == 1 for attempts in results)


def follower(mesh: Mesh) -> Node:
    """Returns a node that is neither the leader nor the one that clients talk to."""
    leader = mesh.leader()
    return next(node for node in mesh.nodes[1:] if node is not leader)


def test_grid_search_loses_the_leader(start_mesh: Callable[..., Mesh], project: Project) -> None:
    mesh = start_mesh()
    leader = mesh.leader()
    mesh.nodes.sort(key=lambda node: node is leader)
    source = """
    grid = {"power__exponent": [0.5, 1, 2], "svc__C": [0.1, 10]}
    local = GridSearchCV(model, grid).fit(X, y)
    with joblib.parallel_config(backend="coflux"):
        remote = GridSearchCV(model, grid, n_jobs=-1).fit(X, y)
    assert remote.best_params_ == local.best_params_
    for key in local.cv_results_:
        if key.endswith("score"):
            assert np.array_equal(remote.cv_results_[key], local.cv_results_[key]), key
    """
    run_with_loss(mesh, project, leader, SCIKIT_LEARN + source)


def test_cross_validation_loses_its_node(start_mesh: Callable[..., Mesh], project: Project) -> None:
    mesh = start_mesh()
    victim = follower(mesh)
    mesh.nodes.sort(key=lambda node: node is not victim)
    source = """
    local = cross_val_score(model, X, y, cv=20)
    with joblib.parallel_config(backend="coflux"):
        assert np.array_equal(cross_val_score(model, X, y, cv=20, n_jobs=-1), local)
    """
    run_with_loss(mesh, project, victim, SCIKIT_LEARN + source)


def test_optuna_loses_a_node(start_mesh: Callable[..., Mesh], project: Project) -> None:
    mesh = start_mesh()
    source = """
        import concurrent.futures

        import optuna

        import coflux
        import gate

        @coflux.task
        def loss(x):
            return gate.wait((x - 2) ** 2)

        def check(study, count):
            assert len(study.trials) == count
            assert all(trial.value == (trial.params["x"] - 2) ** 2 for trial in study.trials)

        with coflux.connect():
            study = optuna.create_study()
            study.optimize(lambda trial: loss(trial.suggest_float("x", -9, 9)), 30, n_jobs=12)
            check(study, 30)

        with coflux.Executor() as pool:
            study = optuna.create_study()
            for _ in range(3):
                trials = {
                    pool.submit(loss.fn, trial.suggest_float("x", -9, 9)): trial
                    for trial in (study.ask() for _ in range(8))
                }
                for future in concurrent.futures.as_completed(trials):
                    study.tell(trials[future], future.result())
            check(study, 24)
    """
    run_with_loss(mesh, project, follower(mesh), source)


def test_dask_loses_its_node_and_leader(start_mesh: Callable[..., Mesh], project: Project) -> None:
    mesh = start_mesh()
    leader = mesh.leader()
    mesh.nodes.sort(key=lambda node: node is not leader)
    source = """
        import dask
        import dask.array

        import coflux
        import gate

        @dask.delayed
        def square(x):
            return gate.wait(x * x)

        total = dask.delayed(sum)([square(x) for x in range(100)])
        array = dask.array.arange(10_000, chunks=2500).reshape(100, 100)
        product = (array @ array.T).sum()
        with coflux.Executor() as pool:
            assert dask.compute(total, scheduler=pool) == (328350,)
            assert product.compute(scheduler=pool) == product.compute(scheduler="sync")
    """
    run_with_loss(mesh, project, leader, source)
