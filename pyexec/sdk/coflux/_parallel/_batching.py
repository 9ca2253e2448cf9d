"""Decides which calls may share a batch, and how large their items are."""

from __future__ import annotations

import sys

from coflux._execution import _context

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from coflux._target import Target

# The approximate max memory of a batch's items.
MAX_BATCH_BYTES = 1 << 20


# The max number of handles, assets and streams in a batch's items or results. The mesh stores a row
# for each.
MAX_REFERENCES = 256


def unbatchable_reason(target: Target[..., Any]) -> str:
    """Returns why the target's calls cannot be batched, or "" if they can."""
    options = target.options
    reasons = {
        "it is a workflow": target.kind == "workflow",
        "it is a stub": target.stub,
        "it has the share_process option": bool(target.shared_calls),
        "it has the once option": bool(target.once),
        # CO_GENERATOR, CO_ASYNC_GENERATOR.
        "it is a generator": bool(
            getattr(getattr(target.fn, "__code__", None), "co_flags", 0) & 0x220
        ),
        "it has the wait option": bool(options.wait),
        "it has a cache": options.cache is not None,
        "it has the defer option": options.defer is not None,
        "it is recurrent": "recurrent" in options.flags,
        "it has a delay": options.delay_ms > 0,
        "it is memoized": (
            bool(options.memo)
            or options.memo is None
            and _context.active()
            and _context.submitter().calls.memo
        ),
        "it has a rate limit": any("rate" in spec for _, spec in target.shared),
        "its concurrency depends on an argument": any("{" in name for name, _ in target.shared),
        "it has a CPU time limit": "cpu" in target.limits,
    }
    return next((reason for reason, applies in reasons.items() if applies), "")


def with_one_fewer_retry(target: Target[..., Any]) -> Target[..., Any]:
    """Returns the target for a call that has used up its first attempt."""
    from coflux._options import Retries, milliseconds

    retries = target.options.retries
    if retries is None:
        return target
    backoff = retries.backoff
    if retries.exponential:  # continue with the range of the second delay
        min_ms, max_ms = (milliseconds("backoff", bound) for bound in backoff)
        backoff = (max(min_ms, min(2 * min_ms, max_ms // 2)) / 1000, backoff[1])
    limit = None if retries.limit is None else retries.limit - 1
    return target._with(
        delay=retries.backoff[0],
        retries=Retries(limit, backoff=backoff, exponential=retries.exponential, when=retries.when),
    )


def estimate_size(value: Any) -> int:
    """Estimates the size of a value in bytes.

    Collections are extrapolated from their first items.
    """
    if is_reference(value):
        return MAX_BATCH_BYTES // MAX_REFERENCES
    size = sys.getsizeof(value)
    if isinstance(value, (list, tuple, dict)) and value:
        parts = list(value.values() if isinstance(value, dict) else value)
        size += sum(map(sys.getsizeof, parts[:8])) * len(parts) // min(8, len(parts))
    return size


def is_reference(value: object) -> bool:
    return str(type(value).__module__).startswith("coflux.")
