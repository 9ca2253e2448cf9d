"""Canonical keys are equal if and only if a task cannot distinguish the values."""

import collections
import dataclasses
import datetime
import decimal
import enum
import os
import pathlib
import pickle
import subprocess
import sys
import tempfile
import unittest
from unittest import mock

import wire_values

import coflux
from coflux._serialization._engine_paths import EnginePaths
from coflux._values import _encoder

try:
    import pydantic
except ImportError:
    pydantic = None
try:
    import numpy
    import pandas
except ImportError:
    pandas = None


@dataclasses.dataclass
class Box:
    a: object
    b: object = None


@dataclasses.dataclass(frozen=True)
class Frozen:
    a: object


class Plain:
    def __init__(self, a):
        self.a = a


class Slots:
    __slots__ = ("a",)

    def __init__(self, a):
        self.a = a


class Tags(set):
    pass


class Color(enum.Enum):
    RED = 1
    BLUE = 2


Pair = collections.namedtuple("Pair", "a b")

if pydantic is not None:

    class Model(pydantic.BaseModel):
        a: int = 1
        tags: set[str] = set()
        options: dict = {}


def key(value, paths=None):
    """Returns the canonical key and whether it is local, or None if the regular key is enough."""
    with tempfile.TemporaryDirectory() as directory:
        wire = wire_values.serialize(value, directory, keyed=True, canonical=True, paths=paths)
    return (wire["canonical"], wire["local"]) if "canonical" in wire else None


def values_with_sets():
    names = {"ann", "bob", "cy", "dee", "eve", "fay"}
    groups = {frozenset(names - {name}) for name in names}
    graph = [Plain(name) for name in names]
    for node in graph:
        node.others = set(graph)
    values = [
        Box(names),
        Plain([{"k": names}]),
        Slots(names),
        Frozen(frozenset(names)),
        Pair(Box(names), 1),
        Tags(names),
        groups,
        dict.fromkeys(groups),
        {Frozen(group) for group in groups},
        {Plain(name) for name in names},
        Box(set(graph)),
        [Box(names) for _ in range(40)],
        ValueError(names),
        collections.deque([names]),
        collections.defaultdict(set, k=names),
    ]
    return values if pydantic is None else [*values, Model(tags=names), Box(Model(tags=names))]


def golden_value():
    timestamp = datetime.datetime(2026, 1, 2, tzinfo=datetime.timezone.utc)
    return Box(
        {"a", 1, 2.5, None},
        [
            pathlib.PurePosixPath("/a"),
            Color.RED,
            timestamp,
            decimal.Decimal("1.0"),
            b"x",
            {"k": ("v" * 600,)},
            Slots(1),
        ],
    )


def copy_of(text):
    return "".join(list(text))


