"""The parts of an execution, as the layers below the runtime see them. Only type checkers import this.

A part has a protocol here if its class needs a higher layer, or if code outside of a run has a
version of its own. The other parts are the classes of this package.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextvars import ContextVar
from types import FrameType
from typing import Any, NoReturn, Protocol

from coflux._base._job import Job
from coflux._base._messages import Error, Key, Log, Outcome, Value
from coflux._channel import Channel
from coflux._durable._event_order import Wait
from coflux._execution._parts import (
    Batch,
    Ending,
    Function,
    Inline,
    Keys,
    Link,
    Maps,
    Pending,
    Replay,
    Streams,
    Telemetry,
    Waits,
)
from coflux._serialization._engine_paths import EnginePaths


class Parts(Protocol):
    """An execution. Code that needs only a few of its parts takes those instead."""

    job: Job
    execution_id: str
    function: Function
    replay: Replay
    inline: Inline
    streams: Streams
    telemetry: Telemetry

    @property
    def channel(self) -> Channel: ...
    @property
    def link(self) -> Link: ...
    @property
    def ending(self) -> Ending: ...
    @property
    def keys(self) -> Keys: ...
    @property
    def waits(self) -> Waits: ...
    @property
    def pending(self) -> Pending: ...
    @property
    def batch(self) -> Batch: ...
    @property
    def maps(self) -> Maps: ...
    @property
    def process(self) -> Process: ...
    @property
    def values(self) -> Values: ...
    @property
    def logs(self) -> Logs: ...
    @property
    def checkpoints(self) -> Checkpoints: ...
    @property
    def calls(self) -> Calls: ...
    @property
    def isolation(self) -> Isolation | None: ...
    @property
    def inputs(self) -> CacheInputs | None: ...

    def start_span(self, target: Any) -> None: ...


class Submitter(Protocol):
    """The parts that Target.submit() and maps use. A connected program has them too."""

    execution_id: str
    replay: Replay

    @property
    def batch(self) -> Batch: ...
    @property
    def maps(self) -> Maps: ...
    @property
    def calls(self) -> Sender: ...
    @property
    def values(self) -> ArgumentSerializer: ...
    @property
    def waits(self) -> MapWaits: ...
    @property
    def process(self) -> MapProcess: ...
    @property
    def logs(self) -> Logger: ...
    @property
    def isolation(self) -> Isolation | None: ...


# Requests and waits.


class Requester(Protocol):
    """What a Link does that also works outside of a run."""

    def notify(self, method: str, params: Mapping[str, object]) -> None: ...

    def request(self, method: str, params: Mapping[str, object]) -> Any: ...

    def start(self, method: str, params: Mapping[str, object]) -> int:
        """Sends a request. finish() returns its reply or raises its error."""

    def finish(self, number: int) -> Any: ...


class Waiter(Protocol):
    """What Waits does that also works outside of a run."""

    def select(
        self, keys: list[Key], timeout_ms: int | None, suspend: bool, cancel_remaining: bool = False
    ) -> tuple[int, Outcome] | None:
        """Returns the index and outcome of the first handle that finishes, or None on timeout."""

    async def outcome(
        self, key: Key, timeout_ms: int | None, wait: Wait | None = None
    ) -> Outcome | None: ...

    def cancel(self, keys: list[Key]) -> None: ...

    def suspend(self, execute_after: int | None, delay: int | None) -> NoReturn: ...


class MapWaits(Protocol):
    """How a map waits for its calls."""

    def select(self, keys: list[Key], timeout_ms: int, suspend: bool) -> object:
        """Returns None if no handle finishes in time."""

    def cached_outcome(self, key: Key) -> Outcome | None: ...

    def evict_outcome(self, key: Key) -> None: ...


# The process.


class Clock(Protocol):
    """The time module, or the clock of a test."""

    def time(self) -> float: ...
    def time_ns(self) -> int: ...
    def monotonic(self) -> float: ...


class MapProcess(Protocol):
    """What a map needs from its process."""

    def start_thread(self, function: Callable[..., object], *args: object) -> None: ...
    def import_seconds(self) -> float: ...


class Process(MapProcess, Protocol):
    """The process in which the function runs, which other executions may share."""

    clock: Clock
    owns_process: bool
    main_thread: int

    @property
    def project_copy(self) -> ProjectCopy | None: ...

    def exit(self) -> NoReturn: ...
    def throw(self, exc: BaseException) -> None: ...
    def thread_count(self) -> int: ...
    def is_only_thread(self) -> bool: ...


class ProjectCopy(Protocol):
    """The copy of the project's files in a working directory."""

    def is_original(self, path: str) -> bool: ...
    def is_unchanged(self) -> bool: ...


# Values, logs and checkpoints.


class Serializer(Protocol):
    """Converts values to and from the wire format, also outside of a run."""

    def serialize(
        self,
        value: object,
        source: str = "",
        keyed: bool = False,
        display_only: bool = False,
        canonical: bool = False,
    ) -> Value: ...

    def deserialize(self, value: Value | None) -> Any: ...


class ArgumentSerializer(Protocol):
    """Converts arguments to the form in which an execution or a connected program sends them."""

    def serialize(self, value: object) -> Any: ...

    def serialize_call(
        self, arguments: Sequence[object], source: str, canonical: bool
    ) -> list[Any]: ...


