"""What is read from bytecode agrees with the source code, on every Python version."""

import ast
import importlib.util
import sys
import unittest
from pathlib import Path
from types import CodeType

from coflux._code import _bytecode

MODULES = ("argparse", "asyncio.tasks", "contextlib", "importlib.resources", "xml.dom.minidom")

# It has enough names and constants for every argument to need an EXTENDED_ARG.
LARGE = "".join(f"name{n} = 'text{n}'\n" for n in range(300)) + "from ...a.b import c\nimport d"


def sources():
    for name in MODULES:
        yield name, Path(importlib.util.find_spec(name).origin).read_text(encoding="utf-8")
    yield "large", LARGE


def nested(code):
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from nested(constant)


def own_nodes(function):
    """Yields the nodes of a function, without those of the functions that it defines."""
    for node in ast.iter_child_nodes(function):
        if not isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)):
            yield node
            yield from own_nodes(node)


class BytecodeTest(unittest.TestCase):
    def test_imports(self):
        for name, source in sources():
            expected = set()
            for node in ast.walk(ast.parse(source)):
                if isinstance(node, (ast.Import, ast.ImportFrom)):
                    expected.update((alias.name, 0) for alias in node.names if alias.name != "*")
                if isinstance(node, ast.ImportFrom):
                    expected.add((node.module or "", node.level))
            with self.subTest(name):
                self.assertEqual({*_bytecode.imports(compile(source, name, "exec"))}, expected)

    @unittest.skipIf(sys.version_info < (3, 11), "exception tables are new in Python 3.11")
    def test_has_try(self):
        for name, source in sources():
            expected = {
                min(part.lineno for part in (node, *node.decorator_list))
                for node in ast.walk(ast.parse(source))
                if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef))
                and any(isinstance(part, (ast.Try, ast.TryStar)) for part in own_nodes(node))
            }
            functions = list(nested(compile(source, name, "exec")))[1:]
            with self.subTest(name):
                found = {code.co_firstlineno for code in functions if _bytecode.has_try(code)}
                self.assertEqual(found, expected)
