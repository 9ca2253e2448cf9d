"""The Python reference has an entry for every public name."""

import ast
import re
import types
import unittest
from collections.abc import Iterator
from pathlib import Path

import coflux

PACKAGE = Path(coflux.__file__).parent
REFERENCE = Path(__file__).parents[3] / "node" / "docs" / "reference-python.md"


def public_names(path: Path) -> Iterator[str]:
    """Yields what a module defines or re-exports. Importing it could require a framework."""
    tree = ast.parse(path.read_text("utf-8"))
    for node in ast.walk(tree):
        if isinstance(node, ast.ImportFrom):
            yield from (alias.name for alias in node.names if alias.asname == alias.name)
        elif isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)):
            if node in tree.body and not node.name.startswith(("_", "pytest_")):
                yield node.name


class ReferenceTest(unittest.TestCase):
    def setUp(self) -> None:
        self.entries = set(re.findall(r"^### (.+)$", REFERENCE.read_text("utf-8"), re.M))

    def test_names_of_the_package(self) -> None:
        names = {
            name
            for name in dir(coflux)
            if not name.startswith("_") and not isinstance(vars(coflux).get(name), types.ModuleType)
        }
        self.assertIn("RetryAfter", names)  # it is loaded lazily
        self.assertEqual(names - self.entries - {"TYPE_CHECKING"}, set())

    def test_names_of_its_public_modules(self) -> None:
        modules = {path.stem: path for path in PACKAGE.glob("[!_]*.py")}
        modules |= {path.parent.name: path for path in PACKAGE.glob("[!_]*/__init__.py")}
        names = {
            f"coflux.{module}.{name}": name
            for module, path in modules.items()
            for name in public_names(path)
        }
        self.assertIn("coflux.django.options", names)
        self.assertEqual(
            [full for full, name in names.items() if not {full, name} & self.entries], []
        )
