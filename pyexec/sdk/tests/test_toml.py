"""coflux.toml and pyproject.toml are parsed as TOML, and are never ignored."""

from __future__ import annotations

import importlib.util
import os
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import coflux as cf
from coflux._base import _project_file

needs_toml = unittest.skipIf(
    sys.version_info < (3, 11) and importlib.util.find_spec("tomli") is None, "needs tomli"
)


class TomlTest(unittest.TestCase):
    def setUp(self) -> None:
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.root = Path(directory.name)

    def client(self, content: bytes | None) -> cf.Client:
        file = self.root / "coflux.toml"
        if content is not None:
            file.write_bytes(content)
        with mock.patch.dict(os.environ, COFLUX_CONFIG=str(file), COFLUX_WORKSPACE=""):
            return cf.Client("127.0.0.1:1")

    def setting(self, content: bytes, member: bytes = b"") -> object:
        (self.root / "pyproject.toml").write_bytes(content)
        (self.root / "member").mkdir(exist_ok=True)
        (self.root / "member/pyproject.toml").write_bytes(member)
        return _project_file.setting(str(self.root / "member/flows.py"), "key")[1]

    @needs_toml
    def test_every_spelling_of_a_setting(self) -> None:
        for text in [
            "[ tool.coflux ]\nkey = 'a'",
            "[tool]\ncoflux.key = 'a'",
            '[tool."coflux"]\n"key" = """a"""',
            "tool = { coflux = { key = 'a' } }",
        ]:
            for encoding in ["utf-8", "utf-8-sig", "utf-16"]:
                with self.subTest(text, encoding=encoding):
                    self.assertEqual(self.setting(text.encode(encoding)), "a")

    @needs_toml
    def test_member_without_the_table_is_passed_over(self) -> None:
        for member in [b"# see [tool.coflux] in the root", b"not \xff TOML"]:
            self.assertEqual(self.setting(b"[tool.coflux]\nkey = 'a'", member), "a")

    @needs_toml
    def test_client(self) -> None:
        self.assertEqual(self.client("workspace = 'ü'".encode("utf-16"))._workspace, "ü")
        with self.assertRaisesRegex(ValueError, "coflux.toml: line 2 is not UTF-8 text: save"):
            self.client(b"\nworkspace = '\xfc'")
        with self.assertRaisesRegex(ValueError, "cannot read .*coflux.toml: .*line 1"):
            self.client(b"workspace = staging\n")

    def test_parser_is_needed_only_for_a_file(self) -> None:
        with mock.patch.dict(sys.modules, tomllib=None, tomli=None):
            self.client(None)
            self.assertIsNone(self.setting(b"[project]\nname = 'shop'"))
            with self.assertRaisesRegex(ImportError, "coflux.toml .* pip install tomli"):
                self.client(b"workspace = 'staging'")
