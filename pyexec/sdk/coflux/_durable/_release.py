"""Releases the process of a durable workflow in a long wait (release-waiting).

A wait is interrupted from time to time to request the node's policy, which depends on its memory.
Short waits therefore cost nothing, and the process is inspected only right before it would exit.
"""

from __future__ import annotations

import sys
import time

from coflux._durable._open_blocks import find_open_block
from coflux._durable._process_state import ProcessState
from coflux._execution import _context

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

    from coflux._base._interfaces import TargetLike
    from coflux._base._messages import Key, Outcome
    from coflux._durable._history import History
    from coflux._execution._interfaces import Parts

# The maximum number of seconds between two checks of a wait.
_MAX_INTERVAL = 60.0
# A wait whose deadline is closer than this many seconds keeps its process.
_MIN_REMAINING = 5.0
# People are slow, so a wait for them is known to be long after this fraction of the usual time.
_QUESTION_FACTOR = 0.1
# Unless memory is short, a wait must last this many times the CPU time that a replay would repeat.
_CPU_FACTOR = 10
# A wait must last this many seconds for each call that earlier releases may have replayed.
_SECONDS_PER_REPLAYED_CALL = 0.01
# How many handles a suspended execution can wait for (scheduler/executions/suspend.go).
_MAX_HANDLES = 1000
# Finding the earliest result takes a request per handle, so large selects do it only once.
_SMALL_SELECT = 32
_INFO = 2
_NOTICE = (
    "The workflow releases its process (release-waiting), and will be replayed from its start."
)

_NEVER = float("inf")


class Releaser:
    """Decides when one execution releases its process."""

    first_check = 0.25  # seconds into a wait

    def __init__(self, context: Parts, history: History, target: TargetLike) -> None:
        self._context, self._history, self._target = context, history, target
        self.process = ProcessState(context.job, context.process, context.values)
        self._cpu_at_start = time.process_time() - context.process.import_seconds()
        self._logged: set[str] = set()
        self._has_selected = False

    def select(
        self,
        keys: list[Key],
        timeout_ms: int | None,
        suspend: bool,
        cancel_remaining: bool,
        interruptible: bool,
    ) -> Any:
        """Sends a select and returns its reply, unless the process is released first."""
        context, began = self._context, time.monotonic()
        end = _NEVER if timeout_ms is None else began + timeout_ms / 1000
        interval = self.first_check if self._survives_replay(keys, timeout_ms) else _NEVER
        while time.monotonic() + interval < end - _MIN_REMAINING:
            slice_ms = int(interval * 1000) + 1
            number = context.waits.start_select(
                keys, slice_ms, False, cancel_remaining, interruptible, repeats=timeout_ms is None
            )
            if (reply := context.link.finish(number)) is not None:
                return reply
            now = time.monotonic()
            interval = _NEVER if _blocks_tasks() else self.check(keys, now - began, end - now)
            if timeout_ms is not None:
                timeout_ms = max(int((end - time.monotonic()) * 1000) + 1, 0)
        number = context.waits.start_select(
            keys, timeout_ms, suspend, cancel_remaining, interruptible
        )
        return context.link.finish(number)

    def earliest(self, keys: list[Key], selected: tuple[int, Outcome]) -> tuple[int, Outcome]:
        """Corrects a new select after a release: a process would have seen who came first."""
        is_first, self._has_selected = not self._has_selected, True
        if not is_first and len(keys) > _SMALL_SELECT:
            return selected
        if not 0 < self._context.job.released_at <= selected[1].get("at", 0):
            return selected
        start = selected[0] + 1
        while keys[start:] and (other := self._context.waits.plain_select(keys[start:], 0, False)):
            start += other[0] + 1
            if self.has_missed(at := other[1].get("at", 0)) and at < selected[1].get("at", 0):
                selected = start - 1, other[1]
        return selected

    def has_missed(self, at: float) -> bool:
        """Reports whether the workflow had no process at a log time, right before this attempt."""
        return 0 < self._context.job.released_at <= at <= self._context.job.resumed_at

    def _survives_replay(self, keys: list[Key], timeout_ms: int | None) -> bool:
        if keys[0][0] == "lock":  # the scheduler decides how to wait for a State
            return False
        if timeout_ms is None:
            return True
        deadlines = self._history.deadlines if timeout_ms > _MIN_REMAINING * 1000 else None
        return deadlines is not None and deadlines.is_polling(keys[0])

    def check(self, keys: list[Key], waited: float, remaining: float) -> float:
        """Releases the process if it is time, or returns the seconds until the next check.

        waited: the seconds for which the workflow has done nothing but wait for the keys.
        remaining: the seconds until its first deadline, which must be recorded.
        """
        context = self._context
        if remaining < _MIN_REMAINING or context.function.is_interrupted() or context.link.finished:
            return _MAX_INTERVAL
        policy = context.link.request("release_policy", {})
        after: float = policy["after"]
        if all(kind == "input" for kind, _ in keys):
            after *= _QUESTION_FACTOR
        after = max(
            after,
            (time.process_time() - self._cpu_at_start) * (_CPU_FACTOR if after else 1),
            self._replayed_calls() * _SECONDS_PER_REPLAYED_CALL,
        )
        if waited < after:
            return max(min(after - waited, waited, _MAX_INTERVAL), self.first_check)
        obstacle = policy["obstacle"] or self._obstacle(keys) or self._suspend(keys, remaining)
        if obstacle not in self._logged:
            self._logged.add(obstacle)
            context.logs.log(_INFO, f"The workflow keeps its process, because {obstacle}.", {})
        return _MAX_INTERVAL

    def _replayed_calls(self) -> int:
        """Returns an upper bound on the calls and waits that releases have caused to be replayed."""
        releases = self._context.job.releases
        return releases * (self._history.call_count + releases)

    def _obstacle(self, keys: list[Key]) -> str:
        """Returns why the workflow must keep its process, or ""."""
        context = self._context
        if context.streams.has_opened or context.channel.on_notification is not None:
            return "it has used a stream"
        if context.checkpoints.read:
            return "it has read a checkpoint"
        if self._target.needs.keys() - {"cpu", "memory"}:
            return "it holds resources (needs=)"
        if any("rate" in limit for _, limit in self._target.shared):
            return "each replay would count toward its rate limit"
        if context.function.has_returned and self._target.shared:
            return "its tasks may need its concurrency limits"
        if len(keys) > _MAX_HANDLES:
            return f"it waits for more than {_MAX_HANDLES} handles at once"
        if self._replayed_calls() + self._history.call_count > context.replay.max_replayed_calls:
            return "it has too many calls to replay: use continue_as_new()"
        return self.process.obstacle()

    def _suspend(self, keys: list[Key], remaining: float) -> str:
        """Exits the process, or returns why the mesh has refused."""
        release: dict[str, object] = {
            "handles": [{"type": kind, "id": name} for kind, name in keys],
            "wake_after": 0 if remaining == _NEVER else int(min(remaining, 1e10) * 1000) + 1,
        }
        if not self._context.job.releases and _NOTICE not in self._logged:
            self._logged.add(_NOTICE)
            self._context.logs.log(_INFO, _NOTICE, {})
        if not self._target.cleanup_ms:
            release["open_block"] = find_open_block()
        try:
            self._context.waits.suspend(None, None, replays=True, release=release)
        except RuntimeError as exc:
            return f"the mesh has refused to release it ({exc})"


def _blocks_tasks() -> bool:
    """Reports whether the caller blocks an event loop that has other tasks."""
    return _context.in_event_loop() and len(sys.modules["asyncio"].all_tasks()) > 1
