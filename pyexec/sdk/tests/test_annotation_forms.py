"""Generated annotations convert JSON as pydantic does, and what stays a string is reported.

Set COFLUX_VALUE_SEEDS to run more.
"""

import collections
import collections.abc as abc
import dataclasses
import datetime
import decimal
import enum
import ipaddress
import json
import os
import random
import sys
import tempfile
import types
import typing
import unittest
import uuid
from decimal import Decimal
from pathlib import Path
from unittest import mock

import coflux as cf
from coflux._events import _types
from coflux._execution import _context
from coflux._signatures import _conversion, _resolution, _schemas

try:
    import pydantic
    import typing_extensions as extensions
except ImportError:
    pydantic = extensions = None

T = typing.TypeVar("T")
ALIAS_TYPES = [m.TypeAliasType for m in (typing, extensions) if hasattr(m, "TypeAliasType")]
TypedDict = (extensions or typing).TypedDict


class Color(enum.Enum):
    RED = "r"


@dataclasses.dataclass
class Box(typing.Generic[T]):
    item: T


# The annotation, a JSON value and its conversion.
LEAVES = [
    (Decimal, "9.90", Decimal("9.90")),
    (datetime.date, "2026-03-01", datetime.date(2026, 3, 1)),
    (uuid.UUID, "0" * 32, uuid.UUID(int=0)),
    (Path, "a/b", Path("a/b")),
    (Color, "r", Color.RED),
    (typing.Literal["dry", "real"], "dry", "dry"),
    (float, 2, 2.0),
    (str, "9.90", "9.90"),
    (typing.Any, "9.90", "9.90"),
    (typing.List, ["a"], ["a"]),
    (typing.Dict, {"a": "b"}, {"a": "b"}),
]


def define(value):
    """Returns the name of a new variable of this module, for a forward reference."""
    globals()[name := f"Defined{len(globals())}"] = value
    return name


def wrap(rng, kind, data, want):
    """Returns an annotation around kind, with its JSON value and its conversion."""

    def record(cls, raw):
        return cls, raw, cls(want)

    def subclass():
        return types.new_class("Sub", (Box[kind],), {}, lambda ns: ns.update(__module__=__name__))

    forms = [
        lambda: (typing.Optional[kind], data, want),
        lambda: (typing.Annotated[kind, "help"], data, want),
        lambda: (typing.NewType("New", kind), data, want),
        lambda: (typing.TypeVar("Bound", bound=kind), data, want),
        lambda: (list[kind], [data], [want]),
        lambda: (typing.List[define(kind)], [data], [want]),
        lambda: (abc.Sequence[kind], [data], [want]),
        lambda: (typing.MutableSequence[kind], [data], [want]),
        lambda: (typing.Deque[kind], [data], collections.deque([want])),
        lambda: (tuple[kind, ...], [data], (want,)),
        lambda: (tuple[int, kind], [1, data], (1, want)),
        lambda: (dict[typing.NewType("Id", int), kind], {"1": data}, {1: want}),
        lambda: (abc.MutableMapping[str, kind], {"a": data}, {"a": want}),
        lambda: (typing.OrderedDict[str, kind], {"a": data}, collections.OrderedDict(a=want)),
        lambda: (TypedDict("Keys", {"a": kind}), {"a": data}, {"a": want}),
        lambda: record(typing.NamedTuple("Row", [("a", kind)]), [data]),
        lambda: record(dataclasses.make_dataclass("Data", [("a", kind)]), {"a": data}),
        lambda: record(dataclasses.dataclass(subclass()), {"item": data}),
        lambda: (Box[kind], {"item": data}, Box(want)),
    ]
    if extensions:
        optional = extensions.NotRequired[kind]
        forms.append(lambda: (TypedDict("Keys", {"a": optional}), {"a": data}, {"a": want}))
    for alias in ALIAS_TYPES:
        forms += [
            lambda alias=alias: (alias("Plain", kind), data, want),
            lambda alias=alias: (alias("Many", list[T], type_params=(T,))[kind], [data], [want]),
        ]
    return rng.choice(forms)()


def function(annotation):
    def fn(x):
        pass

    fn.__annotations__ = {"x": annotation}
    return fn


