"""Canonical keys, which are equal in every process for values that a task cannot distinguish.

A pickle is not canonical. It depends on the order of sets, on whether equal strings are the same
object, on how a DataFrame was built, and on the Python version. This module walks a value as pickle
does, but ignores all of that. Stored keys depend on its output: see "Keys" in pyexec/DESIGN.md.
"""

from __future__ import annotations

import copyreg
import io
import marshal
import sys
from types import CodeType, FunctionType

from coflux._base import _wire
from coflux._serialization import _buffers, _class_fields, _fragments

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Collection, Container, Iterable
    from typing import Any

    from coflux._serialization._engine_paths import EnginePaths

_SCALARS = frozenset((str, int, float, bool, type(None)))

# The latest marshal version that depends on neither reference counts nor interning.
_MARSHAL_VERSION = 2

# An encoding longer than this, in bytes, is replaced by its digest.
_MAX_INLINE_BYTES = 512

# The max depth, in mutable objects, to which set elements are compared for sorting.
_ORDER_DEPTH = 5

# The attributes of a code object, except for its file name and line numbers.
_CODE_FIELDS = (
    "co_code", "co_consts", "co_names", "co_varnames", "co_freevars", "co_cellvars", "co_argcount",
    "co_posonlyargcount", "co_kwonlyargcount", "co_flags", "co_name", "co_qualname",
    "co_exceptiontable",
)  # fmt: skip

# Immutable classes, for which the identity of equal instances does not matter.
_IMMUTABLE = {
    "builtins": ("tuple", "frozenset", "str", "bytes", "int", "float", "complex", "range", "type"),
    "datetime": ("date", "time", "timedelta", "tzinfo"),
    "decimal": ("Decimal",),
    "enum": ("Enum",),
    "fractions": ("Fraction",),
    "numpy": ("dtype", "generic"),
    "pandas": ("Index",),
    "pathlib": ("PurePath",),
    "uuid": ("UUID",),
}


def key(
    value: object, pickled: Container[int], paths: EnginePaths | None, positions: bool = True
) -> tuple[str, bool] | None:
    """Returns the canonical key, and whether it is local (see EnginePaths.replace).

    pickled holds the ids of the parts that are sent as pickles. Dict order and the sharing of
    mutable objects affect the key only within those parts. Returns None for a value that cannot be
    walked, such as a deeply nested one; its regular key is used instead.

    positions: whether the file names and line numbers of code that is sent by value count.
    """
    walker = _Walker(pickled, paths, positions=positions)
    try:
        return _wire.sha256(walker.encode(value)), walker.local
    except Exception:
        return None


def keys(
    value: object, pickled: Container[int], paths: EnginePaths | None
) -> tuple[str, bool, str, str] | None:
    """Like key, and adds two keys for caches, each of which may be "".

    The first key describes migrated objects as they were stored, and the third also covers what
    they are now. The last covers the names of the fields that are pickled by position. If the
    value contains code, it ends with a key without the code's positions (state.CanonicalCodeKey).
    """
    walker = _Walker(pickled, paths)
    try:
        stored = current = walker.encode(value)
        if walker.has_migrated:
            current = _Walker(pickled, paths, as_stored=False).encode(value)
    except Exception:
        return None
    cache_key = "" if current == stored else _wire.sha256(stored + current)
    suffix = walker.field_names()
    if walker.has_code and not cache_key and (moved := key(value, pickled, paths, False)):
        suffix = f"{suffix} code-{_wire.sha256((moved[0] + suffix).encode())[:32]}".lstrip()
    return _wire.sha256(stored), walker.local, cache_key, suffix


def _node(tag: str, *parts: Any) -> bytes:
    return _shorten(marshal.dumps((tag, *parts), _MARSHAL_VERSION))


def _shorten(data: bytes) -> bytes:
    return data if len(data) <= _MAX_INLINE_BYTES else b"#" + _wire.sha256(data).encode()


def _is_subclass(kind: type, module: str, name: str) -> bool:
    """Like issubclass, without importing the module."""
    base = getattr(sys.modules.get(module), name, None)
    return isinstance(base, type) and issubclass(kind, base)


