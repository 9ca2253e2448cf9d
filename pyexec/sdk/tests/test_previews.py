"""Whatever pickle can send is sent, however its preview behaves."""

import collections
import dataclasses
import datetime
import decimal
import enum
import itertools
import pathlib
import pickle
import sys
import tempfile
import types
import unittest
import uuid

from coflux import _failures
from coflux._parallel import _batching
from coflux._values import _codec, _encoder


def fail(*_):
    raise RuntimeError("broken")


def fail_unless_special(self, name):
    raise AttributeError(name) if name.startswith("__") else RuntimeError(name)


def rebuild(name):
    return CASES[name]()


@dataclasses.dataclass(repr=False)
class Record:
    field: object = 1


class Meta(type):
    __getattr__ = fail_unless_special
    __repr__ = __str__ = __len__ = __bool__ = fail


BASES = {
    "object": (object, ()),
    "dataclass": (Record, ()),
    "list": (list, ([1],)),
    "dict": (dict, ({"a": 1},)),
    "tuple": (tuple, ([1],)),
    "set": (set, ([1],)),
    "str": (str, ("a",)),
    "int": (int, (1,)),
    "float": (float, (1.5,)),
    "bytes": (bytes, (b"a",)),
    "path": (pathlib.PurePosixPath, ("a",)),
    "datetime": (datetime.datetime, (2020, 1, 2)),
    "timedelta": (datetime.timedelta, (1,)),
    "decimal": (decimal.Decimal, (1,)),
    "uuid": (uuid.UUID, ("0" * 32,)),
}
FAULTS = {
    "no module": {"__module__": None},
    "module of pandas": {"__module__": "pandas.core", "shape": property(fail)},
    "repr": {"__repr__": fail},
    "repr returns None": {"__repr__": lambda _: None},
    "recursive repr": {"__repr__": lambda self: repr(self)},
    "surrogate": {"__repr__": lambda _: "\ud800", "__str__": lambda _: "\ud800"},
    "str": {"__str__": fail, "__format__": fail},
    "len": {"__len__": fail},
    "bool": {"__bool__": fail},
    "iter": {"__iter__": fail, "items": fail},
    "eq": {"__eq__": fail, "__ne__": fail, "__hash__": None},
    "sizeof": {"__sizeof__": fail},
    "getattr": {"__getattr__": fail_unless_special},
    "every getattr": {"__getattr__": fail},
    "dataclass fields": {"__dataclass_fields__": None},
    "metaclass": {},
}
CASES = {}


def define(base_name, fault):
    name, (base, arguments) = f"{base_name}, {fault}", BASES[base_name]
    attributes = {"__module__": __name__, "__reduce_ex__": lambda *_: (rebuild, (name,))}
    kind = (Meta if fault == "metaclass" else type)(name, (base,), attributes | FAULTS[fault])
    globals()[name], CASES[name] = kind, lambda: kind(*arguments)


for combination in itertools.product(BASES, FAULTS):
    define(*combination)


class Odd(enum.Enum):
    MEMBER = object
    __repr__ = __str__ = fail


CASES["enum"] = lambda: Odd.MEMBER

WRAPPERS = {
    "alone": (lambda value: value, lambda value: value),
    "in a list": (lambda value: [1, value], lambda value: value[1]),
    "in a dataclass": (Record, lambda value: value.field),
    "in a set": (
        lambda value: {None, value},
        lambda value: next(v for v in value if v is not None),
    ),
    "as a key": (lambda value: {value: 1, "": 2}, lambda value: next(iter(value))),
    "in a deque": (lambda value: collections.deque([value]), lambda value: value[0]),
    "in a namespace": (lambda value: types.SimpleNamespace(a=value), lambda value: value.a),
}


class PreviewTest(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = directory.name

    def check_all(self, check):
        failures = collections.defaultdict(list)
        for (name, create), wrapper in itertools.product(CASES.items(), WRAPPERS):
            if wrapper not in ("alone", "in a dataclass") and not name.startswith("object"):
                continue
            wrap, unwrap = WRAPPERS[wrapper]
            try:
                pickle.loads(pickle.dumps(wrap(create())))
            except (TypeError, RuntimeError):
                continue  # it is not hashable
            try:
                check(wrap(create()), unwrap)
            except Exception:
                trace, place = sys.exc_info()[2], "wrong value"
                while trace:
                    if "test_previews" not in (code := trace.tb_frame.f_code).co_filename:
                        place = f"{code.co_name}:{trace.tb_lineno} {sys.exc_info()[0].__name__}"
                    trace = trace.tb_next
                failures[place].append(f"{name} {wrapper}")
        self.assertEqual({place: names[:3] for place, names in failures.items()}, {})

    def round_trip(self, **options):
        def check(value, unwrap):
            wire, _ = _codec.serialize_all([value, [1]], self.directory, **options)
            sent, received = unwrap(value), unwrap(_codec.deserialize(wire))
            assert isinstance(received, bytes if isinstance(sent, bytes) else type(sent))

        self.check_all(check)

    def test_result(self):
        self.round_trip()

    def test_argument(self):
        self.round_trip(keyed=True, canonical=True, is_call=True)

    def test_log_value(self):
        self.check_all(
            lambda value, _: _codec.serialize_all([value], self.directory, display_only=True)
        )

    def test_item_of_a_map(self):
        self.check_all(
            lambda value, _: (_encoder.format_call("f", [value]), _batching.is_reference(value))
        )

    def test_argument_of_an_error(self):
        self.check_all(lambda value, _: _failures.pack(ValueError(value, [value, lambda: 1])))
