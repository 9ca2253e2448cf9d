"""Tracks a caller's stale objects: those that a task has changed, but only in its own copy."""

from __future__ import annotations

import os
import sys

from coflux._base._package import is_user_code
from coflux._runtime._isolation import _arguments
from coflux._runtime._isolation._variables import is_project_class

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from types import FrameType

    from coflux._runtime._isolation._arguments import Change, Part, Path


class Call:
    """A call or a batch, with samples of the arguments of its first items as they were sent."""

    def __init__(
        self, task: str, names: Sequence[str], items: Sequence[Sequence[object]], map_id: object
    ) -> None:
        self.task = task
        self.names = names
        self.map_id = map_id
        self.location = location()
        self.samples = [*map(_arguments.sample, items)]


class Stale:
    """An object of the caller, and the change that it lacks."""

    def __init__(self, call: Call, call_parts: dict[Path, Part], change: Change) -> None:
        self.part = call_parts[tuple(change["path"])]
        self.change = change
        self.map_id = call.map_id
        self._task = call.task
        self._argument = call.names[int(change["path"][0])]
        self._location = call.location
        attribute = _changed_attribute(call_parts, change)
        self._detail = f" at {attribute}" if attribute else ""

    def explain(self, caller: str, use: str) -> str:
        return (
            f"{self._task} has changed its argument '{self._argument}'{self._detail}{self._location}, but"
            f" arguments are copies, and {caller} then {use}. Return the new value from"
            f" {self._task}, and use that. If the caller should not see the change, let"
            f" {self._task} change a copy"
        )


def _changed_attribute(parts: dict[Path, Part], change: Change) -> str:
    """Returns the innermost attribute on the way to a change. The keys of a dict may be private data."""
    path = (*change["path"], *change["labels"][:1])
    for end in range(len(path) - 1, 0, -1):
        if is_project_class(type(parts[path[:end]].value)):
            return path[end]
    return ""


class StaleObjects:
    def __init__(self) -> None:
        self._by_id: dict[int, Stale] = {}

    def add(self, call: Call, report: list[list[Change]]) -> None:
        for parts, changes in zip(call.samples, report):
            for change in changes:
                if part := parts.get(tuple(change["path"])):
                    self._by_id[id(part.value)] = Stale(call, parts, change)

    def get(self, value: object) -> Stale | None:
        """Returns the entry of an object, unless the caller has since changed it too."""
        stale = self._by_id.get(id(value))
        return stale if stale is not None and stale.part.is_current() else None

    def within(self, values: Sequence[object]) -> Iterator[Stale]:
        for _, value, _ in _arguments.walk(values) if self._by_id else ():
            if stale := self.get(value):
                yield stale


def user_frame() -> FrameType | None:
    """Returns the innermost frame of the project's code, other than a comprehension's."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None:
        code = frame.f_code
        if is_user_code(code.co_filename) and not code.co_name.endswith("comp>"):
            break
        frame = frame.f_back
    return frame


def location(line: int = 0) -> str:
    """Returns the project's current line, or another line of its file, for a message."""
    if (frame := user_frame()) is None:
        return ""
    return f" ({os.path.basename(frame.f_code.co_filename)}, line {line or frame.f_lineno})"
