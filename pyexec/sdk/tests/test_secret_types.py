"""Parameters with pydantic's secret types."""

import dataclasses
import traceback
import typing
import unittest

from coflux._signatures import _conversion, _schemas, _secret_types

try:
    import pydantic
except ImportError:
    pydantic = None


T = typing.TypeVar("T")
Json = typing.Union[int, list["Json"]]


@dataclasses.dataclass
class Growing(typing.Generic[T]):
    value: T
    next: "Growing[list[T]] | None"


def function(annotation):
    def login(password):
        return password

    login.__annotations__ = {"password": annotation, "return": pydantic.SecretStr}
    return login


@unittest.skipIf(pydantic is None, "pydantic is not installed")
class SecretTypesTest(unittest.TestCase):
    def test_conversion(self):
        secret = pydantic.SecretStr
        account = dataclasses.make_dataclass("Account", [("key", secret)])
        for annotation, value, expected in [
            (secret, "007", secret("007")),
            (secret, secret("a"), secret("a")),
            (secret | None, None, None),
            (secret | None, "a", secret("a")),
            (list[secret], ["a"], [secret("a")]),
            (pydantic.SecretBytes, "ä", pydantic.SecretBytes("ä".encode())),
            (pydantic.Secret[int], 7, pydantic.Secret(7)),
            (account, {"key": "a"}, account(secret("a"))),
        ]:
            with self.subTest(annotation):
                converted = _conversion.convert("login", function(annotation), [value])
                self.assertEqual(converted, [expected])

    def test_errors_do_not_quote_the_value(self):
        model = pydantic.create_model("Login", user=(str, ...), key=(pydantic.SecretStr, ...))
        with self.assertRaisesRegex(TypeError, r"user \(missing\)") as raised:
            _conversion.convert("login", function(model), [{"key": "hunter2"}])
        self.assertNotIn("hunter2", "".join(traceback.format_exception(raised.exception, limit=0)))

    def test_digits_on_the_command_line_stay_text(self):
        schemas = _schemas.schemas(function(pydantic.SecretStr))
        self.assertEqual(schemas, {"password": {"type": "string"}})

    def test_paths(self):
        secret = pydantic.SecretStr

        class Tree(pydantic.BaseModel):
            children: list["Tree"]

        class Database(Tree):
            password: secret | None = pydantic.Field(alias="pwd")

        class Chain(pydantic.BaseModel):
            key: secret
            next: typing.Optional["Chain"]

        class Deep(pydantic.BaseModel):
            key: secret = pydantic.Field(validation_alias=pydantic.AliasPath("a", 0))

        nested = dataclasses.make_dataclass("Settings", [("databases", dict[str, Database])])
        for annotation, expected in [
            (secret, [[]]),
            ("pydantic.Secret[int]", [[]]),
            (typing.Annotated[secret | None, "text"], [[]]),
            (list[tuple[str, secret]], [["*", "1"]]),
            (dict[secret, str], [[]]),
            (nested, [["databases", "*", "password"], ["databases", "*", "pwd"]]),
            (typing.NamedTuple("Login", [("user", str), ("key", secret)]), [["key"], ["1"]]),
            (pydantic.RootModel[list[secret]], [["*"]]),
            (Chain, [["key"], ["next"]]),
            (Deep, [[]]),
            (Tree, None),
            (Json, None),
            (Growing[int], None),
            (str, None),
            ("Missing", None),
        ]:
            with self.subTest(annotation):
                found = _secret_types.paths(function(annotation))
                self.assertEqual(found.get("password"), expected)
