"""Values from optional third-party packages. Tests are skipped if a package is missing."""

import datetime
import decimal
import importlib.util
import os
import pathlib
import subprocess
import sys
import tempfile
import typing
import unittest

import wire_values

from coflux._serialization import _fragments
from coflux._signatures import _schemas
from coflux._values import _codec

try:
    import pydantic
except ImportError:
    pydantic = None
try:
    import numpy
    import pandas
except ImportError:
    pandas = None


if pydantic is not None:
    Content = typing.TypeVar("Content")

    class Order(pydantic.BaseModel):
        class Line(pydantic.BaseModel):
            count: int

        lines: list[Line]

    class Gift(Order.Line):
        text: str

    class Job(pydantic.BaseModel):
        """None of these fields round-trips through the model's JSON."""

        model_config = pydantic.ConfigDict(extra="forbid")

        password: pydantic.SecretStr = pydantic.SecretStr("s3cret")
        cents: int = 0
        lines: list[Order.Line] = []
        anything: typing.Any = (1, datetime.date(2026, 5, 1))
        hidden: int = pydantic.Field(0, exclude=True)
        renamed: int = pydantic.Field(0, alias="theName")
        _private: int = pydantic.PrivateAttr(0)

        @pydantic.field_validator("cents")
        @classmethod
        def to_cents(cls, euros):
            return euros * 100

        @pydantic.computed_field
        @property
        def doubled(self) -> int:
            return 2 * self.cents

    class Box(pydantic.BaseModel, typing.Generic[Content]):
        content: Content


