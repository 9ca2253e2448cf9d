"""Finds the calls and observations that a checkpoint completes.

This analysis is frozen: it serves released programs, and gets no more shapes (pyexec/DESIGN.md).

A resumed loop skips the iterations that its checkpoint has counted. The calls of those iterations
must not be matched with identical calls in later iterations, but a call made before the loop must
still be matched. Each event is therefore recorded with the current line of every frame, and _loops
determines which lines a write completes.
"""

from __future__ import annotations

import contextvars
from _thread import RLock, get_ident

from coflux._durable._last_iteration import LastIteration
from coflux._durable._stack import Snapshot, frame_location, stack

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from types import CodeType, FrameType
    from typing import Any

    from coflux._channel import Channel
    from coflux._durable._loops import Block

_GENERATOR = 0x220  # inspect.CO_GENERATOR and CO_ASYNC_GENERATOR

# Where each checkpoint was last read. An asyncio task inherits this from its creator, because the
# task's own stack does not include the enclosing loop.
_readers: contextvars.ContextVar[dict[str, Snapshot]] = contextvars.ContextVar("coflux_readers")

# The enclosing loops over streams. Other asyncio tasks are not part of their iterations.
_collecting: contextvars.ContextVar[set[object]] = contextvars.ContextVar("coflux_collecting")


class Event:
    """A call, map or observation, identified by its request id, map number or observation id."""

    __slots__ = ("kind", "number", "site", "caller", "done", "bound", "seen")

    def __init__(self, kind: str, number: int, site: str = "", caller: int = 0) -> None:
        self.kind, self.number, self.site = kind, number, site
        self.caller = caller  # the id of the frame that made the call directly
        self.done = False
        self.bound = False  # whether it is bound to its call site
        self.seen = False  # whether a write in an inner loop has seen it


