"""Transfers exceptions, with their state, between executions."""

from __future__ import annotations

import binascii
import io
import pickle
import sys
from collections.abc import Callable
from contextvars import ContextVar
from types import FunctionType
from typing import Any

from coflux import _errors
from coflux._base._wire import safe_repr
from coflux._serialization import _class_fields, _unpickler
from coflux._serialization._exception_state import (
    OMITTED,
    OWN_PICKLE,
    _picklable_parts,
    _truncate,
    has_reducer,
    parts,
    portable_parts,
    reduce_exception,
    revive,
)
from coflux._serialization._exception_state import _revived as _revived

# Pickle encodes a repeated string differently if it is the same object, and keys are pickle hashes.
_revived.__module__ = __name__

# The max size of an exception's arguments and attributes together, and of any single string in them.
MAX_STATE_BYTES, MAX_STRING = 8192, 2048
MAX_OMITTED_NAMES = 32


# Reducers for dict views.
_VIEWS: dict[type, Callable[[Any], tuple[Any, ...]]] = {
    type({}.keys()): lambda view: (dict.keys, (dict.fromkeys(view),)),
    type({}.values()): lambda view: (dict.values, (dict(enumerate(view)),)),
    type({}.items()): lambda view: (dict.items, (dict(view),)),
}

# The attribute that lists the importable bases of a class that cannot be imported itself.
BASES = "_coflux_bases"

# The attribute with the class of an exception that is reported as one of its bases.
SUBCLASS = "_coflux_subclass"

# The attribute with the id of a class that was sent by value. Its name may be ambiguous or local.
CLASS_ID = "_coflux_class"


class RemoteTraceback(Exception):
    """The traceback of an exception in another execution. It is attached as the last cause."""

    causes = 0  # the number of causes between the exception and this one

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self.text = text

    def __str__(self) -> str:
        return "\n" + self.text.replace('  File "", line 0, in \n    ', "").replace(
            '  File "", line 0, in ', "in "
        )


def attach_remote_traceback(exc: BaseException, traceback: str) -> None:
    last, seen = exc, {id(exc)}
    while last.__cause__ is not None and id(last.__cause__) not in seen:
        last = last.__cause__
        seen.add(id(last))
    remote = RemoteTraceback(traceback)
    remote.causes = len(seen) - 1
    last.__cause__ = remote


def remote_traceback(exc: BaseException) -> RemoteTraceback | None:
    """Returns the remote traceback, if the exception came from another execution."""
    cause, depth = exc.__cause__, 0
    while cause is not None and not isinstance(cause, RemoteTraceback) and depth < 100:
        cause, depth = cause.__cause__, depth + 1
    return cause if isinstance(cause, RemoteTraceback) and cause.causes == depth else None


# Creates the reducer with which a pickler sends functions and classes by value
# (_serialization/_by_value.py). The context variable overrides the process-wide default.
ReducerFactory = Callable[[], Callable[[Any], Any]]
by_value: ContextVar[ReducerFactory | None] = ContextVar("coflux_by_value", default=None)
by_value_default: ReducerFactory | None = None


class sending_by_value:
    """A context manager that sets by_value. Importing contextlib would slow down executors."""

    def __init__(self, new_reducer: ReducerFactory) -> None:
        self._new_reducer = new_reducer

    def __enter__(self) -> None:
        self._token = by_value.set(self._new_reducer)

    def __exit__(self, *_: object) -> None:
        by_value.reset(self._token)


class Pickler(pickle.Pickler):
    """Pickles exceptions faithfully, and also functions that cannot be imported.

    By default, unpickling calls an exception's __init__ with its args, which often fails. Classes
    that fix this with __reduce__ often lose attributes.
    """

    _reduce_by_value: Callable[[Any], Any] | None = None

    def reducer_override(self, obj: Any) -> Any:
        if isinstance(obj, BaseException) and not is_native(type(obj)):
            return reduce_exception(obj)
        if self._reduce_by_value is None and (create := by_value.get() or by_value_default):
            self._reduce_by_value = create()
        if self._reduce_by_value and (found := self._reduce_by_value(obj)) is not NotImplemented:
            return found
        if type(obj) is FunctionType:
            from coflux import _functions

            return _functions.reduce_function(obj) or NotImplemented
        if type(obj) in _VIEWS:
            return _VIEWS[type(obj)](obj)
        return NotImplemented


