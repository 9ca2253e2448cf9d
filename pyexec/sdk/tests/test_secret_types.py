"""Parameters with pydantic's secret types."""

import dataclasses
import types
import unittest

from coflux._signatures import _conversion, _schemas, _secret_types

try:
    import pydantic
except ImportError:
    pydantic = None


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

    def test_digits_on_the_command_line_stay_text(self):
        schemas = _schemas.schemas(function(pydantic.SecretStr))
        self.assertEqual(schemas, {"password": {"type": "string"}})

    def test_warning(self):
        class Tree(pydantic.BaseModel):
            children: list["Tree"]

        class Database(Tree):
            password: pydantic.SecretStr | None

        nested = dataclasses.make_dataclass("Settings", [("databases", dict[str, Database])])
        for annotation in [
            pydantic.SecretStr,
            "pydantic.Secret[int]",
            nested,
            Tree,
            str,
            "Missing",
        ]:
            with self.subTest(annotation):
                target = types.SimpleNamespace(name="login", fn=function(annotation))
                text = "".join(_secret_types.warnings([target]))
                self.assertEqual(
                    "login(password):" in text, annotation not in (Tree, str, "Missing")
                )
