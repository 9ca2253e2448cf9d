"""Calls that use a script's random generators never repeat each other's numbers.

Each script checks its own results.
"""

import textwrap

import pytest

PRELUDE = """
import coflux, pytest
from coflux import task
coflux.connect(progress=False)
"""


@pytest.fixture
def run(project, mesh):
    return lambda source: project.run(mesh, PRELUDE + textwrap.dedent(source))


@pytest.mark.parametrize(
    "create",
    ["random.Random", "numpy.random.default_rng", "numpy.random.RandomState"],
)
def test_global_generator_has_a_stream_for_each_call(run, create):
    source = """
        import numpy, random
        settings = {}

        @task
        def draw(_=None): return settings["rng"].random()

        @task(reuse_process=True)
        def draw_again(): return settings["rng"].random()

        @coflux.workflow
        def nested():
            items = draw.map(range(4), chunksize=settings["chunksize"])
            return [draw(), draw(), settings["rng"].random(), *items]

        def numbers(seed, chunksize):
            settings.update(rng=CREATE(seed), chunksize=chunksize)
            found = [draw(), draw(), draw_again(), draw_again(), *nested()]
            return found + draw.map(range(4), chunksize=chunksize) + [settings["rng"].random()]

        first = numbers(0, 1)
        assert len({*first, *numbers(1, 2)}) == 2 * len(first)
        assert numbers(0, 2) == first  # whatever the batches
    """
    run(source.replace("CREATE", create))


def test_global_generator_keeps_cached_results(run):
    run("""
        import numpy, time
        rng = numpy.random.default_rng()

        @task(cache=True)
        def draw(_): return rng.random(), time.time()

        assert draw(1) == draw(1) == draw(1)
        assert draw(2)[0] != draw(1)[0]
        rng.random()
        assert draw(1) != draw(2)
    """)


def test_generators_with_executor_and_joblib(run):
    run("""
        import joblib, numpy
        from sklearn.datasets import make_classification
        from sklearn.linear_model import LogisticRegressionCV
        from sklearn.model_selection import cross_val_score
        rng = numpy.random.default_rng(0)

        def draw(_): return rng.random()
        def draw_from(generator): return generator.random()
        def fit(model): return model.fit(X, y).score(X, y)

        X, y = make_classification(40, random_state=0)
        model = LogisticRegressionCV(Cs=1, cv=2, random_state=numpy.random.RandomState(0))
        own = numpy.random.default_rng(1)
        with coflux.Executor() as pool:
            assert len(set(pool.map(draw, range(4), chunksize=2))) == 4
            assert len(set(pool.map(fit, [model, model]))) == 1
            with pytest.raises(ValueError, match="spawn"):
                list(pool.map(draw_from, [own, own]))
        with joblib.parallel_config(backend="coflux"):
            assert len(set(joblib.Parallel(2)(joblib.delayed(draw)(i) for i in range(4)))) == 4
            assert len(cross_val_score(model, X, y, cv=2, n_jobs=2)) == 2
            model.set_params(n_jobs=2).fit(X, y)
            with pytest.raises(ValueError, match="spawn"):
                joblib.Parallel(2)(joblib.delayed(draw_from)(own) for _ in range(2))
    """)


def test_default_generators_are_not_copied(run):
    run("""
        import scipy.stats
        from numpy.random import rand
        from random import gauss, random
        distribution = scipy.stats.norm()

        @task
        def draw(argument): return random(), gauss(0, 1), rand(), distribution.rvs(), argument.rvs()

        for column in zip(*(draw(distribution) for _ in range(6))):
            assert len(set(column)) == 6
    """)
