"""The OpenTelemetry span of an attempt. It is imported only if the project has imported the SDK.

Tracing never changes an outcome: its errors are warnings, and spans are exported after the result.
"""

from __future__ import annotations

import _signal  # type: ignore[import-not-found]
import atexit
import copy
import functools
import hashlib
import os
import sys
import time
import weakref
from _thread import LockType, allocate_lock, start_new_thread
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, quote_plus

from opentelemetry import context as otel_context
from opentelemetry import trace
from opentelemetry.sdk import trace as sdk
from opentelemetry.sdk.trace.id_generator import IdGenerator
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from coflux._base import _platform
from coflux._execution import _context, _trace_context
from coflux._runtime._monitoring._otel_internals import ReplayFilter

if TYPE_CHECKING:
    from coflux._base._messages import Error
    from coflux._execution._interfaces import Parts
    from coflux._target import Target

EXPORT, EXPORT_DIVERGED = 57, 58  # the signals that precede SIGTERM; see pyexec/spans.go
EXPORT_TIMEOUT = 2.0  # seconds

# The modules and functions that return the global providers.
_OTHER_PROVIDERS = {
    "metrics": ("opentelemetry.metrics", "get_meter_provider"),
    "logs": ("opentelemetry._logs", "get_logger_provider"),
}

# The outcome for each final message of an execution.
_OUTCOMES = {
    "execution_result": "completed",
    "execution_error": "failed",
    "continue_as_new": "continued",
    "end_attempt": "stopped",
    "item_timeout": "interrupted",
}
# The status of the outcomes that are errors without an exception.
_ERRORS = {
    "interrupted": "cancelled or timed out",
    "diverged": "NondeterminismError: see the run for the difference",
}


def start(context: Parts, target: Target[..., Any]) -> None:
    """Makes the attempt's span the current one, if the project has set a tracer provider."""
    with _warning_on_error():
        provider = trace.get_tracer_provider()
        if isinstance(provider, sdk.TracerProvider):
            _prepare_process(provider)
            context.telemetry.span = AttemptSpan(provider, context, target)


@functools.cache
def _prepare_process(provider: sdk.TracerProvider) -> None:
    provider.add_span_processor(_Observer())
    atexit.register(_export, provider)  # it runs before the provider's own handler


class AttemptSpan:
    """The span of an attempt, and those that its function has started."""

    def __init__(
        self, provider: sdk.TracerProvider, context: Parts, target: Target[..., Any]
    ) -> None:
        self._provider, self._context, self._target = provider, context, target
        self._lock = allocate_lock()
        self._inner: weakref.WeakValueDictionary[int, sdk.Span] = weakref.WeakValueDictionary()
        self._replayed: ReplayFilter | None = None
        self._parent = TraceContextTextMapPropagator().extract(
            _trace_context.headers(context.job.trace)
        )
        attempt = int(context.execution_id.rpartition(":")[2])
        if lost := context.job.lost_attempt:
            span = self._start(attempt - 1, lost["started_at"] * 10**6)
            span.set_attributes({"coflux.outcome": "lost", "error.type": "lost"})
            span.set_status(trace.StatusCode.ERROR, lost["reason"])
            span.end(lost["ended_at"] * 10**6)
        self._span = self._start(attempt, None)
        if node := os.environ.get("COFLUX_NODE"):
            self._span.set_attribute("coflux.node", node)
        self.trace = _trace_context.of_span(self._span) or context.job.trace
        otel_context.attach(trace.set_span_in_context(self._span, self._parent))
        if context.process.owns_process:
            for number in (EXPORT, EXPORT_DIVERGED):
                _platform.handle_signal(number, self._export_on_signal)
        context.link.notify("span_started", {})

    def _start(self, attempt: int, start_time: int | None) -> trace.Span:
        job = self._context.job
        run, step, _ = job.execution_id.split(":")
        attributes: dict[str, str | int] = {
            "coflux.run_id": run,
            "coflux.step": int(step),
            "coflux.attempt": attempt,
            "coflux.type": self._target.kind,
            "coflux.url": job.url,
            "coflux.items": job.items,
        }
        recurrence = job.key if "recurrent" in self._target.options.flags else ""
        tracer: Any = copy.copy(self._provider.get_tracer("coflux"))
        tracer.id_generator = _DerivedIds(run + recurrence, f"{run}:{step}:{attempt}")
        span: trace.Span = tracer.start_span(
            f"{job.module}/{job.target}",
            self._parent,
            trace.SpanKind.CONSUMER,
            {name: value for name, value in attributes.items() if value},
            start_time=start_time,
        )
        return span

    def parent_of_call(self) -> str:
        """Returns the trace context for a call that the function makes now."""
        return _trace_context.current()

    def add_inner(self, span: sdk.Span) -> None:
        """Notes a span that the function has started."""
        self._inner[id(span)] = span
        history = self._context.replay.history
        if history is not None and self._context.function.is_workflow and history.is_replaying():
            self._replayed = self._replayed or ReplayFilter(history.is_replaying)
            self._replayed.add(span)

    def record_error(self, error: Error, item: int | None = None) -> None:
        """Marks the span as failed. item is the index of a batch's failed item."""
        if not self._span.is_recording():
            return
        kind, message = error["type"].removeprefix("builtins."), self._mask(error["message"])
        attributes: dict[str, str | int] = {
            "exception.type": kind,
            "exception.message": message,
            "exception.stacktrace": self._mask(error["traceback"]),
        }
        if item is not None:
            attributes["coflux.item"] = item
        self._span.add_event("exception", attributes)
        self._span.set_attribute("error.type", kind)
        self._span.set_status(trace.StatusCode.ERROR, f"{kind}: {message}")

    def _mask(self, text: str) -> str:
        """Removes this process's secrets. Spans do not pass through the node, which masks logs."""
        names = os.environ.get("COFLUX_PROJECT_SECRETS", "").split(",")
        values = [*(self._context.job.secrets or {}).values(), *map(os.environ.get, names)]
        forms = {
            form
            for value in filter(None, values)
            for form in (
                value.strip(),
                repr(value)[1:-1],
                quote(os.fsencode(value)),
                quote_plus(os.fsencode(value)),
            )
        }
        for form in sorted(filter(None, forms), key=len, reverse=True):
            text = text.replace(form, "***")
        return text.encode(errors="backslashreplace").decode()

    def end(self, method: str, params: dict[str, Any]) -> None:
        """Ends the span with the execution's final message."""
        with _warning_on_error():
            if "error" in params:
                self.record_error(params["error"])
            if self._context.streams.open_count and self._context.process.owns_process:
                atexit.register(self._end, _OUTCOMES[method])  # its generators are still running
            else:
                self._end(_OUTCOMES[method])

    def stop(self, outcome: str) -> None:
        """Ends the spans of an attempt that has no result, unless they have ended."""
        with self._lock, _warning_on_error():
            for reference in self._inner.valuerefs():  # otherwise their calls would have no parent
                if (span := reference()) is not None and span.is_recording():
                    span.end()
            self._end(outcome)

    def _end(self, outcome: str) -> None:
        if self._replayed is not None:
            self._replayed.close()
        if self._span.is_recording():
            if outcome in _ERRORS:
                self._span.set_attribute("error.type", outcome)
                self._span.set_status(trace.StatusCode.ERROR, _ERRORS[outcome])
            self._span.set_attribute("coflux.outcome", outcome)
            self._span.end()

    def export_before_exit(self, outcome: str = "stopped") -> None:
        """Ends and exports the spans of a process that will not run its exit handlers."""
        if self._context.channel.refuse is not None:
            outcome = "interrupted"
        if self._context.channel.pid == os.getpid():
            _export(self._provider, lambda: self.stop(outcome))

    def _export_on_signal(self, number: int, frame: object) -> None:
        self.export_before_exit("diverged" if number == EXPORT_DIVERGED else "stopped")
        self._context.link.notify("spans_exported", {})
        while _signal.getsignal(_signal.SIGTERM) == _signal.SIG_DFL:
            time.sleep(1)  # the function must not continue until SIGTERM ends it


