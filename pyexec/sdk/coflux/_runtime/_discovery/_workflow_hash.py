"""Hashes the code of workflows, so that the mesh can tell which results other code has produced.

The hash covers the source of the top-level statements that a workflow refers to, directly or not. Unlike
_code/_hash.py, it never includes a value, which could come from the clock, a secret or the machine, or
be huge. It does not depend on the version of Python. Periods store it, so any change to what it covers
marks all of them as outdated.
"""

from __future__ import annotations

import ast
import os
import sys
from collections.abc import Iterable, Iterator
from itertools import islice
from types import FunctionType, MappingProxyType, ModuleType
from typing import Any

from coflux._code import _layout
from coflux._code._snapshot import Recorder
from coflux._parameters import unwrapped
from coflux._runtime._discovery._statements import Module, Path, digest
from coflux._runtime._discovery._workflow_files import NamedFiles

# The number of objects in a global's value that are searched for functions.
_MAX_OBJECTS = 2000
# Each megabyte of source takes about a second, which a project of one-off jobs should not pay.
_MAX_ONE_OFF_BYTES = 200_000
_MAX_PATH_LENGTH = 20  # imports that lead back to their package would extend a name forever


class Project:
    """The modules that discovery has recorded. is_automated: one has a schedule or a trigger."""

    def __init__(self, recorder: Recorder, is_automated: bool) -> None:
        self._budget = float("inf") if is_automated else _MAX_ONE_OFF_BYTES
        self.files = NamedFiles(recorder.roots)
        self._recorder = recorder
        self._names = {entry[0]: name for name, entry in recorder.modules.items()}  # by file
        self._packages = {name.partition(".")[0] for name in recorder.modules}
        self._modules: dict[str, Module] = {}
        self._held: dict[int, list[Path | FunctionType]] = {}  # by the ID of a global's value

    def hash(self, fn: Any, module: str) -> str:
        """Returns the hash of a workflow's function, or "" if the project does not have its source."""
        closure = _Closure(self)
        closure.add_workflow(unwrapped(fn), module)
        return closure.digest()

    def module(self, name: str) -> Module | None:
        if name not in self._modules and name in self._recorder.modules:
            if self._budget < 0:
                raise OverflowError("the workflow refers to too much code")
            file, is_package, number, _ = self._recorder.modules[name]
            with open(os.path.join(self._recorder.directory, f"{number}.py"), "rb") as source:
                package = name if is_package else name.rpartition(".")[0]
                namespace = getattr(sys.modules.get(name), "__dict__", {})
                self._modules[name] = Module(source.read(), file, package, namespace)
            self._budget -= self._modules[name].parsed_bytes
        return self._modules.get(name)

    def module_of(self, fn: FunctionType) -> Module | None:
        return self.module(self._names.get(fn.__code__.co_filename, ""))

    def has_package(self, name: str) -> bool:
        return name in self._packages

    def has_module(self, name: str) -> bool:
        return name in self._recorder.modules

    def held_by(self, value: object) -> list[Path | FunctionType]:
        """Returns the functions and classes in a value, such as a registry that decorators have filled."""
        if id(value) not in self._held:
            self._held[id(value)] = [*self._search(value)]
        return self._held[id(value)]

    def _search(self, value: object) -> Iterator[Path | FunctionType]:
        pending: list[Any] = [value]
        seen = set()
        for item in islice(pending, _MAX_OBJECTS):
            kind = type(item)
            if id(item) in seen:
                continue
            seen.add(id(item))
            parts: Iterable[object] = ()
            if kind is FunctionType:
                yield item
                parts = vars(item).values()  # as __wrapped__, and the registry of singledispatch
            elif issubclass(kind, type):
                if self.has_module(item.__module__):
                    yield (*item.__module__.split("."), item.__qualname__.partition(".")[0])
            elif issubclass(kind, dict):
                parts = dict.values(item)
            elif kind is MappingProxyType:
                parts = item.values()
            elif kind in (list, tuple):
                parts = item
            elif kind.__module__ == "coflux._target":
                parts = [item.fn]
            elif self.has_module(kind.__module__) and kind.__dictoffset__:
                parts = [kind, *vars(item).values()]
            pending += islice(parts, max(0, _MAX_OBJECTS - len(pending)))


