"""Replays a workflow once more when it returns, so that 'coflux dev' reveals nondeterminism.

The run is strict, so the node compares the calls. The pytest fixture has its own check.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from coflux._calls import _identity
from coflux._errors import NondeterminismError

if TYPE_CHECKING:
    from coflux._base._messages import Value
    from coflux._durable._history import History
    from coflux._runtime._executing._execution import Context

_INFO = 2
_KEY = "result "  # of the observation, followed by the digest of the result


def check(context: Context, history: History, name: str, value: object, result: Value) -> None:
    """Ends the attempt so that it is replayed, or compares its result with that of the last one."""
    is_interrupted = (
        context.function.cleanup is not None and context.function.cleanup.interruption is not None
    )
    if is_interrupted or context.streams.has_opened or context.checkpoints.read:
        return
    has_handles = any(reference[0] != "fragment" for reference in result.get("references") or ())
    key = _KEY + ("" if has_handles else _identity.hash_values(context.values, [value], True))
    earlier = [other for other in history.recorded_keys("now") if other.startswith(_KEY)]
    if not earlier:
        history.add("now", key, context.process.clock.time_ns() // 1000)
        history.flush()
        context.logs.log(
            _INFO, "'coflux dev' replays the workflow, to check that it is deterministic.", {}
        )
        context.waits.suspend(None, None, replays=True)
    if key not in earlier and not history.follows_change:
        raise NondeterminismError(
            f"{name} is not deterministic: on replay, it returned another result. Get the time from"
            " coflux.now(), and get random numbers and external data from tasks."
        )