def _is_immutable(kind: Any) -> bool:
    params = getattr(kind, "__dataclass_params__", None)
    if params is not None and params.frozen and params.eq:
        return True
    return any(
        _is_subclass(kind, module, name) for module, names in _IMMUTABLE.items() for name in names
    )


def _is_positional(kind: type) -> bool:
    shape = _class_fields.shape_of(kind) if kind.__module__ != "builtins" else None
    styles = _class_fields.TUPLE, _class_fields.LIST, _class_fields.STRUCT
    return shape is not None and shape[0] in styles


class _Walker:
    """Encodes one value."""

    def __init__(
        self,
        pickled: Container[int],
        paths: EnginePaths | None,
        as_stored: bool = True,
        positions: bool = True,
    ) -> None:
        self.local = False
        self.has_migrated = False
        self.has_code = False  # that is sent by value
        self._as_stored, self._positions = as_stored, positions
        self._pickled = pickled
        self._paths = paths
        self._in_pickle = False
        # These tables, by id, also keep their objects alive, so that no id is used twice.
        self._numbers: dict[int, tuple[int, object]] = {}  # the mutable objects seen so far
        self._constants: dict[int, tuple[bytes, object]] = {}  # encodings without mutable parts
        self._ranks: dict[int, tuple[bytes, object]] = {}  # sort keys of set elements
        self._classes: dict[int, tuple[int, object]] = {}  # the classes with code seen so far
        self._mutables = 0  # the number of visits to mutable objects
        self._depth: int | None = None  # the remaining depth while a sort key is computed
        self._immutable: dict[type, bool] = {}
        self._override = _fragments.Pickler(io.BytesIO()).reducer_override
        self._origins = sys.modules.get("coflux._serialization._origins")

    def encode(self, value: Any) -> bytes:
        kind = type(value)
        if kind in _SCALARS and (kind is not str or len(value) <= _MAX_INLINE_BYTES):
            return self._scalar(value)
        if id(value) in self._constants:
            return self._constants[id(value)][0]
        if not self._in_pickle and id(value) in self._pickled:
            outer, self._numbers, self._in_pickle = self._numbers, {}, True
            encoded = self.encode(value)
            self._numbers, self._in_pickle = outer, False
            return encoded
        if kind not in self._immutable:
            self._immutable[kind] = _is_immutable(kind)
        if not self._immutable[kind]:
            return self._mutable(value)
        mutables_before = self._mutables
        encoded = self._content(value)
        if self._mutables == mutables_before:
            self._constants[id(value)] = encoded, value
        return encoded

    def field_names(self) -> str:
        """Returns a hash of the field names that the encodings so far have omitted, or ""."""
        header = _class_fields.header(filter(_is_positional, self._immutable))
        return _wire.sha256(header)[:16] if header else ""

    def _mutable(self, value: Any) -> bytes:
        self._mutables += 1
        if self._depth is not None:
            if self._depth == 0:
                return _node("deep")
            self._depth -= 1
            encoded = self._content(value)
            self._depth += 1
            return encoded
        if self._in_pickle or type(value).__eq__ is object.__eq__:  # type: ignore[comparison-overlap,unused-ignore]
            if id(value) in self._numbers:
                return _node("again", self._numbers[id(value)][0])
            self._numbers[id(value)] = len(self._numbers), value
        return self._content(value)

    def _scalar(self, value: Any) -> bytes:
        data = marshal.dumps(value, _MARSHAL_VERSION)
        text = self._stable_text(value) if self._may_have_path(data) else None
        return _shorten(data) if text is None else _node("text", text)

    def _may_have_path(self, data: bytes) -> bool:
        return self._paths is not None and self._paths.occur_in(data)

    def _stable_text(self, value: object) -> str | None:
        """Returns a string with placeholders for the engine's paths, or None if it has none."""
        if type(value) is not str or self._paths is None:
            return None
        text, local = self._paths.replace(value)
        self.local = self.local or local
        return None if text == value.replace("\0", "\0\0") else text

    def _content(self, value: Any) -> bytes:
        kind = type(value)
        if kind is str:
            return self._scalar(value)
        if kind is list or kind is tuple:
            return self._sequence(kind.__name__, value)
        if kind is dict:
            return self._dict(value)
        if kind is set or kind is frozenset:
            return _node(kind.__name__, self._set(value))
        if kind is bytes or kind is bytearray:
            return _node(kind.__name__, _wire.sha256(value))
        return self._object(value)

    def _sequence(self, tag: str, items: list[Any] | tuple[Any, ...]) -> bytes:
        if _SCALARS.issuperset(map(type, items)):
            data = marshal.dumps(items, _MARSHAL_VERSION)
            if not (self._may_have_path(data) and any(map(self._stable_text, items))):
                return _node(tag, _shorten(data))
        return _node(tag, [self.encode(item) for item in items])

    def _dict(self, value: dict[Any, Any]) -> bytes:
        keys = list(value) if self._in_pickle else self._ordered(value)
        return _node(
            "dict",
            self._sequence("keys", keys),
            self._sequence("values", [value[name] for name in keys]),
        )

    def _set(self, items: Collection[Any]) -> bytes:
        if self._depth is not None:
            return _node("elements", sorted(map(self.encode, items)))
        return self._sequence("elements", self._ordered(items))

    def _ordered(self, items: Collection[Any]) -> list[Any]:
        return sorted(items, key=self._rank)

    def _rank(self, item: Any) -> bytes:
        """Returns a sort key that does not depend on which objects were visited before."""
        if type(item) in _SCALARS or self._depth is not None:
            return self.encode(item)
        if id(item) not in self._ranks:
            outer, self._constants, self._depth = self._constants, {}, _ORDER_DEPTH
            classes, self._classes = self._classes, {}
            self._ranks[id(item)] = self.encode(item), item
            self._constants, self._depth, self._classes = outer, None, classes
        return self._ranks[id(item)][0]

    def _object(self, value: Any) -> bytes:
        kind = type(value)
        if id(value) in self._classes:
            self._mutables += 1
            return _node("class again", self._classes[id(value)][0])
        reduced = self._reduce(value)
        if kind is CodeType and reduced is not NotImplemented:
            self.has_code = True
            if not self._positions:
                fields = tuple(getattr(value, name, None) for name in _CODE_FIELDS)
                return _node("code", self.encode(fields))
        elif isinstance(value, type) and type(reduced) is tuple:
            classes = sys.modules.get("coflux._serialization._classes")
            if classes and reduced[0] in (classes._require, classes._find_or_create):
                self.has_code, reduced = True, classes.for_key(value, reduced, self._positions)
        if isinstance(value, type) and reduced is not NotImplemented and len(reduced) == 6:
            # It is sent by value, and its methods may refer to it.
            self._classes[id(value)] = len(self._classes), value
        if reduced is NotImplemented:
            if isinstance(value, (type, FunctionType)):
                return self._global(value.__module__, value.__qualname__)
            if (parts := self._stable_parts(value)) is not None:
                return _node("parts", self.encode(kind), *parts)
            registered = copyreg.dispatch_table.get(kind)
            if not registered and _buffers.is_large_ndarray(value):
                data = b"%d" % id(value)  # stands for the copy of its memory
                digest = _wire.sha256(_buffers.ndarray_memory(value)[0])
                self._constants[id(data)] = _node("bytes", digest), data
                reduced = _buffers.reduce_ndarray_as_protocol_4(value, data)
            else:
                reduced = registered(value) if registered else value.__reduce_ex__(4)
        if isinstance(reduced, str):
            return self._global(getattr(value, "__module__", None) or kind.__module__, reduced)
        constructor, arguments, state, items, pairs, setter = (*reduced, None, None, None, None)[:6]
        if str(kind.__module__).startswith("pandas."):
            state = _without(state, ("_cache",))  # lazily computed properties
        elif kind.__name__ == "CallbackContext" and str(kind.__module__).startswith("sklearn."):
            state = _without(state, ("root_uuid", "init_time"))  # they differ in each replay
        elif defaults := _class_defaults(value):
            self.has_migrated = True
            state = state if self._as_stored else (state, defaults)
        if (
            pairs is not None
            and not self._in_pickle
            and not _is_subclass(kind, "collections", "OrderedDict")
        ):
            pairs = sorted(pairs, key=lambda pair: self._rank(pair[0]))
        return _node(
            "object",
            self._function(constructor),
            self.encode(arguments),
            self._dict(state) if type(state) is dict else self.encode(state),
            items is not None and self._sequence("items", list(items)),
            pairs is not None
            and self._sequence("pairs", [part for pair in pairs for part in pair]),
            setter is not None and self._function(setter),
        )

    def _reduce(self, value: Any) -> Any:
        """Like reducer_override. A migrated object is reduced as before its class changed."""
        if self._origins is not None and self._as_stored:
            former = self._origins.reduce(
                value, lambda part: key(part, (), None), _fragments._SortedNameSet
            )
            if former is not NotImplemented:
                self.has_migrated = True
                return former
        return self._override(value)

    def _function(self, function: Any) -> bytes:
        """Encodes a function that rebuilds objects. Unlike an argument, it has no identity."""
        return self.encode(function) if isinstance(function, type) else self._content(function)

    def _global(self, module: str, name: str) -> bytes:
        # Python 3.13 defines the pathlib classes in pathlib._local.
        return _node("global", "pathlib" if module == "pathlib._local" else module, name)

    def _stable_parts(self, value: Any) -> Iterable[bytes] | None:
        """Returns the parts of an object whose pickle is not stable, or None for other objects."""
        kind: Any = type(value)
        if isinstance(value, (set, frozenset)):
            if kind.__reduce__ not in (set.__reduce__, frozenset.__reduce__):
                return None
            return self._set(value), self.encode(value.__reduce_ex__(4)[2:])
        if kind.__module__ in ("pathlib", "pathlib._local") and _is_subclass(
            kind, "pathlib", "PurePath"
        ):
            return [self.encode(str(value))]
        if _is_subclass(kind, "enum", "Enum"):
            return self.encode(value.name), self.encode(value.name or value.value)
        if _is_subclass(kind, "coflux._streams", "Stream"):
            return [self.encode(value._wire())]
        if kind is getattr(sys.modules.get("torch.storage"), "TypedStorage", None):
            return self._tensor_storage(value)
        if kind is getattr(sys.modules.get("pandas"), "DataFrame", None):
            numpy = sys.modules["numpy"]
            columns = (
                column.to_numpy() if isinstance(column.dtype, numpy.dtype) else column.array
                for _, column in value.items()
            )
            flags = value.flags.allows_duplicate_labels
            return [
                *map(self.encode, (value.columns, value.index, value.attrs, flags)),
                *map(self._content, columns),
            ]
        return None

    def _tensor_storage(self, value: Any) -> list[bytes] | None:
        """Returns the parts of a PyTorch storage, whose pickle contains its memory address."""
        import ctypes

        storage = getattr(value, "_untyped_storage", None)
        if storage is None or storage.device.type != "cpu":
            return None
        size = storage.nbytes()
        memory = (ctypes.c_char * size).from_address(storage.data_ptr()) if size else b""
        return [self.encode(str(value.dtype)), _node("bytes", _wire.sha256(memoryview(memory)))]


def _class_defaults(value: Any) -> dict[str, Any] | None:
    """Returns the new fields that a dataclass provides to an object from an older version."""
    kind = type(value)
    fields = vars(kind).get("__dataclass_fields__")
    if not fields or not kind.__dictoffset__ or vars(value).keys() >= fields.keys():
        return None
    style, names = _class_fields.shape_of(kind) or ("", ())
    missing = [name for name in names if name not in vars(value) and hasattr(kind, name)]
    if style != _class_fields.DICT or not missing:
        return None
    from coflux._serialization import _field_defaults

    return {
        name: getattr(kind, name)
        for name in missing
        if _field_defaults.is_argument(kind, name) and not _field_defaults.is_managed(kind, name)
    }


def _without(state: Any, names: Container[str]) -> Any:
    """Removes attributes from the state of an object."""
    if type(state) is tuple:
        return tuple(_without(part, names) for part in state)
    return (
        {name: part for name, part in state.items() if name not in names}
        if type(state) is dict
        else state
    )