class ThirdPartyValuesTest(unittest.TestCase):
    def round_trip(self, value, keyed=False):
        with tempfile.TemporaryDirectory() as directory:
            wire = wire_values.serialize(value, directory, keyed=keyed)
            return wire["references"], _codec.deserialize(wire)

    @unittest.skipIf(pydantic is None, "pydantic is not installed")
    def test_models_round_trip(self):
        job = Job(cents=5, lines=[Gift(count=1, text="x")], hidden=3, theName=4)
        job._private = 7
        for value in (
            job,
            [job, job.lines[0]],
            Box[int](content=1),
            Box[Box[str]](content=Box[str](content="x")),
            Box[bytes](content=b"\xff"),
            Box[str](content="x" * 99999),
        ):
            for keyed in (False, True):
                with self.subTest(value=value, keyed=keyed):
                    got = self.round_trip(value, keyed)[1]
                    self.assertEqual((got, type(got), repr(got)), (value, type(value), repr(value)))
        got = self.round_trip(job)[1]
        self.assertEqual(
            (got.password.get_secret_value(), got._private, got.model_fields_set),
            ("s3cret", 7, job.model_fields_set),
        )

    @unittest.skipIf(pydantic is None, "pydantic is not installed")
    def test_models_are_displayed_as_json(self):
        wire = wire_values.serialize(Order(lines=[Order.Line(count=2)]), "")
        self.assertEqual(
            wire["value"],
            {"type": "dict", "items": ["lines", [{"type": "dict", "items": ["count", 2]}]]},
        )
        self.assertIn("*****", str(wire_values.serialize(Job(), "")["value"]))

    @unittest.skipIf(pydantic is None, "pydantic is not installed")
    def test_model_keys(self):
        """Equal models have equal keys in every process, and different models do not."""
        code = (
            f"import {__name__} as t; import wire_values; import tempfile; d = tempfile.mkdtemp();"
            "print([wire_values.serialize(v, d, keyed=True).get('key') for v in"
            " (t.Job(cents=5, hidden=1, theName=2), t.Job(theName=2, hidden=1, cents=5), t.Job(theName=2, hidden=2, cents=5))])"
        )
        path = os.pathsep.join(sys.path)
        outputs = {
            subprocess.run(
                [sys.executable, "-c", code],
                env={"PYTHONPATH": path, "PYTHONHASHSEED": seed},
                stdout=subprocess.PIPE,
                check=True,
            ).stdout
            for seed in "123"
        }
        self.assertEqual(len(outputs), 1)
        first_key, equal_key, different_key = eval(outputs.pop())
        self.assertEqual(first_key, equal_key)
        self.assertNotEqual(first_key, different_key)

    @unittest.skipIf(pydantic is None, "pydantic is not installed")
    def test_model_schemas(self):
        import coflux as cf

        self.assertIsInstance(Order, cf.ModelSchema)
        self.assertEqual(
            cf.Input[Order]("i")._decode({"type": "inline", "value": {"lines": []}}),
            Order(lines=[]),
        )

    @unittest.skipIf(pydantic is None, "pydantic is not installed")
    def test_model_decimal_fields(self):
        """Pydantic validates models, so the schema marks only the Decimal fields."""

        class Price(pydantic.BaseModel):
            amount: decimal.Decimal
            code: str

        class Bill(pydantic.BaseModel):
            total: decimal.Decimal | None = None
            price: Price = pydantic.Field(alias="unitPrice")
            previous: "Bill | None" = None
            days: int = 0

        Bill.model_rebuild(_types_namespace={"Bill": Bill})

        def flow(bill: Bill, day: int): ...

        flow.__annotations__ = {"bill": Bill, "day": int}
        price = {"properties": {"amount": {"title": "a decimal number"}}}
        want = {
            "properties": {
                "total": {"title": "a decimal number"},
                "price": price,
                "unitPrice": price,
            }
        }
        self.assertEqual(_schemas._schema(Bill), want)
        found = _schemas.schemas(flow)["bill"]["properties"]
        for schema in found.values():
            schema.pop("field", None)
        self.assertEqual(found, {**want["properties"], "previous": {}, "days": {}})

    @unittest.skipIf(pydantic is None, "pydantic is not installed")
    def test_model_form_fields(self):
        """Forms get a description of each field, which does not constrain the argument."""

        def schema(annotation):
            def flow(x): ...

            flow.__annotations__ = {"x": annotation}
            found = _schemas.schemas(flow).get("x", {})
            found.pop("limits", None)  # they apply only to webhooks and the desk
            return found or None

        model = pydantic.create_model
        cart = model(
            "Cart",
            id=(int, pydantic.Field(alias="cartId", description="From the shop")),
            to=(model("Address", city=(str, "Rome")) | None, ...),
        )
        city = {"field": {"type": "string", "optional": True}}
        want = {
            "cartId": {"field": {"type": "integer", "description": "From the shop"}},
            "to": {"field": {"anyOf": [{"properties": {"city": city}}, {"type": "null"}]}},
        }
        self.assertEqual(schema(cart), {"properties": want})
        self.assertEqual(schema(cart | None), {"properties": want})
        self.assertIsNone(schema(pydantic.RootModel[list[int]]))
        path = pydantic.Field(validation_alias=pydantic.AliasPath("a", 0))
        self.assertIsNone(schema(model("Nested", a=(int, path))))
        # A description that is too long must not displace the mark of a Decimal.
        long = model("Long", a=(decimal.Decimal, pydantic.Field(description="x" * 5000)))
        self.assertEqual(schema(long), {"properties": {"a": {"title": "a decimal number"}}})

    @unittest.skipIf(pandas is None, "pandas is not installed")
    def test_dataframes_round_trip(self):
        days = pandas.date_range("2026-01-01", periods=2, freq="D")
        frame = pandas.DataFrame(
            {"lists": [[1, 2], (3,)], "prices": [decimal.Decimal("1.1"), decimal.Decimal("2.25")]},
            index=days,
        )
        frame.attrs["source"] = "x"
        references, got = self.round_trip({"table": frame})
        got = got["table"]
        pandas.testing.assert_frame_equal(got, frame)
        self.assertEqual(
            (repr(list(got.lists)), repr(list(got.prices))),
            (repr(list(frame.lists)), repr(list(frame.prices))),
        )
        self.assertEqual((got.index.freq, got.attrs), (days.freq, frame.attrs))
        self.assertEqual((references[0][1], references[0][4]), ("pickle", {"type": "DataFrame"}))

    @unittest.skipIf(pandas is None, "pandas is not installed")
    def test_dataframe_keys(self):
        """A DataFrame keeps its key after a round trip."""
        frame = pandas.DataFrame({"a": [3, 1, 2], "b": ["x", None, "z"], "c": [[1], "x", 2.5]})
        for value in (
            frame,
            frame[frame.a > 1],
            frame.sort_values("a"),
            frame.set_index("b"),
            frame.assign(d=frame.a * 2),
        ):
            with tempfile.TemporaryDirectory() as directory:
                contents = []
                for _ in range(3):
                    wire = wire_values.serialize(value, directory, keyed=True)
                    contents.append(pathlib.Path(wire["references"][0][2]).read_bytes())
                    value = _codec.deserialize(wire)
                self.assertEqual(contents[1:], contents[:-1])

    @unittest.skipIf(
        pandas is None or importlib.util.find_spec("pyarrow") is None,
        "pandas or pyarrow is not installed",
    )
    def test_parquet_from_other_adapters(self):
        frame = pandas.DataFrame({"a": [1, 2]})
        with tempfile.TemporaryDirectory() as directory:
            frame.to_parquet(os.path.join(directory, "x"))
            pandas.testing.assert_frame_equal(
                _fragments.decode("parquet", os.path.join(directory, "x"), {}), frame
            )

    @unittest.skipIf(importlib.util.find_spec("torch") is None, "PyTorch is not installed")
    def test_equal_tensors_have_equal_keys(self):
        import torch

        def tensors():
            ones, grid = torch.ones(3), torch.arange(4.0).reshape(2, 2)
            return [
                *(ones, ones * 2, ones.double(), ones.view(torch.int32), ones[1:], torch.ones(0)),
                *(grid, grid.T, grid[0], grid[1], ones.clone().requires_grad_(), ones.to_sparse()),
                *(torch.nn.Parameter(ones), torch.ones(1 << 20), torch.zeros(1 << 20)),
            ]

        def key(value):
            with tempfile.TemporaryDirectory() as directory:
                options = {"keyed": True, "canonical": True, "is_call": True}
                return _codec.serialize_all([value], directory, **options)[0]["canonical"]

        first, second = tensors(), tensors()
        keys = list(map(key, first))
        self.assertEqual(keys, list(map(key, second)))
        self.assertEqual(len(set(keys)), len(keys))

    @unittest.skipIf(pandas is None, "pandas is not installed")
    def test_numpy(self):
        array = numpy.arange(6).reshape(2, 3)
        references, got = self.round_trip(array)
        self.assertTrue((got == array).all())
        self.assertEqual(references[0][1], "pickle")
