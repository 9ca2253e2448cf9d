"""Objects that refer to each other arrive as they would in one pickle."""

from harness import SDK


def test_generated_graphs(mesh, project):
    project.write("object_graphs.py", (SDK / "tests" / "object_graphs.py").read_text())
    project.run(
        mesh,
        """
        import pickle

        import coflux
        from object_graphs import generate, structure

        @coflux.task
        def echo(a, b, c):
            return [a, b, c]

        def check(seeds):
            calls = [(generate(seed) + [None, None])[:3] for seed in seeds]
            expected = [structure(pickle.loads(pickle.dumps(call))) for call in calls]
            for chunksize in (1, 5):
                results = echo.map(*zip(*calls), chunksize=chunksize)
                for seed, result, want in zip(seeds, results, expected):
                    assert structure(result) == want, (seed, chunksize)

        with coflux.connect(progress=False):
            check(range(20))
            coflux.workflow(check)(range(20, 40))
        """,
    )


def test_map_items_stay_independent(mesh, project):
    project.run(
        mesh,
        """
        import types

        import coflux, numpy

        @coflux.task
        def train(model, optimizer):
            optimizer.weights += 1
            return model.weights

        model = types.SimpleNamespace(weights=numpy.zeros(200_000))
        optimizer = types.SimpleNamespace(weights=model.weights)
        with coflux.connect(progress=False):
            results = train.map([model] * 6, [optimizer] * 6, chunksize=3)
        results[0] += 1
        assert [weights[-1] for weights in results] == [2, 1, 1, 1, 1, 1]
        """,
    )


def test_method_and_its_arguments(mesh, project):
    project.run(
        mesh,
        """
        import types

        import coflux

        class Model:
            def fit(self, optimizer):
                return optimizer.model is self

        optimizer = types.SimpleNamespace(model=Model())
        with coflux.Executor(progress=False) as pool:
            assert pool.submit(optimizer.model.fit, optimizer).result()
            assert all(pool.map(optimizer.model.fit, [optimizer] * 2))
            rows = [types.SimpleNamespace(model=None), optimizer]
            assert list(pool.map(optimizer.model.fit, rows)) == [False, True]
            assert not pool.submit(Model().fit, optimizer).result()
        """,
    )


def test_generator_that_reuses_its_row(mesh, project):
    project.run(
        mesh,
        """
        import collections

        import coflux

        @coflux.task
        def first(row):
            return row[0]

        def rows(row):
            for row[0] in range(7):
                yield row

        with coflux.connect(progress=False):
            assert first.map(rows({}), chunksize=3) == list(range(7))
            large = collections.UserDict(data=bytearray(2 << 20))
            assert first.map(rows(large), chunksize=3) == list(range(7))
        with coflux.Executor(progress=False) as pool:
            assert list(pool.map(lambda row: row[0], rows({}))) == list(range(7))
        """,
    )
