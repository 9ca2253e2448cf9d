"""Runs one poll of a @trigger function.

The function runs as it would outside of a run. Each event is then sent to the node as a call of the
workflow, and the new state as a checkpoint. The node commits them atomically, and only if the poll
succeeds.
"""

from __future__ import annotations

import copy
import hashlib
import json
import time
from collections.abc import Iterable, Iterator, KeysView, Sequence, Set, ValuesView
from itertools import islice

from coflux import _target, _triggers
from coflux._execution import _context
from coflux._local import _invoke
from coflux._skipped import Skipped
from coflux._values import _codec

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

    from coflux._runtime._executing._execution import Context

# The max number of events that one poll may return.
MAX_EVENTS = 100_000

# The max number of submissions that are awaiting a reply.
MAX_IN_FLIGHT = 100

# The checkpoint with the status of Trigger.poll. The scheduler reads it, and stores a user's choice.
EXISTING = "existing"


def run(context: Context, target: _target.Target[..., Any]) -> None:
    source = target.on
    if not isinstance(source, _triggers.Trigger):
        raise ValueError(f"{target.name} has no @trigger function in this node's code")
    name = "state" if source.has_state else "seen"
    previous = (
        _codec.deserialize(context.checkpoints.values[name])
        if name in context.checkpoints.values
        else {}
    )
    state = copy.deepcopy(previous)
    stored_status = context.checkpoints.values.get(EXISTING)
    previous_status = 0 if stored_status is None else _codec.deserialize(stored_status)
    _context.leave()
    try:
        events, status = _context.with_hooks(_call_trigger, source, state, previous_status)
    finally:
        _context.enter(context)
    if not source.has_state:
        digests = {_digest(source, event): event for event in events}
        events, state = (
            [event for digest, event in digests.items() if digest not in previous],
            _update_seen(previous, digests, source.remember),
        )
    for number, argument in enumerate(_batches(events, source.settings["batch"]), 1):
        value = context.values.serialize(argument, f"{source.__name__}() returned")
        context.calls.submit(
            {
                "module": target.module,
                "target": target.name,
                "type": "workflow",
                "arguments": [value],
            }
        )
        if number % MAX_IN_FLIGHT == 0:
            context.pending.settle()
    if repr(status) != repr(previous_status):  # 1 is not True
        context.link.notify(
            "checkpoint_update", {"set": {EXISTING: context.values.serialize(status, EXISTING)}}
        )
    if _differs(state, previous):
        context.link.notify(
            "checkpoint_update",
            {
                "set": {
                    name: context.values.serialize(
                        state, f"{source.__name__}() stored in its state"
                    )
                }
            },
        )
    elif events:
        context.logs.log(
            4,
            f"{source.__name__}() did not change its state, so its next poll may find the same"
            " events again",
            {},
        )


def _update_seen(previous: dict[str, int], present: Iterable[str], remember: int) -> dict[str, int]:
    """Returns the digests of known events, each with 0 or the time at which it disappeared."""
    now = time.time_ns() // 10**6
    missing_since = {
        digest: since or now
        for digest, since in previous.items()
        if now - (since or now) < remember
    }
    latest = sorted(missing_since, key=missing_since.__getitem__)[-MAX_EVENTS:] if remember else []
    return dict(
        sorted(
            {
                **{digest: missing_since[digest] for digest in latest},
                **dict.fromkeys(present, 0),
            }.items()
        )
    )


def _call_trigger(
    source: _triggers.Trigger, state: dict[str, Any], status: int | bool
) -> tuple[list[Any], int | bool]:
    result, status = source.poll(state, status)
    return _as_events(source, result), status


def _as_events(source: _triggers.Trigger, result: Any) -> list[Any]:
    if hasattr(result, "cr_await") or hasattr(result, "ag_frame"):
        result = _invoke.run_coroutine(_await_result(result))
    if result is None:
        return []
    if not isinstance(result, (Sequence, Set, Iterator, KeysView, ValuesView)) or isinstance(
        result, (str, bytes, bytearray)
    ):
        raise TypeError(
            f"{source.__name__}() must return a list of events, not {type(result).__name__}: use"
            " [event] for a single event"
        )
    events = list(islice(result, MAX_EVENTS + 1))
    if len(events) > MAX_EVENTS:
        raise ValueError(
            f"{source.__name__}() returned more than {MAX_EVENTS:,} events: return fewer,"
            " and store a cursor in its state"
        )
    return events


async def _await_result(result: Any) -> Any:
    return await result if hasattr(result, "cr_await") else [event async for event in result]


def _batches(events: list[Any], batch: int) -> Iterable[Any]:
    if not batch or not events:
        return events
    size = len(events) if batch == _triggers.ALL else batch
    # Each skipped event gets its own failed run.
    skipped = [event for event in events if isinstance(event, Skipped)]
    events = [event for event in events if not isinstance(event, Skipped)]
    return [*(events[start : start + size] for start in range(0, len(events), size)), *skipped]


def _differs(state: object, previous: object) -> bool:
    try:
        return bool(state != previous)
    except Exception:  # arrays have no truth value
        return True


def _digest(source: _triggers.Trigger, event: object) -> str:
    """Returns a digest that, unlike a pickle, is the same for equal events in every process."""

    def to_json(value: Any) -> Any:
        if type(value).__module__.split(".")[0] in (
            "datetime",
            "decimal",
            "uuid",
            "pathlib",
        ) or isinstance(value, bytes):
            return str(value) if not isinstance(value, bytes) else value.hex()
        if isinstance(value, Set):
            return sorted(_digest(source, item) for item in value)
        if hasattr(value, "__dataclass_fields__") or hasattr(value, "model_dump"):
            return {
                name: getattr(value, name)
                for name in getattr(value, "__dataclass_fields__", None) or type(value).model_fields
            }
        raise TypeError(
            f"events of type {type(value).__name__} cannot be compared with events from the"
            " previous poll"
        )

    try:
        text = json.dumps(event, sort_keys=True, default=to_json)
    except TypeError as exc:
        raise TypeError(
            f"{source.__name__}(): {exc}. Return plain values, or add a state parameter to the"
            " function"
        ) from None
    return hashlib.sha256(text.encode()).hexdigest()[:24]
