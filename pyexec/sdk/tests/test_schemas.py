"""The JSON Schemas of parameters, which nodes use to validate arguments before a run exists."""

import dataclasses
import datetime
import enum
import typing
import unittest

from coflux._signatures import _schemas


class Color(enum.Enum):
    RED = "r"
    PAIR = (1, 2)


class OpenEnum(enum.Enum):
    A = 1

    @classmethod
    def _missing_(cls, value):
        return cls.A


class Fields:
    model_fields = "not a pydantic model"


@dataclasses.dataclass
class Plan:
    days: int
    parent: "Plan | None" = None
    cost: float = dataclasses.field(default=0, init=False)


NULL = {"type": "null"}


class SchemasTest(unittest.TestCase):
    def test_annotations(self):
        for annotation, want in [
            (bool, {"type": "boolean"}),
            ("bool", {"type": "boolean"}),
            (int, {"type": "integer"}),
            (float, {"type": "number"}),
            (str, {"type": "string"}),
            (datetime.date, {"type": "string", "format": "date"}),
            (typing.Literal["a", 1], {"enum": ["a", 1]}),
            (
                Color,
                {"enum": ["r", "RED", "PAIR"], "choices": ["r", "PAIR"], "labels": {"r": "RED"}},
            ),
            (typing.Optional[int], {"anyOf": [{"type": "integer"}, NULL]}),
            ("int | None", {"anyOf": [{"type": "integer"}, NULL]}),
            (typing.Annotated[int, "x"], {"type": "integer", "description": "x"}),
            (list[int], {"type": "array", "items": {"type": "integer"}}),
            (dict[str, int], {"type": "object", "additionalProperties": {"type": "integer"}}),
            (
                dict[datetime.date, int],
                {
                    "type": "object",
                    "additionalProperties": {"type": "integer"},
                    "propertyNames": {"type": "string", "format": "date"},
                },
            ),
            (dict[int, typing.Any], {"type": "object", "propertyNames": _schemas._KEYS[int]}),
            (typing.NewType("Sku", str), {"type": "string"}),
            (Fields, None),
            (list, {"type": "array"}),
            # These have no schema, so they accept everything.
            (OpenEnum, None),
            (typing.Any, None),
            (int | OpenEnum, None),
            ("Unknown", None),
        ]:
            with self.subTest(annotation=annotation):

                def fn(x):
                    pass

                fn.__annotations__["x"] = annotation
                self.assertEqual(_schemas.schemas(fn).get("x"), want)

    def test_dataclasses(self):
        def fn(plan: Plan):
            pass

        fields = {"days": {"type": "integer"}, "parent": {"anyOf": [{"type": "object"}, NULL]}}
        want = {
            "type": "object",
            "properties": fields,
            "required": ["days"],
            "additionalProperties": False,
        }
        self.assertEqual(_schemas.schemas(fn), {"plan": want})

    def test_defaults_and_variadic_parameters(self):
        def fn(a: int = None, b: int | None = None, *c: int, d=1, **e: str):
            pass

        integer = {"type": "integer"}
        self.assertEqual(
            _schemas.schemas(fn),
            {
                "a": {"anyOf": [integer, NULL]},
                "b": {"anyOf": [integer, NULL]},
                "c": {"type": "array", "items": integer},
                "e": {"type": "object", "additionalProperties": {"type": "string"}},
            },
        )


if __name__ == "__main__":
    unittest.main()
