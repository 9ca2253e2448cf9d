"""Analyzes and rewrites the source of a project's module, for _import_plan.py."""

from __future__ import annotations

import ast
import os
import sys
from collections.abc import Iterator
from types import CodeType, ModuleType
from typing import Any

from coflux._code import _value_sources
from coflux._code._snapshot import VALUE_HOOK, Recorder

_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef, ast.Lambda)
_REPORTS = ("print", "debug", "info", "warning")
_MAX_KEY = 200  # characters


class Source:
    def __init__(self, recorder: Recorder, name: str) -> None:
        self.name = name
        self.file, _, number, _ = recorder.modules[name]
        with open(os.path.join(recorder.directory, f"{number}.py"), "rb") as file:
            self._tree = ast.parse(file.read())
        self._parents = {
            child: node for node in ast.walk(self._tree) for child in ast.iter_child_nodes(node)
        }

    def first_effect(self) -> float:
        """Returns the first line that may affect later imports: a bare call, or a change of an object."""
        lines = [
            node.lineno
            for node in _executed(self._tree.body)
            if isinstance(node, ast.expr | ast.Expr)
            if _is_change(node) or (isinstance(node, ast.Expr) and isinstance(node.value, ast.Call))
        ]
        return min(lines, default=float("inf"))

    def source_calls(self, code: CodeType) -> Iterator[tuple[int, Any, str]]:
        """Yields the line, function and kind of each call of a source that the code names."""
        scope = self._tree if code.co_name == "<module>" else self._function(code)
        body = scope.body if scope else []
        for node in _executed(body):
            if isinstance(node, ast.Call):
                given = [*node.args, *(keyword.value for keyword in node.keywords)]
                arguments = [part.value if isinstance(part, ast.Constant) else 0 for part in given]
                function = self._resolve(node.func)
                if kind := _value_sources.kind_of(function, arguments):
                    yield node.lineno, function, kind

    def may_keep_result(self, code: CodeType) -> bool:
        """Reports whether a function may store a value for its later callers."""
        function = self._function(code)
        if function is None:
            return False
        changes = (
            isinstance(node, ast.Global | ast.Nonlocal) or _is_change(node)
            for node in ast.walk(function)
        )
        return bool(function.decorator_list) or (function.name != "__init__" and any(changes))

    def _function(self, code: CodeType) -> ast.FunctionDef | None:
        for node in self._parents:
            if isinstance(node, ast.FunctionDef) and node.name == code.co_name:
                if code.co_firstlineno in (
                    node.lineno,
                    *(one.lineno for one in node.decorator_list),
                ):
                    return node
        return None

    def _resolve(self, node: ast.expr) -> Any:
        """Returns the value of a dotted name that leads through modules and classes, or None."""
        if isinstance(node, ast.Name):
            return vars(sys.modules[self.name]).get(node.id) if self.name in sys.modules else None
        owner = self._resolve(node.value) if isinstance(node, ast.Attribute) else None
        if not isinstance(node, ast.Attribute) or not issubclass(type(owner), ModuleType | type):
            return None
        try:
            return getattr(owner, node.attr)
        except Exception:
            return None

    def only_times_import(self, line: int, used_elsewhere: set[str]) -> bool:
        """Reports whether a line reads the clock only to print how the import goes.

        used_elsewhere: the names that other modules mention.
        """
        statements = [
            node
            for node in _executed(self._tree.body)
            if isinstance(node, ast.Expr | ast.Assign) and _covers(node, line)
        ]
        return len(statements) == 1 and self._is_only_reported(statements[0], used_elsewhere, set())

    def _is_only_reported(self, node: ast.AST, used_elsewhere: set[str], seen: set[str]) -> bool:
        """Reports whether a statement's value reaches only the messages of the import itself."""
        if not isinstance(node, ast.Expr | ast.Assign) or self._parents[node] is not self._tree:
            return False
        calls = [ast.unparse(part.func) for part in ast.walk(node) if isinstance(part, ast.Call)]
        others = [call for call in calls if call.rpartition(".")[2] not in ("time", "now", "round")]
        if isinstance(node, ast.Expr):
            return len(others) == 1 and others[0].rpartition(".")[2] in _REPORTS
        target = node.targets[0]
        if others or len(node.targets) > 1 or not isinstance(target, ast.Name):
            return False
        uses = [
            self._statement_of(part)
            for part in self._parents
            if isinstance(part, ast.Name) and part.id == target.id and type(part.ctx) is ast.Load
        ]
        if not uses or target.id in used_elsewhere or target.id in seen:
            return False
        return all(self._is_only_reported(use, used_elsewhere, {*seen, target.id}) for use in uses)

    def _statement_of(self, node: ast.AST) -> ast.AST:
        while not isinstance(node, ast.stmt):
            node = self._parents[node]
        return node

    def computed_defaults(self) -> set[str]:
        """Returns the names of the parameters whose default is not a literal."""
        names = set()
        for node in self._parents:
            if isinstance(node, ast.arguments):
                positional = zip([*node.posonlyargs, *node.args][::-1], node.defaults[::-1])
                for parameter, default in (*positional, *zip(node.kwonlyargs, node.kw_defaults)):
                    parts = ast.walk(default) if default else ()
                    if any(isinstance(part, ast.Name) for part in parts):
                        names.add(parameter.arg)
        return names

    def rewrite(self, lines: set[int]) -> CodeType:
        """Compiles the module with f(x) replaced by VALUE_HOOK(key, f)(x) in the given lines."""
        keys = {
            node: self._key(node)
            for node in self._parents
            if isinstance(node, ast.Call) and any(_covers(node, line) for line in lines)
        }
        for call, key in keys.items():
            hook = ast.Call(ast.Name(VALUE_HOOK, ast.Load()), [ast.Constant(key), call.func], [])
            call.func = ast.copy_location(hook, call.func)
        return compile(ast.fix_missing_locations(self._tree), self.file, "exec", dont_inherit=True)

    def _key(self, call: ast.Call) -> str:
        """Names a call by what it defines, so that the key survives edits of other lines."""
        names = []
        node: ast.AST = call
        while node is not self._tree:
            node = self._parents[node]
            if isinstance(node, ast.Assign):
                names.append(ast.unparse(node.targets[0]))
            elif isinstance(node, ast.AnnAssign):
                names.append(ast.unparse(node.target))
            elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
                names.append(node.name)
        return f"{ast.unparse(call)} for {'.'.join([self.name, *reversed(names)])}"[-_MAX_KEY:]


def _is_change(node: ast.AST) -> bool:
    return isinstance(node, ast.Attribute | ast.Subscript) and not isinstance(node.ctx, ast.Load)


def _covers(node: ast.stmt | ast.expr, line: int) -> bool:
    return node.lineno <= line <= (node.end_lineno or node.lineno)


def _executed(nodes: list[Any]) -> Iterator[ast.AST]:
    """Yields the nodes, and their descendants outside of function bodies and the main block."""
    pending = [*nodes]
    while pending:
        node = pending.pop()
        yield node
        if isinstance(node, _FUNCTIONS):
            pending += [node.args, *getattr(node, "decorator_list", ())]
        elif isinstance(node, ast.If) and ast.unparse(node.test) == "__name__ == '__main__'":
            pending += node.orelse
        else:
            pending += ast.iter_child_nodes(node)
