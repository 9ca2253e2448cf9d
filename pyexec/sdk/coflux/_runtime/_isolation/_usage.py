"""Finds the variables that functions read and write, also through the project code that they use.

It reads their source, and resolves the names with the objects of this process.
"""

from __future__ import annotations

import ast
import functools
import os
import sys
from collections import defaultdict
from collections.abc import Iterable
from importlib.util import resolve_name
from itertools import islice
from types import FunctionType, MethodType, ModuleType
from typing import TYPE_CHECKING, Any

from coflux._base._package import is_user_code
from coflux._code import _snapshot
from coflux._runtime._isolation._variables import (
    ANY,
    entries,
    is_cell,
    is_collection,
    is_project_class,
    is_scope,
)
from coflux._target import Target

if TYPE_CHECKING:
    from coflux._runtime._isolation._variables import Variable

# The methods that change a collection, and those whose first argument is a key.
_MUTATORS = frozenset(
    "add append appendleft clear discard extend insert pop popitem popleft remove reverse setdefault"
    " sort update".split()
)
_KEYED = ("get", "pop", "setdefault")
_MAX_ITEMS = 50  # of a collection that may hold functions
_MAX_FUNCTIONS = 500  # that one Usage reads


class TooLarge(Exception):
    """Following the code would take much longer than the call. It ends the check without a finding."""


class Usage:
    """What the code of some objects may do in their process, which excludes the targets it calls."""

    def __init__(self, roots: Iterable[object]) -> None:
        self.reads: set[Variable] = set()
        self.writes: set[Variable] = set()
        self.fills: set[Variable] = set()  # the writes other than resets, such as `TOTAL = 0`
        self.targets: list[Target[..., Any]] = []
        # Each object comes with the class or instance through which it was reached.
        self.pending: list[tuple[Any, object]] = [(root, None) for root in roots]
        self._functions = 0
        seen = set()
        for value, owner in self.pending:
            if (id(value), id(owner)) not in seen:
                seen.add((id(value), id(owner)))
                self._follow(value, owner)
        self.pending.clear()

    def may_read(self, variable: Variable) -> bool:
        if variable[0] == id(os.environ):  # a copy of the environment says nothing about one name
            return variable in self.reads
        return _overlaps(self.reads, variable)

    def may_write(self, variable: Variable) -> bool:
        return _overlaps(self.writes, variable)

    def may_fill(self, variable: Variable) -> bool:
        return _overlaps(self.fills, variable)

    def _follow(self, value: Any, owner: object) -> None:
        kind = type(value)
        parts: Iterable[object] = ()
        if kind is Target:
            self.targets.append(value)
            return
        if kind is FunctionType:
            if is_user_code(value.__code__.co_filename):
                self._functions += 1
                if self._functions > _MAX_FUNCTIONS:
                    raise TooLarge
                _Function(self, value, owner).read()
            elif value.__name__ in ("load_dotenv", "read_env"):
                self.writes.add((id(os.environ), ANY))
                self.fills.add((id(os.environ), ANY))
        elif kind is MethodType:
            parts, owner = [value.__func__], value.__self__
        elif kind is staticmethod or kind is classmethod:
            parts, owner = [value.__func__], owner if kind is classmethod else None
        elif kind is property:
            parts = value.fget, value.fset
        elif kind is functools.partial or kind is functools.cached_property:
            parts = [value.func]
        elif kind is tuple or is_collection(value):
            items = islice(value.values() if isinstance(value, dict) else value, _MAX_ITEMS)
            parts = [item for item in items if callable(item)]
        elif is_scope(value):
            members = (vars(base).items() for base in _classes(value))
            parts = [item for items in members for _, item in items if not is_scope(item)]
            owner = value
        self.pending += [(part, owner) for part in parts]
        if callable(value):
            self.pending.append((entries(value).get("__wrapped__"), owner))


