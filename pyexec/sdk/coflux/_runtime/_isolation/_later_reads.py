"""Finds where a function is about to read what a task has changed, as in `sum(orders)`.

It reads the statements after the current one for as long as they are certain to run. It stops
following a variable that they may change, and ignores reads that the change cannot affect.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from types import FrameType
from typing import Any

from coflux._runtime._isolation._arguments import is_table
from coflux._runtime._isolation._stale import Stale, StaleObjects
from coflux._runtime._isolation._usage import function_bodies
from coflux._runtime._isolation._variables import entries

_UNORDERED = ("sum", "min", "max", "sorted", "set", "any", "all")
_ORDERED = ("list", "tuple", "enumerate", "zip")
_READ_METHODS = ("get", "items", "values")
_SUMMARIES = ("sum", "mean", "median", "std", "min", "max", "count", "nunique", "to_csv", "tolist")
_EXITS = (ast.Return, ast.Raise, ast.Break, ast.Continue)
_LOOPS = (ast.For, ast.AsyncFor, ast.While)


def find(frame: FrameType, objects: StaleObjects) -> tuple[Stale, int] | None:
    """Returns a stale object that the frame will read, with the line that does."""
    body = function_bodies(frame.f_code.co_filename).get(frame.f_code.co_firstlineno, [])
    current, *later = _from_line(body, frame.f_lineno) or [ast.Pass()]
    variables = dict(frame.f_locals)
    for statement in (current, *later):
        tables = {name for name, value in variables.items() if is_table(value)}
        for name in _possibly_changed(statement, statement is current, tables):
            variables.pop(name, None)
        for node in _evaluated(statement) if statement is not current else ():
            for subject, kind in _reads(node):
                stale = objects.get(_resolve(subject, variables))
                if stale is not None and _is_affected(stale, kind):
                    return stale, subject.lineno
        if any(isinstance(node, _EXITS) for node in ast.walk(statement)):
            break
    return None


def _from_line(block: list[Any], line: int) -> list[ast.AST]:
    """Returns the statement at a line, and those that follow it."""
    for index, statement in enumerate(block):
        if statement.lineno <= line <= statement.end_lineno:
            inner = _from_line(getattr(statement, "body", []), line)
            inner = inner or _from_line(getattr(statement, "orelse", []), line)
            if inner and isinstance(statement, _LOOPS):  # the rest of an iteration
                return inner
            if inner and isinstance(statement, (ast.If, ast.With, ast.AsyncWith)):
                return inner + block[index + 1 :]
            return block[index:]
    return []


def _evaluated(node: ast.AST) -> Iterator[ast.AST]:
    """Yields the nodes of a statement that are evaluated unconditionally."""
    yield node
    children: list[ast.AST]
    if isinstance(node, (ast.If, ast.IfExp, ast.While)):
        children = [node.test]
    elif isinstance(node, ast.BoolOp):
        children = [node.values[0]]
    elif isinstance(node, (ast.For, ast.comprehension)):
        children = [node.iter]
    elif isinstance(node, (ast.ListComp, ast.SetComp, ast.DictComp, ast.GeneratorExp)):
        children = [node.generators[0]]
    elif hasattr(node, "body") or isinstance(node, (ast.Match, ast.Assert)):
        children = []  # an assertion may well state that the object is unchanged
    else:
        children = list(ast.iter_child_nodes(node))
    for child in children:
        yield from _evaluated(child)


def _possibly_changed(statement: ast.AST, is_current: bool, tables: set[str]) -> Iterator[str]:
    """Yields the variables that a statement assigns, calls a method of, or passes to a function."""
    for node in ast.walk(statement):
        subjects: list[Any] = []
        if isinstance(getattr(node, "ctx", None), (ast.Store, ast.Del)):
            subjects = [node]
        elif isinstance(node, ast.Call):
            if isinstance(node.func, ast.Attribute) and node.func.attr not in _READ_METHODS:
                subjects = [node.func]
            is_builtin = _function_name(node) in (*_UNORDERED, *_ORDERED, "len", "print")
            if not is_builtin and not (is_current and _is_last_call(node, statement)):
                subjects += [*node.args, *(keyword.value for keyword in node.keywords)]
            if _is_summary(node, tables):
                subjects = []
        yield from filter(None, map(_root_name, subjects))


def _root_name(node: ast.AST) -> str:
    while isinstance(node, (ast.Attribute, ast.Subscript)):
        node = node.value
    return node.id if isinstance(node, ast.Name) else ""


def _is_summary(call: ast.Call, tables: set[str]) -> bool:
    """Reports whether a call only reads an array, a DataFrame or a column, as `df["a"].mean()` does."""
    is_summary = isinstance(call.func, ast.Attribute) and call.func.attr in _SUMMARIES
    return is_summary and _root_name(call.func) in tables


def _is_last_call(call: ast.Call, statement: ast.AST) -> bool:
    """Reports whether a call in the current statement can be the task's, and not one around it."""
    is_simple = not hasattr(statement, "body")
    arguments = [*call.args, *call.keywords]
    inner = (node for argument in arguments for node in ast.walk(argument))
    return is_simple and not any(isinstance(node, ast.Call) for node in inner)


def _function_name(call: ast.Call) -> str:
    return call.func.id if isinstance(call.func, ast.Name) else ""


def _reads(node: ast.AST) -> Iterator[tuple[ast.expr, str]]:
    """Yields the expressions that a node reads from, each with a kind of read or with a label."""
    if isinstance(node, (ast.For, ast.comprehension)):
        yield node.iter, "ordered"
    elif isinstance(node, ast.Attribute):
        yield node.value, repr(node.attr)
    elif isinstance(node, ast.Subscript) and isinstance(node.slice, ast.Constant):
        yield node.value, repr(node.slice.value)
    elif isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute):
        if node.func.attr in ("items", "values"):
            yield node.func.value, "values"
        elif node.func.attr == "get" and node.args and isinstance(node.args[0], ast.Constant):
            yield node.func.value, repr(node.args[0].value)
    elif isinstance(node, ast.Call) and node.args:
        if _function_name(node) == "len":
            yield node.args[0], "length"
        elif _function_name(node) in _UNORDERED:
            yield node.args[0], "unordered"
        elif _function_name(node) in _ORDERED:
            yield node.args[0], "ordered"


def _resolve(node: ast.expr, variables: dict[str, object]) -> object:
    """Returns the value of a variable, or of its attributes and keys, without running any code."""
    if isinstance(node, ast.Name):
        return variables.get(node.id)
    if isinstance(node, ast.Attribute):
        return entries(_resolve(node.value, variables)).get(node.attr)
    if isinstance(node, ast.Subscript) and isinstance(node.slice, ast.Constant):
        return entries(_resolve(node.value, variables)).get(node.slice.value)
    return None


def _is_affected(stale: Stale, kind: str) -> bool:
    change = stale.change
    value_type = type(stale.part.value)
    if is_table(stale.part.value) and kind.strip("'") in _SUMMARIES:
        labels = change["labels"]  # a column may have the name of a summary
        return change["resized"] or labels == ["values"] or kind in labels
    if kind == "values":
        return issubclass(value_type, dict)
    if kind not in ("length", "ordered", "unordered"):
        return kind in change["labels"]
    if kind == "length" or value_type not in (list, set):  # a dict yields only its keys
        return change["resized"]
    return kind == "ordered" or not change["reordered"]
