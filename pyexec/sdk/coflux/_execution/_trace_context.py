"""Reads the caller's W3C trace context, without importing OpenTelemetry.

A context is a traceparent, optionally followed by a space and a tracestate, or "" for none.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from coflux._execution import _context

_override: ContextVar[str | None] = ContextVar("coflux_trace", default=None)


def current() -> str:
    """Returns the context of the current span, or else that of the current execution."""
    if (override := _override.get()) is not None:
        return override
    get_span = getattr(sys.modules.get("opentelemetry.trace"), "get_current_span", None)
    if get_span is not None and (trace := of_span(get_span())):
        return trace
    if (execution := _context.entered()) is None:
        return ""
    span = execution.telemetry.span
    return execution.job.trace if span is None else span.trace


def of_span(span: Any) -> str:
    ids = span.get_span_context()
    if not ids.is_valid:
        return ""
    parent = f"00-{ids.trace_id:032x}-{ids.span_id:016x}-{ids.trace_flags:02x}"
    return f"{parent} {ids.trace_state.to_header()}" if ids.trace_state else parent


@contextmanager
def using(trace: str) -> Iterator[None]:
    """Makes current() return a context that was read earlier."""
    token = _override.set(trace)
    try:
        yield
    finally:
        _override.reset(token)


def headers(trace: str) -> dict[str, str]:
    return dict(zip(("traceparent", "tracestate"), trace.split(maxsplit=1)))
