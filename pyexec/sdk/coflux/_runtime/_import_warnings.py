"""Observes discovery's import, and reports reads of secrets, of the clock and of unique values.

All succeed, but give a value that is wrong for the runs: a task's secrets are set only after the
import, and one import serves many runs. Only the throwaway discovery process pays for this.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any, NamedTuple

from coflux import _platform
from coflux._runtime import _import_calls

# The built-in functions that return the current time, by qualified name. Some do so only with the
# given number of arguments.
_CLOCKS: dict[str, int | None] = {
    "datetime.now": None,
    "datetime.utcnow": None,
    "datetime.today": None,
    "date.today": None,
    "time.time": None,
    "time.time_ns": None,
    "time.localtime": 0,
    "time.gmtime": 0,
    "time.ctime": 0,
    "time.asctime": 0,
    "time.strftime": 1,
}
_CLOCK_NAMES = frozenset(name.partition(".")[2] for name in _CLOCKS)

# A library's function counts as a clock if it reads one and has one of these names.
_LIBRARY_CLOCKS = ("now", "utcnow", "today", "yesterday", "tomorrow", "localdate", "localtime")

# The functions whose result is meant for one run, by module. Those of random count unless it is seeded.
_UNIQUE = {
    "uuid": "uuid1 uuid4 uuid6 uuid7",
    "secrets": "token_bytes token_hex token_urlsafe randbits randbelow",
    "tempfile": "mkdtemp mkstemp mktemp",
    "os": "getpid urandom",
    "random": "random randint randrange getrandbits uniform choice choices sample shuffle",
}
_UNIQUE_NAMES = frozenset(" ".join(_UNIQUE.values()).split())

# These call the project's formatters and filters, whose timestamps are not kept.
_LOGGING = ("logging", "loguru", "structlog")

# Observing slows down Python code, so it ends after this many calls and returns.
_MAX_EVENTS = 20_000_000
_MAX_CLOCK_WARNINGS = 10

# A node installs the SDK in its data directory, which by default is inside the project.
_SDK_DIRECTORY = os.path.dirname(os.path.dirname(__file__)) + os.sep

_READ_VARIABLE = type(os.environ).__getitem__.__code__
_LIST_VARIABLES = type(os.environ).__iter__.__code__


class Location(NamedTuple):
    file: str
    line: int

    def __str__(self) -> str:
        return _import_calls.location(self.file, self.line)


class Observer:
    """Observes until stop() is called. is_own reports whether a file belongs to the project."""

    def __init__(self, is_own: Callable[[str], bool]) -> None:
        self._is_own: Callable[[str], bool] = lambda file: (
            is_own(file) and not file.startswith(_SDK_DIRECTORY)
        )
        self._variables: dict[str, Location] = {}  # the first read of each
        self._listings: set[Location | None] = set()  # the lines that copy the whole environment
        self._clocks: dict[Location, tuple[str, str]] = {}  # the function, and the importing module
        self._is_seeded = False
        remaining = _MAX_EVENTS

        def on_event(frame: FrameType, event: str, arg: Any) -> None:
            nonlocal remaining
            if event == "c_call":
                if arg.__name__ in _CLOCK_NAMES:
                    self._on_clock(frame, arg)
                elif arg.__name__ in _UNIQUE_NAMES:
                    self._on_unique(frame, arg.__name__, arg.__module__, arg.__self__)
            elif event == "call":
                code = frame.f_code
                if code is _READ_VARIABLE:
                    self._on_variable(frame)
                elif code is _LIST_VARIABLES:
                    self._listings.add(self._own_line(frame))
                elif code.co_name in _UNIQUE_NAMES and frame.f_back is not None:
                    module, owner = frame.f_globals.get("__name__"), frame.f_locals.get("self")
                    self._on_unique(frame.f_back, code.co_name, module, owner)
                elif code.co_name == "seed" and frame.f_locals.get("a") is not None:
                    self._is_seeded |= _is_global_generator(frame.f_locals.get("self"))
                if (remaining := remaining - 2) < 0:
                    self.stop()

        self._on_event = on_event
        if sys.getprofile() is None:  # otherwise a profiler is active
            sys.setprofile(on_event)

    def stop(self) -> None:
        if sys.getprofile() is self._on_event:
            sys.setprofile(None)

    def for_secrets(self, secrets: tuple[str, ...]) -> list[str]:
        """Returns a warning for each of a target's secrets that the import has read."""
        available = os.environ.get("COFLUX_PROJECT_SECRETS", "").split(",")
        return [
            f"{self._variables[name]} reads {name} during the import, but a task's secrets are set"
            " only after the import. Read it inside the function, or list it in pyproject.toml:"
            f' [tool.coflux] secrets = ["{name}"]'
            for name in secrets
            if name in self._variables and name not in available
        ]

    def for_values(self, module: str | None = None) -> list[str]:
        """Returns a warning for each line that has read the clock or created a unique value.

        module: limits them to the import of that module.
        """
        return [
            f"{location} calls {function}() during the import. One import serves many runs, so they"
            f" {'share the value' if _is_unique(function) else 'get an old time'}. Call it inside the"
            " function"
            for location, (function, importing) in self._clocks.items()
            if module in (None, importing)
        ]

    def _own_line(self, frame: FrameType) -> Location | None:
        """Returns the innermost line of the project on the stack."""
        for caller in _stack(frame):
            if self._is_own(caller.f_code.co_filename):
                return Location(caller.f_code.co_filename, caller.f_lineno)
        return None

    def _on_variable(self, frame: FrameType) -> None:
        name = frame.f_locals.get("key")
        if type(name) is str and name not in self._variables:
            location = self._own_line(frame)
            if location is not None and location not in self._listings:
                self._variables[name] = location

    def _on_unique(self, caller: FrameType, name: str, module: object, owner: object) -> None:
        if _is_global_generator(owner):
            module = "" if self._is_seeded else "random"
        elif module == "random":  # _generators.py deals with other generators
            return
        function = f"{'os' if module == 'posix' else module}.{name}"
        if _is_unique(function) and self._is_own(caller.f_code.co_filename):
            self._record(caller, function)

    def _on_clock(self, frame: FrameType, builtin: Any) -> None:
        owner = getattr(builtin, "__self__", None)
        owners = owner.__mro__ if isinstance(owner, type) else (owner,)
        names = (f"{getattr(one, '__name__', '')}.{builtin.__name__}" for one in owners)
        function = next((name for name in names if name in _CLOCKS), "")
        # The current instruction is the call, and its argument is the number of arguments.
        if not function or _CLOCKS[function] not in (None, frame.f_code.co_code[frame.f_lasti + 1]):
            return
        self._record(frame, function)

    def _record(self, frame: FrameType, function: str) -> None:
        """Records a call at the project's innermost line, unless a library has made it for itself."""
        location, importing = None, ""
        for caller in _stack(frame):
            code, module = caller.f_code, str(caller.f_globals.get("__name__"))
            if module.partition(".")[0] in _LOGGING:
                return
            if location is None and not self._is_own(code.co_filename):
                function = f"{module}.{code.co_name}" if code.co_name in _LIBRARY_CLOCKS else ""
            elif location is None:
                location = Location(code.co_filename, caller.f_lineno)
            if code.co_name == "<module>":
                importing = module
                break
        if function and location is not None and len(self._clocks) < _MAX_CLOCK_WARNINGS:
            self._clocks.setdefault(location, (function, importing))


def for_locks() -> list[str]:
    """Returns a warning for each file that this process has locked exclusively."""
    return [
        f"the import locks {path}. The node keeps that lock between runs, so it blocks the next import"
        ' instead of the next run. Lock the file inside the function, or use concurrency={"name": 1}'
        for path in _platform.locked_files()
    ]


def _is_unique(function: str) -> bool:
    module, _, name = function.rpartition(".")
    return name in _UNIQUE.get(module, "").split()


def _is_global_generator(owner: object) -> bool:
    shared = getattr(getattr(sys.modules.get("random"), "random", None), "__self__", None)
    return owner is not None and owner is shared


def _stack(frame: FrameType | None) -> Iterator[FrameType]:
    while frame is not None:
        yield frame
        frame = frame.f_back
