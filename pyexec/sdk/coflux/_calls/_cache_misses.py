"""Replaces cached results that no longer fit their classes. See scheduler/calls/cache_misses.go."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from coflux._errors import ClassChanged
from coflux._execution import _context

if TYPE_CHECKING:
    from coflux._base._messages import Outcome
    from coflux._handles import Execution


def replace(handle: Execution[Any], error: ClassChanged) -> Outcome:
    """Runs a call again if its result came from a cache, and returns the new outcome.

    It blocks even in an event loop, so that a replay, which waits only once, has the same order.
    """
    context, execution = _context.execution(), handle.id
    while True:
        try:
            reply = _reject(execution, error, list_similar=True)
        except RuntimeError as refusal:  # a node is too old
            raise _explain(handle, error) from refusal
        if not (execution := reply["replacement"]):
            raise _explain(handle, error) from None
        for similar in reply.get("similar", ()):
            try:
                _load(similar, None)
            except ClassChanged as exc:
                _reject(similar, exc, list_similar=False)
            except ValueError:
                pass  # it is raised when the caller reads that result
            context.waits.evict_outcome(("execution", similar))
        try:
            return _load(execution, _context.suspense_timeout_ms.get())
        except ClassChanged as exc:
            error = exc


def _reject(execution: str, error: ClassChanged, list_similar: bool) -> Any:
    params = {"handle": execution, "reason": error.problem, "list_similar": list_similar}
    return _context.link().request("reject_cached", params)


def _load(execution: str, timeout_ms: int | None) -> Outcome:
    selected = _context.waits().select([("execution", execution)], timeout_ms, True)
    if selected is None:
        raise TimeoutError("the wait ended without an outcome")
    outcome = selected[1]
    if outcome["status"] != "ok":
        return outcome
    return {**outcome, "decoded": _context.values().deserialize(outcome.get("value"))}


def _explain(handle: Execution[Any], error: ClassChanged) -> ClassChanged:
    step = handle.id.rpartition(":")[0]
    return error.about(
        f"the result of {handle.target}", f"call it again with 'coflux runs rerun {step}'"
    )