class _LenientPickler(Pickler):
    """Pickles nested exceptions so that they load as ExecutionError if their class is missing."""

    classes: tuple[type, ...] = ()

    def reducer_override(self, obj: Any) -> Any:
        if isinstance(obj, type):
            self.classes += (obj,)
        if isinstance(obj, BaseException) and not is_native(type(obj)):
            arguments, state = _picklable_parts(obj)
            if isinstance(obj.__cause__, RemoteTraceback):
                del state["__cause__"]  # already part of the outer traceback
            early = {OWN_PICKLE: state.pop(OWN_PICKLE)} if OWN_PICKLE in state else {}
            return _nested, (_errors.type_name(obj), text(obj), arguments, early), state
        return NotImplemented


def is_native(kind: type) -> bool:
    """Reports whether only native code can create instances, as in pydantic's errors."""
    new_owner = getattr(kind.__new__, "__self__", None)
    return new_owner is not None and new_owner.__module__ != "builtins" and has_reducer(kind)


def text(exc: BaseException) -> str:
    try:
        return str(exc)
    except Exception:
        return "(the exception has no readable message)"


def pack(exc: BaseException) -> str:
    """Encodes an exception's arguments and attributes, if they are picklable and small enough."""
    if is_native(type(exc)):
        return _encode(((_Truncated(exc),), {}))
    arguments, attributes = portable_parts(exc)
    if "<locals>" in type(exc).__qualname__:
        attributes[BASES] = _bases(type(exc))
    kind = getattr(type(exc), "_coflux_original", type(exc))
    if "_coflux_reported_as" in vars(kind):
        attributes[SUBCLASS] = f"{kind.__module__}.{kind.__qualname__}"
    if classes := sys.modules.get("coflux._serialization._classes"):
        if class_id := classes.id_of(kind):
            attributes = {CLASS_ID: class_id, **attributes}
    if exc.__cause__ is not None and not isinstance(exc.__cause__, RemoteTraceback):
        attributes["__cause__"] = exc.__cause__
    budget = MAX_STATE_BYTES
    packed_arguments: list[Any] = []
    for position, value in enumerate(arguments):
        value, size = _fit(value, budget)
        if not size:
            _warn_if_too_large(exc, f"args[{position}]", value)
        # A placeholder preserves the positions of the other arguments.
        packed_arguments.append(value if size else _truncate(safe_repr(value), 200))
        budget -= size
    state: dict[str, Any] = {}
    for name, value in attributes.items():
        value, size = _fit(bytearray(value) if name == OWN_PICKLE else value, budget)
        if size:
            state[name] = value
            budget -= size
        elif name != "__cause__":  # the traceback shows it
            _warn_if_too_large(exc, "pickled state" if name == OWN_PICKLE else name, value)
    if omitted := [name for name in attributes if name not in state and name != "__cause__"]:
        state[OMITTED] = omitted[:MAX_OMITTED_NAMES]
    return _encode((tuple(packed_arguments), state))


def _warn_if_too_large(exc: BaseException, name: str, omitted: object) -> None:
    if _fit(omitted, sys.maxsize)[1]:
        print(
            f"warning: the caller gets this {type(exc).__name__} without its {name}, because an"
            f" exception keeps at most {MAX_STATE_BYTES} bytes. If the caller needs that, catch the"
            " error here and return it",
            file=sys.stderr,
        )


def _bases(kind: type) -> list[str]:
    bases = [
        base
        for base in kind.__mro__[1:]
        if not str(base.__module__).startswith("coflux.") and issubclass(base, Exception)
    ]
    return [
        f"{base.__module__}.{base.__qualname__}"
        for base in bases
        if "<locals>" not in base.__qualname__
    ]


def _encode(contents: tuple[tuple[Any, ...], dict[str, Any]]) -> str:
    return binascii.b2a_base64(_dumps(contents), newline=False).decode()


