"""Records each finished item of a batch in a strict run, so that the next attempt skips it.

The records are checkpoints, of which a step may have only 200. So every 32nd item is stored together
with the 31 before it, every 1,024th with the 1,023 before it, and the names of the smaller records
are then used again. See "Progress of batches" in scheduler/core/DESIGN.md.
"""

from __future__ import annotations

TYPE_CHECKING = False

if TYPE_CHECKING:
    from coflux._base._messages import Outcome, Value
    from coflux._runtime._executing._execution import Context

# Holds the position at which the latest attempt began, and how often that item has been lost. The
# names of the records start with it.
CHECKPOINT = "_items"
MAX_LOSSES = 3  # as for a step
_FAN_IN = 32


class Progress:
    """The recorded items of a batch. It shares results and failures with the batch's runner."""

    def __init__(
        self, context: Context, results: list[object], failures: dict[int, Outcome]
    ) -> None:
        self._context, self._results, self._failures = context, results, failures

    def restore(self) -> tuple[float, int]:
        """Adds the recorded items. Returns the seconds that they took, and their size."""
        context = self._context
        records = [
            context.values.deserialize(value)
            for name, value in context.checkpoints.values.items()
            if name.startswith(f"{CHECKPOINT}/")
        ]
        records.sort(key=lambda record: len(record["results"]))
        longest = {record["first"]: record for record in records}
        seconds, size = 0.0, 0
        while (record := longest.get(len(self._results))) is not None:
            self._results += record["results"]
            self._failures.update(record["failures"])
            seconds, size = record["seconds"], record["size"]
        if context.job.item_progress == "start":  # a rerun repeats the failed items
            self._failures.update(dict.fromkeys(self._failures, {"status": "alone"}))
        return seconds, size

    def begin(self) -> int:
        """Records that the next item starts. Returns how often it has been lost in a row."""
        context, losses = self._context, 0
        if context.job.item_progress == "lost" and CHECKPOINT in context.checkpoints.values:
            position, earlier = context.values.deserialize(context.checkpoints.values[CHECKPOINT])
            losses = 1 + (earlier if position == len(self._results) else 0)
        self._commit(CHECKPOINT, context.values.serialize([len(self._results), losses]))
        return losses

    def record(self, seconds: float, size: int) -> bool:
        """Commits the last result. Returns False if it cannot be serialized."""
        done, length = len(self._results), 1
        while done % (length * _FAN_IN) == 0:
            length *= _FAN_IN
        first = done - length
        record = {
            "first": first,
            "results": self._results[first:],
            "failures": {i: self._failures[i] for i in range(first, done) if i in self._failures},
            "seconds": seconds,
            "size": size,
        }
        try:
            value = self._context.values.serialize(record)
        except Exception:
            return False
        self._commit(f"{CHECKPOINT}/{length}/{done // length % _FAN_IN}", value)
        return True

    def _commit(self, name: str, value: Value) -> None:
        self._context.link.notify("checkpoint_update", {"set": {name: value}})
        self._context.link.request("flush", {})