class Iterations:
    """The events of one execution that no checkpoint has completed yet."""

    def __init__(self, channel: Channel, thread: int) -> None:
        self._channel = channel
        self._lock = RLock()
        self._thread = thread  # the thread that runs the function
        self._events: dict[tuple[int, CodeType], dict[int, list[Event]]] = {}  # by frame and line
        # By code object and checkpoint: the lines that read it, and the callee that did the read.
        self._reads: dict[tuple[CodeType, str], set[tuple[int, CodeType | None]]] = {}
        self._first_reads: dict[str, int] = {}  # the next request at each checkpoint's first read
        self._call_lines: dict[CodeType, set[int]] = {}  # the lines that have made calls
        self._latest_readers: dict[str, Snapshot] = {}  # for threads, which inherit nothing
        # For each write site: whether it marks the start of an iteration.
        self._marks_iteration_start: dict[tuple[CodeType, int], bool] = {}
        # The blocks whose checkpoint is set for this iteration.
        self._tails: dict[FrameType, Block] = {}
        self.loop_checkpoint = ""  # the checkpoint that most recently completed an iteration
        # For each checkpoint that controls a loop: the other checkpoints set in its iterations.
        self._checkpoints_in_loop: dict[str, set[str]] = {}
        self._since_read: list[Event] = []  # calls that a condition on a checkpoint may skip
        self._may_lose_state = False  # a loop has state that a replay might lose
        self._expiring: list[Event] = []  # sleeps that the next completed iteration drops
        self._called = False  # whether a call was made since the last write
        self._skipped = 0, 0  # the range of requests in the latest record of a write
        # Checkpoints that a replay would read after their update, and therefore update twice.
        self._updated_mid_iteration: set[str] = set()
        self._lost_variables: set[str] = set()  # variables that a replay would lose
        # For each checkpoint that a loop adds to: whether a replay would add again.
        self._counters: dict[str, bool] = {}
        self.last_iteration = LastIteration()
        # The events of the current item of each loop over a stream.
        self._collectors: dict[object, list[Event]] = {}

    def call(self, params: dict[str, object]) -> list[dict[str, Any]]:
        """Records the next call or prompt, and returns the records to send before it."""
        frames, number = stack(), self._channel.next_request
        params["site"] = site = " ".join(map(frame_location, frames[:3])) or "?"
        for frame in self._with_readers(frames):
            self._call_lines.setdefault(frame.f_code, set()).add(frame.f_lineno)
        event = Event("call", number, site, id(frames[0]) if frames else 0)
        tail = self._record(event, frames)
        if tail is None:
            self._called = True
            if self._latest_readers and get_ident() == self._thread:
                self._since_read.append(event)
            return []
        if tail:
            params["done"] = self.loop_checkpoint
        # A resumed function may skip it.
        return [{"kind": "checkpoint", "value": number, "request": number + 1}]

    def observed(self, number: int) -> bool:
        """Records an observation, and reports whether its iteration is already complete."""
        return bool(self._record(Event("observation", number), stack()))

    def mapped(self, number: int) -> bool:
        """Records a map, and reports whether its iteration is already complete."""
        return bool(self._record(Event("map", number), stack()))

    def is_iteration_complete(self) -> bool:
        """Reports whether the code is past the write that completed the current iteration."""
        return any(block.certain or not block.loop for _, block in self._current_tails(stack()))

    def is_safe_to_replay(self) -> bool:
        """Reports whether a replay would finish this iteration, with the same values."""
        frames = stack()
        tails = self._current_tails(self._with_readers(frames))
        return (
            not self._updated_mid_iteration
            and not self._may_lose_state
            and all(frame in frames[:1] and frame.f_lineno >= block.final for frame, block in tails)
        )

    def drop_at_next_checkpoint(self, number: int) -> None:
        """Schedules an observation to be dropped when the next iteration completes."""
        self._expiring.append(Event("observation", number))

    def enter(self, owner: object) -> None:
        """Records that the current thread or asyncio task runs the body of a loop over a stream."""
        _collecting.set(
            {owner, *(outer for outer in _collecting.get(()) if outer in self._collectors)}
        )

    def collect(self, owner: object) -> list[Event]:
        """Returns a list that collects the events of a stream loop until stop_collecting."""
        self.enter(owner)
        with self._lock:
            return self._collectors.setdefault(owner, [])

    def stop_collecting(self, owner: object) -> None:
        with self._lock:
            self._collectors.pop(owner, None)

    def read(self, name: str) -> None:
        frames = stack()
        with self._lock:
            self._current_tails(frames)
            self.last_iteration.advance()
            self._first_reads.setdefault(name, self._channel.next_request)
            for frame, callee in zip(frames, [None, *frames]):
                self._reads.setdefault((frame.f_code, name), set()).add(
                    (frame.f_lineno, callee.f_code if callee else None)
                )
            self._latest_readers[name] = snapshot = Snapshot(frames)
        _readers.set({**_readers.get({}), name: snapshot})

    def write(self, name: str, unchanged: Callable[[], bool]) -> list[dict[str, Any]]:
        """Returns the records to commit with a write of a checkpoint."""
        records: list[dict[str, Any]] = []
        with self._lock:
            blocks = self._blocks(name)
            loops = [(frame, block) for frame, block in blocks if block.certain and block.loop]
            if name in self._latest_readers and not self.is_iteration_complete():
                self._updated_mid_iteration.add(name)
            for frame, block in blocks:
                if not block.certain and not block.loop and loops and frame is loops[0][0]:
                    # A function-level guard does not affect the iterations of the function's loop.
                    continue
                records += self._complete_block(
                    frame, block, loops, unchanged
                ) + self._record_state(name, frame, block)
            records += [] if blocks else self._record_counter(name)
            if self._call_lines and (
                exiting_loop := next((loop for loop in loops if loop[1].has_trailing_exit), None)
            ):
                self.last_iteration.completed(*exiting_loop)
                records.insert(0, {"kind": "turn"})
            # Other calls may be skipped too, so they must only be matched at their own call site.
            records += [
                {"kind": "site", "value": call.number, "key": call.site}
                for call in self._since_read
                if not call.done and not call.bound
            ]
            self._since_read = []
            # Only a call that follows a read can depend on the value.
            reads = (
                [self._first_reads[name]]
                if name in self._first_reads
                else self._first_reads.values()
            )
            records += self._skipped_since(reads)
            return [{**record, "checkpoint": name} for record in records]

    def is_in_loop(self, name: str) -> bool:
        """Reports whether the code is in a loop that this or another checkpoint controls."""
        return any(
            block.certain and block.loop
            for checkpoint in {name, *self._latest_readers}
            for _, block in self._blocks(checkpoint)
        )

    def rewind(self, name: str) -> set[str]:
        """Drops a loop's controlling checkpoint and returns the checkpoints set in the loop."""
        self.last_iteration = LastIteration()
        self._tails.clear()
        return self._checkpoints_in_loop.pop(name, {name})

    def has_completed(self, name: str) -> bool:
        return name in self._checkpoints_in_loop and bool(self._call_lines)

    def finish(self, events: list[Event]) -> list[dict[str, Any]]:
        """Returns the records to commit with a write that completes these events."""
        calls = [event.number for event in events if event.kind == "call"]
        return _complete(events) + self._skipped_since(calls)

    def _skipped_since(self, requests: Iterable[int]) -> list[dict[str, Any]]:
        """Returns a record that a replay may skip the calls from the first of these requests on."""
        first, end = self._skipped
        if self._called:
            end = self._channel.next_request
        start = min(requests, default=end)
        # Without a new call, only the write of an outer loop adds to the latest record.
        if not self._called and start >= first:
            return []
        self._called, self._skipped = False, (start, end)
        return [{"kind": "checkpoint", "value": start, "request": end}]

    def _blocks(self, name: str) -> list[tuple[FrameType, Block]]:
        """Returns the blocks around a write that its checkpoint controls, the innermost first."""
        from coflux._durable import _loops

        controlled: list[tuple[FrameType, Block]] = []
        frames, inherited = stack(), False
        for frame, callee in reversed(list(zip(frames, [None, *frames]))):
            reads = self._reads.get((frame.f_code, name), set())
            if reads or inherited or callee is None:
                # A value that the callee reads itself does not flow through its arguments.
                direct_reads = frozenset(
                    line for line, via in reads if callee is None or via is not callee.f_code
                )
                calls = frozenset(self._call_lines.get(frame.f_code, ()))
                blocks, inherited = _loops.blocks(
                    frame.f_code,
                    frame.f_lineno,
                    frozenset(line for line, _ in reads),
                    direct_reads,
                    calls,
                    inherited,
                )
                controlled += [(frame, block) for block in blocks]
        return controlled[::-1]

    def _lines(self, frame: FrameType) -> dict[int, list[Event]]:
        return self._events.get((id(frame), frame.f_code), {})

    def _take(
        self, frame: FrameType, block: Block, indexed: frozenset[int] = frozenset()
    ) -> list[Event]:
        """Removes the events of a block, and returns them without the calls at indexed lines."""
        lines = self._lines(frame)
        inside = [line for line in lines if block.first <= line <= block.last]
        return [
            event
            for line in inside
            for event in lines.pop(line)
            if not event.done and not (line in indexed and event.caller == id(frame))
        ]

    def _complete_block(
        self,
        frame: FrameType,
        block: Block,
        loops: list[tuple[FrameType, Block]],
        unchanged: Callable[[], bool],
    ) -> list[dict[str, Any]]:
        """Completes the events of a block.

        loops are the loops around the write that have Block.certain set, innermost first.
        """
        if not block.certain:
            events = self._take(frame, block)
            self._tails.setdefault(frame, block)
            for event in events:
                event.bound = True
            calls = [
                {"kind": "done", "value": event.number, "key": event.site}
                for event in events
                if event.kind == "call"
            ]
            return calls + _complete(
                [event for event in events if event.kind != "call" and not block.loop]
            )
        if not block.loop or block is loops[0][1]:
            return self._complete_iteration(
                frame, block, block.indexed if len(loops) == 1 else frozenset(), unchanged
            )
        if loops[0][0].f_code.co_flags & _GENERATOR:
            # Each iteration of the generator is also an iteration of this loop.
            generator_events = {
                event for events in self._lines(loops[0][0]).values() for event in events
            }
            return _complete(
                [event for event in self._take(frame, block) if event not in generator_events]
            )
        return _complete_earlier_iterations(self._lines(frame), block, frame.f_lineno)

    def _record_state(self, name: str, frame: FrameType, block: Block) -> list[dict[str, Any]]:
        """Records the checkpoints and variables of a block that is skipped on resume."""
        if not block.certain and block.loop:
            return []
        written = self.last_iteration.written_in(frame, block)
        self._updated_mid_iteration.difference_update(written)
        self._may_lose_state = self._may_lose_state or block.may_lose_state
        if not block.certain:
            return []
        self.loop_checkpoint = name
        self._checkpoints_in_loop.setdefault(name, {name}).update(written)
        # These totals belong to skipped iterations. The key causes a record to be dropped if the
        # code changes.
        calls = [f"total {counter}" for counter in written if self._counters.get(counter)]
        self._counters.update(dict.fromkeys(written, False))
        if block.accumulator and self._call_lines and block.accumulator not in self._lost_variables:
            self._lost_variables.add(block.accumulator)
            calls.append(f"variable {block.accumulator}")
        return [{"kind": "done", "call": call, "key": "-"} for call in calls]

    def _record_counter(self, name: str) -> list[dict[str, Any]]:
        """Returns a record, once, if a replay would add to a checkpoint a second time."""
        from coflux._durable import _loops

        frames = stack()
        if (
            name in self._counters
            or not self._call_lines
            or not frames
            or not _loops.accumulates_in_loop(frames[0].f_code, frames[0].f_lineno)
        ):
            return []
        self._counters[name] = not self.is_in_loop(name) and not self._collectors
        return (
            [{"kind": "done", "call": f"counter {name}", "key": frame_location(frames[0])}]
            if self._counters[name]
            else []
        )

    def _complete_iteration(
        self, frame: FrameType, block: Block, indexed: frozenset[int], unchanged: Callable[[], bool]
    ) -> list[dict[str, Any]]:
        # If a loop begins by storing its position unchanged, it resumes with the same iteration.
        if (site := (frame.f_code, frame.f_lineno)) not in self._marks_iteration_start:
            self._marks_iteration_start[site] = (
                not any(block.first <= line <= block.last for line in self._lines(frame))
                and unchanged()
            )
        if not self._marks_iteration_start[site]:
            self._tails[frame] = block
        events, self._expiring = self._expiring + self._take(frame, block, indexed), []
        return _complete(events)

    def _record(self, event: Event, frames: list[FrameType]) -> bool | None:
        """Records an event, and returns whether its iteration is certainly complete.

        Returns None if no write precedes the event.
        """
        with self._lock:
            all_frames = self._with_readers(frames)
            tails = self._current_tails(all_frames)
            if any(block.certain or event.kind != "call" and not block.loop for _, block in tails):
                return True
            for frame in all_frames:
                self._events.setdefault((id(frame), frame.f_code), {}).setdefault(
                    frame.f_lineno, []
                ).append(event)
            for owner, events in self._collectors.items():
                if owner in _collecting.get(()) or get_ident() != self._thread:
                    events.append(event)
            return False if tails else None

    def _with_readers(self, frames: list[FrameType]) -> list[FrameType]:
        readers = _readers.get({} if get_ident() == self._thread else self._latest_readers)
        return list(
            {*frames, *(frame for snapshot in list(readers.values()) for frame in snapshot.live())}
        )

    def _current_tails(self, frames: list[FrameType]) -> list[tuple[FrameType, Block]]:
        with self._lock:
            for frame in frames:
                if frame in self._tails and frame.f_lineno not in self._tails[frame].tail:
                    del self._tails[frame]  # the next iteration has begun, or the block has ended
            return [(frame, self._tails[frame]) for frame in frames if frame in self._tails]


def _complete_earlier_iterations(
    lines: dict[int, list[Event]], block: Block, current: int
) -> list[dict[str, Any]]:
    """Completes the events of an outer loop, except those that a resumed inner loop reaches."""
    inside = [line for line in lines if block.first <= line <= block.last]
    for line in inside:
        lines[line] = [event for event in lines[line] if not event.done]
    events = [(line, event) for line in inside for event in lines[line]]
    wrapped = any(not event.seen for _, event in events)
    records = _complete(
        [event for line, event in events if line > current or event.seen and wrapped]
    )
    for _, event in events:
        event.seen = True
    return records


def _complete(events: list[Event]) -> list[dict[str, Any]]:
    records: list[dict[str, Any]] = []
    for event in events:
        if event.done:
            continue
        event.done = True
        if event.kind == "map":
            records.append({"kind": "done", "call": f"map {event.number}"})
        else:
            records.append(
                {"kind": "done" if event.kind == "call" else "skip", "value": event.number}
            )
    return records
