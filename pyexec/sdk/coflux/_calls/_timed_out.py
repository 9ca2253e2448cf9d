"""Tracks the calls for which a function has stopped waiting, so that the mesh can warn about them."""

from __future__ import annotations

from coflux._execution import _context

TYPE_CHECKING = False

if TYPE_CHECKING:
    from coflux._execution._parts import Function, Link, Pending, Waits
    from coflux._handles import Execution, Handle

_BATCH_SIZE = 1000  # IDs in one message


def note(handle: Handle[object]) -> None:
    """Records that a wait for a handle has ended without its outcome."""
    if handle._kind == "execution" and _context.active():
        # By identity, because hashing a handle waits for its ID.
        vars(_context.execution().pending).setdefault("timed_out_waits", {})[id(handle)] = handle


def report(pending: Pending, function: Function, waits: Waits, link: Link) -> None:
    """Sends the calls whose outcomes the function has not received by the time it returns."""
    handles: dict[int, Execution[object]] = pending.timed_out_waits or {}
    pending.timed_out_waits = None
    if function.next_arguments is not None:  # the next run may wait for them
        return
    known = (handle._id for handle in handles.values() if handle._id is not None)
    ids = [i for i in dict.fromkeys(known) if waits.cached_outcome(("execution", i)) is None]
    for start in range(0, len(ids), _BATCH_SIZE):
        link.notify("checkpoint_update", {"timed_out": ids[start : start + _BATCH_SIZE]})