def convert(annotation, value):
    """Returns the converted value and the warnings."""
    warnings = []
    (result,) = _conversion.convert("fn", function(annotation), [value], warn=warnings.append)
    return result, warnings


class FormsTest(unittest.TestCase):
    def test_generated(self):
        for seed in range(int(os.environ.get("COFLUX_VALUE_SEEDS", 300))):
            rng = random.Random(seed)
            kind, data, want = rng.choice(LEAVES)
            for _ in range(rng.randrange(4)):
                kind, data, want = wrap(rng, kind, data, want)
            with self.subTest(seed=seed, annotation=kind):
                annotation = define(kind) if seed % 2 else kind
                self.assertEqual(repr(convert(annotation, data)), repr((want, [])))
                json.dumps(_schemas.schemas(function(annotation)))
                # pydantic does not apply the type arguments of a dataclass's base.
                if pydantic and "Sub(" not in repr(want):
                    adapter = pydantic.TypeAdapter(kind)
                    adapter.rebuild(_types_namespace=globals())
                    self.assertEqual(adapter.validate_json(json.dumps(data)), want)

    def test_unions_and_literals(self):
        paid = TypedDict("Paid", {"kind": typing.Literal["paid"], "value": Decimal})
        noted = TypedDict("Noted", {"kind": typing.Literal["noted"], "value": str})
        for annotation, value, want in [
            (typing.Union[datetime.date, typing.Literal["today"]], "today", "today"),
            (typing.Union[Decimal, typing.Annotated[str, "help"]], "1", "1"),
            (list[int] | list[Decimal], ["1"], [Decimal(1)]),
            (typing.Union[paid, noted], {"kind": "noted", "value": "1"}, None),
            (typing.Literal[Color.RED], "r", Color.RED),
            (abc.Set[Decimal], ["1"], {Decimal(1)}),
        ]:
            with self.subTest(annotation):
                self.assertEqual(convert(annotation, value), (want or value, []))

    def test_strings_that_stay_unconverted_are_reported(self):
        for annotation, value, expected in [
            (ipaddress.IPv4Address, "10.0.0.1", "not converted to IPv4Address"),
            (typing.Optional[bytes], "a", "not converted to bytes"),
            (TypedDict("Keys", {"a": int}), {"a": "1"}, "not converted to int"),
            ("list[Hidden] | None", ["1"], "Hidden is not defined at run time"),
            ("hidden.Money | None", "1", "hidden.Money is not defined at run time"),
        ]:
            with self.subTest(annotation):
                result, (warning,) = convert(annotation, value)
                self.assertEqual(result, value)
                self.assertIn(expected, warning)

    def test_correct_strings_are_not_reported(self):
        for annotation in [
            *(None, object, T, typing.AnyStr, abc.Hashable, str | os.PathLike),
            *("Any", "a name", "str | Hidden", "Literal['a']", "Annotated[str, Hidden(1)]"),
        ]:
            with self.subTest(annotation):
                self.assertEqual(convert(annotation, "a"), ("a", []))


