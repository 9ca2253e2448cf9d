"""Finds the calls and observations that a checkpoint completes.

A resumed loop skips the turns that its checkpoint has counted. Their calls must then not answer
equal calls of later turns, while a call ahead of the loop must still be found. So each event is
noted with the line that every frame was at, and _loops says which lines a write completes.
"""

from __future__ import annotations

import contextvars
from _thread import RLock, get_ident

from coflux._stack import stack

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import CodeType, FrameType
    from typing import Any

    from coflux._channel import Channel
    from coflux._loops import Block

# The frames that last read each checkpoint. An asyncio task inherits them from its creator, because
# its own stack does not show the loop that it belongs to.
_readers: contextvars.ContextVar[dict[str, list[FrameType]]] = contextvars.ContextVar("coflux_readers")


class Event:
    """A call by the number of its request, a map by its own number, or an observation by its id."""

    __slots__ = ("kind", "number", "site", "done")

    def __init__(self, kind: str, number: int, site: str = "") -> None:
        self.kind, self.number, self.site, self.done = kind, number, site, False


class Turns:
    """The events of one execution that no checkpoint has completed yet."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel
        self._lock = RLock()
        self._thread = get_ident()
        self._events: dict[int, dict[int, list[Event]]] = {}  # by frame and line
        self._reads: dict[tuple[CodeType, str], set[int]] = {}  # lines, by code and checkpoint
        self._latest_readers: dict[str, list[FrameType]] = {}  # for threads, which inherit nothing
        self._restarts: dict[tuple[CodeType, int], bool] = {}  # by write: it marks the start of a turn
        self._tails: dict[int, tuple[int, int]] = {}  # by frame: the lines left of a completed turn
        self._expiring: list[Event] = []
        self._called = False  # since the last write
        self._collectors: dict[object, list[Event]] = {}  # by loop over a stream, which knows its turns

    def request(self, method: str, params: dict[str, object]) -> int:
        """Sends a call or a prompt, and notes where it was made."""
        frames = stack()
        params["site"] = site = " ".join(f"{frame.f_code.co_name}:{frame.f_lineno}" for frame in frames[:3]) or "?"
        event = Event("call", 0, site)
        if self._note(event, frames):
            params["done"] = True
        self._called = True
        event.number = self._channel.request(method, params)
        return event.number

    def observed(self, number: int) -> bool:
        """Notes an observation, and reports whether its turn is already complete."""
        return self._note(Event("observation", number), stack())

    def mapped(self, number: int) -> bool:
        """Notes a map, and reports whether its turn is already complete."""
        return self._note(Event("map", number), stack())

    def ends_turn(self) -> bool:
        """Reports whether the code is behind the write that completed the current turn."""
        return self._in_tail(stack())

    def until_next_checkpoint(self, number: int) -> None:
        """Drops an observation with the next turn that is completed."""
        self._expiring.append(Event("observation", number))

    def collect(self, owner: object) -> list[Event]:
        """Returns a list that gets all events until stop_collecting."""
        with self._lock:
            return self._collectors.setdefault(owner, [])

    def stop_collecting(self, owner: object) -> None:
        with self._lock:
            self._collectors.pop(owner, None)

    def read(self, name: str) -> None:
        frames = stack()
        with self._lock:
            self._in_tail(frames)
            for frame in frames:
                self._reads.setdefault((frame.f_code, name), set()).add(frame.f_lineno)
            self._latest_readers[name] = frames
        _readers.set({**_readers.get({}), name: frames})

    def write(self, name: str, unchanged: Callable[[], bool]) -> list[dict[str, Any]]:
        """Returns the records to commit with a write of a checkpoint."""
        from coflux import _loops

        records: list[dict[str, Any]] = []
        inherited = False
        with self._lock:
            for frame in reversed(stack()):
                reads = self._reads.get((frame.f_code, name), set())
                if reads or inherited:
                    blocks, inherited = _loops.blocks(frame.f_code, frame.f_lineno, frozenset(reads), inherited)
                    for block in blocks:
                        records += self._complete(frame, block, unchanged)
            return records + self.finish([])

    def finish(self, events: list[Event]) -> list[dict[str, Any]]:
        """Returns the records to commit with a write that completes these events."""
        records = [_done(event) for event in events if not event.done]
        if self._called:
            self._called = False
            records.append({"kind": "checkpoint", "request": self._channel.next_request})
        return records

    def _complete(self, frame: FrameType, block: Block, unchanged: Callable[[], bool]) -> list[dict[str, Any]]:
        lines = self._events.get(id(frame), {})
        inside = [line for line in lines if block.first <= line <= block.last]
        if not block.certain:
            calls = [event for line in inside for event in lines[line] if event.kind == "call" and not event.done]
            for line in inside:
                del lines[line]
            return [{"kind": "done", "value": call.number, "key": call.site} for call in calls]
        # A loop that first stores where it is, unchanged at first, resumes with the same turn.
        if (site := (frame.f_code, frame.f_lineno)) not in self._restarts:
            self._restarts[site] = not inside and unchanged()
        if not self._restarts[site]:
            self._tails[id(frame)] = (frame.f_lineno + 1, block.last)
        events, self._expiring = self._expiring + [event for line in inside for event in lines.pop(line)], []
        return [_done(event) for event in events if not event.done]

    def _note(self, event: Event, frames: list[FrameType]) -> bool:
        readers = _readers.get({} if get_ident() == self._thread else self._latest_readers)
        with self._lock:
            everywhere = {*frames, *(frame for each in readers.values() for frame in each)}
            if self._in_tail(list(everywhere)):
                return True
            for frame in everywhere:
                self._events.setdefault(id(frame), {}).setdefault(frame.f_lineno, []).append(event)
            for events in self._collectors.values():
                events.append(event)
        return False

    def _in_tail(self, frames: list[FrameType]) -> bool:
        inside = False
        for frame in frames:
            if (tail := self._tails.get(id(frame))) is None:
                continue
            if tail[0] <= frame.f_lineno <= tail[1]:
                inside = True
            else:  # the next turn has begun, or the loop has ended
                del self._tails[id(frame)]
        return inside


def _done(event: Event) -> dict[str, Any]:
    event.done = True
    if event.kind == "map":
        return {"kind": "done", "call": f"map {event.number}"}
    return {"kind": "done" if event.kind == "call" else "skip", "value": event.number}
