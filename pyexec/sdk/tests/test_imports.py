"""The import rules of the package. The tables in DESIGN.md and _runtime/DESIGN.md have its layers."""

import ast
import graphlib
import importlib
import re
import subprocess
import sys
import unittest
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).parent.parent
PACKAGE = ROOT / "coflux"
STORED_NAMES = {
    line.removeprefix("coflux.")
    for line in (ROOT / "tests" / "stored_names.txt").read_text("utf-8").splitlines()
    if not line.startswith("#")
}
STORED_MODULES = {name.rpartition(".")[0] for name in STORED_NAMES}


class Reference(NamedTuple):
    module: str
    kind: str  # "import", "deferred" (in a function), "type" or "name" (in a string)
    attribute: str = ""


def module_name(path):
    """Returns the name of a module or package, without "coflux."."""
    return ".".join(path.relative_to(PACKAGE).with_suffix("").parts).removesuffix(".__init__")


# The package itself is left out: it exports names from all layers.
MODULES = {module_name(path): path for path in PACKAGE.rglob("*.py")}
del MODULES["__init__"]


def named(text):
    """Returns the reference in a string such as "coflux._files" or "coflux._files.File", if any."""
    if not isinstance(text, str) or not re.fullmatch(r"coflux(\.\w\w+)+", text):
        return None
    name = text.removeprefix("coflux.")
    parent, _, attribute = name.rpartition(".")
    if name in MODULES:
        return Reference(name, "name")
    if parent in MODULES:
        return Reference(parent, "name", attribute)
    return Reference(name, "name") if "._" in text else None  # others are names of spans or loggers


def references(node, kind="import"):
    """Yields the references of some code to the modules of the package."""
    if isinstance(node, ast.If) and ast.unparse(node.test) == "TYPE_CHECKING":
        for child in node.body:
            yield from references(child, "type")
        for child in node.orelse:
            yield from references(child, kind)
        return
    if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)) and kind == "import":
        kind = "deferred"
    elif isinstance(node, ast.Import):
        found = (named(alias.name) for alias in node.names)
        yield from (Reference(one.module, kind) for one in found if one)
    elif isinstance(node, ast.ImportFrom):
        assert node.level == 0, "imports must be absolute"
        found = (named(f"{node.module}.{alias.name}") for alias in node.names)
        yield from (Reference(one.module, kind) for one in found if one)
    elif isinstance(node, ast.Constant) and (reference := named(node.value)):
        yield reference
    elif isinstance(node, ast.Attribute) and (reference := looked_up(node.value)):
        yield reference._replace(attribute=node.attr)
    for child in ast.iter_child_nodes(node):
        yield from references(child, kind)


def looked_up(node):
    """Returns the reference in sys.modules["coflux._files"], if that is the node."""
    is_lookup = isinstance(node, ast.Subscript) and isinstance(node.slice, ast.Constant)
    return named(node.slice.value) if is_lookup else None


def layers(design):
    """Returns the row of each module and package in a table. The top row is 0."""
    rows = re.findall(r"^\| (.*?`.*?) \|", design.read_text("utf-8"), re.MULTILINE)
    directory = PACKAGE if design.parent == ROOT else design.parent
    return {
        module_name(directory / name): number
        for number, row in enumerate(rows)
        for name in re.findall("`(.*?)`", row)
    }


TABLES = [layers(ROOT / "DESIGN.md"), layers(PACKAGE / "_runtime" / "DESIGN.md")]
REFERENCES = {name: set(references(ast.parse(path.read_bytes()))) for name, path in MODULES.items()}
REFERENCES["_base._package"] = set()  # it has former names
IMPORTS = {
    name: {one.module for one in found if one.kind in ("import", "deferred")}
    for name, found in REFERENCES.items()
}


def row(table, module):
    """Returns the row of a module, or else that of its closest package, or None."""
    while module and module not in table:
        module = module.rpartition(".")[0]
    return table.get(module)


def is_above(module, other):
    rows = [(row(table, module), row(table, other)) for table in TABLES]
    return any(None not in pair and pair[0] < pair[1] for pair in rows)


