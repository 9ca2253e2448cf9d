"""The import rules of the package. Imports inside functions count, and type-only imports do not."""

import ast
import graphlib
import unittest
from pathlib import Path

ROOT = Path(__file__).parent.parent
MODULES = {
    ".".join(path.relative_to(ROOT).with_suffix("").parts).removesuffix(".__init__"): path
    for path in (ROOT / "coflux").rglob("*.py")
}


def imports(node):
    """Yields the names of the modules that the code may import at run time."""
    if isinstance(node, ast.If) and ast.unparse(node.test) == "TYPE_CHECKING":
        children = node.orelse
    else:
        children = ast.iter_child_nodes(node)
    if isinstance(node, ast.Import):
        yield from (alias.name for alias in node.names)
    elif isinstance(node, ast.ImportFrom):
        assert node.level == 0, "imports must be absolute"
        for alias in node.names:
            submodule = f"{node.module}.{alias.name}"
            yield submodule if submodule in MODULES else node.module
    for child in children:
        yield from imports(child)


GRAPH = {
    name: set(imports(ast.parse(path.read_bytes()))) & MODULES.keys()
    for name, path in MODULES.items()
}


class ImportRulesTest(unittest.TestCase):
    def test_no_import_cycles(self):
        try:
            graphlib.TopologicalSorter(GRAPH).prepare()
        except graphlib.CycleError as error:
            self.fail(f"import cycle: {' -> '.join(reversed(error.args[1]))}")

    def test_runtime_and_client_are_imported_only_by_entry_points(self):
        """Other modules get what they need from the runtime through _context."""
        allowed = {
            "coflux._runtime": ("coflux._runtime", "coflux.__main__", "coflux._testing"),
            "coflux._client": (
                "coflux._client",
                "coflux._connect",
                "coflux._client._jobs",
                "coflux._client._job_options",
                "coflux._client._outbox",
                "coflux.celery",
                "coflux.sqlalchemy",
                "coflux.django",
                "coflux._runtime._fix",
                "coflux._testing",
            ),
        }
        for package, importers in allowed.items():
            violations = [
                name
                for name, deps in GRAPH.items()
                if any(dep.startswith(package) for dep in deps) and not name.startswith(importers)
            ]
            self.assertEqual(violations, [], f"these modules import {package}")
