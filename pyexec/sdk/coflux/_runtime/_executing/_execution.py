"""Assembles an execution from its parts, and has those that need the runtime.

_execution/DESIGN.md lists all parts.
"""

from __future__ import annotations

import os
import sys
import time
from _thread import _count, allocate_lock, get_ident, start_new_thread
from itertools import count

from coflux._base._wire import LARGE_BYTES, safe_repr
from coflux._calls import _identity
from coflux._execution._context import inline_step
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
from coflux._runtime._importing import _loader
from coflux._serialization._engine_paths import EnginePaths
from coflux._values import _codec

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from typing import Any, NoReturn

    from coflux._base._job import Job
    from coflux._base._messages import Error, Log, Value
    from coflux._channel import Channel
    from coflux._durable._event_order import Wait
    from coflux._execution._interfaces import Clock
    from coflux._handles import Execution
    from coflux._runtime._cache._recording import Recording
    from coflux._runtime._filesystem._project_copy import ProjectCopy
    from coflux._runtime._isolation._check import Check
    from coflux._serialization._blobs import BlobFile, BlobFiles, Chunks
    from coflux._target import Target
    from coflux._values._reader import Graphs

DEPLOYED = os.environ.get("COFLUX_DEPLOYED")  # the directory of deployed code
OTEL_SDK = "opentelemetry.sdk.trace"

# A wire value with only these fields, and JSON of these types, needs no decoding.
_SHORT_FIELDS = frozenset(("type", "format", "value", "references"))
_SCALARS = frozenset((str, int, float, bool, type(None)))


class Process:
    """The process of an execution that has one of its own: its clock, threads and exit."""

    main_thread: int  # the thread that calls the function
    clock: Clock = time
    owns_process = True  # no other execution runs in the process at the same time
    owns_directory = True  # it may change the working directory
    project_copy: ProjectCopy | None = None  # in the working directory

    def __init__(self, telemetry: Telemetry) -> None:
        self._telemetry = telemetry

    def exit(self) -> NoReturn:
        """Ends the process immediately."""
        try:
            if self._telemetry.span is not None:
                self._telemetry.span.export_before_exit()
        finally:
            os._exit(0)

    def throw(self, exc: BaseException) -> None:
        """Raises in the function, from a signal handler that may run in another greenlet."""
        from coflux._runtime._stopping import _greenlets

        _greenlets.throw(exc)

    def start_thread(self, function: Callable[..., object], *args: object) -> None:
        """Starts a daemon thread on behalf of the execution."""
        start_new_thread(function, args)

    def thread_count(self) -> int:
        """Returns the number of threads besides the main one."""
        return _count()

    def is_only_thread(self) -> bool:
        """Reports whether the calling thread is the only one that is not a daemon."""
        threading = sys.modules.get("threading")
        return threading is None or [
            thread for thread in threading.enumerate() if not thread.daemon
        ] == [threading.current_thread()]

    def import_seconds(self) -> float:
        """Returns how long this process took to import the module; 0 if the fork server did it."""
        return _loader.seconds()


class Values:
    """Serializes an execution's values, and owns the files in which they are sent and received."""

    job: Job
    files: BlobFiles | None = None

    def __init__(self, function: Function, warn_once: Callable[[str], None]) -> None:
        self._function = function
        self._warn_once = warn_once
        self._paths = EnginePaths()

    @property
    def directory(self) -> str:
        """The directory for value files."""
        return self.job.values_dir

    @property
    def paths(self) -> EnginePaths:
        """The execution's directories. They are set here, because short values never need them."""
        self._paths.directories = self.job.working_dir, self.job.temp_dir, DEPLOYED
        return self._paths

    def serialize(
        self,
        value: object,
        source: str = "",
        keyed: bool = False,
        display_only: bool = False,
        canonical: bool = False,
    ) -> Value:
        if not canonical and (short := _codec.serialize_short(value)):
            return short
        return _codec.serialize_all(
            (value,),
            self.directory,
            source=source,
            keyed=keyed,
            display_only=display_only,
            canonical=canonical,
            paths=self.paths,
            storage=None if display_only else self,
        )[0]

    def serialize_call(
        self, arguments: Sequence[object], source: str, canonical: bool
    ) -> list[Value]:
        if not canonical and all(short := [*map(_codec.serialize_short, arguments)]):
            return short  # type: ignore[return-value]
        return _codec.serialize_all(
            arguments,
            self.directory,
            source=source,
            keyed=True,
            canonical=canonical,
            paths=self.paths,
            storage=self,
            is_call=True,
        )

    def deserialize(self, value: Value | None, graphs: Graphs | None = None) -> Any:
        if value and _SHORT_FIELDS.issuperset(value) and not value.get("references"):
            if (
                type(scalar := value.get("value", ())) in _SCALARS
                and value.get("format", "json") == "json"
            ):
                return scalar
        for reference in value and value.get("references") or ():
            if len(reference) > 3 and reference[0] == "fragment" and reference[3] >= LARGE_BYTES:
                self._blob_files().add_received(reference[2], reference[3])
        if value and "secret" in value:
            self.job.has_secrets = True
        decoded = _codec.deserialize(value, graphs)
        if value is None or "result_of" not in value:
            return decoded
        from coflux._runtime._executing import _provided

        return _provided.convert(decoded, value["result_of"])

    def describe_error(self, exc: BaseException) -> Error:
        from coflux._runtime._reporting import _traceback

        return _traceback.describe(exc, None)

    def download_directory(self) -> str | None:
        """Returns the directory for received files. None means TMPDIR."""
        if (
            self._function.workflow is not None and self._function.workflow.process_group
        ):  # nothing cleans its TMPDIR
            return self.job.temp_dir or None
        return None

    def allows_layouts(self) -> bool:
        return self.job.layouts

    def allows_splitting(self) -> bool:
        return self.job.layouts and not self.job.has_secrets

    def store_blob(self, chunks: Chunks) -> BlobFile:
        return self._blob_files().store(chunks)

    def _blob_files(self) -> BlobFiles:
        from coflux._serialization import _blobs

        with _blobs.creation_lock:
            self.files = self.files or _blobs.BlobFiles(self.directory)
        return self.files

    def warn_once(self, text: str) -> None:
        """Logs a warning of the serializer, for which this part is the Storage."""
        self._warn_once(text)


