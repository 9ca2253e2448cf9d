"""Every use of the OpenTelemetry SDK's private attributes. PATCHES.md has the fallbacks."""

from __future__ import annotations

import functools
import gc
import sys
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Any

_STOP_TIMEOUT = 5.0  # seconds
_MAX_HELD_SPANS = 2048  # the size of the SDK's own queue


def pause_exporters() -> list[Callable[[], None]]:
    """Stops the SDK's export threads in a fork server. Returns functions that resume them in a fork.

    The SDK restarts its threads after a fork. But one that kept running in the server could hold a
    lock during the fork, or open a connection that all executors would share. Whatever is left
    running here makes the module unforkable, as any other thread does.
    """
    resumers: list[Callable[[], None]] = []
    for thread in threading.enumerate():
        with suppress(AttributeError):
            loop = getattr(thread, "_target")
            owner = loop.__self__
            if loop.__module__.startswith("opentelemetry.sdk.") and owner._at_fork_reinit:
                _stop(owner, thread)
                setattr(owner, loop.__name__, _noop)  # for the thread of the SDK's fork handler
                resumers.append(functools.partial(_resume, owner, loop.__name__))
    return _close_grpc_channels() + resumers


def _stop(owner: Any, thread: threading.Thread) -> None:
    """Ends an export thread. It exports nothing, because a fork server's import is not a run."""
    if hasattr(owner, "_worker_awaken"):  # spans and logs
        owner._queue.clear()
        owner._shutdown = True
        owner._worker_awaken.set()
        thread.join(_STOP_TIMEOUT)
        owner._shutdown = False
    elif hasattr(owner, "condition"):  # spans, before version 1.34
        owner.queue.clear()
        with owner.condition:
            owner.done = True
            owner.condition.notify_all()
        thread.join(_STOP_TIMEOUT)
        owner.done = False
    else:  # metrics
        stopping, owner.collect = owner._shutdown_event, _noop
        stopping.set()
        thread.join(_STOP_TIMEOUT)
        stopping.clear()
        del owner.collect


def _resume(owner: Any, loop_name: str) -> None:
    for value in vars(owner).values():
        if isinstance(value, threading.Thread):
            value.join()
    delattr(owner, loop_name)
    owner._at_fork_reinit()


def _close_grpc_channels() -> list[Callable[[], None]]:
    """Closes the channels of OTLP exporters, and returns functions that open new ones."""
    module = sys.modules.get("opentelemetry.exporter.otlp.proto.grpc.exporter")
    base: Any = getattr(module, "OTLPExporterMixin", None)
    if not hasattr(base, "_initialize_channel_and_stub"):
        return []
    exporters = [obj for obj in gc.get_objects() if base in type(obj).__mro__]
    for exporter in exporters:
        with suppress(AttributeError):
            exporter._channel.close()
            exporter._channel = exporter._client = None
    gc.collect()
    return [exporter._initialize_channel_and_stub for exporter in exporters]


def _noop(*args: object, **kwargs: object) -> None:
    pass


class ReplayFilter:
    """Drops the spans that end during a replay, because an earlier attempt has exported them.

    They are held until the attempt ends. If it has not caught up by then, it has taken another path,
    and they are exported.
    """

    def __init__(self, is_replaying: Callable[[], bool]) -> None:
        self._is_replaying = is_replaying
        self._held: deque[object] = deque(maxlen=_MAX_HELD_SPANS)
        self._processor: Any = None

    def add(self, span: Any) -> None:
        """Takes the place of a span's processor."""
        with suppress(AttributeError):
            self._processor, span._span_processor = span._span_processor, self

    def on_end(self, span: object) -> None:
        if self._is_replaying():
            self._held.append(span)
        else:
            self._processor.on_end(span)

    def close(self) -> None:
        while self._held and self._is_replaying():
            self._processor.on_end(self._held.popleft())

    def __getattr__(self, name: str) -> Any:
        return getattr(self._processor, name)
