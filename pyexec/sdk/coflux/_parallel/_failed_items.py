"""Creates a separate step for each failed item of a batch, so that it can be rerun or repaired.

The caller submits the item's call together with the failure. The scheduler creates the step as
failed, without running it. If the caller was retried, rerun or repaired since, the item runs again
(scheduler/calls/items.go).
"""

from __future__ import annotations

from coflux import _checkpoints, _handles
from coflux._calls import _identity
from coflux._execution import _context
from coflux._parallel import _snapshots

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterable
    from typing import Any

    from coflux._base._messages import Outcome
    from coflux._target import Target

# Max number of failed items per map that get a step before a rerun. Steps use memory on every node.
MAX_RECORDED = 100


class FailedItem:
    """An item that has failed in a batch and has no retries left."""

    def __init__(
        self, batch: str, failure: Outcome, handle: _handles.Execution[Any] | None
    ) -> None:
        self._batch, self._failure, self.handle = batch, failure, handle
        self.refusal = ""

    def has_step(self) -> bool:
        """Waits for the scheduler's reply, and reports whether the item has a step."""
        if self.handle is not None:
            try:
                if self.handle.id == self._batch:
                    self.handle = None
            except RuntimeError as exc:
                self.handle = None
                self.refusal = str(exc)
        return self.handle is not None

    def result(self) -> Any:
        """Returns the result of the item's step, or raises the item's exception."""
        if not self.has_step():
            raise _handles._exception(self._failure)
        assert self.handle is not None
        try:
            return self.handle.result()
        finally:
            _context.submitter().waits.evict_outcome(self.handle._key)


class FailedItems:
    """The failed items of one map."""

    def __init__(self, target: Target[..., Any]) -> None:
        self._target = target
        self._count = 0
        self._warned = False

    @property
    def full(self) -> bool:
        """Whether the limit on recorded failures has been reached."""
        return self._count >= MAX_RECORDED

    def submit(self, batch: str, index: int, args: tuple[Any, ...], failure: Outcome) -> FailedItem:
        """Reports a failure, without waiting for the reply."""
        unrecorded = self.full
        self._count += 1
        if unrecorded and _is_first_attempt():  # not a rerun
            return FailedItem(batch, failure, None)
        item = {"batch": batch, "index": index, "failure": failure, "unrecorded": unrecorded}
        try:
            return FailedItem(batch, failure, submit(self._target, args, type="item", item=item))
        except (OSError, TypeError, ValueError):
            # The arguments can no longer be sent, for example because a file was removed.
            return FailedItem(batch, failure, None)

    def settle(self, items: Iterable[FailedItem]) -> None:
        """Waits for the replies, because an unread rejection would fail the caller."""
        for item in items:
            if not item.has_step() and item.refusal and not self._warned:
                self._warned = True
                _context.submitter().logs.log(
                    4,
                    f"Failed items of {self._target.name} cannot be rerun or repaired"
                    f" individually: {item.refusal}",
                    {},
                )


def _is_first_attempt() -> bool:
    return _context.submitter().execution_id.endswith(":1")


def submit(
    target: Target[..., Any], args: tuple[Any, ...], **params: object
) -> _handles.Execution[Any]:
    """Submits a call as Target.submit does, with more parameters for the node."""
    context, source = _context.submitter(), f"{target.name}() was given"
    packed = target.parameters.pack(target.name, _snapshots.restore(args), {})
    arguments = context.values.serialize_call(packed, source, False)
    part = {"index": params["item"]["index"]}  # type: ignore[index]
    if context.replay.durable_run:  # the batch has used canonical keys
        part["hash"] = _identity.hash_values(_context.execution().values, packed, True)
    return target._send(context, arguments, part=part, **params)


def repaired_indexes(target: Target[..., Any]) -> list[int]:
    """Returns the indexes of repaired items that must not run in a batch again.

    A repair writes them if the caller is not durable, and so rebuilds its batches.
    """
    name = f"_repaired:{target.module}/{target.name}"
    is_stored = _context.active() and name in _context.execution().checkpoints.values
    return list(_checkpoints.read(name, ())) if is_stored else []