class _Truncated:
    """Pickles as a native exception with its large parts truncated."""

    def __init__(self, exc: BaseException) -> None:
        self._reduced: Any = exc.__reduce_ex__(4)

    def __reduce__(self) -> tuple[Any, ...]:
        constructor, arguments, *rest = self._reduced
        for limit in (MAX_STRING, 256, 32):
            truncated = _shrink(arguments, limit)
            if len(_dumps(truncated)) <= MAX_STATE_BYTES:
                break
        return constructor, truncated, *rest


def _shrink(value: Any, limit: int) -> Any:
    if isinstance(value, (str, bytes)):
        return _truncate(value, limit)
    if type(value) is dict:
        return {key: _shrink(item, limit) for key, item in value.items()}
    if type(value) is tuple:
        return tuple(_shrink(item, limit) for item in value)
    if type(value) is list:
        return [_shrink(item, limit) for item in value[:limit]]
    return value if _fit(value, limit)[1] else _truncate(safe_repr(value), limit)


def _fit(value: Any, budget: int) -> tuple[Any, int]:
    """Returns the truncated value and its size, which is 0 if it is unpicklable or too large."""
    if isinstance(value, (str, bytes)):
        value = _truncate(value, MAX_STRING)
    try:
        size = len(_dumps(value))
    except Exception:
        return value, 0
    if size > budget and type(value) is dict:  # such as the diagnostics of a database
        value = {
            key: _truncate(item, MAX_STRING) if isinstance(item, (str, bytes)) else item
            for key, item in value.items()
        }
        size = len(_dumps(value))
    return value, size if size <= budget else 0


def _dumps(value: Any) -> bytes:
    out = io.BytesIO()
    pickler = _LenientPickler(out, 4)
    pickler.dump(value)
    return _class_fields.header(pickler.classes) + out.getvalue()


def _nested(
    error_type: str, message: str, arguments: tuple[Any, ...], attributes: dict[str, Any]
) -> BaseException:
    kind = _errors.resolve(error_type)
    instance = None if kind is None else revive(kind, arguments, attributes)
    return instance or _errors.execution_error(error_type, message)


def unpack(packed: str | None, message: str) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """Decodes the result of pack. Other adapters send only the message."""
    try:
        data = binascii.a2b_base64(packed or "")
        return _unpickler.load(io.BytesIO(data)) if data else ((message,), {})
    except Exception as exc:  # a class has changed, or cannot be imported here
        if isinstance(exc, _errors.ClassChanged):
            print(f"warning: an exception has lost its attributes, because {exc}", file=sys.stderr)
        return (message,), {}


class _ProxyMeta(type):
    """The metaclass of proxy classes, which compare equal to the original class and instantiate it.

    `except` has to match both the original class and ExecutionError, so a remote error's class
    derives from both.
    """

    _coflux_original: Any

    def __eq__(cls, other: object) -> bool:
        return cls is other or cls._coflux_original is other

    def __hash__(cls) -> int:
        return hash(cls._coflux_original)

    def __call__(cls, *args: Any, **kwargs: Any) -> Any:
        return cls._coflux_original(*args, **kwargs)


class _Message:
    """A non-data descriptor for error_message, which an instance attribute can override."""

    def __get__(self, exc: object, kind: object = None) -> str:
        return str(vars(exc).get("_coflux_message", ""))


# By name and class, because a notebook may define several classes with the same name.
_classes: dict[tuple[str, type[BaseException]], type[BaseException] | None] = {}


def rebuild(
    error_type: str,
    error_message: str,
    packed: str | None = None,
    traceback: str = "",
    where: str = "",
) -> BaseException:
    """Rebuilds a remote error, catchable as its own class and, if possible, as ExecutionError."""
    exc = _rebuild_typed(error_type, error_message, packed) or _errors.execution_error(
        error_type, error_message
    )
    if traceback or where:
        location = f'  File "", line 0, in {where}\n' if where else ""
        attach_remote_traceback(
            exc, location + traceback.removeprefix("Traceback (most recent call last):\n")
        )
    return exc


