"""Traces a fork server's import, to report which line and library made a module unforkable.

After each top-level line of the user's modules, the process's resources are sampled, and new ones
are attributed to that line. The trace also shows how random number generators were seeded.
"""

from __future__ import annotations

import os
import sys

from coflux._code import _snapshot

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import CodeType, FrameType
    from typing import Any

# How a random.Random was seeded: by the operating system, with a literal, or in another way.
ENTROPY, LITERAL, UNKNOWN = range(3)


class ImportTrace:
    """Traces until stop() is called. sample returns a key for each resource that exists."""

    def __init__(self, sample: Callable[[], set[object]]) -> None:
        self.seeds: dict[int, tuple[int, str]] = {}  # how and where, by id of the random.Random
        self.entropy: dict[int, str] = {}  # where numpy got each seed from the operating system
        self._sample = sample
        self._locations: dict[object, str] = dict.fromkeys(sample(), "")
        self._visited: set[tuple[str, int]] = set()
        self._line = ""
        self._library = ""  # the first library that the current line called
        if sys.gettrace() is None:  # otherwise a debugger or a coverage tool is active
            sys.settrace(self._on_call)

    def stop(self) -> None:
        if sys.gettrace() == self._on_call:
            sys.settrace(None)
        self._attribute()

    def location_of(self, resource: object) -> str:
        """Returns where a resource was created, or ""."""
        return self._locations.get(resource, "")

    def _current_location(self) -> str:
        if self._line and self._library:
            return f"{self._line}, in the library {self._library}"
        return self._line

    def _attribute(self) -> None:
        try:
            self._locations = {
                key: self._locations.get(key, self._current_location()) for key in self._sample()
            }
        except OSError:  # out of descriptors, which must not fail the user's line
            pass

    def _on_call(self, frame: FrameType, event: str, arg: Any) -> Any:
        code = frame.f_code
        if not self._library and "-packages/" in code.co_filename:
            if code.co_name not in ("find_spec", "<genexpr>"):  # import hooks of other packages
                self._library = str(frame.f_globals.get("__name__", "")).partition(".")[0]
        if code.co_name not in ("<module>", "seed", "setstate", "getrandbits"):
            return None
        module = frame.f_globals.get("__name__", "")
        if code.co_name == "<module>":
            return self._on_line if _snapshot.file(module) == code.co_filename else None
        if module != "random":
            return None
        if code.co_name == "getrandbits":
            return self._on_entropy
        variables = frame.f_locals
        source = UNKNOWN if code.co_name == "setstate" else _classify(variables.get("a"), frame)
        self.seeds[id(variables.get("self"))] = (source, self._current_location())
        return None

    def _on_line(self, frame: FrameType, event: str, arg: Any) -> Any:
        line = (frame.f_code.co_filename, frame.f_lineno)
        if event == "return" or line not in self._visited:  # loops are sampled only once
            self._visited.add(line)
            self._attribute()
            self._line, self._library = f"{line[0]}, line {line[1]}", ""
            caller = frame.f_back if event == "return" else None
            while caller is not None and caller.f_trace != self._on_line:
                caller = caller.f_back
            if caller is not None:  # the importing line continues
                self._line = f"{caller.f_code.co_filename}, line {caller.f_lineno}"
        return self._on_line

    def _on_entropy(self, frame: FrameType, event: str, arg: Any) -> Any:
        if event == "return" and isinstance(arg, int):
            self.entropy[arg] = self._current_location()
        return self._on_entropy


def _literals(code: CodeType) -> list[object]:
    literals: list[object] = [*code.co_consts]
    if sys.version_info >= (3, 14):  # small integers are arguments of an instruction
        from _opcode_metadata import opmap  # type: ignore[import-not-found,unused-ignore]

        instructions = zip(code.co_code[::2], code.co_code[1::2])
        literals += [value for opcode, value in instructions if opcode == opmap["LOAD_SMALL_INT"]]
    return literals


def _classify(seed: object, frame: FrameType) -> int:
    if seed is None:
        return ENTROPY
    caller = frame.f_back
    while caller is not None and type(seed) in (int, str, bytes, float):
        if os.path.basename(caller.f_code.co_filename) != "random.py" and any(
            type(value) is type(seed) and value == seed for value in _literals(caller.f_code)
        ):
            return LITERAL
        if caller.f_code.co_name == "<module>":
            break
        caller = caller.f_back
    return UNKNOWN
