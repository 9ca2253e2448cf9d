"""Fragments: pickles and bytes that are sent in separate files alongside the JSON."""

from __future__ import annotations

import io
import pickle
import sys
from _operator import getitem
from collections.abc import Callable, Sequence
from typing import Any

from coflux import _failures
from coflux._base import _json, _wire
from coflux._serialization import _buffers, _class_fields, _unpickler

_PLAIN = frozenset((dict, list, tuple, set, bool, bytes))

# Advice for unpicklable values, by type name.
_ADVICE = {
    "generator": (
        "use list(...), or coflux.stream(...) to deliver each item as soon as it is produced"
    ),
    "async_generator": "use [item async for item in ...]",
    "coroutine": "await it",
    "map": "use list(...)",
    "filter": "use list(...)",
    "zip": "use list(...)",
    "Cursor": "use list(...)",
    "memoryview": "use bytes(...)",
    "type": "define the class at the top level of a module",
    "module": "import the module where it is used",
    "TextIOWrapper": "pass the path of the file, or an asset",
    "BufferedReader": "pass the path of the file, or an asset",
    "BufferedWriter": "pass the path of the file, or an asset",
}


def unpicklable(value: Any, exc: Exception) -> _wire.Unpicklable:
    kind = type(value).__name__
    base = next(
        (
            base.__name__
            for base in (dict, list, tuple)
            if isinstance(value, base) and type(value) is not base
        ),
        None,
    )
    advice = (
        _ADVICE["type"]
        if "<locals>" in type(value).__qualname__
        else _ADVICE.get(kind)
        or f"it cannot be pickled ({exc})" + (f"; use {base}(...)" if base else "")
    )
    return _wire.Unpicklable(
        f"{'an' if kind[0] in 'aeiouAEIOU' else 'a'} {kind}, which cannot be sent to another"
        f" process: {advice}"
    )


class _SortedNameSet:
    """A set of names that is pickled in the same order in every process."""

    def __init__(self, names: set[str]) -> None:
        self.names = names

    def __reduce__(self) -> tuple[type, tuple[list[str]]]:
        return set, (sorted(self.names),)


class Pickler(_failures.Pickler):
    """Also pickles generic pydantic models, and pickles equal models identically."""

    def reducer_override(self, obj: Any) -> Any:
        if isinstance(obj, type):
            generic = obj.__dict__.get("__pydantic_generic_metadata__") or {}
            if generic.get("origin"):
                return getitem, (generic["origin"], generic["args"])
        if not _is_model(obj):
            return super().reducer_override(obj)
        reduced = obj.__reduce_ex__(4)
        state = reduced[2] if len(reduced) > 2 else None
        if isinstance(state, dict) and isinstance(state.get("__pydantic_fields_set__"), set):
            state = {
                **state,
                "__pydantic_fields_set__": _SortedNameSet(state["__pydantic_fields_set__"]),
            }
            return (*reduced[:2], state, *reduced[3:])
        return reduced


def _is_model(value: object) -> bool:
    model = getattr(sys.modules.get("pydantic"), "BaseModel", None)
    return model is not None and isinstance(value, model)


def protocol(value: object) -> int:
    """Returns the protocol of a value's self-contained pickle. Keys depend on this choice."""
    return 5 if type(value).__name__ == "DataFrame" else 4


def _dumps(value: Any) -> bytes:
    out = io.BytesIO()
    (Pickler if "pydantic" in sys.modules else _failures.Pickler)(out, protocol(value)).dump(value)
    return out.getvalue()


class _KeyPickler(Pickler):
    """Pickles equal values identically, regardless of dict and set order and of object sharing."""

    def __init__(self, file: io.BytesIO) -> None:
        super().__init__(file, 4)
        self.fast = True  # no memo, so recursive values raise
        self.seen: dict[int, tuple[int, object]] = {}  # objects that compare by identity, by id
        self.plain = True  # only built-in types so far, which pickle identically in every process

    def persistent_id(self, obj: Any) -> object:
        kind: Any = type(obj)
        if kind is str or kind is int or kind is float or obj is None:
            return None
        if kind not in _PLAIN:
            self.plain = False
        if kind is dict:
            return [part for key in _wire.ordered(obj) for part in (key, obj[key])]
        if kind is set or kind is frozenset:
            return [kind.__name__, _wire.ordered(obj)]
        if kind.__eq__ is not object.__eq__:
            return None
        if id(obj) in self.seen:
            return self.seen[id(obj)][0]
        self.seen[id(obj)] = len(self.seen), obj
        return None


class _ShortKeyPickler(_KeyPickler):
    """Replaces large arrays and bytes with their hashes, instead of copying each occurrence."""

    def __init__(self, file: io.BytesIO) -> None:
        super().__init__(file)
        self._digests: dict[int, tuple[str, object]] = {}

    def persistent_id(self, obj: Any) -> object:
        kind = type(obj)
        if kind is str or kind is int or kind is float:
            return None
        if id(obj) not in self._digests:
            if kind is bytes and len(obj) >= _wire.LARGE_BYTES:
                digest = _wire.sha256(obj)
            elif kind not in _PLAIN and _buffers.is_large_ndarray(obj):
                memory, order = _buffers.ndarray_memory(obj)
                digest = f"{obj.dtype} {obj.shape} {order} {_wire.sha256(memory)}"
            else:
                return super().persistent_id(obj)
            self._digests[id(obj)] = digest, obj
        return self._digests[id(obj)][0]


