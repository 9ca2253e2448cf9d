"""Imports a fork server's modules, except the volatile ones (_import_plan.py).

For those, it imports what they would: their libraries, and the project's modules that come before
their first effect. Each executor runs the rest, in the order of a script.
"""

from __future__ import annotations

import os
import sys

from coflux._code import _snapshot
from coflux._runtime._importing import _loader

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any


class _Refused(BaseException):
    """An import has reached a module that only executors may run."""


def load(names: list[str]) -> None:
    plan = _snapshot.plan()
    if plan is None:
        for name in names:
            _loader.load(name)
        return
    if _snapshot.has_rewritten():
        from coflux._runtime._importing import _import_values  # noqa: F401  # for the executors
    preloader = _Preloader(plan)
    sys.meta_path.insert(0, preloader)
    try:
        for name in names:
            preloader.load(name)
    finally:
        sys.meta_path.remove(preloader)


class _Preloader:
    def __init__(self, plan: dict[str, Any]) -> None:
        self._volatile = {*plan["volatile"]}
        self._steps: dict[str, list[list[str]]] = plan["steps"]  # for all of the project's modules
        self._refused = self._volatile
        self._target = ""  # the module for which it imports
        self._visited: set[str] = set()
        self._variables: dict[str, str] = {}  # that the skipped code has set so far
        self._has_skipped_effect = False
        self._has_stopped = False

    def find_spec(self, name: str, path: object = None, target: object = None) -> None:
        if name in self._refused:
            raise _Refused

    def load(self, name: str) -> None:
        entry = (_snapshot.entry(name) or [name])[0]
        is_stable = self._volatile.isdisjoint((_snapshot.SETUP, entry, name))
        try:
            if is_stable:
                _loader.load(name)
                return
        except _Refused:  # it imports other modules with this environment than in discovery
            pass
        self._target = entry
        self._visited = set()
        self._variables = {}
        self._has_skipped_effect = self._has_stopped = False
        if _snapshot.SETUP in self._volatile:
            self._has_skipped_effect = True
            self._follow(_snapshot.SETUP)
        else:
            _loader.prepare(entry)
        self._import(entry)
        self._import(name)

    def _import(self, name: str) -> None:
        if self._has_stopped or name in sys.modules or name in self._visited:
            return
        self._visited.add(name)
        parent = name.rpartition(".")[0]
        if name not in self._steps:
            if not self._has_own_modules(name):
                self._try(name, self._volatile | self._steps.keys())
            return
        if parent:
            self._import(parent)
        may_run = name not in self._volatile and not self._has_skipped_effect
        if not may_run or not self._try(name, self._volatile):
            self._follow(name)

    def _has_own_modules(self, name: str) -> bool:
        """Reports whether a name is a namespace package of the project."""
        return any(other.startswith(f"{name}.") for other in self._steps)

    def _follow(self, name: str) -> None:
        for kind, *arguments in self._steps[name]:
            if kind == "import":
                self._import(arguments[0])
            elif kind == "set":
                self._variables[arguments[0]] = arguments[1]
            elif kind == "effect":
                self._has_skipped_effect = True
            else:
                self._has_stopped = True

    def _try(self, name: str, refused: set[str]) -> bool:
        """Imports a module. If that fails, the executors will import it at the right point."""
        original = {variable: os.environ.get(variable) for variable in self._variables}
        os.environ.update(self._variables)
        self._refused = refused
        before = {*sys.modules}
        try:
            _loader.load_for(self._target, name)
        except (Exception, SystemExit, _Refused):
            for new in sorted(sys.modules.keys() - before):
                if "." in new and new.rpartition(".")[0] not in sys.modules:
                    del sys.modules[new]  # the next import of its package would not bind it
            return False
        finally:
            self._refused = self._volatile
            for variable, value in original.items():
                os.environ.pop(variable, None)
                os.environ.update({} if value is None else {variable: value})
        return True
