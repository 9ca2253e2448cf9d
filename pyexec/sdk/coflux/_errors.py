"""The exceptions of the package.

CofluxError
 +-- ExecutionError            the callee raised; also subclasses the raised class, if importable
 |    +-- NondeterminismError  the callee is strict, and its replay has diverged
 |    +-- LimitLostError       the callee is strict, and other work has taken its limit
 +-- ExecutionTerminated       the callee ended without a value or an error of its own
 |    +-- ExecutionCancelled
 |    +-- ExecutionTimeout
 |    +-- ExecutionAbandoned
 |    +-- ExecutionCrashed     its process died before the function returned
 |    +-- StreamSuperseded     the recurrent callee has started a new stream
 +-- InputDismissed            the user declined to answer
 +-- EffectUnknown             raised by a task that may or may not have had its effect
 +-- EffectRefused             raised by a task whose receiver has definitely refused it
 +-- OnceError, StateError, EventTypeError, ClassChanged, UnsupportedDefinition
 +-- RetryAfter                in _retry_after.py
 +-- PackagesChanged           in _runtime/_version_guard.py
 +-- ClientError               in _client/_errors.py
      +-- OutcomeUnknown
Interrupted                    a KeyboardInterrupt, so not a CofluxError
"""

from __future__ import annotations

import sys

from coflux._base._package import MOVED

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from coflux._base._messages import Error


class CofluxError(Exception):
    """The base class of this package's exceptions, except Interrupted.

    That includes ExecutionError, so it also catches what an awaited call has raised, unless that
    exception's class cannot be subclassed, like pydantic's ValidationError. A wrong argument raises
    a plain TypeError or ValueError.
    """

    _coflux_reported_as: type[Exception]  # if set, a failed run has this class as its error type


class ExecutionError(CofluxError):
    """The awaited execution raised an exception.

    If the exception's own class can be imported, the error is also an instance of that class, so
    `except ValueError` catches it. error_type is the name of the class, and error_message is the
    message.

    Its class is a subclass of the original, so `isinstance` and `type(error) == ValueError` work,
    but `type(error) is ValueError` does not. `sys.exit("why")` fails the step with that message.

    An exception keeps what its own pickling keeps, such as psycopg's `diag`, up to 8 KiB. Strings
    in its attributes are shortened to 2,048 characters.
    """

    def __init__(self, error_type: str, error_message: str) -> None:
        super().__init__(error_message)
        self.error_type = error_type
        self.error_message = error_message

    def __str__(self) -> str:
        return self.error_message

    def __reduce__(self) -> tuple[Any, ...]:
        from coflux._serialization import _exception_state

        return _exception_state.reduce_exception(self)

    def __setstate__(self, state: dict[str, Any] | None) -> None:
        super().__setstate__(state)
        if type(self) is ExecutionError:
            self.__class__ = _ENGINE_ERRORS.get(vars(self).get("error_type", ""), ExecutionError)


class NondeterminismError(ExecutionError):
    """A strict workflow or task was stopped, because its replay differed from an earlier attempt.

    Its callers can catch this error. The function that was stopped cannot.
    """

    # Earlier versions have no such class, and a pickle is part of the key of a call.
    _coflux_pickled_as = ExecutionError

    def __init__(self, message: str = "the replay differed from an earlier attempt") -> None:
        super().__init__("NondeterminismError", message)


class LimitLostError(ExecutionError):
    """A strict workflow was stopped, because other work took a limit that it had to keep.

    Its callers can catch this error. The workflow that was stopped cannot.
    """

    _coflux_pickled_as = ExecutionError

    def __init__(self, message: str = "other work has taken the workflow's limit") -> None:
        super().__init__("LimitLostError", message)


# By the error types in scheduler/query/durable.go and scheduler/core/limits_kept.go.
_ENGINE_ERRORS: dict[str, type[NondeterminismError] | type[LimitLostError]] = {
    "NondeterminismError": NondeterminismError,
    "LimitLostError": LimitLostError,
}


class ExecutionTerminated(CofluxError):
    """The awaited execution ended without a value or an exception of its own."""


class ExecutionCancelled(ExecutionTerminated):
    """The execution, or the run that it belongs to, was cancelled."""

    def __init__(self, message: str = "execution was cancelled") -> None:
        super().__init__(message)


class ExecutionTimeout(ExecutionTerminated, TimeoutError):
    """The execution took longer than its timeout."""

    def __init__(self, message: str = "execution timed out") -> None:
        super().__init__(message)


class ExecutionAbandoned(ExecutionTerminated):
    """The node or process that ran the execution was lost."""

    def __init__(self, message: str = "execution was abandoned") -> None:
        super().__init__(message)


class ExecutionCrashed(ExecutionTerminated):
    """The execution's process died before its function returned.

    A common cause is exceeding the memory limit.
    """

    def __init__(self, message: str = "the process of the execution has crashed") -> None:
        super().__init__(message)


class StreamSuperseded(ExecutionTerminated):
    """The recurrent task that wrote the stream was called again and started a new stream."""

    def __init__(self, message: str = "the task that wrote the stream was called again") -> None:
        super().__init__(message)


class Interrupted(KeyboardInterrupt):
    """Raised in a task or workflow that was cancelled or has timed out, so that it can clean up.

    `except Exception` does not catch it. Catching it does not change the outcome.
    """


