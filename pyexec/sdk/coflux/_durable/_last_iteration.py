"""Rolls back the last iteration of a checkpointed loop whose exit test is at the end.

This analysis is frozen: it serves released programs, and gets no more shapes (pyexec/DESIGN.md).

A resumed `while True: ...; position.set(...); if last: break` would run one extra iteration. So
once such a loop has ended, its checkpoints are stored as they were an iteration earlier. A replay
repeats that iteration, matches its calls, and exits the loop in the same way.
"""

from __future__ import annotations

from coflux._durable._stack import Snapshot

TYPE_CHECKING = False

if TYPE_CHECKING:
    from types import FrameType

    from coflux._durable._loops import Block


class LastIteration:
    """The writes of the current iteration, and the loop that they may have ended."""

    def __init__(self) -> None:
        self._written: dict[str, dict[int, int]] = {}  # by checkpoint: the line of each frame
        # The loop's frame, the line of the write, and the loop's block.
        self._loop: tuple[Snapshot, int, Block] | None = None
        self.rolled_back: list[str] = []

    def write(self, name: str, frames: list[FrameType]) -> bool:
        """Records a write, and reports whether the node must keep the previous value."""
        self.advance(writing=True)
        lines = {id(frame): frame.f_lineno for frame in frames}
        repeated, self._written[name] = self._written.get(name) == lines, lines
        return not repeated

    def written_in(self, frame: FrameType, block: Block) -> list[str]:
        return [
            name
            for name, lines in self._written.items()
            if block.first <= lines.get(id(frame), -1) <= block.last
        ]

    def completed(self, frame: FrameType, block: Block) -> None:
        """Records that the loop may end with the iteration that a write has just completed."""
        self._loop = Snapshot([frame]), frame.f_lineno, block

    def advance(self, writing: bool = False) -> None:
        """Discards the iteration's state if the next one has begun."""
        if self._loop is not None:
            snapshot, line, block = self._loop
            if any(block.first <= frame.f_lineno < line + writing for frame in snapshot.live()):
                self._loop = None
                self._written.clear()

    def roll_back(self) -> list[str]:
        """Returns the checkpoints to restore, once, if the loop has ended."""
        self.advance()
        if self._loop is None:
            return []
        snapshot, _, block = self._loop
        if any(block.first <= frame.f_lineno <= block.last for frame in snapshot.live()):
            return []
        self._loop, self.rolled_back = None, self.written_in(snapshot.frames[0], block)
        self._written.clear()
        return self.rolled_back
