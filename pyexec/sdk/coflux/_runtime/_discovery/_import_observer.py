"""Observes discovery's import: who imports what, and who reads values that vary by process.

Those values are the clock, unique values, environment variables and file locks. _import_plan.py
draws the conclusions. Only the throwaway discovery process pays for this.
"""

from __future__ import annotations

import builtins
import os
import sys
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from itertools import takewhile
from types import CodeType, FrameType, ModuleType
from typing import Any, NamedTuple

from coflux._base import _platform
from coflux._code import _layout, _value_sources
from coflux._code._snapshot import SETUP

# These call the project's formatters and filters, whose timestamps are not kept.
_LOGGING = ("logging", "loguru", "structlog")
# These call the project's default factories.
_MODELS = ("pydantic", "pydantic_settings", "attr", "dataclasses")
# These list the environment only to look for their own variables, or to pass it on.
_LISTERS = ("dotenv", "urllib", "subprocess", "coflux")

# Observing slows down Python code, so it ends after this many calls and returns.
_MAX_EVENTS = 20_000_000

_HELD_ELSEWHERE = ""  # stands for the path of a file that could not be locked

_ENVIRON = type(os.environ)
_READ_VARIABLE = _ENVIRON.__getitem__.__code__
_SET_VARIABLE = _ENVIRON.__setitem__.__code__
_LIST_VARIABLES = _ENVIRON.__iter__.__code__


class Step(NamedTuple):
    """An import of a module, or an assignment of an environment variable."""

    line: int
    name: str
    is_import: bool = True
    literal: str | None = None  # the variable's value, unless it is computed


class Read(NamedTuple):
    """A read of a value that may differ between processes."""

    importer: str
    functions: tuple[CodeType, ...]  # those of the project through which the importer made it


