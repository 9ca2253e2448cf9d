"""Decides which calls may share a batch, and how large their items are."""

from __future__ import annotations

import sys

from coflux import _context

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from coflux._target import Target

# How many bytes the items of a batch take in memory, about.
MAX_BATCH_BYTES = 1 << 20


# How many handles, assets and streams may be among the items of a batch, or among its results: the mesh keeps each of them in its tables.
MAX_REFERENCES = 256


def unbatchable_reason(target: Target[..., Any]) -> str:
    """Why each call of the target needs a step of its own; "" if one may make several."""
    options = target.options
    reasons = {
        "it is a workflow": target.kind == "workflow",
        "it is a stub": target.stub,
        "it has yield": bool(getattr(getattr(target.fn, "__code__", None), "co_flags", 0) & 0x220),  # CO_GENERATOR, CO_ASYNC_GENERATOR
        "it has the option wait": bool(options.wait),
        "it has a cache": options.cache is not None,
        "it has the option defer": options.defer is not None,
        "it is recurrent": "recurrent" in options.flags,
        "it has a delay": options.delay_ms > 0,
        "it has a memo": bool(options.memo) or options.memo is None and _context.active() and _context.current().memo,
        "it has a rate": any("rate" in bound for _, bound in target.shared),
        "its concurrency depends on an argument": any("{" in name for name, _ in target.shared),
        "it has a limit of processor time": "cpu" in target.limits,
    }
    return next((reason for reason, holds in reasons.items() if holds), "")


def with_one_retry_less(target: Target[..., Any]) -> Target[..., Any]:
    """The target for a call that was made once already."""
    from coflux._options import Retries

    retries = target.options.retries
    if retries is None:
        return target
    pause = target._with(delay=retries.backoff[0])
    if retries.limit is None:
        return pause
    return pause._with(retries=Retries(retries.limit - 1, backoff=retries.backoff, when=retries.when))


def estimate_size(value: Any) -> int:
    """How many bytes a value takes, about. Of a list or dict, the first parts count for all."""
    if is_reference(value):
        return MAX_BATCH_BYTES // MAX_REFERENCES
    size = sys.getsizeof(value)
    if isinstance(value, (list, tuple, dict)) and value:
        parts = list(value.values() if isinstance(value, dict) else value)
        size += sum(map(sys.getsizeof, parts[:8])) * len(parts) // min(8, len(parts))
    return size


def is_reference(value: object) -> bool:
    return type(value).__module__.startswith("coflux.")