class _Function(ast.NodeVisitor):
    """Adds the accesses of one function to a Usage."""

    def __init__(self, usage: Usage, function: FunctionType, owner: object) -> None:
        self._usage, self._code = usage, function.__code__
        self._module = sys.modules.get(function.__globals__.get("__name__", ""))
        code = self._code
        # The local names, with their values where those are known.
        self._locals: dict[str, object] = dict.fromkeys(code.co_varnames + code.co_cellvars)
        if code.co_argcount and is_scope(owner) and not is_collection(owner):
            self._locals[code.co_varnames[0]] = owner
        for name, cell in zip(code.co_freevars, function.__closure__ or ()):
            try:
                self._locals[name] = cell.cell_contents
            except ValueError:  # it is still empty
                self._locals[name] = None

    def read(self) -> None:
        for node in function_bodies(self._code.co_filename).get(self._code.co_firstlineno, ()):
            self.visit(node)

    def visit_Import(self, node: ast.Import) -> None:
        for alias in node.names:
            name = alias.name if alias.asname else alias.name.partition(".")[0]
            self._locals[alias.asname or name] = sys.modules.get(name)

    def visit_ImportFrom(self, node: ast.ImportFrom) -> None:
        package = getattr(self._module, "__package__", None)
        if package or not node.level:
            module = sys.modules.get(resolve_name("." * node.level + (node.module or ""), package))
            for alias in node.names:
                self._usage.reads.add((id(module), alias.name))
                self._locals[alias.asname or alias.name] = entries(module).get(alias.name)

    def visit_Name(self, node: ast.Name | ast.Attribute | ast.Subscript) -> None:
        path, value, owner = self._resolve(node)
        if isinstance(node.ctx, ast.Load):
            self._usage.reads.update(path, [(id(value), ANY)])
            self._usage.pending.append((value, owner))
        else:  # this includes `COUNT += 1`, whose read serves only the write
            self._write(path)

    visit_Attribute = visit_Subscript = visit_Name

    def visit_Assign(self, node: ast.Assign) -> None:
        self.visit(node.value)
        is_reset = isinstance(node.value, ast.Constant) and not node.value.value
        for target in node.targets:
            if is_reset and isinstance(target, ast.Name):
                self._write(self._resolve(target)[0], is_reset)
            else:
                self.visit(target)

    def visit_Expr(self, node: ast.Expr) -> None:
        if isinstance(node.value, ast.Call):
            self.visit_Call(node.value, is_used=False)
        else:
            self.visit(node.value)

    def visit_Call(self, node: ast.Call, is_used: bool = True) -> None:
        for argument in (*node.args, *node.keywords):
            self.visit(argument)
        callee = node.func
        name = getattr(callee, "attr", None) or getattr(callee, "id", None)
        key = _key(node.args[0]) if node.args else ANY
        if name == "getenv":
            self._usage.reads.add((id(os.environ), key))
        elif name == "setattr" and len(node.args) == 3:
            self._write([(id(self._resolve(node.args[0])[1]), _key(node.args[1]))])
        elif name in ("set", "clear") and isinstance(callee, ast.Attribute):
            path, receiver, _ = self._resolve(callee.value)
            if is_cell(receiver):
                self._write(path)
                return
        if not isinstance(callee, ast.Attribute) or name not in (*_MUTATORS, *_KEYED):
            self.visit(callee)
            return
        path, receiver, owner = self._resolve(callee.value)
        if receiver is os.environ or receiver is self._module or is_collection(receiver):
            keys = _updated_keys(node) if name == "update" else [key if name in _KEYED else ANY]
            paths = [[*path, (id(receiver), key)] for key in keys]
            if isinstance(callee.value, ast.Subscript) and isinstance(owner, defaultdict):
                paths = [path]  # the access may have created the entry
            self._usage.pending.append((receiver, None))
        elif receiver is None:  # as in GROUPS[key].append(row)
            paths = [path]
        else:
            self.visit(callee)
            return
        for path in paths:
            if name in _MUTATORS:
                self._write(path, name == "clear")
            if is_used or name not in _MUTATORS:
                self._usage.reads.update(path)

    def _write(self, path: list[Variable], is_reset: bool = False) -> None:
        self._usage.fills.update([] if is_reset else path[-1:])
        self._usage.reads.update(path[:-1])
        self._usage.writes.update(path[-1:])

    def _resolve(self, node: ast.expr) -> tuple[list[Variable], Any, object]:
        """Returns the variables on the way to an expression, its value if known, and its owner."""
        if isinstance(node, ast.Name):
            if node.id in self._locals:
                return [], self._locals[node.id], None
            return [(id(self._module), node.id)], entries(self._module).get(node.id), None
        if isinstance(node, ast.Call) and getattr(node.func, "id", "") == "globals":
            return [], self._module, None
        if not isinstance(node, (ast.Attribute, ast.Subscript)):
            self.visit(node)
            return [], None, None
        path, scope, _ = self._resolve(node.value)
        if isinstance(node, ast.Subscript):
            self.visit(node.slice)
            key = _key(node.slice)
        else:
            key = ANY if is_collection(scope) else node.attr
        if type(scope) is Target:
            return path, scope.fn if key == "fn" else scope, None
        if key is ANY:
            self._usage.pending.append((scope, None))
        if scope is os.environ or type(scope) is ModuleType or is_collection(scope):
            return [*path, (id(scope), key)], entries(scope).get(key), scope
        if not is_scope(scope):
            return path, None, None
        holders = [scope, *_classes(scope)] if isinstance(node.ctx, ast.Load) else [scope]
        holder = next((holder for holder in holders if key in entries(holder)), scope)
        return [*path, (id(holder), key)], entries(holder).get(key), scope


def _overlaps(accesses: set[Variable], variable: Variable) -> bool:
    scope, key = variable
    if key is ANY:
        return any(other == scope for other, _ in accesses)
    return variable in accesses or (scope, ANY) in accesses


def _classes(value: Any) -> list[type]:
    """Returns the project's classes from which a class or an instance gets attributes."""
    kind = value if issubclass(type(value), type) else type(value)
    return [base for base in kind.__mro__ if is_project_class(base)]


def _key(node: ast.expr | None) -> object:
    return node.value if isinstance(node, ast.Constant) else ANY


def _updated_keys(call: ast.Call) -> list[object]:
    keys = [keyword.arg or ANY for keyword in call.keywords]
    for argument in call.args:
        keys += map(_key, argument.keys) if isinstance(argument, ast.Dict) else [ANY]
    return keys


@functools.cache
def function_bodies(file: str) -> dict[int, list[ast.AST]]:
    """Returns the bodies of a file's functions, by the first line of their code objects."""
    bodies: dict[int, list[ast.AST]] = {}
    for node in ast.walk(ast.parse(_snapshot.source(file))):
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
            first = node.decorator_list[0] if node.decorator_list else node
            bodies.setdefault(first.lineno, []).extend(node.body)
        elif isinstance(node, ast.Lambda):
            bodies.setdefault(node.lineno, []).append(node.body)
    return bodies