@unittest.skipUnless(ALIAS_TYPES, "needs Python 3.12 or typing_extensions")
class AliasTest(unittest.TestCase):
    def test_every_reader_unwraps_them(self):
        for alias in ALIAS_TYPES:
            mode = alias("Mode", typing.Literal["dry", "real"])
            self.assertEqual(_schemas.schemas(function(mode)), {"x": {"enum": ["dry", "real"]}})
            upload = dataclasses.make_dataclass("Upload", [("file", alias("Sheet", cf.File))])
            self.assertTrue(_resolution.contains_file(upload))
            self.assertEqual(_conversion.convert_checked("1", alias("Money", Decimal)), 1)
            with self.assertRaisesRegex(cf.EventTypeError, "not one of"):
                _types.convert("key", "dyr", mode)

    def test_recursive(self):
        for alias in ALIAS_TYPES:
            globals()["Tree"] = tree = alias("Tree", typing.Union[Decimal, list["Tree"]])  # noqa: F821
            self.assertEqual(convert(tree, ["1", [["2"]]]), ([1, [[2]]], []))
            self.assertIn("x", _schemas.schemas(function(tree)))

    @unittest.skipIf(sys.version_info < (3, 12), "needs the type statement")
    def test_type_statements(self):
        names = {"Decimal": decimal.Decimal, "__name__": __name__}
        exec(
            "type Tree[T] = T | list[Tree[T]]\n"
            "type Lost = Hidden\n"
            "def fn[M: Decimal](a: Tree[Decimal], b: 'M', c: Lost, *d: *tuple[int, Decimal]): ...",
            names,
        )
        warnings = []
        arguments = [[["1"]], "2", "3", [4, "5"]]
        result = _conversion.convert("fn", names["fn"], arguments, warn=warnings.append)
        self.assertEqual(result, [[[1]], 2, "3", (4, 5)])
        self.assertEqual(len(warnings), 1)

    def test_deployed_code_keeps_its_revision(self):
        money = ALIAS_TYPES[0]("Money", Decimal)
        for layout, want in [(None, "1"), ("{}", "1"), ('{"annotations":1}', Decimal(1))]:
            with tempfile.TemporaryDirectory() as code:
                if layout:
                    Path(code, ".coflux-layout.json").write_text(layout)
                with mock.patch.dict(os.environ, COFLUX_DEPLOYED=code):
                    self.assertEqual(convert(money, "1"), (want, []))
                    self.assertEqual(bool(_schemas.schemas(function(money))), want != "1")


class OptionsTest(unittest.TestCase):
    def test_values_that_mean_something_else_are_reported(self):
        with mock.patch.object(_context, "setup_warnings", []) as warnings:
            cf.task(restart=False, timeout=1, cache=True)
            cf.task(restart="false")
            cf.workflow(timeout=True)
        self.assertEqual(len(warnings), 2)
        self.assertRegex(warnings[0], r"forms, line \d+: @task\(restart='false'\) means True")
        self.assertIn("means one second", warnings[1])


@unittest.skipUnless(pydantic, "needs pydantic")
class ModelChecksTest(unittest.TestCase):
    def checks(self, model):
        return _schemas.schemas(function(model)).get("x", {}).get("limits", {}).get("model")

    def test_fields(self):
        class Order(pydantic.BaseModel, extra="forbid"):
            name: str = pydantic.Field(alias="Name")
            tags: typing.Annotated[list[str], pydantic.BeforeValidator(str.split)] = []

        fields = {"Name": {"type": "string"}, "tags": {}}
        want = {"type": "object", "properties": fields, "required": ["Name"]}
        self.assertEqual(self.checks(Order), {**want, "additionalProperties": False})

    def test_models_that_may_accept_anything(self):
        class Validated(pydantic.BaseModel):
            a: int
            _fill = pydantic.model_validator(mode="before")(lambda data: {"a": 1})

        class Initialized(pydantic.BaseModel):
            a: int

            def __init__(self, **data):
                super().__init__(a=1)

        class Overridden(pydantic.BaseModel):
            a: int

            @classmethod
            def model_validate(cls, data):
                return cls(a=1)

        for model in (Validated, Initialized, Overridden):
            self.assertIsNone(self.checks(model), model)


class DecimalMarkTests(unittest.TestCase):
    def test_generic_records_keep_their_digits(self):
        T = typing.TypeVar("T")

        @dataclasses.dataclass
        class Box(typing.Generic[T]):
            value: T

        want = {"properties": {"value": {"title": "a decimal number"}}}
        self.assertEqual(_schemas._schema(Box[decimal.Decimal]), want)
        self.assertEqual(_schemas._schema(Box[int]), {})

    def test_every_container_keeps_its_digits(self):
        class Line(typing.NamedTuple):
            name: str
            prices: list[Decimal] | None

        mark = {"title": "a decimal number"}
        for annotation, want in {
            collections.deque[Decimal]: {"items": mark},
            collections.deque[int]: {},
            collections.OrderedDict[str, Decimal]: {"additionalProperties": mark},
            Line: {"properties": {"prices": {"items": mark}}, "prefixItems": [{}, {"items": mark}]},
        }.items():
            self.assertEqual(_schemas._schema(annotation), want)
