"""Splits the source of a module into its top-level statements, for _workflow_hash.py."""

from __future__ import annotations

import ast
import re
from _blake2 import blake2b  # hashlib would load OpenSSL
from collections import defaultdict
from collections.abc import Iterator
from typing import Any, TypeAlias

from coflux import _decorators

Path: TypeAlias = tuple[str, ...]  # a name with its attributes, as in config.db.URL

_DEFINITIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)
_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.Lambda)
_COMPREHENSIONS = (ast.ListComp, ast.SetComp, ast.DictComp, ast.GeneratorExp)
_IGNORED_FIELDS = ("ctx", "kind", "type_comment")

# A larger display is hashed as text, because parsing it again would double the time of the import.
_MAX_PARSED_BYTES = 50_000
_DISPLAY = rb"(?m)^(\w+)(?::[^=\n]+)? = (?=[\[{(])"
_NEXT_STATEMENT = rb"\n[A-Za-z_@]"
_NAME_OUTSIDE_OF_STRINGS = rb""""[^"\n]*"|'[^'\n]*'|([A-Za-z_]\w*(?:\.\w+)*)"""
_GLOBAL_STATEMENT = rb"(?m)^[ \t]+global ([\w, ]+)(?:#.*)?\r?$"


def digest(text: bytes) -> str:
    return blake2b(text, digest_size=8).hexdigest()


class Statement:
    """What a statement says and refers to, without its comments, docstrings and positions."""

    def __init__(self, node: ast.stmt, module: Module) -> None:
        self.strings: set[str] = set()
        self.references: set[Path] = set()
        self.imports: list[tuple[str, Path]] = []  # the names that it binds, with their origins
        self._module = module
        self._locals: set[str] = set()
        self._globals: set[str] = set()
        self._parts: list[object] = []
        self._visit(node)
        self.digest = digest(ascii(self._parts).encode())

    def _visit(self, node: Any) -> None:
        kind = type(node)
        if kind is ast.Constant:
            value = node.value
            self._parts.append(hex(value) if type(value) is int else [value])
            if type(value) is str:
                self.strings.add(value)
        elif kind is ast.Name and type(node.ctx) is not ast.Load:
            self._parts.append(node.id)
            self._locals.add(node.id)
        elif (kind is ast.Name or kind is ast.Attribute) and (path := _path_of(node)):
            self._parts.append(path)
            self.references.add(path)
        elif kind is list:
            for item in node:
                self._visit(item)
            self._parts.append(")")
        elif not issubclass(kind, ast.AST):
            self._parts.append(node)
        elif kind is ast.Expr and type(node.value) is ast.Constant:
            pass  # a docstring
        elif kind is ast.Call and self._module.is_decorator(node.func):
            self._visit_decorator(node)
        elif kind in _FUNCTIONS:
            self._visit_function(node)
        elif kind in _COMPREHENSIONS:
            self._visit(node.generators[0].iter)
            self._visit_scope(node, set())
        else:
            self._visit_fields(node)

    def _visit_fields(self, node: Any) -> None:
        if type(node) is ast.Import or type(node) is ast.ImportFrom:
            self.imports += self._module.imported_names(node)
        elif type(node) is ast.Global:
            self._globals.update(node.names)
        self._parts.append(type(node).__name__)
        for field in node._fields:
            value = getattr(node, field, None)
            # Newer versions of Python add fields, which are empty for older code.
            if value and field not in _IGNORED_FIELDS:
                self._parts.append(field)
                self._visit(value)
        self._parts.append(")")

    def _visit_decorator(self, call: ast.Call) -> None:
        """Omits the options of a task or workflow that cannot change its result."""
        for argument in call.args:
            self._visit(argument)
        for keyword in call.keywords:
            if keyword.arg == "cache" and type(keyword.value) is ast.Call:
                for option in keyword.value.keywords:
                    if option.arg == "version":
                        self._visit(option)

    def _visit_function(self, node: Any) -> None:
        self._parts.append((type(node).__name__, getattr(node, "name", "")))
        for decorator in getattr(node, "decorator_list", ()):
            if not self._module.is_decorator(decorator):
                self._visit(decorator)
        arguments = node.args
        self._visit(arguments)
        self._visit(getattr(node, "returns", None))
        named = (*arguments.posonlyargs, *arguments.args, *arguments.kwonlyargs)
        self._visit_scope(
            node.body, {one.arg for one in (*named, arguments.vararg, arguments.kwarg) if one}
        )

    def _visit_scope(self, node: Any, parameters: set[str]) -> None:
        outer_references = self.references
        outer_locals = self._locals
        self.references = set()
        self._locals = parameters
        if type(node) in _COMPREHENSIONS:
            self._visit_fields(node)
        else:
            self._visit(node)
        local = self._locals - self._globals
        outer_references.update(path for path in self.references if path[0] not in local)
        self.references = outer_references
        self._locals = outer_locals


