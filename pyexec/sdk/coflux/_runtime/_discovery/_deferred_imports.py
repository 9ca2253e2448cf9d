"""Imports the modules that functions import lazily, if they may define tasks.

A node that serves a module also serves the tasks that it calls. It must know them in advance, even
if they are imported inside a function, or with the `lazy import` of Python 3.15.
"""

from __future__ import annotations

import ast
import os
import sys
from collections.abc import Iterator

from coflux._code import _layout, _lazy_imports
from coflux._code._snapshot import Recorder


def load(recorder: Recorder) -> None:
    tried: set[str] = set()
    while True:
        profiler = sys.getprofile()
        sys.setprofile(None)  # it observes imports, and would only slow down the search
        recorder.finish()
        names = _missing(recorder) - tried
        sys.setprofile(profiler)
        if not names:
            return
        for name in sorted(names):
            try:
                __import__(name)
            except (Exception, SystemExit) as exc:  # the function will fail with the same error
                print(
                    f"Warning: Failed to import module {name}, which a function imports: {exc}",
                    file=sys.stderr,
                )
        tried |= names


def closure(recorder: Recorder, module: str) -> set[str]:
    """Returns a module, and the user modules that it may import directly or indirectly."""
    found: set[str] = set()
    pending = [module]
    while pending:
        name = pending.pop()
        if name and name not in found:
            found.add(name)
            pending.append(name.rpartition(".")[0])
            if name in recorder.modules:
                pending += _imported_names(*_parse(recorder, name))
    return found


def _parse(recorder: Recorder, name: str) -> tuple[ast.AST, str]:
    """Returns the syntax tree of a recorded module, and the package for its relative imports."""
    _, package, number, _ = recorder.modules[name]
    with open(os.path.join(recorder.directory, f"{number}.py"), "rb") as file:
        return ast.parse(file.read()), name if package else name.rpartition(".")[0]


def _missing(recorder: Recorder) -> set[str]:
    """Returns the unloaded user modules that are imported lazily and that depend on coflux."""
    unloaded = recorder.modules.keys() - sys.modules.keys()
    if not unloaded:
        return set()
    imports_by_module: dict[str, set[str]] = {}
    lazy_imports = {*_lazy_imports.pending()}
    for name in recorder.modules.keys() - unloaded:
        tree, parent_package = _parse(recorder, name)
        imports_by_module[name] = set(_imported_names(tree, parent_package))
        for node in _statements(tree):
            if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
                lazy_imports.update(_imported_names(node, parent_package))
    if lazy_imports.isdisjoint(unloaded):
        return set()  # without parsing the rest of the package
    for name in unloaded:
        imports_by_module[name] = set(_imported_names(*_parse(recorder, name)))
    dependents = {"coflux"}
    while new_dependents := {
        name
        for name, imported in imports_by_module.items()
        if name not in dependents and imported & dependents
    }:
        dependents |= new_dependents
    return lazy_imports & dependents & unloaded


def _imported_names(tree: ast.AST, parent_package: str) -> Iterator[str]:
    """Yields the absolute names in import statements. `from a import b` may mean the module a.b."""
    for node in _statements(tree):
        if isinstance(node, ast.Import):
            for alias in node.names:
                yield _layout.full_name(alias.name)
        elif isinstance(node, ast.ImportFrom):
            outer = (
                parent_package.split(".")[: len(parent_package.split(".")) - node.level + 1]
                if node.level
                else []
            )
            base = ".".join([*outer, *([node.module] if node.module else [])])
            base = base and _layout.full_name(base)
            yield base
            for alias in node.names:
                yield f"{base}.{alias.name}"


def _statements(tree: ast.AST) -> list[ast.AST]:
    """Is like ast.walk, but skips expressions, which are most of a tree and contain no statements."""
    nodes = [tree]
    for node in nodes:
        for field in ("body", "orelse", "finalbody", "handlers", "cases"):
            nodes += getattr(node, field, ())
    return nodes