class Logs:
    """Sends an execution's log messages and warnings."""

    _warnings: tuple[str, ...] = ()

    def __init__(self, link: Link, values: Values, inline: Inline) -> None:
        self._link = link
        self._values = values
        self._inline = inline

    def log(self, level: int, template: str | None, values: dict[str, object]) -> None:
        self.send_logs([self.message(level, template, values)])

    def message(self, level: int, template: str | None, values: dict[str, object]) -> Log:
        params: Log = {"level": level}
        if template is not None:
            params["template"] = template
        if self._inline.steps and (step := inline_step.get() or self._inline.sole_step):
            params["call"] = step.number
        if values:
            params["values"] = {
                key: self._serialize_for_display(value) for key, value in values.items()
            }
        return params

    def send_logs(self, messages: list[Log]) -> None:
        """Sends log messages."""
        if self._link.is_connected():
            for params in messages:
                self._link.notify("log", params)
        elif messages:
            from coflux._runtime._monitoring import _output

            _output.mark(messages)

    def _serialize_for_display(self, value: object) -> Value:
        try:
            return self._values.serialize(value, display_only=True)
        except Exception:  # logging must not fail the execution
            return self._values.serialize(safe_repr(value))

    def warn_once(self, text: str) -> None:
        if text not in self._warnings:
            self._warnings += (text,)
            self.log(4, text, {})

    def warn_about_isolation(self, text: str) -> None:
        """Logs a warning, unless the node already has for this run."""
        if self._link.is_connected():
            self._link.notify("isolation_warning", {"text": text})


class Checkpoints:
    """The values of an execution's checkpoints, and the names of those that it has read."""

    def __init__(self, serializer: Values) -> None:
        self._serializer = serializer
        self.values: dict[str, Any] = {}  # managed by _checkpoints, by name
        self.read: set[str] = set()

    def position(self) -> str:
        from coflux import _checkpoints

        return _checkpoints.position(
            lambda value: _identity.hash_values(self._serializer, [value], True), True
        )

    def resend(self, names: set[str]) -> None:
        from coflux import _checkpoints

        _checkpoints.resend(names)


class Submission:
    """A submission in flight. Any thread may fetch its reply when it is needed."""

    def __init__(self, context: Context, number: int) -> None:
        self._context = context
        self._number = number
        self._lock = allocate_lock()
        self._id: str | None = None
        self._refusal: RuntimeError | None = None

    def execution_id(self) -> str:
        """Returns the new execution's id. If the submission was rejected, every call raises."""
        with self._lock:
            if self._id is None and self._refusal is None:
                try:
                    self._id = self._context.calls.finish_submission(self._number)["execution_id"]
                except RuntimeError as exc:
                    self._refusal = exc
            if self._refusal is not None:
                raise type(self._refusal)(str(self._refusal))
            assert self._id is not None
            return self._id

    async def wait_for_reply(self, wait: Wait | None = None) -> None:
        """Waits, without blocking the event loop, until execution_id() would not block."""
        with self._lock:
            if self._id is not None or self._refusal is not None:
                return
            reply_future = self._context.link.reply_future(self._number)
        history = self._context.replay.history
        if history is None or history.blocking is None:
            await reply_future
        else:
            with history.blocking.awaiting(self._number):
                await reply_future


