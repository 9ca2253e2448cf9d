"""What a failed wait raises.

Exception
 +-- ExecutionError            the callee raised; of the exception's own class too, where that can be imported
 +-- ExecutionTerminated       the callee ended without a value or an error of its own
 |    +-- ExecutionCancelled
 |    +-- ExecutionTimeout
 |    +-- ExecutionAbandoned
 |    +-- ExecutionCrashed    its process ended before the function did
 |    +-- StreamSuperseded    the recurrent callee has begun another stream
 +-- InputDismissed            the person who was asked declined to answer
"""

from __future__ import annotations

import sys

from coflux._package import MOVED

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any


class ExecutionError(Exception):
    """The execution that was waited for raised an exception.

    If the exception's own class can be imported, the error is of that class, too, so `except ValueError` catches it. error_type has the name
    of the class, and error_message the text.
    """

    def __init__(self, error_type: str, error_message: str) -> None:
        super().__init__(error_message)
        self.error_type = error_type
        self.error_message = error_message

    def __str__(self) -> str:
        return self.error_message

    def __reduce__(self) -> tuple[Any, ...]:
        from coflux import _failures

        return _failures.reduced(self)


class ExecutionTerminated(Exception):
    """The execution that was waited for ended without a value and without an exception of its own."""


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
    """The process of the execution ended before its function did, for example because it has used more memory than it may."""

    def __init__(self, message: str = "the process of the execution has crashed") -> None:
        super().__init__(message)


class StreamSuperseded(ExecutionTerminated):
    """The recurrent task that wrote the stream was called again, and writes another one."""

    def __init__(self, message: str = "the task that wrote the stream was called again") -> None:
        super().__init__(message)


class InputDismissed(Exception):
    """The person who was asked declined to answer."""

    def __init__(self, message: str = "input was dismissed") -> None:
        super().__init__(message)


BY_STATUS: dict[str, Callable[..., Exception]] = {
    "cancelled": ExecutionCancelled,
    "timeout": ExecutionTimeout,
    "abandoned": ExecutionAbandoned,
    "crashed": ExecutionCrashed,
    "dismissed": InputDismissed,
}


def terminated(status: str, reason: str | None) -> Exception:
    """The exception for an execution that ended without a value or an error of its own."""
    if status == "crashed" and reason:
        return ExecutionCrashed(reason.removeprefix("EOF: "))
    exc = BY_STATUS[status]()
    return BY_STATUS[status](f"{exc}: {reason}") if reason else exc


def closed(reason: str, error: dict[str, Any] | None = None) -> Exception:
    """What the readers of a stream get when it has ended too early, for a reason that is no error of the task's own."""
    if reason == "recurred":
        return StreamSuperseded()
    if reason not in BY_STATUS:
        return ExecutionError("Coflux.StreamClosed", reason)
    exc = BY_STATUS[reason]()
    return BY_STATUS[reason](f"{exc}: {error['message']}") if error else exc


class _Twin(type):
    """The type of classes that stand for another one: they equal it, and calling them makes an object of that class.

    `except` has to match both the original class and ExecutionError, so a raised error is of a class that is derived from both.
    """

    _coflux_original: Any

    def __eq__(cls, other: object) -> bool:
        return cls is other or cls._coflux_original is other

    def __hash__(cls) -> int:
        return hash(cls._coflux_original)

    def __call__(cls, *args: Any, **kwargs: Any) -> Any:
        return cls._coflux_original(*args, **kwargs)


class _Message:
    """error_message of a combined class, unless its exceptions have an attribute of that name themselves."""

    def __get__(self, exc: object, kind: object = None) -> str:
        return str(vars(exc).get("_coflux_message", ""))


_classes: dict[str, type[BaseException] | None] = {}


def rebuild(
    error_type: str, error_message: str, packed: str | None = None, traceback: str = "", where: str = ""
) -> BaseException:
    """The exception for a remote error: catchable as its own class and, where Python allows both, as ExecutionError."""
    from coflux import _failures

    exc = _rebuilt(error_type, error_message, packed) or ExecutionError(error_type, error_message)
    if traceback or where:
        place = f'  File "", line 0, in {where}\n' if where else ""
        _failures.put_behind(exc, place + traceback.removeprefix("Traceback (most recent call last):\n"))
    return exc


def _rebuilt(error_type: str, error_message: str, packed: str | None) -> BaseException | None:
    from coflux import _failures

    arguments, attributes = _failures.unpack(packed, error_message)
    bases = attributes.pop(_failures.BASES, ())
    original = resolve(error_type) or next(filter(None, map(resolve, bases)), None)
    if original is None:
        unknown = ExecutionError(error_type, error_message)
        unknown.__cause__ = attributes.get("__cause__")
        return unknown
    if len(arguments) == 1 and isinstance(arguments[0], original) and _failures.is_foreign(original):
        return arguments[0]
    kind = combined(error_type, original)
    made = None if kind is None else _failures.revive(kind, arguments, attributes)
    if made is None:
        return _failures.revive(original, arguments, attributes)
    vars(made)["_coflux_message"] = error_message
    return made


def type_name(exc: BaseException) -> str:
    """The fully qualified name under which an exception is reported."""
    if type(exc) is ExecutionError:
        return exc.error_type
    return f"{type(exc).__module__}.{type(exc).__qualname__}"


def combined(error_type: str, original: type[BaseException]) -> type[BaseException] | None:
    """A class that is ExecutionError and the original; None if Python does not allow one."""
    if error_type not in _classes:
        _classes[error_type] = _combine(error_type, original)
    return _classes[error_type]


def _combine(error_type: str, original: type[BaseException]) -> type[BaseException] | None:
    from coflux import _failures

    if issubclass(original, ExecutionError):
        return None
    own = f"{original.__module__}.{original.__qualname__}" == error_type  # else the class itself cannot be imported
    body = {
        "__module__": original.__module__ if own else error_type.partition(".")[0],
        "__qualname__": original.__qualname__ if own else error_type.partition(".")[2],
        "__str__": lambda exc: vars(exc)["_coflux_message"],
        "__reduce_ex__": lambda exc, protocol: _failures.reduced(exc),
        "_coflux_original": original,
        "error_type": error_type,
        "error_message": _Message(),
    }
    meta: Any = _Twin if type(original) is type else type("_Twin", (_Twin, type(original)), {})
    try:
        return meta.__new__(meta, error_type.rpartition(".")[2], (ExecutionError, original), body)  # type: ignore[no-any-return]
    except TypeError:
        return None


def resolve(error_type: str) -> type[BaseException] | None:
    """The class of that name; None if it cannot be imported, or says no more than ExecutionError does."""
    module, _, name = error_type.rpartition(".")
    parts = f"{MOVED.get((module, name), module)}.{name}".removeprefix(".").split(".")
    for cut in range(len(parts) - 1, 0, -1):
        name = ".".join(parts[:cut])
        try:
            __import__(name)
        except BaseException as exc:
            if isinstance(exc, KeyboardInterrupt):
                raise
            continue
        found: object = sys.modules[name]
        for part in parts[cut:]:
            found = getattr(found, part, None)
        if isinstance(found, type) and issubclass(found, BaseException) and found not in (Exception, BaseException):
            return found
        return None
    return None