class _Closure:
    """Collects all that one workflow refers to."""

    def __init__(self, project: Project) -> None:
        self._project = project
        self._lines: set[str] = set()
        self._strings: set[str] = set()
        self._files: set[str] = set()
        self._seen: set[object] = set()
        self._pending: list[tuple[Module, ast.stmt]] = []

    def add_workflow(self, fn: Any, module_name: str) -> None:
        if not isinstance(fn, FunctionType):
            return
        self._add_function(fn)
        module = self._project.module(module_name)
        outer, _, inner = fn.__qualname__.partition(".")
        if module is None:
            return
        if not inner:
            self._add_global(module, (outer,))
            return
        for node in module.nodes:  # a factory has made it, with arguments from one of these
            if not isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
                if any(outer in path for path in module.statement(node).references):
                    self._add_node(module, node)

    def digest(self) -> str:
        while self._pending:
            self._follow(*self._pending.pop())
        if not self._lines:
            return ""
        lines = self._lines | self._project.files.describe(self._strings, self._files)
        if _layout.built:  # any function may reach the project's compiled code
            lines.add(_layout.built["code"])
        return digest(ascii(sorted(lines)).encode())

    def _is_new(self, *key: object) -> bool:
        is_new = key not in self._seen
        self._seen.add(key)
        return is_new

    def _add_node(self, module: Module, node: ast.stmt) -> None:
        if self._is_new(node):
            self._pending.append((module, node))

    def _add_function(self, fn: FunctionType) -> None:
        module = self._project.module_of(fn)
        if module is not None and (node := module.node_at(fn.__code__.co_firstlineno)):
            self._add_node(module, node)

    def _follow(self, module: Module, node: ast.stmt) -> None:
        statement = module.statement(node)
        self._lines.add(statement.digest)
        self._strings |= statement.strings
        self._files.add(module.file)
        for path in statement.references:
            self._add_global(module, path)
            for name, origin in statement.imports:
                if name == path[0]:
                    self._add_import(origin + path[1:])

    def _add_global(self, module: Module, path: Path) -> None:
        """Adds the definition of a name in a module. If that is a module, path has what is used of it."""
        name = path[0]
        if len(path) > _MAX_PATH_LENGTH or not self._is_new(module, path):
            return
        if writers := module.writers.get(name):
            digests = [module.statement(node).digest for node in writers]
            self._lines.add(f"{name} = {digests}")
            for node in writers:
                self._add_node(module, node)
            for held in self._project.held_by(module.namespace.get(name)):
                if isinstance(held, FunctionType):
                    self._add_function(held)
                else:
                    self._add_import(held)
        for origin in module.imports.get(name, ()):
            if not self._add_import(origin + path[1:]):
                self._lines.add(f"{name} from {origin} {_version(origin[0])}")
        for origin in module.imports.get("*", ()):
            self._add_import(origin[:-1] + path, len(path))

    def _add_import(self, path: Path, attributes: int = sys.maxsize) -> bool:
        """Adds the definition of an absolute name, and reports whether it belongs to the project.

        attributes limits the trailing parts that may be attributes. The others name a module,
        so its package is not searched, whose star imports would each lead back to that package.
        """
        path = (*_layout.full_name(path[0]).split("."), *path[1:]) if path else ("",)
        if not self._project.has_package(path[0]):
            if path[0] == "dbt":  # it finds its project without a path
                self._strings.add("dbt")
            return False
        for length in range(len(path), max(0, len(path) - attributes - 1), -1):
            module = self._project.module(".".join(path[:length]))
            if module is None:
                continue
            if length < len(path):
                self._add_global(module, path[length:])
            elif self._is_shadowed(path):
                continue
            else:
                for name in [*module.writers, *module.imports]:
                    self._add_global(module, (name,))
            if not self._is_shadowed(path[:length]):
                break
        return True

    def _is_shadowed(self, path: Path) -> bool:
        """Reports whether a package has replaced one of its modules with something of the same name."""
        package = getattr(sys.modules.get(".".join(path[:-1])), "__dict__", {})
        return path[-1] in package and type(package[path[-1]]) is not ModuleType


def _version(package: str) -> str:
    """Returns the version of an installed package. The node adds those of deployed code."""
    if package == "coflux" or package in sys.stdlib_module_names or "COFLUX_DEPLOYED" in os.environ:
        return ""
    version = getattr(sys.modules.get(package), "__dict__", {}).get("__version__")
    return version if isinstance(version, str) else ""
