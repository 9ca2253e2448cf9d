"""Decides where a workflow is interrupted. Every attempt must be interrupted at the same wait."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from coflux._base._messages import Key, Outcome
    from coflux._execution._interfaces import Process
    from coflux._execution._parts import Replay

# The prefix of the name of an interruption outside of a wait.
LINES = "lines"

_MOVED = (
    "The workflow was replayed during its clean-up, and did not return to the point at which it had"
    " been interrupted. The clean-up may be incomplete."
)
_INEXACT = (
    "The workflow was interrupted in its own code, and replayed during its clean-up. The replay"
    " stopped when it first reached that line, so its variables may differ. Move that code to a task."
)


def sleep_name(end: float) -> str:
    return f"sleep until {end:.3f}"


def without_attempt(name: str) -> str:
    """Returns a name of a wait that stays the same if a user repairs or reruns the awaited step."""
    is_execution = name.count(":") == 2 and " " not in name
    return name.rpartition(":")[0] if is_execution else name


class Point:
    """The waits at which earlier attempts were interrupted, and the rules for finding them.

    history: a protocol.History, or {} outside of a durable run.
    """

    def __init__(self, replay: Replay, process: Process, history: dict[str, Any]) -> None:
        self._replay = replay
        self._process = process
        self._calls: int = history.get("calls", 0)  # those that precede the interruption
        self._earlier_failures: set[str] = set()
        self.recorded: set[str] = set()  # the names of the waits, without attempts
        self._is_found = False
        self.first_id = math.inf  # of the observations that record them
        for observation in history.get("observations", ()):
            if observation["kind"] == "interrupt":
                if not self.recorded:
                    self.first_id, self._calls = observation["id"], observation.get("value", 0)
                self.recorded.add(without_attempt(observation["key"]))
            elif observation["kind"] == "failure" and not self.recorded:
                self._earlier_failures.add(observation["key"])

    def record(self, names: list[str], is_main: bool) -> None:
        """Records the waits at which the function, or else a thread or task, is interrupted."""
        if (history := self._replay.history) is None:
            return
        self._is_found = self._is_found or any(map(self.is_recorded, names))
        if is_main and self.recorded and not self._is_found:
            history.warn_once(_MOVED)
        elif self._is_found and names[0].startswith(LINES):
            history.warn_once(_INEXACT)
        for name in names:
            if not self.is_recorded(name):
                history.add("interrupt", name, history.call_count)

    def is_recorded(self, name: str) -> bool:
        return without_attempt(name) in self.recorded

    def has_caught_up(self) -> bool:
        """Reports whether this attempt has replayed the calls that precede the interruption."""
        return self._replay.history is None or self._replay.history.call_count >= self._calls

    def hides_outcome(self, key: Key, outcome: Outcome, interrupted_at: int) -> bool:
        """Reports whether the interruption comes before an outcome."""
        arrived_at: int = outcome.get("at", 0)
        if key[0] == "execution" and outcome["status"] == "cancelled":
            return arrived_at >= interrupted_at and self.hides_failure(key[1])
        return not self.recorded and arrived_at > interrupted_at

    def hides_failure(self, name: str) -> bool:
        return name not in self._earlier_failures

    def ends_sleep(self, end: float, interrupted_at: int) -> bool:
        """Reports whether the interruption comes before the end of a sleep, in epoch seconds."""
        if sleep_name(end) in self.recorded or end > self._process.clock.time():
            return True
        return not self.recorded and end * 1000 > interrupted_at and self.has_caught_up()