def _rebuild_typed(error_type: str, error_message: str, packed: str | None) -> BaseException | None:
    arguments, attributes = unpack(packed, error_message)
    names = attributes.pop(SUBCLASS, ""), error_type, *attributes.pop(BASES, ())
    class_id = attributes.pop(CLASS_ID, "")
    classes = sys.modules.get("coflux._serialization._classes")
    original = (classes and classes.find(class_id)) or next(
        filter(None, map(_errors.resolve, names)), None
    )
    if original is None:
        generic_error = _errors.execution_error(error_type, error_message)
        generic_error.__cause__ = attributes.get("__cause__")
        return generic_error
    if len(arguments) == 1 and isinstance(arguments[0], original) and is_native(original):
        return arguments[0]
    kind = proxy_class(error_type, original)
    instance = None if kind is None else revive(kind, arguments, attributes)
    if instance is None:
        return revive(original, arguments, attributes)
    vars(instance)["_coflux_message"] = error_message
    if not packed:
        vars(instance)[OMITTED] = None  # all of them
    return instance


# Remote errors of these classes are plain ExecutionErrors.
_ROOT_CLASSES = {"builtins.Exception": Exception, "builtins.BaseException": BaseException}


def unwrap(exc: BaseException) -> BaseException:
    """Returns a remote error as an instance of exactly its own class, if nothing is lost."""
    kind = getattr(type(exc), "_coflux_original", None)
    arguments, attributes = parts(exc)
    if type(exc) is _errors.ExecutionError and exc.error_type in _ROOT_CLASSES:
        kind, attributes = _ROOT_CLASSES[exc.error_type], {}
    if kind is None or _errors.type_name(exc) != f"{kind.__module__}.{kind.__qualname__}":
        return exc
    if len(arguments) == 1 and type(arguments[0]) is str and len(arguments[0]) > MAX_STRING:
        arguments = (text(exc),)  # it was truncated
    plain = revive(kind, arguments, {**attributes, "__cause__": exc.__cause__})
    return plain if plain is not None and text(plain) == text(exc) else exc


def proxy_class(error_type: str, original: type[BaseException]) -> type[BaseException] | None:
    """Returns a subclass of ExecutionError and the original, or None if Python forbids one."""
    if (error_type, original) not in _classes:
        _classes[error_type, original] = _combine(error_type, original)
    return _classes[error_type, original]


def _explain_missing(exc: BaseException, name: str) -> Any:
    omitted = vars(exc).get(OMITTED, ())
    if omitted is not None and name not in omitted:
        return object.__getattribute__(exc, name)  # raises the usual error
    raise AttributeError(
        f"the attribute {name!r} of this {type(exc).__name__} was not sent from the call that raised"
        f" it, because it cannot be pickled or exceeds {MAX_STATE_BYTES} bytes, or the error"
        " contains a secret. Catch the error in that call, and return what you need"
    )


def _forward(exc: Any, name: str) -> Any:
    """Calls the class's own __getattr__, which may depend on an attribute that was not sent."""
    if name in (vars(exc).get(OMITTED) or ()):
        return _explain_missing(exc, name)
    try:
        return exc._coflux_original.__getattr__(exc, name)
    except (KeyError, RecursionError):
        return _explain_missing(exc, name)


def _combine(error_type: str, original: type[BaseException]) -> type[BaseException] | None:
    if issubclass(original, _errors.ExecutionError):
        return None
    # False if original is only a base of the unimportable class.
    is_exact_class = f"{original.__module__}.{original.__qualname__}" == error_type
    body = {
        "__module__": original.__module__ if is_exact_class else error_type.partition(".")[0],
        "__qualname__": original.__qualname__ if is_exact_class else error_type.partition(".")[2],
        "__str__": lambda exc: vars(exc)["_coflux_message"],
        "__reduce_ex__": lambda exc, protocol: reduce_exception(exc),
        "_coflux_original": original,
        "error_type": error_type,
        "error_message": _Message(),
    }
    body["__getattr__"] = _forward if hasattr(original, "__getattr__") else _explain_missing
    meta: Any = (
        _ProxyMeta if type(original) is type else type("_Meta", (_ProxyMeta, type(original)), {})
    )
    try:
        name, bases = error_type.rpartition(".")[2], (_errors.ExecutionError, original)
        return meta.__new__(meta, name, bases, body)  # type: ignore[no-any-return]
    except TypeError:
        return None
