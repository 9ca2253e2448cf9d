"""Decomposes and rebuilds exceptions without calling their constructors."""

from __future__ import annotations

import copyreg
import io
import pickle
import sys
from types import MemberDescriptorType
from typing import Any, NoReturn

from coflux._base._wire import safe_repr

# The attribute with the exception's own pickle, if only that can restore some attributes.
OWN_PICKLE = "_coflux_pickle"

# The attribute with the names of those that were too large, or could not be pickled.
OMITTED = "_coflux_omitted"


class _Probe(pickle.Pickler):
    """Tests whether a value can be pickled, assuming that any exceptions in it can."""

    def reducer_override(self, obj: Any) -> Any:
        return (BaseException, ()) if isinstance(obj, BaseException) else NotImplemented


def reduce_exception(exc: BaseException) -> tuple[Any, ...]:
    """Implements __reduce__ for exceptions. A remote exception reduces to its original class."""
    arguments, state = _picklable_parts(exc)
    kind = getattr(type(exc), "_coflux_original", type(exc))
    kind = vars(kind).get("_coflux_pickled_as", kind)
    if kind.__setattr__ is BaseException.__setattr__ and OWN_PICKLE not in state:
        return _revived, (kind, arguments, {}), state
    return _revived, (kind, arguments, state)  # pickle cannot set these attributes


def _revived(
    kind: type[BaseException], arguments: tuple[Any, ...], attributes: dict[str, Any]
) -> BaseException:
    instance = revive(kind, arguments, attributes)
    if instance is None:
        raise TypeError(f"{kind.__qualname__} cannot be rebuilt from {arguments!r}")
    return instance


# Stored pickles refer to it as coflux._failures._revived.
_revived.__module__ = "coflux._failures"


def _picklable_parts(exc: BaseException) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """Returns the picklable arguments and attributes, including the cause."""
    arguments, attributes = portable_parts(exc)
    state = {name: value for name, value in attributes.items() if _is_picklable(value)}
    if exc.__cause__ is not None:
        state["__cause__"] = exc.__cause__
    return (
        tuple(
            value if _is_picklable(value) else _truncate(safe_repr(value), 200)
            for value in arguments
        ),
        state,
    )


def _is_picklable(value: Any) -> bool:
    try:
        if not isinstance(value, (str, int)):
            _Probe(io.BytesIO(), 4).dump(value)
    except Exception:
        return False
    return True


def parts(exc: BaseException) -> tuple[tuple[Any, ...], dict[str, Any]]:
    reduced: Any = _builtin_base(type(exc)).__reduce__(exc)
    state = dict(reduced[2]) if len(reduced) > 2 and reduced[2] else {}
    state.pop("_coflux_message", None)
    state.pop(OMITTED, None)
    for base in type(exc).__mro__:
        for name, member in vars(base).items() if "__slots__" in vars(base) else ():
            if type(member) is MemberDescriptorType and hasattr(exc, name):
                state[name] = getattr(exc, name)
    return tuple(reduced[1]), state


def portable_parts(exc: BaseException) -> tuple[tuple[Any, ...], dict[str, Any]]:
    """Like parts, with what the class's own pickling makes of the unpicklable attributes."""
    arguments, attributes = parts(exc)
    kind = getattr(type(exc), "_coflux_original", type(exc))
    if not has_reducer(kind) and kind not in copyreg.dispatch_table:
        return arguments, attributes
    if lost := [name for name, value in attributes.items() if not _is_picklable(value)]:
        try:
            data = pickle.dumps(revive(kind, arguments, attributes), 4)  # reducers may modify it
            restored = parts(pickle.loads(data))[1]
        except Exception:
            return arguments, attributes
        for name, value in restored.items():
            if name in lost or name not in attributes:
                attributes.update({name: value} if _is_picklable(value) else {OWN_PICKLE: data})
    return arguments, attributes


def has_reducer(kind: Any) -> bool:
    """Reports whether the class customizes pickling."""
    return (
        kind.__reduce_ex__ is not object.__reduce_ex__
        or kind.__reduce__ is not _builtin_base(kind).__reduce__
    )


def _with_own_pickle(attributes: dict[str, Any]) -> dict[str, Any]:
    from coflux._serialization import _portable

    others = {name: value for name, value in attributes.items() if name != OWN_PICKLE}
    try:
        own = _portable.Unpickler(io.BytesIO(attributes[OWN_PICKLE])).load()
        return {**parts(own)[1], **others}
    except Exception:
        return others


def _truncate(value: Any, limit: int) -> Any:
    # A subclass may override __len__.
    length = str.__len__(value) if isinstance(value, str) else memoryview(value).nbytes
    if length <= limit:
        return value
    marker = f" ... ({length - limit} omitted) ... "
    return (
        value[: limit // 2]
        + (marker if isinstance(value, str) else marker.encode())
        + value[-limit // 2 :]
    )


def revive(
    kind: type[BaseException], arguments: tuple[Any, ...], attributes: dict[str, Any]
) -> BaseException | None:
    """Creates an exception without calling its __init__, whose signature may differ from args."""
    builtin: Any = _builtin_base(kind)
    try:
        instance = _new(builtin, kind, arguments)
        try:
            builtin.__init__(instance, *arguments)
        except TypeError:  # such as UnicodeDecodeError without its arguments
            pass
    except Exception:
        return None
    if OWN_PICKLE in attributes:
        attributes = _with_own_pickle(attributes)
    if not getattr(instance, "args", None):  # a slot of that name is still empty
        attributes = {"args": arguments, **attributes}
    for name, value in attributes.items():
        try:
            BaseException.__setattr__(instance, name, value)  # frozen dataclasses reject setattr
        except Exception:
            pass  # a read-only property
    _replace_lost_body(instance)
    return instance


class _LostBody(io.RawIOBase):
    """The body of a response whose connection is in another process."""

    def read(self, size: int | None = -1) -> NoReturn:
        raise RuntimeError(
            "the body of this response was not sent from the call that raised the error. Read it"
            " in that call, and return or raise what you need"
        )

    def __reduce__(self) -> NoReturn:
        raise TypeError("a response body cannot be pickled")


def _replace_lost_body(error: Any) -> None:
    """Completes urllib's HTTPError, which forwards unknown attributes to its open response."""
    response = sys.modules.get("urllib.response")
    if response is not None and isinstance(error, response.addbase):
        for name in ("file", "fp", "_closer"):
            vars(error).setdefault(name, _LostBody())


def _new(builtin: Any, kind: type[BaseException], arguments: tuple[Any, ...]) -> BaseException:
    try:
        return builtin.__new__(kind, *arguments)  # type: ignore[no-any-return]
    except TypeError:
        # With several built-in bases, __new__ must come from the base with the largest layout.
        return Exception.__new__(kind, *arguments)


def _builtin_base(kind: type) -> Any:
    """Returns the built-in base class that stores the exception's contents."""
    for base in kind.__mro__:
        if (
            base.__module__ == "builtins"
            and issubclass(base, BaseException)
            and "_coflux_original" not in vars(base)
        ):
            if base is not Exception:  # it may precede a more specific base
                return base
    return BaseException
