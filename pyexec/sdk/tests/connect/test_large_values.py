"""Large arguments and globals are uploaded once, and arrive unchanged."""

import collections
import functools
import itertools
import pathlib

import numpy
import pandas
import pyarrow
import pytest

import coflux
from coflux._client._client import Client

SIZE = 300_000  # 2.4 MB of floats


@pytest.fixture
def pool(mesh):
    with coflux.Executor(progress=False) as pool:
        yield pool


@pytest.fixture
def uploads(monkeypatch):
    """Counts the large blobs that clients upload, by key."""
    counts, request = collections.Counter(), Client._request

    def counting(self, method, path, body=None, **options):
        if method == "PUT" and len(body) > 200_000:
            counts[path] += 1
        return request(self, method, path, body, **options)

    monkeypatch.setattr(Client, "_request", counting)
    return counts


def random_array():
    return numpy.random.default_rng().random(SIZE)


def pick(values, index):
    return values[index]


def echo(value):
    return value


@pytest.mark.parametrize(
    "make",
    [
        random_array,
        lambda: random_array().astype("m8[ns]") + numpy.random.default_rng().integers(1 << 60),
        lambda: pandas.Series(random_array()),
        lambda: pyarrow.array(random_array()),
        lambda: random_array().tobytes(),
        lambda: random_array().tobytes().hex(),
        lambda: random_array().tolist(),
    ],
    ids="array timedelta series arrow bytes str list".split(),
)
def test_argument_is_uploaded_once(pool, uploads, make):
    values, indexes = make(), range(4)
    expected = [values[index] for index in indexes]
    assert [pool.submit(pick, values, index).result() for index in indexes] == expected
    assert [pool.submit(pick, values=values, index=index).result() for index in indexes] == expected
    assert list(pool.map(pick, itertools.repeat(values), indexes)) == expected
    assert uploads.total() == 1


def test_nested_or_captured_array_is_uploaded_once(pool, uploads):
    array = random_array()
    frame, expected = pandas.DataFrame({"x": array}), list(array[:3])
    for futures in (
        [pool.submit(lambda pair: pick(*pair), (array, i)) for i in range(3)],
        [pool.submit(functools.partial(pick, array, i)) for i in range(3)],
        [pool.submit(lambda frame, i: frame.x[i], frame, i) for i in range(3)],
        [pool.submit(lambda i: array[i], i) for i in range(3)],
    ):
        assert [future.result() for future in futures] == expected
    assert list(pool.map(lambda i: array[i], range(200))) == list(array[:200])
    assert list(pool.map(pick, [array] * 3, range(3), chunksize=3)) == expected
    assert uploads.total() == 1


def test_changed_array_is_sent_again(pool, uploads):
    array = random_array()
    for value in (1, 1, 1, 2, 2, 1, 3):
        array[-1] = value
        assert pool.submit(pick, array, -1).result() == value
    assert uploads.total() == 3


def test_writes_are_isolated_per_call(pool):
    def increment(array):
        array += 1
        return array[0]

    array = numpy.zeros(SIZE)
    assert [pool.submit(increment, array).result() for _ in range(4)] == [1] * 4
    assert [pool.submit(lambda: increment(array)).result() for _ in range(4)] == [1] * 4
    assert list(pool.map(increment, [array[:]] * 4, chunksize=4)) == [1] * 4
    assert pool.submit(lambda a, b: (increment(a), b[0]), array, array.copy()).result() == (1, 0)


def test_layouts_and_types(pool, tmp_path):
    matrix = random_array().reshape(500, -1)
    frozen = matrix.copy()
    frozen.flags.writeable = False
    numpy.save(tmp_path / "matrix.npy", matrix)
    for array in (
        numpy.asfortranarray(matrix),
        matrix[::-1, ::2],
        matrix.reshape(10, 50, -1).transpose(1, 0, 2),
        numpy.broadcast_to(matrix[0], matrix.shape),
        frozen,
        matrix.astype(">f8"),
        matrix.astype("U4"),
        numpy.arange(SIZE).astype("M8[s]"),
        numpy.arange(SIZE).astype([("a", "i4"), ("b", "f8")]),
        numpy.arange(SIZE).astype(object),
        numpy.ma.masked_less(matrix, 0.5),
        numpy.load(tmp_path / "matrix.npy", mmap_mode="r"),
    ):
        copy, order = pool.submit(lambda a: (a, a.flags.f_contiguous), array).result()
        numpy.testing.assert_array_equal(copy, array)
        assert (copy.dtype.str[1:], order) == (array.dtype.str[1:], array.flags.f_contiguous)
    frame = pandas.DataFrame({"x": random_array(), "when": numpy.arange(SIZE).astype("M8[s]")})
    frame = frame.assign(text=frame.x.astype("string[pyarrow]"), y=frame.x.astype("Float64"))
    pandas.testing.assert_frame_equal(pool.submit(echo, frame).result(), frame)
    table = pyarrow.Table.from_pandas(frame).slice(10)
    assert pool.submit(echo, table).result().equals(table)


def test_value_with_thousands_of_arrays(pool, monkeypatch):
    monkeypatch.setattr("coflux._serialization._arrays.MIN_BYTES", 1000)
    arrays = [numpy.full(1000, index) for index in range(3000)]
    total = pool.submit(lambda arrays: sum(array[0] for array in arrays), arrays)
    captured = pool.submit(lambda: sum(array[0] for array in arrays))
    assert total.result() == captured.result() == sum(range(3000))


def test_array_in_nested_and_cached_calls(mesh):
    @coflux.task(cache=True)
    def total(array):
        return array.sum()

    @coflux.workflow(durable=True)
    def summarize(array):
        array[0] = 0
        return total(array), array

    array = numpy.ones(SIZE)
    with coflux.connect():
        assert total(array) == SIZE
        array[1] = 0
        assert total(array) == SIZE - 1
        result, changed = summarize(array)
    assert result == changed.sum() == SIZE - 2


def test_results_omit_the_arrays_of_their_class(pool, monkeypatch):
    array, downloads = random_array(), []

    class Model:
        def predict(self):
            return array[0]

    mesh = pool._link.dispatcher.client._mesh
    request = mesh.request

    def recording(method, path, *args, **options):
        reply = request(method, path, *args, **options)
        if options.get("output"):
            downloads.append(pathlib.Path(options["output"]).stat().st_size)
        return reply

    monkeypatch.setattr(mesh, "request", recording)
    models = [pool.submit(Model).result(), *pool.map(lambda _: Model(), range(4), chunksize=2)]
    assert [(type(model), model.predict()) for model in models] == [(Model, array[0])] * 5
    assert 0 < sum(downloads) < array.nbytes