def is_stored(reference):
    """Reports whether a string names something that stored data keeps from ever moving."""
    if reference.kind != "name":
        return False
    if reference.attribute:
        return f"{reference.module}.{reference.attribute}" in STORED_NAMES
    return reference.module in STORED_MODULES


def upward(*kinds):
    """Returns each module's references to higher layers, except for stored names."""
    found = {
        name: {
            one
            for one in all_
            if one.kind in kinds and is_above(one.module, name) and not is_stored(one)
        }
        for name, all_ in REFERENCES.items()
    }
    return {name: higher for name, higher in found.items() if higher}


class ImportRulesTest(unittest.TestCase):
    maxDiff = None

    def test_every_kind_of_reference_is_seen(self):
        source = """
from coflux import _errors, task
if TYPE_CHECKING:
    from coflux._target import Target
def f():
    import coflux._client._runs
    sys.modules["coflux._files"].fetch(sys.modules.get("coflux._gone"), "coflux.run_id")
"""
        self.assertEqual(
            set(references(ast.parse(source))),
            {
                Reference("_errors", "import"),
                Reference("_target", "type"),
                Reference("_client._runs", "deferred"),
                Reference("_files", "name"),
                Reference("_files", "name", "fetch"),
                Reference("_gone", "name"),
            },
        )

    def test_tables_match_the_modules(self):
        package, runtime = TABLES
        self.assertEqual((package.keys() | runtime.keys()) - MODULES.keys(), set())
        missing = [
            name
            for name in MODULES.keys() - package.keys()
            if row(runtime if name.startswith("_runtime.") else package, name) is None
        ]
        self.assertEqual([name for name in missing if not name.startswith("_legacy")], [])

    def test_imports_point_down(self):
        self.assertEqual(upward("import", "deferred"), {})

    def test_type_imports_point_down(self):
        self.assertEqual(upward("type"), {})

    def test_names_in_strings_point_down(self):
        self.assertEqual(upward("name"), {})

    def test_only_strings_with_stored_names_are_exempt(self):
        self.assertTrue(is_stored(Reference("_files", "name", "File")))
        self.assertTrue(is_stored(Reference("_files", "name")))
        self.assertFalse(is_stored(Reference("_files", "name", "to_asset")))
        self.assertFalse(is_stored(Reference("_files", "type")))
        self.assertFalse(is_stored(Reference("_runtime._fix", "name")))

    def test_names_in_strings_exist(self):
        """A lookup of a module that has moved would find nothing, and raise no error."""
        for name, found in REFERENCES.items():
            for one in found:
                self.assertTrue(one.module in MODULES, f"{name} refers to {one}")
                if one.attribute.isidentifier() and one.module.startswith("_"):
                    module = importlib.import_module(f"coflux.{one.module}")
                    self.assertTrue(hasattr(module, one.attribute), f"{name} refers to {one}")

    def test_no_import_cycles(self):
        try:
            graphlib.TopologicalSorter(IMPORTS).prepare()
        except graphlib.CycleError as error:
            self.fail(f"import cycle: {' -> '.join(reversed(error.args[1]))}")

    def test_legacy_code_is_imported_only_on_demand(self):
        for name, found in REFERENCES.items():
            eager = {one.module for one in found if one.kind == "import"}
            self.assertEqual({one for one in eager if one.startswith("_legacy")}, set(), name)

    def test_runtime_is_imported_only_by_entry_points(self):
        """Other modules get what they need from the runtime through _context."""
        importers = {
            name.partition(".")[0]
            for name, imported in IMPORTS.items()
            if any(one.startswith("_runtime") for one in imported)
        }
        self.assertEqual(importers, {"__main__", "_runtime", "_testing"})

    def test_client_does_not_import_asyncio(self):
        code = "import sys; from coflux import Client; sys.exit('asyncio' in sys.modules)"
        subprocess.run([sys.executable, "-c", code], check=True)

    def test_private_packages_have_no_code(self):
        for name, path in MODULES.items():
            if path.name == "__init__.py" and name.startswith("_"):
                tree = ast.parse(path.read_bytes())
                self.assertTrue(ast.get_docstring(tree) and len(tree.body) == 1, name)
