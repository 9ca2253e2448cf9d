import collections
import dataclasses
import datetime
import decimal
import enum
import fractions
import hashlib
import json
import os
import pathlib
import pickle
import sys
import tempfile
import threading
import types
import unittest
import uuid
import zoneinfo
from unittest import mock

import wire_values

import coflux as cf
from coflux._base import _json, _wire
from coflux._serialization import _fragments
from coflux._values import _codec, _encoder


class Number(enum.IntEnum):
    ONE = 1


Point = collections.namedtuple("Point", "x y")


@dataclasses.dataclass
class Thing:
    x: int


class Color(str, enum.Enum):
    RED = "red"


class Plain(enum.Enum):
    ONE = 1
    NONE = 0
    PAIR = (1, 2)


@dataclasses.dataclass
class Account:
    name: str
    password: str = dataclasses.field(repr=False)


@dataclasses.dataclass
class PartlyPicklable:
    """Omits its unpicklable field when it is pickled."""

    number: int
    lock: object = None

    def __getstate__(self):
        return {"number": self.number}


class UnloadedField:
    """A field that cannot be read, like a field of a row whose session is closed."""

    def __get__(self, row, owner=None):
        if row is None:
            raise AttributeError  # it has no default
        raise RuntimeError("the session is closed")

    def __set__(self, row, value):
        pass


@dataclasses.dataclass
class Row:
    number: int
    others: object = dataclasses.field(init=False)


Row.others = UnloadedField()


class Node:
    pass


class Config(dict):
    pass


class AttrDict(dict):
    __slots__ = ()
    __getattr__ = dict.__getitem__


class Zone(datetime.tzinfo):
    """A third-party time zone, like the ones in dateutil and pytz."""

    def utcoffset(self, dt):
        return datetime.timedelta(hours=1)

    def __eq__(self, other):
        return isinstance(other, Zone)

    def __repr__(self):
        return "Zone()"


@cf.task()
def target():
    pass


class Outer:
    class Model:
        """The relevant part of the pydantic model interface."""

        def __init__(self, text):
            self.text = text

        @classmethod
        def model_validate_json(cls, data):
            return cls(**json.loads(data))

        @classmethod
        def model_validate(cls, value):
            return cls(**value)


NAMES = {
    "cf": cf,
    "collections": collections,
    "datetime": datetime,
    "decimal": decimal,
    "uuid": uuid,
    "zoneinfo": zoneinfo,
    "Number": Number,
    "Point": Point,
}


def vectors():
    with open(os.path.join(os.path.dirname(__file__), "vectors.json"), encoding="utf-8") as file:
        return json.load(file)


class CodecTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = directory.name

    def round_trip(self, value):
        wire = wire_values.serialize(value, self.directory)
        return wire, _codec.deserialize(json.loads(json.dumps(wire)))

    def test_vectors(self):
        """vectors.json holds each value's wire format, with fragment contents in place of paths."""
        for vector in vectors():
            with self.subTest(vector["python"]):
                value = eval(vector["python"], NAMES)
                wire, got = self.round_trip(value)
                self.assertEqual(json.dumps(wire["value"]), json.dumps(vector["value"]))
                references = wire["references"]
                for reference in references:
                    if reference[0] == "fragment":
                        with open(reference[2], "rb") as file:
                            reference[2] = file.read().hex()
                self.assertEqual(references, vector.get("references", []))
                want = eval(vector["round_tripped"], NAMES) if "round_tripped" in vector else value
                self.assertEqual(got, want)
                self.assertIs(type(got), type(want))
                self.assertEqual(repr(got), repr(want))
                if "json" in vector:
                    self.assertEqual(json.loads(vector["json"]), value)
                    self.assertEqual(
                        wire_values.serialize(value, self.directory, keyed=True).get("key"),
                        vector.get("key"),
                    )

    def test_lone_surrogates(self):
        self.assertEqual(self.round_trip("\ud800")[1], "\ud800")

    def test_large_values_are_written_to_files(self):
        self.assertEqual(wire_values.serialize("x" * (65536 - 2), self.directory)["type"], "inline")
        wire = wire_values.serialize("x" * 65536, self.directory)
        self.assertEqual(wire["type"], "file")
        self.assertEqual(os.path.dirname(wire["path"]), self.directory)
        self.assertEqual(_codec.deserialize(wire), "x" * 65536)

    def test_pickled(self):
        wire, got = self.round_trip([range(3), 1 + 2j])
        self.assertEqual(got, [range(3), 1 + 2j])
        self.assertEqual(
            [(r[1], r[3] > 0, r[4]) for r in wire["references"]],
            [("pickle", True, {"type": "range"}), ("pickle", True, {"type": "complex"})],
        )
        handle = cf.Execution("R:2:1", "m", "t")
        self.assertEqual(self.round_trip(Thing(handle))[1].x, handle)
        self.assertEqual(
            self.round_trip(Thing(cf.Input[int]("i")))[1].x.__orig_class__, cf.Input[int]
        )

    def test_small_objects_have_a_repr(self):
        """The repr is only for display, so cache keys do not depend on it."""
        for value, text in [
            (pathlib.Path("b.csv"), "b.csv"),
            (uuid.SafeUUID.safe, "SafeUUID.safe"),
            (fractions.Fraction(1, 3), "Fraction(1, 3)"),
            (Thing(1), "Thing(x=1)"),
            (range(10**6), "range(0, 1000000)"),
            (collections.deque(range(1000)), None),
            (len, "<built-in function len>"),
            (os.path.join, None),
        ]:
            wire = wire_values.serialize(value, self.directory, keyed=True)
            self.assertEqual(
                wire["value"], {"type": "ref", "index": 0, **({"text": text} if text else {})}
            )
            self.assertEqual(
                wire.get("key"),
                hashlib.sha256(b'{"type":"ref","index":0}').hexdigest() if text else None,
            )
        wire = wire_values.serialize([pathlib.Path("b.csv")], self.directory)
        self.assertEqual(
            (wire["value"], _codec.deserialize(wire)), (["b.csv"], [pathlib.Path("b.csv")])
        )

    def test_dict_views(self):
        value = {"x": 1, (2,): [3]}
        for view in (value.keys(), value.values(), value.items()):
            wire, got = self.round_trip(view)
            self.assertEqual((type(got), list(got)), (type(view), list(view)))
            self.assertEqual(len(wire["value"]), 2)
            self.assertEqual(
                list(_codec.deserialize(wire_values.serialize(view, self.directory, keyed=True))),
                list(view),
            )

    def test_shared_list_keeps_its_identity(self):
        """For compatibility, a shared list has the same key as two separate but equal lists."""
        for shared in ([1], {"a": 1}, {1}):
            for keyed in (False, True):
                wire = wire_values.serialize([shared, shared], self.directory, keyed=keyed)
                first, second = _codec.deserialize(wire)
                self.assertTrue(first is second and first == shared)
                if keyed:
                    text = _json.dumps(
                        wire_values.serialize(
                            [shared, type(shared)(shared)], self.directory, keyed=True
                        )["value"]
                    )
                    self.assertEqual(wire["key"], hashlib.sha256(text).hexdigest())
        self.assertNotIn("exact", wire_values.serialize([[1], [1]], self.directory, keyed=True))

    def test_subclasses_of_built_in_types(self):
        """Subclasses round-trip losslessly, and have the same JSON as the built-in type."""
        config = Config(a=1)
        config.source = "x"
        berlin = zoneinfo.ZoneInfo("Europe/Berlin")
        for value, want in [
            (Point(1, b"x"), {"type": "tuple", "items": [1, {"type": "ref", "index": 0}]}),
            ([Number.ONE, Color.RED], [1, "red"]),
            (collections.Counter("aab"), {"type": "dict", "items": ["a", 2, "b", 1]}),
            (collections.defaultdict(list, {1: []}), {"type": "dict", "items": [1, []]}),
            (config, {"type": "dict", "items": ["a", 1]}),
            (
                datetime.datetime(2026, 3, 28, 12, tzinfo=Zone()),
                {"type": "datetime", "value": "2026-03-28T12:00:00+01:00"},
            ),
            (datetime.timedelta.max, {"type": "duration", "value": 86400000000000.0}),
            ({"thing": Thing(1), "point": Point(1, 2)}, None),
            ([Point(n, str(n)) for n in range(1000)], None),
        ]:
            for keyed in (False, True):
                with self.subTest(value=value, keyed=keyed):
                    wire = json.loads(
                        json.dumps(wire_values.serialize(value, self.directory, keyed=keyed))
                    )
                    got = _codec.deserialize(wire)
                    self.assertEqual((got, type(got), repr(got)), (value, type(value), repr(value)))
                    self.assertEqual(
                        getattr(got, "__dict__", None), getattr(value, "__dict__", None)
                    )
                    self.assertEqual("key" in wire, keyed)
                    self.assertEqual(wire.get("value"), wire.get("value") if want is None else want)
        self.assertEqual(got[0]._fields, ("x", "y"))
        noon = self.round_trip(datetime.datetime(2026, 3, 28, 12, tzinfo=berlin))[
            1
        ] + datetime.timedelta(days=1)
        self.assertEqual(noon.isoformat(), "2026-03-29T12:00:00+02:00")

    def test_objects_with_a_display_form(self):
        """The objects round-trip and have JSON for display. Keys are computed from the objects."""
        secret = Account("Joe", "1234")
        cyclic = Thing([])
        cyclic.x.append(cyclic)
        for value, want in [
            (Plain.ONE, 1),
            ([Plain.NONE, Plain.PAIR], [0, "PAIR"]),
            (
                {"a": Thing([Plain.ONE])},
                {"type": "dict", "items": ["a", {"type": "dict", "items": ["x", [1]]}]},
            ),
            (secret, {"type": "dict", "items": ["name", "Joe"]}),
            (Thing("x" * 20000), {"type": "ref", "index": 0}),
        ]:
            for keyed in (False, True):
                with self.subTest(value=value, keyed=keyed):
                    wire = json.loads(
                        json.dumps(wire_values.serialize(value, self.directory, keyed=keyed))
                    )
                    got = _codec.deserialize(wire)
                    self.assertEqual((got, type(got)), (value, type(value)))
                    self.assertEqual(
                        wire["value"] == want, not keyed or want == {"type": "ref", "index": 0}
                    )
        self.assertEqual(
            wire_values.serialize(secret, self.directory, display_only=True)["value"],
            {"type": "dict", "items": ["name", "Joe"]},
        )
        got = self.round_trip(cyclic)[1]
        self.assertIs(got.x[0], got)
        self.assertEqual(self.round_trip(PartlyPicklable(1, threading.Lock()))[1].number, 1)

    def test_objects_without_a_display_form(self):
        """Objects that have no display JSON are pickled."""
        wire, got = self.round_trip([Row(7)])
        self.assertEqual((wire["value"], got[0].number), ([{"type": "ref", "index": 0}], 7))
        deep = Thing(0)
        for _ in range(300):
            deep = Thing(deep)
        wire, got = self.round_trip([deep])
        self.assertEqual(wire["value"], {"type": "ref", "index": 0})
        for _ in range(300):
            got = got[0] if type(got) is list else got.x
        self.assertEqual(got.x, Thing(0))

    def test_numpy_numbers(self):
        try:
            import numpy
        except ImportError:
            self.skipTest("numpy is not installed")
        value = [numpy.int64(7), numpy.bool_(False), numpy.float32(0.5), numpy.float64(1.5)]
        wire, got = self.round_trip(value)
        self.assertEqual((got, list(map(type, got))), (value, list(map(type, value))))
        self.assertEqual((wire["value"], wire["references"]), ([7, False, 0.5, 1.5], []))

    @unittest.skipIf(
        sys.version_info < (3, 11), "pickle itself probes such objects for __getstate__"
    )
    def test_values_are_not_probed_for_attributes(self):
        for keyed in (False, True):
            got = _codec.deserialize(
                wire_values.serialize(AttrDict(a=1), self.directory, keyed=keyed)
            )
            self.assertEqual((type(got), got.a), (AttrDict, 1))

    def test_keys(self):
        """Keys are equal if and only if the arguments are, regardless of dict order."""

        def key(value):
            wire = wire_values.serialize(value, self.directory, keyed=True)
            return wire.get("key") or hashlib.sha256(_json.dumps(wire["value"])).hexdigest()

        equal = [
            ({"b": b"1", "a": b"2", "c": {2: 1, 1: 2}}, {"c": {1: 2, 2: 1}, "a": b"2", "b": b"1"}),
            (collections.Counter("aab"), collections.Counter("baa")),
            (
                [Color.RED, {"b": Point(1, "x"), "a": 1}],
                [Color.RED, {"a": 1, "b": Point(1, "".join(["x"]))}],
            ),
        ]
        for left, right in equal:
            self.assertEqual(key(left), key(right))
        other = Config(a=1)
        other.source = "x"
        different = [
            "red",
            Color.RED,
            {"a": 1},
            Config(a=1),
            other,
            collections.OrderedDict(a=1, b=2),
            collections.OrderedDict(b=2, a=1),
        ]
        self.assertEqual(len({key(value) for value in different}), len(different))

    def test_shared_object_keeps_its_identity(self):
        """The shared object's class does not define __eq__, so it compares by identity."""
        nodes = [types.SimpleNamespace(), Node(), Node()]
        for keyed in (False, True):
            got = _codec.deserialize(
                wire_values.serialize(
                    {"nodes": nodes, "start": nodes[2]}, self.directory, keyed=keyed
                )
            )
            self.assertEqual(got["nodes"].index(got["start"]), 2)
            keys = [
                wire_values.serialize(value, self.directory, keyed=True)["key"]
                for value in (got, {**got, "start": got["nodes"][1]})
            ]
            self.assertNotEqual(*keys)
        self.assertEqual(
            keys[0],
            wire_values.serialize({"start": nodes[2], "nodes": nodes}, self.directory, keyed=True)[
                "key"
            ],
        )
        self.assertEqual(len(wire_values.serialize([Node, Node], self.directory)["references"]), 2)

    def test_many_objects_are_pickled_into_one_file(self):
        handle = cf.Execution("R:2:1", "m", "t")
        value = [[Thing(n), handle if n == 500 else b"x"] for n in range(1000)]
        for keyed in (False, True):
            wire = wire_values.serialize(value, self.directory, keyed=keyed)
            self.assertEqual(
                [reference[0] for reference in wire["references"]], ["execution", "fragment"]
            )
            self.assertEqual(_codec.deserialize(wire), value)
        self.assertEqual(len(os.listdir(self.directory)), 2)

    def test_many_items_are_pickled_into_one_file(self):
        """Equal values have equal keys. Values that are only displayed stay JSON."""
        value = {
            "rows": [{"n": n, "text": str(n)} for n in range(100)],
            "refs": [cf.Execution("R:2:1", "m", "t"), cf.Asset("Ax", cf.AssetMetadata("n", 2, 30))],
        }
        with mock.patch.object(_encoder, "MAX_ITEMS", 200):
            wire, got = self.round_trip(value)
            self.assertEqual(got, value)
            self.assertEqual(
                [reference[0] for reference in wire["references"]],
                ["execution", "asset", "fragment"],
            )
            self.assertEqual(
                len(wire_values.serialize(value, self.directory, display_only=True)["references"]),
                2,
            )
            value["set"] = {"a", "b"}
            equal = {
                "set": {"b", "a"},
                "refs": value["refs"],
                "rows": [{"text": str(n), "n": n} for n in range(100)],
            }
            wires = [
                wire_values.serialize(variant, self.directory, keyed=True)
                for variant in (value, equal, {**value, "set": {"a"}})
            ]
            self.assertEqual([_codec.deserialize(wire) for wire in wires[:2]], [value, value])
            self.assertEqual(wires[0]["references"][-1][1], "exact")
            self.assertEqual(wires[0]["key"], wires[1]["key"])
            self.assertNotEqual(wires[0]["key"], wires[2]["key"])
            with self.assertRaisesRegex(
                TypeError,
                "returned a list, which cannot be sent to another process: it cannot be pickled .*generator",
            ):
                wire_values.serialize(
                    [*range(300), (n for n in "")], self.directory, source="rows() returned"
                )

    def test_unserializable_values(self):
        """Serialization raises an error with a hint. Display-only values fall back to repr."""
        for value, message in [
            (
                (n for n in range(3)),
                r"^rows\(\) returned a generator, which cannot be sent to another process: use list\(...\), or coflux.stream",
            ),
            (
                [threading.Lock().acquire],
                "returned a value with a builtin_function_or_method, .*: it cannot be pickled .*lock",
            ),
            (memoryview(b""), r"a memoryview, .*: use bytes\(...\)"),
            (threading.Lock(), "a lock, .*: it cannot be pickled .*lock"),
            (Thing(threading.Lock()), "a Thing, .*: it cannot be pickled .*lock"),
            (
                collections.defaultdict(threading.Lock().acquire),
                r"a defaultdict, .*: it cannot be pickled .*; use dict\(...\)",
            ),
        ]:
            for keyed in (False, True):
                with self.subTest(message), self.assertRaisesRegex(TypeError, message):
                    wire_values.serialize(
                        value, self.directory, source="rows() returned", keyed=keyed
                    )
        for value in (threading.Lock(), collections.defaultdict(threading.Lock().acquire)):
            wire = wire_values.serialize([value], self.directory, keyed=keyed, display_only=True)
            self.assertEqual(
                _codec.deserialize(wire), [{} if isinstance(value, dict) else repr(value)]
            )

    def test_functions_and_targets_by_name(self):
        for value in (vectors, Thing, target):
            self.assertIs(self.round_trip([value])[1][0], value)

    def test_functions_that_cannot_be_imported(self):
        """Such functions keep their closures, and equal functions have equal keys."""

        def make_functions(limit):
            def factorial(n, *, by=1):
                return 1 if n < 2 else n * factorial(n - 1) * by

            factorial.unit = "one"
            return [
                lambda x, maximum=7: min(x, limit, maximum),
                factorial,
                lambda: vectors.__name__,
                collections.defaultdict(lambda: limit),
            ]

        clamp, factorial, name, counts = self.round_trip(make_functions(5))[1]
        self.assertEqual(
            (clamp(9), clamp(9, 3), factorial(5), factorial.unit, name(), counts["x"]),
            (5, 3, 120, "one", "vectors", 5),
        )
        self.assertEqual(self.round_trip(clamp)[1](2), 2)
        self.assertEqual(self.round_trip(lambda items: items[1:3])[1]([1, 2, 3, 4]), [2, 3])
        wires = [
            wire_values.serialize(make_functions(limit), self.directory) for limit in (5, 5, 6)
        ]
        contents = [pathlib.Path(wire["references"][0][2]).read_bytes() for wire in wires]
        self.assertTrue(contents[0] == contents[1] != contents[2])
        with mock.patch.object(sys, "version_info", (3, 9)):
            wire = wire_values.serialize(clamp, self.directory)
        with self.assertRaisesRegex(ValueError, "comes from Python 3.9, but this is Python 3"):
            _codec.deserialize(wire)

        def script(): ...

        script.__module__ = "__main__"
        with self.assertRaisesRegex(
            TypeError, "is defined in a script, which other processes cannot import"
        ):
            self.round_trip(script)

    def test_paths_pickled_by_python_3_13(self):
        path = _wire.write_file(
            pickle.dumps(pathlib.Path("x"), 2).replace(b"cpathlib\n", b"cpathlib._local\n"),
            self.directory,
            "",
        )
        self.assertEqual(_fragments.decode("pickle", path, {}), pathlib.Path("x"))

    def test_unloadable_value(self):
        path = _wire.write_file(b"cabsent\nRow\n.", self.directory, "")
        with self.assertRaisesRegex(
            ValueError,
            "a value of type Row cannot be read here: ModuleNotFoundError: No module named"
            " 'absent'",
        ):
            _fragments.decode("pickle", path, {"type": "Row"})

    def test_models_from_other_adapters(self):
        """Other adapters send a model as JSON, along with the name of its class."""
        path = _wire.write_file(b'{"text": "x"}', self.directory, "")
        got = _fragments.decode("json", path, {"model": f"{__name__}.Outer.Model"})
        self.assertEqual((type(got), got.text), (Outer.Model, "x"))
        for name in ("no.such.Model", f"{__name__}.Absent"):
            with self.assertRaisesRegex(ValueError, f"cannot find the value's model class {name}"):
                _fragments.decode("json", path, {"model": name})

    def test_classes_inside_functions(self):
        class Local:
            pass

        with self.assertRaisesRegex(
            TypeError,
            "a Local, which cannot be sent to another process: define the class at the top level of a module",
        ):
            self.round_trip(Local())

    def test_references(self):
        for value in (
            cf.Input("R/i1"),
            cf.Asset("Ax", cf.AssetMetadata("n", 2, 30)),
            cf.Asset("Ax", cf.AssetMetadata(None, 2, 30)),
        ):
            wire, got = self.round_trip([value])
            self.assertEqual((got, type(got[0])), ([value], type(value)))
        self.assertEqual(wire["references"], [["asset", "Ax", None, 2, 30]])
        self.assertEqual(got[0].metadata, (None, 2, 30))
        unnamed = {
            "type": "inline",
            "value": {"type": "ref", "index": 0},
            "references": [["asset", "Ax", "", 1, 2]],
        }
        self.assertEqual(_codec.deserialize(unnamed).metadata, cf.AssetMetadata(None, 1, 2))

    def test_invalid_values_are_rejected(self):
        loop: list = []
        loop.append(loop)
        with self.assertRaisesRegex(ValueError, "contains itself"):
            self.round_trip(loop)

    def test_non_finite_numbers(self):
        inf = float("inf")
        wire, got = self.round_trip([float("nan"), inf, 1.5, -inf, inf, float("nan")])
        self.assertEqual(str(got), "[nan, inf, 1.5, -inf, inf, nan]")
        self.assertEqual([r[1] for r in wire["references"]], ["pickle"] * 3)

    def test_lenient_decoding(self):
        plain = {"type": "inline", "format": "json", "value": {"a": {"type": "x", "items": [1]}}}
        self.assertEqual(_codec.deserialize(plain), {"a": {"type": "x", "items": [1]}})
        self.assertIsNone(_codec.deserialize({"type": "raw", "value": 1}))

        def with_references(*references):
            return {
                "type": "inline",
                "value": {"type": "ref", "index": 0},
                "references": list(references),
            }

        self.assertIsNone(_codec.deserialize(with_references()))
        self.assertIsNone(_codec.deserialize(with_references(["fragment", "bogus", "/x", 1, {}])))
        self.assertIsNone(_codec.deserialize(with_references(["fragment", "bytes", None, 1, {}])))
        with self.assertRaisesRegex(TypeError, "a reference of kind bogus is not supported"):
            _codec.deserialize(with_references(["bogus", 1]))

    def test_older_formats(self):
        import base64
        import pickle

        sys.modules[__name__].TopModel = Outer.Model
        data = pickle.dumps({"a": 1})
        path = _wire.write_file(data, self.directory, "")
        for wire, want in [
            (
                {"type": "inline", "format": "pickle", "value": base64.b64encode(data).decode()},
                {"a": 1},
            ),
            ({"type": "file", "format": "pickle", "path": path}, {"a": 1}),
        ]:
            self.assertEqual(_codec.deserialize(wire), want)
        metadata = {"model_class": "TopModel", "model_module": __name__}
        got = _codec.deserialize(
            {"type": "inline", "format": "pydantic", "value": {"text": "x"}, "metadata": metadata}
        )
        self.assertEqual(got.text, "x")
        with self.assertRaisesRegex(ValueError, "Unknown format 'bogus'"):
            _codec.deserialize({"type": "inline", "format": "bogus", "value": 1})

    def test_json_fragments_without_model(self):
        path = _wire.write_file(b'{"a": [1]}', self.directory, "")
        self.assertEqual(_fragments.decode("json", path, {}), {"a": [1]})