class Values(Serializer, ArgumentSerializer, Protocol):
    """An execution's values, and the files in which they are sent and received."""

    @property
    def directory(self) -> str: ...
    @property
    def paths(self) -> EnginePaths: ...

    def describe_error(self, exc: BaseException) -> Error: ...
    def download_directory(self) -> str | None: ...


class Logger(Protocol):
    """Logs a message, also outside of a run."""

    def log(self, level: int, template: str | None, values: dict[str, object]) -> None: ...


class Logs(Logger, Protocol):
    """An execution's log."""

    def message(self, level: int, template: str | None, values: dict[str, object]) -> Log: ...
    def send_logs(self, messages: list[Log]) -> None: ...
    def warn_once(self, text: str) -> None: ...


class Checkpoints(Protocol):
    """The values of an execution's checkpoints, and the names of those that it has read."""

    values: dict[str, Any]
    read: set[str]

    def position(self) -> str: ...
    def resend(self, names: set[str]) -> None: ...


# Calls. Target and the handles are in higher layers, so their type is Any.


class Sender(Protocol):
    """How an execution or a connected program sends its calls."""

    @property
    def memo(self) -> bool: ...

    @property
    def send(self) -> Callable[[Any, dict[str, Any]], Any] | None:
        """Submits a call with its code. If it is None, the execution submits the call by name."""

    @property
    def serialize_for_stub(self) -> Callable[[Sequence[object], str, bool], list[Any]] | None: ...

    def map_items(
        self, target: Any, items: Iterator[tuple[Any, ...]]
    ) -> Iterator[tuple[Any, ...]]: ...


class Calls(Sender, Protocol):
    """An execution's calls."""

    send: Callable[[Any, dict[str, Any]], Any] | None
    serialize_for_stub: Callable[..., list[Value]] | None

    def submit(self, params: dict[str, object]) -> Submission: ...
    def serve(self, target: Any) -> None: ...
    def open_group(self, name: str | None) -> int: ...


class Submission(Protocol):
    """A call whose reply may not have arrived yet."""

    def execution_id(self) -> str: ...
    async def wait_for_reply(self, wait: Wait | None = None) -> None: ...


class AsyncCalls(Protocol):
    """The coroutines of an execution's async calls, until they start."""

    aborts: int

    def add(self, name: str, caller: FrameType) -> Any: ...
    def start(self, call: Any) -> None: ...
    def close(self) -> object: ...
    def check(self) -> None: ...


class Futures(Protocol):
    """The calls that an execution has made through an Executor."""

    def settle(self) -> None: ...
    def abandon(self) -> None: ...


class InlineStep(Protocol):
    """One run of an inline task's function."""

    name: str
    number: int
    thread: int
    current: Any  # managed by _current
    is_running: bool
    is_cleanup: bool

    def execution_id(self) -> str: ...
    def idempotency_key(self) -> str: ...
    def refusal(self, action: str) -> RuntimeError: ...
    def cancel(self) -> None: ...
    def interrupt(self, frame: FrameType | None) -> BaseException | None: ...


# Optional features.


class Claim(Protocol):
    """The permission of a function with once= to run."""

    generation: int
    traffic: Any  # managed by _effects

    def describe_error(
        self, context: Parts, exc: BaseException, describe: Callable[..., Error]
    ) -> Error: ...


class Span(Protocol):
    """The OpenTelemetry span of an attempt."""

    trace: str

    def parent_of_call(self) -> str: ...
    def add_inner(self, span: Any) -> None: ...
    def record_error(self, error: Error, item: int | None = None) -> None: ...
    def end(self, method: str, params: dict[str, Any]) -> None: ...
    def stop(self, outcome: str) -> None: ...
    def export_before_exit(self) -> None: ...


class Isolation(Protocol):
    """Checks that a function relies on no changes that do not cross a call."""

    def before_call(
        self, callee: Any, packed: Sequence[object], part: Mapping[str, Any] | None = None
    ) -> None: ...

    def check_passed(
        self, callee: Any, values: Sequence[object], part: Mapping[str, Any] | None
    ) -> None: ...

    def watch_call(
        self,
        handle: Any,
        callee: Any,
        items: Iterable[Sequence[object]],
        part: Mapping[str, Any] | None,
    ) -> None: ...


class CacheInputs(Protocol):
    """Records what a cached call reads."""

    reads: Any  # managed by _runtime/_cache


# Outside of a run.


class Local(Requester, Waiter, Serializer, Logger, Protocol):
    """Stands in for those four parts, and has the state of calls that run without a mesh."""

    streams: dict[str, Callable[[int, int | None, int], Iterator[Any]]]
    checkpoints: ContextVar[dict[str, Any]]
    call: ContextVar[list[Any]]

    @property
    def states(self) -> Any: ...


class Remote(Protocol):
    """Sends the calls of a connected program to a mesh."""

    pid: int
    deployment: str | None

    def submit(self, target: Any, args: Any, kwargs: Any) -> Any: ...

    def imap(
        self,
        target: Any,
        iterables: tuple[Iterable[Any], ...],
        chunksize: int | None,
        return_exceptions: bool,
    ) -> Iterator[Any]: ...


class CallGroup(Remote, Submitter, Protocol):
    """One call of a connected program, or the calls of one map."""