class Observer:
    """Observes until stop() is called. is_own reports whether a file belongs to the project.

    An importer is the module whose top level is running, or SETUP.
    """

    def __init__(self, is_own: Callable[[str], bool]) -> None:
        self.steps: dict[str, list[Step]] = defaultdict(list)  # by importer
        self.variables: dict[str, set[Read]] = defaultdict(set)  # by name
        self.listings: set[Read] = set()  # of the whole environment
        self._locks: dict[tuple[str, int], set[str]] = {}  # see kept_locks()
        self._locked: set[str] = set()
        self.factories: set[Read] = set()  # the calls of sources as default factories
        self.lines: dict[tuple[str, int], set[Read]] = defaultdict(set)  # the calls of sources
        # The importers that have run the project's code, by its file. Equal code may be in several.
        self.called: dict[tuple[str, CodeType], set[str]] = defaultdict(set)
        self._recent: set[int] = set()  # the IDs of that code, since the importer last changed
        self.is_complete = sys.getprofile() is None  # otherwise a profiler is active
        self.is_seeded = False
        self._is_own = is_own
        self._files: dict[str, bool] = {}
        self._import = builtins.__import__
        self._is_stopped = False
        self._on_event = self._make_profiler()
        builtins.__import__ = self._observe_import
        if self.is_complete:
            sys.setprofile(self._on_event)

    def stop(self) -> None:
        self._is_stopped = True
        if builtins.__import__ == self._observe_import:
            builtins.__import__ = self._import
        if sys.getprofile() is self._on_event:
            sys.setprofile(None)
        else:
            self.is_complete = False

    def _make_profiler(self) -> Callable[[FrameType, str, Any], None]:
        remaining = _MAX_EVENTS
        files = self._files
        names = _value_sources.NAMES

        def on_event(frame: FrameType, event: str, arg: Any) -> None:
            nonlocal remaining
            if event == "c_call":
                if arg.__name__ in names:
                    self._on_builtin(frame, arg)
            elif event == "call":
                code = frame.f_code
                if files.get(code.co_filename, True) and self._owns(frame):
                    self._on_own_call(frame)
                elif code is _READ_VARIABLE or code is _SET_VARIABLE or code is _LIST_VARIABLES:
                    self._on_variable(frame)
                elif code.co_name in names:
                    self._on_function(frame)
                elif code.co_name == "_gcd_import" and not frame.f_locals["level"]:
                    self._add_imports(frame, [frame.f_locals["name"]])
                elif code.co_name == "seed" and frame.f_locals.get("a") is not None:
                    self.is_seeded |= _value_sources.is_global_generator(frame.f_locals.get("self"))
                if (remaining := remaining - 2) < 0:
                    sys.setprofile(None)
            elif event != "return" and arg.__name__ in ("flock", "lockf"):
                self._on_lock(frame, event == "c_exception")

        return on_event

    def _on_lock(self, frame: FrameType, has_failed: bool) -> None:
        locked = {*_platform.locked_files()}
        paths = self._locks.setdefault(_importer(frame), set())
        paths.discard(_HELD_ELSEWHERE)
        paths.update({_HELD_ELSEWHERE} if has_failed else locked - self._locked)
        self._locked = locked

    def kept_locks(self) -> list[tuple[str, int]]:
        """Returns the importers and lines whose file lock outlasts the import."""
        kept = {_HELD_ELSEWHERE, *_platform.locked_files()} if self._locks else set()
        return sorted(line for line, paths in self._locks.items() if paths & kept)

    def _on_own_call(self, frame: FrameType) -> None:
        code = frame.f_code
        if code.co_name == "<module>":
            self._recent.clear()
        if id(code) not in self._recent:
            self._recent.add(id(code))
            self.called[code.co_filename, code].add(_importer(frame)[0])

    def _owns(self, frame: FrameType) -> bool:
        file = frame.f_code.co_filename
        if file not in self._files:
            self._files[file] = self._is_own(file)
        return self._files[file]

    def _observe_import(
        self,
        name: str,
        globals: Any = None,
        locals: Any = None,
        fromlist: Sequence[str] | None = (),
        level: int = 0,
    ) -> ModuleType:
        module = self._import(name, globals, locals, fromlist, level)
        self._recent.clear()
        if not self._is_stopped:
            if level:
                package = str(globals.get("__package__")).rsplit(".", level - 1)[0]
                name = f"{package}.{name}".rstrip(".")
            name = _layout.full_name(name)
            items = getattr(module, "__all__", ()) if fromlist == ("*",) else fromlist or ()
            names = [name, *(f"{name}.{item}" for item in items)]
            self._add_imports(sys._getframe(), [one for one in names if one in sys.modules])
        return module

    def _add_imports(self, frame: FrameType, names: list[str]) -> None:
        importer, line = _importer(frame)
        self.steps[importer] += [Step(line, name) for name in names]

    def _on_variable(self, frame: FrameType) -> None:
        importer, line = _importer(frame)
        name = frame.f_locals.get("key")
        if frame.f_code is _LIST_VARIABLES:
            if not any(_package_of(caller) in _LISTERS for caller in self._library_calls(frame)):
                self.listings.add(self._read(frame))
        elif type(name) is not str:
            pass
        elif frame.f_code is _SET_VARIABLE:
            value = frame.f_locals["value"]
            own = [caller.f_code for caller in _stack(frame) if self._owns(caller)]
            is_literal = type(value) is str and any(value in code.co_consts for code in own)
            self.steps[importer].append(Step(line, name, False, value if is_literal else None))
        elif not any(_is_listing(caller) for caller in self._library_calls(frame)):
            self.variables[name].add(self._read(frame))

    def _read(self, frame: FrameType) -> Read:
        calls = takewhile(lambda caller: caller.f_code.co_name != "<module>", _stack(frame))
        return Read(_importer(frame)[0], tuple(call.f_code for call in calls if self._owns(call)))

    def _library_calls(self, frame: FrameType) -> Iterator[FrameType]:
        """Yields the frames up to the project's innermost one, or the top level of a library."""
        for caller in _stack(frame):
            if self._owns(caller) or caller.f_code.co_name == "<module>":
                return
            yield caller

    def _on_builtin(self, frame: FrameType, builtin: Any) -> None:
        # The current instruction is the call, and its argument is the number of arguments.
        if self._owns(frame) or _is_model(frame):
            count = frame.f_code.co_code[frame.f_lasti + 1] if self._owns(frame) else 0
            if kind := _value_sources.kind_of(builtin, [None] * count):
                self._record(frame, kind)

    def _on_function(self, frame: FrameType) -> None:
        caller = frame.f_back
        if caller is not None and (self._owns(caller) or _is_model(caller)):
            module = str(frame.f_globals.get("__name__"))
            owner = frame.f_locals.get("self")
            if kind := _value_sources.kind_by_name(module, frame.f_code.co_name, owner):
                self._record(caller, kind)

    def _record(self, frame: FrameType, kind: str) -> None:
        """Records a call of a source by the project, or by one of its default factories."""
        if kind == _value_sources.RANDOM and self.is_seeded:
            return
        for caller in _stack(frame):
            if _package_of(caller) in _LOGGING:
                return
            if caller.f_code.co_name == "<module>":
                break
        if self._owns(frame):
            self.lines[frame.f_code.co_filename, frame.f_lineno].add(self._read(frame))
        elif all(map(_is_model, self._library_calls(frame))) and self._owns(caller):
            self.factories.add(self._read(frame))


def _importer(frame: FrameType) -> tuple[str, int]:
    """Returns the innermost importer on the stack, and its line."""
    for caller in _stack(frame):
        code = caller.f_code
        name = caller.f_globals.get("__name__")
        if name == "coflux._runtime._setup" and code.co_name != "<module>":
            return SETUP, 0
        spec = caller.f_globals.get("__spec__")
        is_top_level = code.co_name == "<module>" and code.co_filename != "<string>"
        if is_top_level and getattr(spec, "_initializing", False):
            return str(name), caller.f_lineno
    return "__main__", 0


def _is_listing(frame: FrameType) -> bool:
    """Reports whether a frame reads a variable only because it copies all of them."""
    return frame.f_code.co_name in ("__iter__", "copy", "update") and (
        _package_of(frame) in ("os", "collections", "_collections_abc")
    )


def _is_model(frame: FrameType) -> bool:
    is_generated = frame.f_code.co_filename.startswith("<") and frame.f_code.co_name == "__init__"
    return is_generated or _package_of(frame) in _MODELS


def _package_of(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__")).partition(".")[0]


def _stack(frame: FrameType | None) -> Iterator[FrameType]:
    while frame is not None:
        yield frame
        frame = frame.f_back