class CanonicalTest(unittest.TestCase):
    def assert_equal_keys(self, first, *others):
        self.assertIsNotNone(key(first))
        for other in others:
            self.assertEqual(key(other), key(first), other)

    def assert_distinct_keys(self, *values):
        keys = [key(value) for value in values]
        for value, got in zip(values, keys):
            self.assertIsNotNone(got, value)
            self.assertEqual(keys.count(got), 1, value)

    def test_hash_seed_does_not_matter(self):
        code = "from test_canonical import *; print([key(value) for value in values_with_sets()])"
        path = os.pathsep.join(
            [
                os.path.dirname(os.path.abspath(__file__)),
                os.path.dirname(os.path.dirname(coflux.__file__)),
            ]
        )
        first, second = (
            subprocess.check_output(
                [sys.executable, "-c", code],
                env={"PYTHONPATH": path, "PYTHONHASHSEED": seed},
                text=True,
            )
            for seed in "12"
        )
        self.assertEqual(first.split(), second.split())
        self.assertNotIn("None", first)

    def test_keys_never_change(self):
        """Stored runs depend on the keys, so they must be the same in every Python version."""
        code = "import test_canonical as t; print(t.key(t.golden_value())[0])"
        path = os.pathsep.join(
            [
                os.path.dirname(os.path.abspath(__file__)),
                os.path.dirname(os.path.dirname(coflux.__file__)),
            ]
        )
        got = subprocess.check_output(
            [sys.executable, "-c", code], env={"PYTHONPATH": path}, text=True
        )
        self.assertEqual(
            got.strip(), "8149dc892b3b3a5c703a467ba054d64de7ca6a0397e6d809e54da744b6094278"
        )

    def test_plain_values_need_no_canonical_key(self):
        for value in (1, "a", [1, {"b": 2, "a": {3}}], b"x", datetime.date(2026, 1, 1)):
            self.assertIsNone(key(value, EnginePaths(cwd="/w/x1")))

    def test_large_plain_value_needs_a_canonical_key_only_for_paths(self):
        paths = EnginePaths(cwd="/w/x1")
        with mock.patch.object(_encoder, "MAX_ITEMS", 2):
            self.assertIsNone(key([1, {"a": {"b", "c"}}, True], paths))
            self.assertIsNotNone(key([1, 2, "/w/x1"], paths))
            self.assertIsNotNone(key([1, 2, frozenset("a")], paths))

    def test_identity_of_immutable_values_does_not_matter(self):
        for make in (
            lambda: copy_of("text"),
            lambda: copy_of("t" * 999),
            lambda: tuple([1, 2]),
            lambda: Frozen(1),
            lambda: pathlib.Path("a"),
        ):
            shared = make()
            self.assert_equal_keys(Box(shared, shared), Box(make(), make()))

    def test_equal_regular_keys_imply_equal_canonical_keys(self):
        self.assert_equal_keys({"a": Box(1), "b": 2}, {"b": 2, "a": Box(1)})
        self.assert_equal_keys(collections.Counter("ab"), collections.Counter("ba"))
        box, items = Box(1), [1]
        self.assert_equal_keys([box, box, items, items], [Box(1), Box(1), [1], [1]])

    def test_distinguishable_values_have_distinct_keys(self):
        items, plain, cycle = [1], Plain(1), []
        cycle.append(cycle)
        self.assert_distinct_keys(
            *map(
                Box,
                (
                    1,
                    1.0,
                    True,
                    "1",
                    b"1",
                    bytearray(b"1"),
                    [1],
                    (1,),
                    {1},
                    frozenset({1}),
                    Tags({1}),
                    {1: None},
                    0.0,
                    -0.0,
                    None,
                    cycle,
                ),
            ),
            *map(
                Box,
                (
                    Color.RED,
                    Color.BLUE,
                    pathlib.Path("1"),
                    pathlib.PurePath("1"),
                    int,
                    str,
                    len,
                    max,
                    ["a", "b"],
                    ["ab"],
                    [["a"], "b"],
                ),
            ),
            *map(
                Box,
                (
                    decimal.Decimal("1"),
                    decimal.Decimal("1.0"),
                    {"a": 1, "b": 2},
                    {"b": 2, "a": 1},
                    lambda: 1,
                    lambda: 2,
                ),
            ),
            Box(items, items),
            Box([1], [1]),
            [plain, plain],
            [Plain(1), Plain(1)],
            Plain(1),
            Slots(1),
            Slots(2),
            Frozen(1),
            Pair(1, 2),
            Pair(2, 1),
            collections.OrderedDict(a=1, b=2),
            collections.OrderedDict(b=2, a=1),
            ValueError(1),
            KeyError(1),
        )

    def test_deeply_nested_value_keeps_its_regular_key(self):
        chain = None
        for _ in range(220):
            chain = Plain(chain)
        self.assertIsNone(key(chain))

    @unittest.skipIf(pydantic is None, "needs pydantic")
    def test_models(self):
        self.assert_distinct_keys(Model(), Model(a=1), Model(a=2), Box(Model()), Box(Model(a=1)))
        self.assert_equal_keys(Model(options={"a": 1, "b": 2}), Model(options={"b": 2, "a": 1}))

    @unittest.skipIf(pandas is None, "needs pandas")
    def test_data_frames(self):
        def columns():
            days = pandas.to_datetime(["2026-01-01", "2026-01-02"])
            return {
                "a": [1, 2],
                "b": [3, 4],
                "c": [0.5, None],
                "d": ["x", copy_of("x")],
                "e": pandas.Categorical(["u", "v"]),
                "f": days,
                "g": days.tz_localize("UTC"),
                "h": pandas.array([1, None], dtype="Int64"),
                "i": [{"p", "q"}, None],
            }

        frame, used, built = (
            pandas.DataFrame(columns()),
            pandas.DataFrame(columns()),
            pandas.DataFrame({"a": [1, 2]}),
        )
        for name, column in columns().items():
            built[name] = column
        repr(used), used.describe(), used.groupby("e", observed=True).size(), used.index.is_unique
        self.assert_equal_keys(
            frame, built, used, frame.copy(), pickle.loads(pickle.dumps(built, 5))
        )
        self.assert_equal_keys(frame["a"], built["a"])
        with_attrs = frame.copy()
        with_attrs.attrs["unit"] = "m"
        self.assert_distinct_keys(
            frame,
            with_attrs,
            frame[::-1],
            frame[frame.columns[::-1]],
            frame.astype({"a": "int32"}),
            frame.rename_axis("n"),
            frame.set_index("a"),
            frame.rename(columns={"a": "z"}),
            frame.assign(e=frame.e.cat.as_ordered()),
            frame.assign(h=pandas.array([1, 0], dtype="Int64")),
            frame.assign(g=frame.g.dt.tz_convert("Asia/Tokyo")),
            frame.assign(d=["x", "y"]),
            frame[:0],
            frame[[]],
            frame["a"],
            frame["b"],
        )

    @unittest.skipIf(pandas is None, "needs numpy")
    def test_arrays(self):
        array = numpy.arange(6).reshape(2, 3)
        self.assert_equal_keys(array[:, ::2], array[:, ::2].copy())
        self.assert_distinct_keys(
            array,
            numpy.asfortranarray(array),
            array.reshape(3, 2),
            array.astype("uint64"),
            array + 1,
            numpy.ma.array(array),
        )