def key_bytes(value: Any, short: bool = False) -> tuple[bytes, bool]:
    """Returns bytes that are equal for equal values, and whether that holds across processes.

    short: they need not equal those of earlier versions.
    """
    out = io.BytesIO()
    pickler = (_ShortKeyPickler if short else _KeyPickler)(out)
    try:
        pickler.dump(value)
    except (ValueError, RecursionError):  # it contains itself
        return _dumps(value), False
    return out.getvalue(), pickler.plain


class _ExactPickler(Pickler):
    """Pickles a value, using the references of its JSON as persistent ids."""

    referred: dict[int, tuple[int, object]]
    classes: list[type]

    def reducer_override(self, obj: Any) -> Any:
        if isinstance(obj, type):
            self.classes.append(obj)
        return super().reducer_override(obj)

    def persistent_id(self, obj: object) -> int | None:
        entry = self.referred.get(id(obj))
        if entry is None or "__orig_class__" in getattr(obj, "__dict__", ()):
            # A reference would lose the type argument of an Input[int].
            return None
        return entry[0]


def dump_exact(
    value: object, source: str, referred: dict[int, tuple[int, Any]]
) -> tuple[list[bytes], pickle.Pickler]:
    """Returns the header and the lossless pickle of a value whose JSON is lossy, and its pickler."""
    out = io.BytesIO()
    pickler = _ExactPickler(out)
    pickler.referred = referred
    pickler.classes = []
    try:
        pickler.dump(value)
    except Exception as exc:
        raise TypeError(f"{source or 'this is'} {unpicklable(value, exc)}") from None
    return [_class_fields.header(pickler.classes), out.getvalue()], pickler


class _ByValuePickler(pickle.Pickler):
    """Pickles like pickle.dumps, except for the objects that its reducer pickles by value."""

    def __init__(self, file: io.BytesIO, reduce: Callable[[Any], Any]) -> None:
        super().__init__(file, 4)
        self._reduce = reduce

    def reducer_override(self, obj: Any) -> Any:
        return self._reduce(obj)


def has_code(value: object) -> bool:
    """Reports whether each pickle of a value contains the code of its class."""
    kind = type(value)
    return bool(_failures.by_value.get() or _failures.by_value_default) and (
        kind.__module__ == "__main__" or "<locals>" in kind.__qualname__
    )


def subclass_state(value: Any) -> bytes:
    """Returns the class name and extra state of a subclass instance, equal for equal objects."""
    kind = type(value)
    name = f"{kind.__module__}.{kind.__qualname__} ".encode()
    state = value
    if isinstance(value, (list, dict, tuple, set, frozenset)):
        state = vars(value) if type(value).__dictoffset__ else None
    try:
        if has_code(value):
            name += _dumps(kind)
        if _is_model(value):
            return name + key_bytes(value)[0]
        if state is None:
            return name
        create = _failures.by_value.get() or _failures.by_value_default
        if create is None:
            return name + pickle.dumps(state, 4)
        out = io.BytesIO()
        _ByValuePickler(out, create()).dump(state)
        return name + out.getvalue()
    except Exception as exc:
        raise TypeError(str(unpicklable(value, exc))) from None


def decode(
    format: str, path: str | None, metadata: dict[str, Any], parts: Sequence[object] | None = None
) -> Any:
    """Loads a fragment, or returns None if it has no file or an unknown format."""
    if not path or format not in ("bytes", "pickle", "json", "parquet"):
        return None
    if format == "parquet":
        import pandas  # type: ignore[import-untyped,import-not-found,unused-ignore]

        return pandas.read_parquet(path)
    with open(path, "rb") as file:
        if format == "pickle":
            return _unpickler.load(file, str(metadata.get("type") or ""), buffers=parts)
        data = file.read()
    if format == "bytes":
        return bytearray(data) if metadata.get("type") == "bytearray" else data
    if metadata.get("model"):
        return resolve_model(metadata["model"]).model_validate_json(data)
    return _json.loads(data)


def resolve_model(name: str) -> Any:
    """Imports a class, possibly nested, by its dotted name."""
    parts = name.split(".")
    for cut in range(len(parts) - 1, 0, -1):
        module = ".".join(parts[:cut])
        try:
            __import__(module)
        except ModuleNotFoundError as exc:
            if exc.name is not None and (module == exc.name or module.startswith(exc.name + ".")):
                continue
            raise
        obj: Any = sys.modules[module]
        for part in parts[cut:]:
            obj = getattr(obj, part, None)
        if obj is not None:
            return obj
    raise ValueError(f"cannot find the value's model class {name}")
