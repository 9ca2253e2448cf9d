"""RetryAfter: the exception with which a function chooses the delay of its next attempt."""

from __future__ import annotations

import math
import re
from datetime import datetime, timedelta, timezone
from typing import TYPE_CHECKING, Any

from coflux._errors import CofluxError, ExecutionError
from coflux._execution import _context
from coflux._options import milliseconds

if TYPE_CHECKING:
    from coflux._options import Duration
    from coflux._target import Target

_MAX_SECONDS = 100 * 365 * 24 * 3600
_MIN_TIMESTAMP = 1_000_000_000
_MAX_HEADER_SECONDS = 32 * 24 * 3600  # a monthly quota


class RetryAfter(CofluxError):
    """Raise it to fail this attempt, and to start the next one after a delay.

    The first 100 of a call use none of its `retries`. Any other counts toward `retries`, without
    which the call fails. `Retries(when=...)` does not apply to it. The attribute seconds is the
    delay, or None.

    If no retry is left, the caller receives the exception, which does not delay the caller's own
    retry. Without a usable delay or a backoff, the delay is 1 to 2 seconds, and doubles up to a
    minute. A duration such as "100d" is not a header, and may exceed 32 days.

    A pause of `"crm:{customer}"` applies only to this customer's limit. `coflux why` shows the
    pause, and `coflux concurrency clear crm` ends it, along with any limit that you have set for
    the name. The call that has raised it still waits for its own delay.

    delay: seconds, a duration such as "2m", a datetime, or the value of a Retry-After header. A naive
        datetime is in local time. With None, as for a missing header, or with a header that is
        unreadable or asks for over 32 days, the usual backoff applies. A number of 10 or 13 digits
        is a Unix time.
    pause: the name of one of the function's rate limits, as written in `rate=`. No call that has
        this limit starts during the delay, on any node.
    """

    def __init__(self, delay: Duration | datetime | None, *, pause: str | None = None) -> None:
        if pause is not None and not isinstance(pause, str):
            raise TypeError(f"RetryAfter: pause must be the name of a rate limit, not {pause!r}")
        text = delay.decode("latin-1") if isinstance(delay, bytes) else delay
        parsed = _parse(text.strip()) if isinstance(text, str) else text
        self.seconds = None if parsed is None else min(max(_seconds(parsed), 0.0), _MAX_SECONDS)
        is_header = isinstance(text, str) and text.strip()[-1:] not in [*"smhdw"]
        if is_header and (self.seconds or 0) > _MAX_HEADER_SECONDS:
            self.seconds = None
        self.pause, self._unreadable = pause, text if self.seconds is None else None
        super().__init__(self.seconds)

    def __str__(self) -> str:
        if self._unreadable:
            return f"retry later: {self._unreadable!r} is not a plausible delay"
        return "retry later" if self.seconds is None else f"retry after {self.seconds:g} s"


def _seconds(delay: object) -> float:
    if isinstance(delay, datetime):
        return round(delay.timestamp() - _context.clock().time(), 3)
    if isinstance(delay, timedelta):
        return delay.total_seconds()
    if isinstance(delay, bool) or not isinstance(delay, (int, float)) or delay != delay:
        raise TypeError(f"RetryAfter needs seconds, a duration or a datetime, not {delay!r}")
    for unit in 1, 1000:  # some servers send a Unix time, in seconds or milliseconds
        if _MIN_TIMESTAMP * unit <= delay < 10 * _MIN_TIMESTAMP * unit:
            return round(delay / unit - _context.clock().time(), 3)
    return float(min(delay, _MAX_SECONDS))


def _parse(text: str) -> float | datetime | None:
    if re.fullmatch(r"-?[0-9]+(\.[0-9]*)?", text):
        return float(text)
    try:
        return milliseconds("delay", text) / 1000
    except (TypeError, ValueError, OverflowError):
        pass
    try:
        date = _parse_date(text)
        date.timestamp()  # fails at the ends of the calendar
    except (ValueError, OverflowError, OSError):
        return None
    return date


def _parse_date(text: str) -> datetime:
    try:
        return datetime.fromisoformat(text.replace("Z", "+00:00"))
    except ValueError:
        from email.utils import parsedate_to_datetime

        date = parsedate_to_datetime(text)
    return date if date.tzinfo else date.replace(tzinfo=timezone.utc)  # HTTP dates are in UTC


def read(exc: BaseException, target: Target[..., Any]) -> dict[str, object] | None:
    """Returns the core.RetryAfter for an exception, or None if it is not one.

    One that has come from another call was meant for that call.
    """
    request = find(exc)
    if request is None:
        return None
    names = [name for name, bound in target.shared if "rate" in bound]
    if request.pause is not None and request.pause not in names and _context.active():
        _context.execution().logs.warn_once(
            f"RetryAfter has paused nothing, because {target.name} has no rate limit named"
            f" {request.pause!r}. "
            + (f"Use {' or '.join(map(repr, names))}" if names else "Declare it with rate=")
        )
    delay = None if request.seconds is None else math.ceil(request.seconds * 1000)
    pause = request.pause if request.pause in names else ""
    fields: dict[str, object] = {"delay_ms": delay, "pause": pause}
    return {**fields, "free": True} if target.has_free_retries else fields


def find(exc: BaseException) -> RetryAfter | None:
    """Returns the exception itself, or the longest request in the group of a TaskGroup."""
    if isinstance(exc, ExecutionError):
        return None
    if isinstance(exc, RetryAfter):
        return exc
    parts = getattr(exc, "exceptions", ()) if type(exc).__name__.endswith("ExceptionGroup") else ()
    requests = [request for part in parts if (request := find(part)) is not None]
    if not requests or len(requests) < len(parts):
        return None
    return max(requests, key=lambda request: request.seconds or 0)