class Module:
    """namespace has the globals of the module, and is empty if it has not been imported."""

    def __init__(self, source: bytes, file: str, package: str, namespace: dict[str, Any]) -> None:
        self.file = file
        self.namespace = namespace
        self._package = package
        self._statements: dict[ast.stmt, Statement] = {}
        tree, self.parsed_bytes = _parse(source, namespace)
        self.nodes = [node for node in tree.body if not _is_main_block(node)]
        # By name, the statements that may set or change it, and where it is imported from.
        self.writers: dict[str, list[ast.stmt]] = defaultdict(list)
        self.imports: dict[str, list[Path]] = defaultdict(list)
        for node in self.nodes:
            for name in {*self._written_names(node)}:
                self.writers[name].append(node)
        for match in re.finditer(_GLOBAL_STATEMENT, source):
            if owner := self.node_at(source.count(b"\n", 0, match.start()) + 1):
                for name in match[1].decode().replace(",", " ").split():
                    self.writers[name].append(owner)

    def statement(self, node: ast.stmt) -> Statement:
        if node not in self._statements:
            self._statements[node] = Statement(node, self)
        return self._statements[node]

    def node_at(self, line: int) -> ast.stmt | None:
        """Returns the top-level statement that has a line, which may be that of a decorator."""
        return next((node for node in self.nodes if line <= (node.end_lineno or 0)), None)

    def imported_names(self, node: ast.Import | ast.ImportFrom) -> Iterator[tuple[str, Path]]:
        """Yields the names that an import binds, each with the absolute name of its value."""
        origin: Path = ()
        if isinstance(node, ast.ImportFrom):
            parent = self._package.rsplit(".", node.level - 1)[0] if node.level else ""
            origin = tuple(filter(None, f"{parent}.{node.module or ''}".split(".")))
        for alias in node.names:
            parts = tuple(alias.name.split("."))
            yield alias.asname or parts[0], origin + (parts if alias.asname else parts[:1])

    def is_decorator(self, node: ast.expr) -> bool:
        """Reports whether an expression names coflux.task or coflux.workflow."""
        path = _path_of(node)
        value = self.namespace.get(path[0]) if path else None
        if len(path) == 2 and type(value) is type(ast) and value.__name__ == "coflux":
            return path[1] in ("task", "workflow")
        return len(path) == 1 and (value is _decorators.task or value is _decorators.workflow)

    def _written_names(self, statement: ast.stmt) -> Iterator[str]:
        pending: list[ast.AST] = [statement]
        for node in pending:
            if isinstance(node, _DEFINITIONS):
                yield node.name
            elif isinstance(node, ast.Import | ast.ImportFrom):
                for name, origin in self.imported_names(node):
                    self.imports[name].append(origin)
            elif isinstance(node, ast.Expr) and isinstance(node.value, ast.Call):
                yield _root_name(node.value.func)
                for argument in map(_root_name, node.value.args):
                    if not callable(self.namespace.get(argument)):
                        yield argument
            elif isinstance(getattr(node, "ctx", None), ast.Store | ast.Del):
                yield _root_name(node)
                pending += getattr(node, "elts", ())
            elif not isinstance(node, ast.expr):
                pending += ast.iter_child_nodes(node)


def _path_of(node: object) -> Path:
    """Returns the parts of a dotted name, or () for any other node."""
    if type(node) is ast.Name:
        return (node.id,)
    if type(node) is ast.Attribute and (owner := _path_of(node.value)):
        return (*owner, node.attr)
    return ()


def _root_name(node: ast.AST) -> str:
    while isinstance(node, ast.Attribute | ast.Subscript | ast.Starred):
        node = node.value
    return node.id if isinstance(node, ast.Name) else ""


def _is_main_block(node: ast.stmt) -> bool:
    if not isinstance(node, ast.If) or node.orelse:
        return False
    return ast.unparse(node.test) == "__name__ == '__main__'"


def _parse(source: bytes, namespace: dict[str, Any]) -> tuple[ast.Module, int]:
    """Returns the syntax tree, and the size of the text that was parsed for it."""
    if len(source) > _MAX_PARSED_BYTES:
        shortened = _without_large_displays(source, namespace)
        try:
            return ast.parse(shortened), len(shortened) - shortened.count(b"\n")
        except SyntaxError:  # a display has a line that looks like the next statement
            pass
    return ast.parse(source), len(source)


def _without_large_displays(source: bytes, namespace: dict[str, Any]) -> bytes:
    """Replaces each large list, tuple, set or dict with its hash and the globals that it mentions."""
    parts = []
    done = 0
    for match in re.finditer(_DISPLAY, source):
        start = match.end()
        following = re.compile(_NEXT_STATEMENT).search(source, start)
        end = following.start() if following else len(source)
        while start >= done and end > start:  # comments and blank lines follow it
            line = source.rfind(b"\n", start, end)
            if line < 0 or source[line:end].strip()[:1] not in (b"", b"#"):
                break
            end = line
        if start < done or end - start <= _MAX_PARSED_BYTES:
            continue
        text = source[start:end]
        names = sorted(name.decode() for name in {*re.findall(_NAME_OUTSIDE_OF_STRINGS, text)})
        items = [repr(digest(text)), *(one for one in names if one.partition(".")[0] in namespace)]
        parts += [source[done:start], f"[{', '.join(items)}]".encode(), b"\n" * text.count(b"\n")]
        done = end
    return b"".join([*parts, source[done:]])