class PathTest(unittest.TestCase):
    def attempt(self, number, unmodified=True, asset="A1"):
        cwd, temp = f"/nödé{number}/x{number}", f"/tmp/run{number}/x{number}"
        file = pathlib.Path(f"{temp}/coflux-file-{number:08}/in.txt")
        paths = EnginePaths(cwd=cwd, temp=temp)
        paths.add_file(str(file), asset, lambda: unmodified)
        return paths, cwd, temp, file

    def test_keys_match_across_attempts(self):
        def keys(number):
            paths, cwd, temp, file = self.attempt(number)
            values = [
                str(file),
                f"mail {file}.",
                [1, str(file)],
                file,
                file.with_suffix(".pdf"),
                f"{file}.bak",
                file.parent,
                file.parent.name,
                cwd,
                temp,
                f"{cwd}/a",
                f"{cwd}/b",
                pathlib.Path(cwd, "a"),
                {cwd: 1},
                {cwd, temp},
                Box(f"cp {cwd} {temp}"),
                "a" * 999 + cwd,
            ]
            return [key(value, paths) for value in values]

        first = keys(1)
        self.assertEqual(first, keys(2))
        self.assertEqual(len(set(first)), len(first))
        self.assertEqual([local for _, local in first], [False] * 4 + [True] * 13)

    def test_key_depends_on_file_content(self):
        keys = [
            key(str(file), paths)
            for paths, _, _, file in (
                self.attempt(1),
                self.attempt(1, asset="A2"),
                self.attempt(1, unmodified=False),
            )
        ]
        self.assertNotEqual(keys[0], keys[1])
        self.assertEqual(keys[2], (keys[0][0], True))

    def test_other_paths_are_not_replaced(self):
        paths, cwd, _, _ = self.attempt(1)
        for text in (cwd + "2", cwd + "-values", "coflux-file-unknown1/a", "\0<cwd>"):
            self.assertEqual(key(Box([text], text), paths), key(Box([text], text)))
        self.assertNotEqual(key(f"{cwd} \0<cwd>", paths), key(f"{cwd} {cwd}", paths))

    def test_symbolic_links_are_resolved(self):
        with tempfile.TemporaryDirectory() as directory:
            os.symlink("real", link := os.path.join(directory, "link"))
            paths = EnginePaths(cwd=link)
            self.assertEqual(key(os.path.realpath(link), paths), key(link, paths))
