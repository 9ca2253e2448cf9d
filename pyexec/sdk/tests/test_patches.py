"""Every module that patches the interpreter or a library is listed in PATCHES.md."""

import ast
import re
import unittest
from pathlib import Path

ROOT = Path(__file__).parent.parent
HOOKS = re.compile(
    r"sys\.(settrace|setprofile|addaudithook|monitoring|meta_path\.(insert|append))"
    r"|ctypes\.pythonapi|\.from_address\(id\("
)
# Assignments to these are the documented way to use them.
NOT_PATCHES = ("weakref.finalize", "os.environ", "sys.path", "sys.argv", "sys.dont_write_bytecode")


def patches(source):
    """Reports whether the source installs a hook, or assigns to something in a foreign module."""
    if HOOKS.search(source):
        return True
    nodes = list(ast.walk(ast.parse(source)))
    foreign = {
        (alias.asname or alias.name).partition(".")[0]
        for node in nodes
        if isinstance(node, ast.Import)
        or (isinstance(node, ast.ImportFrom) and not node.module.startswith("coflux"))
        for alias in node.names
    } | {"module"}

    def is_foreign(node):
        text = ast.unparse(node)
        return re.match(r"\w*", text)[0] in foreign and not text.startswith(NOT_PATCHES)

    for node in nodes:
        if isinstance(node, (ast.Attribute, ast.Subscript)) and isinstance(node.ctx, ast.Store):
            if is_foreign(node):
                return True
        if isinstance(node, ast.Call) and ast.unparse(node.func) in (
            "setattr",
            "mock.patch.object",
        ):
            if is_foreign(node.args[0]):
                return True
    return False


class PatchesTest(unittest.TestCase):
    def test_patches_are_detected(self):
        for source, expected in [
            ("import os\nos.stat = f", True),
            ("import sys\nsys.stdout, x = y", True),
            ("def f(module): setattr(module, 'show', g)", True),
            ("import sys\nsys.settrace(f)", True),
            ("import os\nos.environ['A'] = self.a = 'b'", False),
        ]:
            with self.subTest(source):
                self.assertEqual(patches(source), expected)

    def test_list_matches_the_source(self):
        package = ROOT / "coflux"
        rows = re.findall(r"^\| (`.*?) \|", (ROOT / "PATCHES.md").read_text("utf-8"), re.MULTILINE)
        listed = {package / name for row in rows for name in re.findall("`(.*?)`", row)}
        found = {path for path in package.rglob("*.py") if patches(path.read_text("utf-8"))}
        self.assertEqual(found - listed, set(), "add these to PATCHES.md")
        self.assertEqual({path for path in listed if not path.exists()}, set())
