"""File: a path that is transferred with its content."""

import dataclasses
import importlib.util
import pickle
import tempfile
import unittest
from decimal import Decimal
from pathlib import Path
from typing import Annotated, NamedTuple, TypedDict

import wire_values

from coflux import File, asset, workflow
from coflux._client import _values
from coflux._definitions import _desk
from coflux._signatures import _conversion, _schemas
from coflux._values import _codec

CONTENT = b"\xef\xbb\xbfa;b\r\n\xe4;2\r\n"


@dataclasses.dataclass
class Box:
    file: File


class Order(TypedDict):
    file: "File"
    unknown: "OnlyForTypeCheckers"  # noqa: F821
    parts: "list[Order]"


class Pair(NamedTuple):
    count: int
    file: File


def report(
    sales: Annotated[File, ".csv"], extras: list[File] = [], old: File | None = None
) -> None: ...


class FileTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = directory.name
        self.path = Path(self.directory, "Umsätze 2026.CSV")
        self.path.write_bytes(CONTENT)

    def round_trip(self, value, keyed=False):
        return _codec.deserialize(wire_values.serialize(value, self.directory, keyed=keyed))

    def check(self, file, content=CONTENT):
        self.assertIsInstance(file, File)
        self.assertNotEqual(file, self.path)
        self.assertEqual((file.name, file.read_bytes()), (self.path.name, content))

    def test_file_keeps_its_name(self):
        for keyed in (False, True):
            self.check(self.round_trip(File(self.path), keyed))
            self.check(self.round_trip({"a": [File(self.path)]}, keyed)["a"][0])
            self.check(self.round_trip(Box(File(self.path)), keyed).file)

    def test_modified_content_is_transferred(self):
        file = self.round_trip(File(self.path))
        file.write_bytes(CONTENT.upper())
        self.check(self.round_trip(file), CONTENT.upper())

    def test_derived_paths_and_plain_pickles_transfer_no_content(self):
        file = File(self.path)
        for other in (file.parent, file.with_suffix(".pdf"), file.parent / "x", file.parents[0]):
            self.assertIs(type(other), type(Path()))
        self.assertEqual(pickle.loads(pickle.dumps(file)), self.path)

    def test_asset_converts_to_file(self):
        csv = asset(self.path)
        sales, extras, old = _conversion.convert("report", report, [csv, [csv], csv])
        for file in (sales, *extras, old):
            self.check(file)

    def test_invalid_files_are_rejected(self):
        for argument, pattern in (
            (str(self.path), "not an uploaded file"),
            (asset({"a.txt": self.path}), "a.txt does not end with .csv"),
            (asset({"a.csv": self.path, "b.csv": self.path}), "has 2 files"),
        ):
            with self.assertRaisesRegex(TypeError, pattern):
                _conversion.convert("report", report, [argument])
        with self.assertRaisesRegex(FileNotFoundError, "is not a file"):
            self.round_trip(File(self.directory))

    def test_annotations_become_limits_and_descriptions(self):
        def fn(
            copies: Annotated[int | None, range(1, 6), "number of copies"],
            file: Annotated[File, ".csv", "the export"],
            untyped: Annotated[object, "x"],
        ): ...

        schemas = _schemas.schemas(fn)
        self.assertEqual(
            schemas["copies"],
            {
                "anyOf": [{"type": "integer"}, {"type": "null"}],
                "limits": {"minimum": 1, "maximum": 5},
                "description": "number of copies",
            },
        )
        self.assertEqual(
            (schemas["file"]["description"], schemas["file"]["endings"]), ("the export", [".csv"])
        )
        self.assertNotIn("untyped", schemas)

    @unittest.skipUnless(importlib.util.find_spec("pydantic"), "needs pydantic")
    def test_decimal_has_limits(self):
        from pydantic import Field

        def pay(
            a: Annotated[Decimal, Field(gt=0, le=999.5)],
            b: Annotated[Decimal | None, Field(gt=Decimal(0), le="999.50")],
        ): ...

        limits = [schema["limits"] for schema in _schemas.schemas(pay).values()]
        self.assertEqual(
            limits, [{"exclusiveMinimum": 0, "maximum": 999.5, "numberInText": True}] * 2
        )

    def test_suffixes_apply_to_each_file(self):
        def fn(one: Annotated[File | None, ".pdf"], many: Annotated[list[File], ".pdf"]): ...

        schemas, csv = _schemas.schemas(fn), asset(self.path)
        self.assertEqual(
            [schemas["one"]["anyOf"][0]["endings"], schemas["many"]["items"]["endings"]],
            [[".pdf"]] * 2,
        )
        for arguments in ([csv, []], [None, [csv]]):
            with self.assertRaisesRegex(TypeError, "does not end with .pdf"):
                _conversion.convert("fn", fn, arguments)

    def test_file_fields_reject_strings(self):
        def nested(order: Order, pair: Pair): ...

        csv, path = asset(self.path), str(self.path)
        order, pair = _conversion.convert("nested", nested, [{"file": csv, "unknown": 1}, [1, csv]])
        self.check(order["file"])
        self.check(pair.file)
        for arguments in (
            [{"file": path}],
            [{"parts": [{"file": path}]}],
            [{}, [1, path]],
            [{}, {"count": 1, "file": path}],
        ):
            with self.assertRaisesRegex(TypeError, "not an uploaded file"):
                _conversion.convert("nested", nested, arguments)
        schemas = _schemas.schemas(nested)
        self.assertEqual(
            [
                schemas["order"]["properties"]["file"]["title"],
                schemas["pair"]["anyOf"][1]["prefixItems"][1]["title"],
            ],
            ["a file"] * 2,
        )

    def test_share_takes_group_names(self):
        self.assertEqual(_desk.groups("sales, office"), ["office", "sales"])
        for invalid, error in ((True, TypeError), ("front desk", ValueError), ("", ValueError)):
            with self.assertRaisesRegex(error, "share"):
                workflow(share=invalid)

    def test_client_accepts_paths(self):
        schemas = _schemas.schemas(report)
        self.assertEqual(schemas["sales"]["endings"], [".csv"])
        self.assertIsInstance(_values.with_files("a.csv", schemas["old"]), File)
        self.assertIsInstance(_values.with_files([self.path], schemas["extras"])[0], File)
        self.assertEqual(_values.with_files("a.csv", {"type": "string"}), "a.csv")