class StateError(CofluxError, RuntimeError):
    """A use of State was refused, for example because it would deadlock. It is never retried.

    It is also raised for a deadlock through the workflow's concurrency limit. A deadlock through a
    task's limit, or through the handle of an unrelated run, is not prevented: `coflux why` shows
    the waits, and you must cancel one of the runs.
    """


class EffectUnknown(CofluxError):
    """A call may or may not have had its effect, for example because the response was lost.

    Raise it in a task with restart=False or once=. No retry or rerun then repeats the call, until
    you decide. Later calls with the same once= key raise it too.
    """


class EffectRefused(CofluxError):
    """The receiver has definitely refused a call, as a bank declines a card. It is never retried.

    Raise it in a task with once=. The next call with that key may then have other arguments, and
    gets a new idempotency key. If an earlier attempt may have had the effect, the caller gets
    EffectUnknown instead.

    No new generation of the key starts if the function has called a task without `once=` that has
    succeeded, or has read its idempotency key and passes on the refusal of a call. The key is then
    `failed`, and the run has a warning.
    """


class OnceError(CofluxError, RuntimeError):
    """A call with once= was not run, and cannot have the result of the first call with its key.

    For example, its function or its arguments differ, or that result was deleted. It is never
    retried.
    """


class ClassChanged(CofluxError, ValueError):
    """A stored object does not fit the current definition of its class.

    A cached result is recomputed instead, and reading it blocks until then, even in `poll()` or a
    workflow's event loop. But it raises this error too in these cases:

    * A durable run received it before the code changed. A new value could make it repeat calls.
    * A `Client` reads it as the result of a run, or a notebook through a stub that does not declare
      the cache. Rerun the step, or change the cache's `version`.

    An exception that contains such an object keeps only its class and message, and a warning is
    logged.
    """

    def __init__(self, problem: str, remedy: str, subject: str = "a stored value") -> None:
        super().__init__(f"{subject} cannot be read: {problem}. {remedy}")
        self.problem, self.remedy, self.subject = problem, remedy, subject

    def __reduce__(self) -> tuple[Any, ...]:
        return ClassChanged, (self.problem, self.remedy, self.subject)

    def about(self, subject: str, alternative: str) -> ClassChanged:
        """Returns a copy that says which value it is, and adds a remedy."""
        return ClassChanged(self.problem, f"{self.remedy}, or {alternative}", subject)


class InputDismissed(CofluxError):
    """The user declined to answer."""

    def __init__(self, message: str = "input was dismissed") -> None:
        super().__init__(message)


class EventTypeError(CofluxError, TypeError):
    """The value of an event does not match the type that the wait expects.

    The event is consumed.

    To recover, send a valid event and rerun the run.

    key: the key of the event.
    value: its value, unconverted.
    """

    key: str
    value: Any


class UnsupportedDefinition(CofluxError, TypeError):
    """A definition of a notebook or script cannot be sent. The message says what to do."""


BY_STATUS: dict[str, Callable[..., Exception]] = {
    "cancelled": ExecutionCancelled,
    "timeout": ExecutionTimeout,
    "abandoned": ExecutionAbandoned,
    "crashed": ExecutionCrashed,
    "dismissed": InputDismissed,
}


def execution_error(error_type: str, message: str) -> ExecutionError:
    """Returns the exception for an error whose type is not an importable class."""
    if error_type in _ENGINE_ERRORS:
        return _ENGINE_ERRORS[error_type](message)
    return ExecutionError(error_type, message)


def terminated(status: str, reason: str | None) -> Exception:
    """Returns the exception for an execution that ended without a value or an error of its own."""
    if status == "crashed" and reason:
        return ExecutionCrashed(reason.removeprefix("EOF: "))
    exc = BY_STATUS[status]()
    return BY_STATUS[status](f"{exc}: {reason}") if reason else exc


def stream_closed(reason: str, error: Error | None = None) -> Exception:
    """Returns the exception for readers of a stream that closed early without a task error."""
    if reason == "recurred":
        return StreamSuperseded()
    if reason not in BY_STATUS:
        return ExecutionError("Coflux.StreamClosed", reason)
    exc = BY_STATUS[reason]()
    return BY_STATUS[reason](f"{exc}: {error['message']}") if error else exc


def type_name(exc: BaseException) -> str:
    """Returns the fully qualified name under which an exception is reported."""
    if isinstance(exc, ExecutionError) and any(
        type(exc) is kind for kind in (ExecutionError, *_ENGINE_ERRORS.values())
    ):
        return exc.error_type
    kind = vars(type(exc)).get("_coflux_reported_as", type(exc))
    return f"{kind.__module__}.{kind.__qualname__}"


def resolve(error_type: str) -> type[BaseException] | None:
    """Imports an exception class by name. Returns None if that fails, or for plain Exception."""
    module, _, name = error_type.rpartition(".")
    parts = f"{MOVED.get((module, name), module)}.{name}".removeprefix(".").split(".")
    for split_at in range(len(parts) - 1, 0, -1):
        name = ".".join(parts[:split_at])
        try:
            __import__(name)
        except BaseException as exc:
            if isinstance(exc, KeyboardInterrupt):
                raise
            continue
        resolved: object = sys.modules[name]
        for part in parts[split_at:]:
            resolved = getattr(resolved, part, None)
        if (
            isinstance(resolved, type)
            and issubclass(resolved, BaseException)
            and resolved not in (Exception, BaseException)
        ):
            return resolved
        return None
    return None
