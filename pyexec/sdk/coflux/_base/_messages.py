"""The messages between an executor and its node. Only type checkers import this.

pyexec/DESIGN.md describes the protocol, and pyexec/frames.go has the other side. The message that
starts an execution is _base/_job.py.
"""

from __future__ import annotations

from typing import Any, Literal, TypeAlias, TypedDict

from typing_extensions import NotRequired, Required

Key: TypeAlias = tuple[str, str]  # the kind of a handle, and its id


class Value(TypedDict, total=False):
    """A serialized value. It has either value or path."""

    type: Literal["inline", "file"]
    format: str
    value: Any  # JSON, with wrappers for other types
    path: Any  # a file with the JSON; a client downloads it when it is opened
    references: list[list[Any]]
    metadata: Any
    exact: str  # a small pickle, in base64
    holds: list[str]  # see _held.py
    key: str
    canonical: str
    local: bool  # the canonical key is valid only on this node
    secret: bool  # only received; the value was encrypted, because it contains a secret
    result_of: str  # only received; "module/target", if a user has provided its result as JSON
    migrated: str  # never sent; see _serialization/_migrated_calls.py


class Error(TypedDict, total=False):
    """An exception that a function has raised. Any other failure has only a message."""

    type: str
    message: str
    traceback: str
    exact: str  # its arguments and attributes; see _failures.pack
    where: str
    retryable: bool
    kind: str  # a state.ErrorKind
    retry_after: dict[str, Any]  # a core.RetryAfter


class Outcome(TypedDict, total=False):
    """The reply to select: how the first of its handles has ended."""

    status: Required[str]  # "ok", "error", a key of _errors.BY_STATUS, or in a batch, "alone"
    winner: int  # the index of the handle
    value: Value
    error: Error
    at: int  # when it arrived, in log time
    decoded: Any  # never sent; the Python value, once it is known


class BatchResult(TypedDict):
    """The value that a batch returns."""

    results: list[Any]
    failures: dict[int, Outcome]  # by position
    seconds: float


class Handle(TypedDict):
    type: str
    id: str


class Select(TypedDict):
    handles: list[Handle]
    suspend: bool  # at the timeout
    timeout_ms: NotRequired[int]
    cancel_remaining: NotRequired[bool]
    interruptible: NotRequired[bool]
    omit_value: NotRequired[bool]
    repeats: NotRequired[bool]


class Suspend(TypedDict, total=False):
    execute_after: int  # in epoch milliseconds
    delay: int
    stream_wait: dict[str, object]
    replays: bool
    release: dict[str, object]


class Log(TypedDict):
    level: int
    template: NotRequired[str]
    values: NotRequired[dict[str, Value]]
    open: NotRequired[bool]  # the line continues in the next message
    call: NotRequired[int]  # the request number of the inline call that has logged it
    process: NotRequired[int]  # the id of a forked process that has written it


class Metric(TypedDict):
    key: str
    value: float
    at: NotRequired[float]


class CheckpointUpdate(TypedDict, total=False):
    set: dict[str, Value]
    reset: list[str]


class Refusal(TypedDict, total=False):
    code: str
    message: str


class Reply(TypedDict):
    """The node's answer to a request."""

    id: int
    result: NotRequired[Any]
    error: NotRequired[Refusal]