class JsonTest(unittest.TestCase):
    def test_accelerated_and_fallback_implementations_agree(self):
        dumps, loads = _json._build_fallback()
        for value in [
            None,
            1,
            2.5,
            'a"\u2028\x00\x1f',
            [],
            {},
            {"a": [1, {"b": None}], "\u00e9": True},
            2**70,
            "\ud800",
        ]:
            self.assertEqual(_json.dumps(value), dumps(value))
            self.assertEqual(_json.loads(dumps(value)), value)
            self.assertEqual(loads(_json.dumps(value)), value)
        self.assertEqual(
            _json.dumps.__qualname__, "_build.<locals>.dumps", "the C accelerator is not being used"
        )

    def test_invalid_strings(self):
        for text in [b"", b"{", b"1 2", b"x", b'{"a":}']:
            with self.assertRaises(ValueError):
                _json.loads(text)

    def test_strings_in_files(self):
        with tempfile.TemporaryDirectory() as directory:
            path = pathlib.Path(directory, "value.json")
            wire = {"type": "file", "path": str(path)}
            for value in "", "plain \u00e9", 'a"b', "a\\", "a\n", "\ud800", ["a"]:
                path.write_bytes(_json.dumps(value))
                self.assertEqual(_wire.plain(wire), value)
            for text in b'"', b'"a', b'"a" "b"', b'"\xff"':
                path.write_bytes(text)
                with self.assertRaises(ValueError):
                    _wire.plain(wire)