class _Observer(sdk.SpanProcessor):
    def on_start(self, span: sdk.Span, parent_context: object = None) -> None:
        context = _context.entered()
        if context is not None and context.telemetry.span is not None:
            context.telemetry.span.add_inner(span)

    def force_flush(self, timeout_millis: int = 0) -> bool:
        return True


class _DerivedIds(IdGenerator):
    """IDs that every process can compute, and that draw nothing from the user's random module."""

    def __init__(self, run: str, execution: str) -> None:
        self._run, self._execution = run, execution

    def generate_trace_id(self) -> int:
        return int(hashlib.sha256(self._run.encode()).hexdigest()[:32], 16)

    def generate_span_id(self) -> int:
        return int(hashlib.sha256(self._execution.encode()).hexdigest()[:16], 16)


def _export(provider: sdk.TracerProvider, end_spans: Callable[[], None] = lambda: None) -> None:
    """Flushes spans, metrics and logs within one deadline, or gives up with a warning.

    It uses threads, because force_flush() ignores its timeout, and because the caller may be a
    signal handler that has interrupted the SDK.
    """
    deadline = time.monotonic() + EXPORT_TIMEOUT
    flushes: list[tuple[str, Any, LockType]] = [
        ("spans", provider, _start_flush("spans", end_spans, provider.force_flush))
    ]
    for kind, (module, getter) in _OTHER_PROVIDERS.items():
        with _warning_on_error(kind):
            other: Any = getattr(sys.modules.get(module), getter, lambda: None)()
            if hasattr(other, "force_flush") and hasattr(other, "shutdown"):
                flushes.append((kind, other, _start_flush(kind, other.force_flush)))
    for kind, flushed, done in flushes:
        if not done.acquire(timeout=max(deadline - time.monotonic(), 0)):
            atexit.unregister(flushed.shutdown)  # it would wait for the same export
            _warn(
                f"OpenTelemetry {kind} were dropped, because their export took over"
                f" {EXPORT_TIMEOUT:g} s. Check that this node can reach the exporter's endpoint"
            )


def _start_flush(kind: str, *steps: Callable[[], object]) -> LockType:
    """Calls the steps in a new thread, and returns a lock that is released after them."""
    done = allocate_lock()
    done.acquire()

    def flush() -> None:
        with _warning_on_error(kind):
            for step in steps:
                step()
        done.release()

    try:
        start_new_thread(flush, ())
    except RuntimeError:  # out of threads, or the interpreter is shutting down
        flush()
    return done


@contextmanager
def _warning_on_error(kind: str = "spans") -> Iterator[None]:
    try:
        yield
    except Exception as exc:
        _warn(f"OpenTelemetry has failed, so {kind} are missing: {exc!r}")


def _warn(text: str) -> None:
    if (context := _context.entered()) is not None:
        context.logs.log(4, "{warning}", {"warning": text})
    else:
        print(text, file=sys.stderr)
