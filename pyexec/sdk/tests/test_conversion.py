"""Converting external JSON arguments to their annotated types."""

import dataclasses
import datetime
import decimal
import enum
import pathlib
import typing
import unittest
import uuid

from coflux._signatures import _conversion
from coflux._values import _codec


class Color(enum.Enum):
    RED = "r"


class Model:
    @classmethod
    def model_validate(cls, raw):
        return ("model", raw)


@dataclasses.dataclass
class Config:
    day: datetime.date
    colors: "list[Color]" = dataclasses.field(default_factory=list)


class Row(typing.NamedTuple):
    path: pathlib.Path


DAY = datetime.date(2026, 3, 1)


class ConversionTest(unittest.TestCase):
    def test_keys_that_collide_after_conversion(self):
        def pay(amounts: dict[int, float]): ...

        with self.assertRaisesRegex(TypeError, "several of its keys are equal after conversion"):
            _conversion.convert("pay", pay, [{"1": 2, "01": 3}])

    def test_types(self):
        for annotation, value, want in [
            (datetime.date, "2026-03-01", DAY),
            ("datetime.date", "2026-03-01", DAY),
            (
                datetime.datetime,
                "2026-03-01T12:00:00Z",
                datetime.datetime(2026, 3, 1, 12, tzinfo=datetime.timezone.utc),
            ),
            (datetime.timedelta, 90, datetime.timedelta(seconds=90)),
            (pathlib.Path, "a/b", pathlib.Path("a/b")),
            (decimal.Decimal, 1.5, decimal.Decimal("1.5")),
            (
                uuid.UUID,
                "12345678123456781234567812345678",
                uuid.UUID(int=0x12345678123456781234567812345678),
            ),
            (Color, "r", Color.RED),
            (Color, "RED", Color.RED),
            (Model, {"a": 1}, ("model", {"a": 1})),
            (Config, {"day": "2026-03-01", "colors": ["r"]}, Config(DAY, [Color.RED])),
            (Row, {"path": "a"}, Row(pathlib.Path("a"))),
            (typing.Optional[datetime.date], None, None),
            (datetime.date | None, "2026-03-01", DAY),
            (datetime.date | str, "2026-03-01", "2026-03-01"),
            (typing.Annotated[datetime.date, "x"], "2026-03-01", DAY),
            (list[datetime.date], ["2026-03-01"], [DAY]),
            (dict[str, Color], {"a": "r"}, {"a": Color.RED}),
            (dict[int, float], {"5": 1}, {5: 1.0}),
            (dict[float, Color], {"1.5": "r"}, {1.5: Color.RED}),
            (dict[datetime.date, str], {"2026-12-31": "a"}, {datetime.date(2026, 12, 31): "a"}),
            (typing.NewType("Due", datetime.date), "2026-12-31", datetime.date(2026, 12, 31)),
            (tuple[datetime.date, ...], ["2026-03-01"], (DAY,)),
            (tuple[int, Color], [1, "r"], (1, Color.RED)),
            (set[int], [1, 1], {1}),
            (int, 4.0, 4),
            (float, 4, 4.0),
            (int, "abc", "abc"),  # plain Python does not check either
            (typing.Any, "x", "x"),
            ("Unknown", {"x": 1}, {"x": 1}),
        ]:
            with self.subTest(kind=annotation, value=value):

                def fn(x):
                    pass

                fn.__annotations__["x"] = annotation
                got = _conversion.convert("fn", fn, [value])
                self.assertEqual(got, [want])
                self.assertIs(type(got[0]), type(want))

    def test_variadic_parameters(self):
        def fn(a, *days: datetime.date, key: Color = Color.RED, **others: pathlib.Path):
            pass

        arguments = [1, ["2026-03-01"], "r", {"p": "x"}]
        self.assertEqual(
            _conversion.convert("fn", fn, arguments),
            [1, [DAY], Color.RED, {"p": pathlib.Path("x")}],
        )

    def test_non_json_defaults(self):
        def fn(a, color: Color = Color.RED, b=1):
            pass

        decoded = _codec.deserialize({"type": "inline", "value": [{"type": "default"}]})
        self.assertEqual(_conversion.convert("fn", fn, [0, *decoded, 2]), [0, Color.RED, 2])

    def test_error_names_the_invalid_argument(self):
        def fn(day: datetime.date):
            pass

        with self.assertRaisesRegex(
            TypeError, r"^fn\(\) was given 'soon' for 'day', which cannot be converted to date: "
        ):
            _conversion.convert("fn", fn, ["soon"])


if __name__ == "__main__":
    unittest.main()