class Calls:
    """Submits the function's calls. A call carries something of most parts, so it has the Context."""

    # Submits a call in place of submit(), if the execution's code was sent (_sent.py).
    send: Callable[[Target[..., Any], dict[str, object]], Execution[Any]] | None = None
    # Replaces serialize_call() for the arguments of stubs, if the execution's code was sent.
    serialize_for_stub: Callable[..., list[Value]] | None = None
    # The latest call that has told the node that the process only waits for it.
    _blocking_request = 0

    def __init__(self, context: Context) -> None:
        self._context = context
        self._groups = count()

    @property
    def memo(self) -> bool:
        """The run's default for memoization."""
        return self._context.job.memo

    def serve(self, target: Target[..., Any]) -> None:
        """Prepares a target to be called. A node has already discovered its targets."""

    def map_items(
        self, target: Target[..., Any], items: Iterator[tuple[Any, ...]]
    ) -> Iterator[tuple[Any, ...]]:
        """Returns the iterator from which a map takes its items. A test may observe them."""
        return items

    def inline_function(self, target: Target[..., Any]) -> Callable[..., Any]:
        """Returns the function of an inline call. A test may replace it."""
        return target.fn

    def open_group(self, name: str | None) -> int:
        number = next(self._groups)
        self._context.link.notify("register_group", {"group_id": number, "name": name})
        return number

    def submit(self, params: dict[str, object]) -> Submission:
        """Sends a submission without waiting. settle() collects any unread replies."""
        number = self.start_submission(params)
        submission = self._context.pending.submissions[number] = Submission(self._context, number)
        return submission

    def start_submission(self, params: dict[str, object]) -> int:
        context = self._context
        if context.batch.is_running:
            params["scope"] = _identity.call_key(context.job, context.batch, context.values)
        elif context.checkpoints.read and context.replay.history is None:
            params["checkpoints"] = context.checkpoints.position()
        if context.function.cleanup is not None:
            params["cleanup"] = context.function.cleanup.is_cleanup_call()
        if context.telemetry.span is not None:
            params["trace"] = context.telemetry.span.parent_of_call()
        number = context.link.start("submit_execution", params)
        if "blocks" in params:
            self._blocking_request = number
        return number

    def finish_submission(self, number: int) -> Any:
        context = self._context
        history = context.replay.history
        context.pending.submissions.pop(number, None)
        if history is None or history.blocking is None or number == self._blocking_request:
            reply = context.link.finish(number)
        else:
            with history.blocking.waiting(number):
                reply = context.link.finish(number)
        # The history has to see the select for the call that the previous attempt has awaited, and
        # any select after a loop over a checkpoint.
        has_loop = history is not None and history.iterations is not None
        if "outcome" in reply and reply["execution_id"] != context.job.awaited and not has_loop:
            context.waits.cache_outcome([("execution", reply["execution_id"])], reply["outcome"])
        return reply


class Context:
    """One execution. Its parts have all its state, and each gets the other parts that it needs.

    The arguments are the classes of the parts that _testing/_worker.py and _shared_call.py replace.
    It is unusable until assign() is called.
    """

    channel: Channel
    job: Job
    execution_id: str
    isolation: Check | None = None  # set if the node has chosen it for that check
    inputs: Recording | None = None  # set if the call or one of its callers is cached

    def __init__(
        self,
        *,
        batch: type[Batch] = Batch,
        process: type[Process] = Process,
        link: type[Link] = Link,
        ending: type[Ending] = Ending,
        waits: type[Waits] = Waits,
        pending: type[Pending] = Pending,
        values: type[Values] = Values,
        logs: type[Logs] = Logs,
        calls: type[Calls] = Calls,
    ) -> None:
        self.function = Function()
        self.replay = Replay()
        self.inline = Inline()
        self.batch = batch()
        self.maps = Maps()
        self.streams = Streams()
        self.telemetry = Telemetry()
        self.process = process(self.telemetry)
        self.link = link(self.process, self.function, self.replay, self.inline, self.streams)
        self.keys = Keys(self.link)
        self.ending = ending(self.link, self.replay, self.telemetry)
        self.waits = waits(self.link, self.process, self.function, self.replay, self.batch)
        self.pending = pending(self.link, self.function, self.streams)
        self.values = values(self.function, lambda text: self.logs.warn_once(text))
        self.logs = logs(self.link, self.values, self.inline)
        self.checkpoints = Checkpoints(self.values)
        self.calls = calls(self)

    def assign(self, channel: Channel, job: Job) -> None:
        """Gives the parts what they need of the job. The calling thread becomes the main one."""
        self.channel = self.link.channel = channel
        self.job = self.values.job = self.pending.job = job
        self.execution_id = self.link.execution_id = job.execution_id
        self.process.main_thread = get_ident()
        if job.history is not None:
            self.replay.durable_run = True
        if job.streams:  # the call's override
            self.streams.settings = job.streams
        if job.checkpoints:
            self.checkpoints.values = job.checkpoints

    def start_span(self, target: Target[..., Any]) -> None:
        """Starts the attempt's span, unless it has one or the project does not use OpenTelemetry."""
        if OTEL_SDK in sys.modules and self.telemetry.span is None and not self.job.look:
            from coflux._runtime._monitoring import _spans

            _spans.start(self, target)
