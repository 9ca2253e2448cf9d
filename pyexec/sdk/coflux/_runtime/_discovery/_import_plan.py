"""Decides which modules each process must run itself, and what a fork server imports instead.

A module is volatile if its import reads the clock, a unique value or a declared secret, locks a
file, or imports such a module. _import_preload.py follows the plan.
"""

from __future__ import annotations

import os
import re
import sys
from collections import defaultdict
from collections.abc import Iterable
from functools import cache
from typing import Any

from coflux._code import _value_sources
from coflux._code._snapshot import SETUP, Recorder
from coflux._runtime import _setup
from coflux._runtime._discovery._import_observer import Observer, Read
from coflux._runtime._discovery._import_source import Source

# The variables that native libraries read when they are loaded, which cannot be observed.
_NATIVE = re.compile(r"THREADS|CUDA|^(TZ$|(TF|JAX|XLA|OMP|KMP|MKL|GRPC|ARROW|POLARS|GDAL|PROJ)_)")
# These patch the standard library for the imports that follow.
_PATCHERS = ("gevent", "eventlet")


class Plan:
    """search_path is sys.path from before the import."""

    def __init__(
        self, recorder: Recorder, observer: Observer, secrets: set[str], search_path: list[str]
    ) -> None:
        self._recorder = recorder
        self._observer = observer
        self._search_path = tuple(os.path.join(os.path.abspath(one), "") for one in search_path)
        self._source = cache(lambda name: Source(recorder, name))
        self._own = {*recorder.modules, SETUP}
        self._modules = {entry[0]: name for name, entry in recorder.modules.items()}  # by file
        self._lines = self._find_lines()
        reads = observer.factories.union(*self._lines.values())
        self._locks = observer.kept_locks()
        reads |= {Read(importer, ()) for importer, _ in self._locks}
        for name in secrets - {*os.environ.get("COFLUX_PROJECT_SECRETS", "").split(",")}:
            reads |= observer.variables[name]
            reads |= {read for read in observer.listings if read.importer in self._own}
        readers = {name for read in reads for name in self._holders(read)}
        self._volatile = self._with_importers(readers - {"__main__"})

    def _holders(self, read: Read) -> Iterable[str]:
        """Yields the modules that may keep the value, as one with a cached get_settings() does."""
        yield read.importer
        for code in read.functions:
            name = self._modules.get(code.co_filename)
            if name is not None and self._source(name).may_keep_result(code):
                yield name

    def _find_lines(self) -> dict[tuple[str, int], set[Read]]:
        """Returns the calls of sources, by module and line."""
        observer = self._observer
        modules = self._modules
        found = defaultdict(set, observer.lines)
        for (_, code), importers in observer.called.items():
            if code.co_filename in modules and (not observer.is_complete or _may_parse(code)):
                for line, function, kind in self._source(modules[code.co_filename]).source_calls(
                    code
                ):
                    is_seeded = kind == _value_sources.RANDOM and observer.is_seeded
                    if not is_seeded and (not observer.is_complete or _is_unobservable(function)):
                        found[code.co_filename, line] |= {Read(one, (code,)) for one in importers}
        return {
            (modules[file], line): reads
            for (file, line), reads in found.items()
            if file in modules
            if not self._source(modules[file]).only_times_import(line, self._names_outside(file))
        }

    def _names_outside(self, file: str) -> set[str]:
        modules = [code for _, code in self._observer.called if code.co_name == "<module>"]
        return {name for code in modules if code.co_filename != file for name in _names(code)}

    def _with_importers(self, names: Iterable[str]) -> set[str]:
        """Returns the modules, and all that import one of them or are inside one of them."""
        found = {*names}
        if not found:
            return found
        importers = defaultdict(set)
        for importer, steps in self._observer.steps.items():
            for step in steps:
                if step.is_import:
                    importers[step.name].add(importer)
        for name in [*sys.modules]:
            if "." in name:
                importers[name.rpartition(".")[0]].add(name)
        pending = [*found]
        while pending:
            new = importers[pending.pop()] - found - {"__main__"}
            found |= new
            pending += new
        return found

    def hide_defaults(self, module: str, parameters: list[dict[str, Any]]) -> None:
        """Leaves computed defaults to the execution, so that no client fills in those of discovery."""
        if module in self._volatile and module in self._recorder.modules:
            computed = self._source(module).computed_defaults()
            for parameter in parameters:
                has_default = parameter["default"] is not None and "variadic" not in parameter
                if has_default and parameter["name"] in computed:
                    parameter.update(default=None, optional=True)

    def write(self) -> None:
        """Adds the plan to the snapshot, if a module is volatile. _snapshot.py has the format."""
        if not self._volatile:
            return
        late = self._late_libraries()
        steps = {name: self._steps(name, late) for name in sorted(self._own)}
        lines = defaultdict(set)
        for name, line in self._lines:
            lines[name].add(line)
        rewritten = {name: self._source(name).rewrite(lines[name]) for name in sorted(lines)}
        plan = {"volatile": sorted(self._volatile), "steps": steps}
        self._recorder.add_plan(plan, rewritten, self._locks)

    def _late_libraries(self) -> set[str]:
        """Returns the libraries whose import depends on what the project's code does before it."""
        late = set()
        for name in self._own:
            for step in self._observer.steps[name]:
                if step.is_import:
                    file = getattr(sys.modules.get(step.name), "__dict__", {}).get("__file__")
                    if isinstance(file, str) and not file.startswith(self._search_path):
                        late.add(step.name)
                elif step.literal is None:
                    late |= {read.importer for read in self._observer.variables[step.name]}
        late = self._with_importers(late - self._own - {"__main__"})
        if SETUP in self._volatile or not _setup.configured():  # Django has no settings yet
            users = self._with_importers({"django.conf"} & sys.modules.keys())
            late |= {name for name in users if not re.match(r"django\.(?!contrib\.)", name)}
        return (late | self._volatile) - self._own

    def _steps(self, importer: str, late: set[str]) -> list[list[str]]:
        if importer != SETUP and importer not in sys.modules:
            return []
        effect = 0 if importer == SETUP else self._source(importer).first_effect()
        steps: list[tuple[str, ...]] = []
        for line, name, is_import, literal in self._observer.steps[importer]:
            if line >= effect or not is_import:
                steps.append(("effect",))
            if name.partition(".")[0] in _PATCHERS:
                steps.append(("stop",))
            elif is_import and name in sys.modules and name not in late:
                steps.append(("import", name))
            elif literal is not None:
                steps.append(("set", name, literal))
            elif not is_import and _NATIVE.search(name):
                steps.append(("stop",))
        if effect != float("inf"):
            steps.append(("effect",))
        return [[*step] for step in dict.fromkeys(steps)]


def _may_parse(code: Any) -> bool:
    """Reports whether code may read the clock through pandas or NumPy."""
    if "numpy" not in sys.modules:
        return False
    words = {*_names(code), *(one.lower() for one in _strings(code))}
    return not words.isdisjoint(("now", "utcnow", "today"))


def _is_unobservable(function: object) -> bool:
    return str(getattr(function, "__module__", "")).partition(".")[0] in ("pandas", "numpy")


def _names(code: Any) -> Iterable[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, type(code)):
            yield from _names(constant)


def _strings(code: Any) -> Iterable[str]:
    for constant in code.co_consts:
        if isinstance(constant, str):
            yield constant
        elif isinstance(constant, type(code)):
            yield from _strings(constant)
