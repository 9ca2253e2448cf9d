"""Encodes Python values as wire JSON and references (adapter protocol 3, typed wrappers)."""

from __future__ import annotations

import os
import sys

from coflux._base import _json
from coflux._base._wire import Unpicklable, ordered, safe_repr, sha256

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from typing import Any, TypeAlias

    from coflux._serialization._blobs import Storage
    from coflux._serialization._repeats import Replaced
    from coflux._serialization._writer import Fragment, Item, Writer

    References: TypeAlias = list[list[Any]]

# A value with too many small fragments is pickled as a whole.
MAX_SMALL_FRAGMENTS, SMALL_FRAGMENT_BYTES = 32, 4096

# A value with more items than this is pickled as a whole, which takes a tenth of the time.
MAX_ITEMS = 250_000

# A small pickled value also gets its repr, if that is short.
MAX_REPR_BYTES, MAX_REPR_LENGTH = 512, 100

# The packages whose DataFrames get a preview.
DATAFRAME_PACKAGES = ("pandas", "polars", "pyarrow")

# Up to this size, a model's JSON is sent for display.
MAX_DISPLAY_SIZE = 16384


class PickleWhole(Exception):
    """The value must be pickled as a whole."""


class Encoder:
    """Encodes one value.

    Built-in types have a JSON encoding. Their subclasses, dataclasses, enums and numpy numbers are
    encoded as a built-in type for display and for other programs, and serialize adds a lossless
    pickle for Python. Everything else becomes a reference.
    """

    # These are class attributes because most values never change them.
    is_argument = False
    original: object = None  # the argument, if top is a prepared copy of it
    has_siblings = False  # it may share objects with other arguments
    compared = True  # its key, if it has one, is compared with those of earlier versions
    has_long_json = False
    replaced: Replaced | None = None  # the repeated objects that were taken out of the JSON
    _writer: Writer | None = None

    def __init__(
        self,
        top: object,
        directory: str,
        storage: Storage | None,
        source: str,
        keyed: bool,
        display_only: bool,
    ) -> None:
        self.top = top
        self.directory = directory
        self.storage = storage
        self.source = source
        self.items: dict[int, Item] = {}  # by the index of their reference
        self.references: References = []
        # By id: the index of an object's reference, and the object.
        self.referred: dict[int, tuple[int, object]] = {}
        self.classes: list[bytes] = []  # the state of subclass instances that JSON omits
        # Dicts, and their items in sorted order.
        self.reordered: list[tuple[dict[str, object], list[object]]] = []
        # References, with annotations that are not part of the key.
        self.notes: list[tuple[dict[str, object], dict[str, object]]] = []
        self.shared = False  # a list, dict or set occurs more than once
        self.frozen = False  # the value has a frozenset, which cannot be sorted by repr
        self.containers: set[int] = set()  # the ids of the containers encoded so far
        self.keyed = keyed
        self._serialize_for_display = display_only
        self.small_fragments = 0  # the number of small fragments
        self._by_value_class_count = 0  # the number of objects whose class was pickled with them
        self._length = 0  # the total length of all containers
        self.key_bytes = b""  # the key material of a value that is pickled as a whole
        self._plain = False  # key_bytes is the same in every process
        self._non_finite_refs: dict[str, dict[str, object]] = {}
        self._in_progress: set[int] = set()  # the dataclasses whose fields are being encoded, by id

    @property
    def writer(self) -> Writer:
        if self._writer is None:
            from coflux._serialization._writer import Writer

            self._writer = Writer(self.storage, self.keyed, self.keyed and self.compared)
            self._writer.is_argument = self.is_argument
        return self._writer

    def encode(self, value: Any) -> object:
        kind = type(value)
        if value is None or kind is str or kind is int or kind is bool:
            return value
        for base, encode in _CONTAINERS:
            if isinstance(value, base):
                if kind is not base:
                    self.mark_lossy(value)
                return encode(self, value)
        typed = self._scalar(value) or self._model(value)
        if typed:
            return typed
        # Keys are computed from the object itself.
        display_form = value if self.keyed else _display_form(value)
        return (
            self._reference(value)
            if display_form is value
            else self._encode_display(value, display_form)
        )

    def _encode_display(self, value: object, display_form: object) -> object:
        """Encodes the display form of an object."""
        if id(value) in self._in_progress:
            raise PickleWhole  # it contains itself
        self._count_items(4)
        self.mark_lossy(value)
        self._in_progress.add(id(value))
        try:
            encoded = self.encode(display_form)
        except Exception:
            # Too large, too deep, or a field failed to encode. Pickling may still succeed.
            raise PickleWhole from None
        self._in_progress.discard(id(value))
        return encoded

    def encode_top(self) -> object:
        try:
            return self.encode(self.top)
        except PickleWhole:
            pass
        except Exception as exc:
            if not self.classes or isinstance(exc, (OSError, RecursionError)):
                raise
            # The JSON of a subclass is only for display, and calls methods that pickle may not need.
            try:
                return self.pickle_whole()
            except Exception:
                raise exc from None
        return self.pickle_whole()

    def pickle_whole(self) -> object:
        """Pickles the whole value as one fragment.

        Its handles and assets are still listed as references.
        """
        for reference in self.references:
            if reference[0] == "fragment" and reference[2].startswith(self.directory):
                os.unlink(reference[2])
        self.references.clear()
        self.referred.clear()
        self.items.clear()
        self.containers.clear()
        self._in_progress.clear()
        self.shared = False
        self.classes, self.reordered, self.notes, self.small_fragments = [], [], [], 0
        return self._reference(self.top, whole=True)

    def _pickle_all(self, value: Any) -> list[Any]:
        from coflux._serialization import _fragments, _writer

        items = self.writer.large_items(value) if self.is_argument else ()
        item = self.writer.dump_around(value, items, self.has_siblings, _writer.MAX_BUFFERS)
        if repeated := self.writer.repeated_items(item, items):
            items = [*items, *repeated]
            item = self.writer.dump_around(value, items, self.has_siblings, _writer.MAX_BUFFERS)
            for part in item.fragment.parts:
                part.store_repeated(self.storage)
        self.references += map(self._make_reference, item.handles)
        if self._serialize_for_display:
            self.writer.add_key(item)
        reference = self._fragment(item)
        if self.keyed and not self._serialize_for_display:
            self.key_bytes, self._plain = _fragments.key_bytes(value, not self.compared)
            reference[1] = "exact"  # "exact" fragments are not part of the key
        return reference

    def _count_items(self, items: int) -> None:
        self._length += items
        if self._length > MAX_ITEMS and not self._serialize_for_display:
            raise PickleWhole

    def key(self, encoded: object) -> str:
        """Returns the hash of the JSON with all dicts sorted, and of what the JSON leaves out."""
        if self.key_bytes:
            return sha256(self.key_bytes)
        for wrapper, items in self.reordered:
            wrapper["items"], items[:] = items[:], wrapper["items"]  # type: ignore[call-overload]
        text = _json.dumps(encoded)
        for wrapper, items in self.reordered:
            wrapper["items"], items[:] = items[:], wrapper["items"]  # type: ignore[call-overload]
        return sha256(b"\n".join([text, *self.classes]))

    def unstable(self) -> bool:
        """Reports whether equal values may have different keys, and need a canonical one."""
        if self.key_bytes:
            return not self._plain
        pickled = any(
            reference[0] == "fragment" and reference[1] != "bytes" for reference in self.references
        )
        return pickled or self.frozen or bool(self.classes) or self._has_large_exact()

    def _has_large_exact(self) -> bool:
        """Reports whether the lossless pickle needs a file. Stored keys count that as unstable."""
        if not self.shared or self._serialize_for_display:
            return False
        from coflux._serialization import _fragments
        from coflux._values import _graph

        (_, data), _ = _fragments.dump_exact(self.top, self.source, self.referred)
        return len(data) > _graph.EXACT_LIMIT

    def mark_lossy(self, value: Any) -> None:
        """Records that the JSON does not fully describe the value."""
        if not self.keyed or self._serialize_for_display:
            self.classes = [b""]
            return
        from coflux._serialization import _fragments

        self._count_by_value_class(value)
        self.classes.append(_fragments.subclass_state(value))

    def _count_by_value_class(self, value: object) -> None:
        """Limits how often a class that is sent by value is pickled."""
        from coflux._serialization import _fragments

        self._by_value_class_count += _fragments.has_code(value)
        if self._by_value_class_count > MAX_SMALL_FRAGMENTS:
            raise PickleWhole

    def _track_sharing(self, value: object) -> None:
        if id(value) in self.containers:
            self.shared = True
        self.containers.add(id(value))

    def _str(self, value: str) -> str:
        return str.__str__(value)

    def _int(self, value: int) -> int:
        return int(value)

    def _float(self, value: float) -> object:
        return float(value) if value - value == 0 else self._non_finite(float(value))

    def _list(self, value: list[Any]) -> list[object]:
        self._count_items(len(value))
        self._track_sharing(value)
        return [self.encode(item) for item in value]

    def _tuple(self, value: tuple[Any, ...]) -> dict[str, object]:
        self._count_items(len(value))
        return {"type": "tuple", "items": [self.encode(item) for item in value]}

    def _set(self, value: set[Any]) -> dict[str, object]:
        self._count_items(len(value))
        self._track_sharing(value)
        return {"type": "set", "items": [self.encode(item) for item in ordered(value)]}

    def _frozenset(self, value: frozenset[Any]) -> dict[str, object]:
        self._count_items(len(value))
        self.frozen = True
        return {
            "type": "set",
            "items": [self.encode(item) for item in ordered(value)],
            "frozen": True,
        }

    def _dict(self, value: dict[Any, Any]) -> dict[str, object]:
        self._count_items(2 * len(value))
        self._track_sharing(value)
        wrapper: dict[str, object] = {"type": "dict", "items": []}
        if (
            not self.keyed
            or "collections" in sys.modules
            and isinstance(value, sys.modules["collections"].OrderedDict)
        ):
            wrapper["items"] = [self.encode(part) for pair in value.items() for part in pair]
            return wrapper
        keys = list(value)
        order = ordered(keys)
        in_order = [part for key in order for part in (self.encode(key), self.encode(value[key]))]
        wrapper["items"] = in_order
        if order != keys:
            # References stay numbered in sorted order, as for equal dicts.
            positions = {key: 2 * position for position, key in enumerate(order)}
            wrapper["items"] = [
                part for key in keys for part in in_order[positions[key] : positions[key] + 2]
            ]
            self.reordered.append((wrapper, in_order))
        return wrapper

    def _scalar(self, value: Any) -> dict[str, object] | None:
        # Instances of these classes exist only if their module is loaded, so the checks import
        # nothing.
        if "datetime" in sys.modules:
            datetime = sys.modules["datetime"]
            for name in ("datetime", "date", "time"):
                if isinstance(value, getattr(datetime, name)):
                    # pandas.NaT has no ISO format.
                    if type(value).__name__ == "NaTType":
                        return None
                    return self._temporal(name, getattr(datetime, name), value)
            if isinstance(value, datetime.timedelta):
                seconds = value.total_seconds()
                near_max = abs(value.days) >= 999999999  # the seconds may round up and overflow
                if (
                    type(value) is not datetime.timedelta
                    or near_max
                    or datetime.timedelta(seconds=seconds) != value
                ):
                    self.mark_lossy(value)
                return {"type": "duration", "value": seconds}
        for module, name in (("decimal", "Decimal"), ("uuid", "UUID")):
            if module in sys.modules and isinstance(value, getattr(sys.modules[module], name)):
                if type(value) is not getattr(sys.modules[module], name):
                    self.mark_lossy(value)
                return {"type": module, "value": str(value)}
        if "coflux._streams" in sys.modules and isinstance(
            value, sys.modules["coflux._streams"].Stream
        ):
            return value._wire()  # type: ignore[no-any-return]
        if (
            "coflux._files" in sys.modules
            and isinstance(value, sys.modules["coflux._files"].File)
            and not self._serialize_for_display
        ):
            asset = sys.modules["coflux._files"].to_asset(value)
            self.referred[id(value)] = len(self.references), value
            wrapper = {**self._add_reference(self._make_reference(asset)), "file": True}
            if value._origin:
                self.notes.append((wrapper, {"origin": value._origin}))
            return wrapper
        return None

    def _model(self, value: Any) -> object:
        """Returns a pydantic model's display form, or None if it has none or is too large."""
        model = getattr(sys.modules.get("pydantic"), "BaseModel", None)
        if model is None or not isinstance(value, model):
            return None
        self._count_items(16)  # a model costs about as much as 16 items
        try:
            text = value.model_dump_json(warnings=False)
        except Exception:  # pydantic v1, or a field that is not JSON-serializable
            return None
        data = _json.loads(text.encode()) if len(text) <= MAX_DISPLAY_SIZE or self.keyed else None
        if not data:
            return None
        self.mark_lossy(value)
        return self.encode(data)

    def _temporal(self, name: str, kind: Any, value: Any) -> dict[str, object]:
        wrapper: dict[str, object] = {"type": name, "value": value.isoformat()}
        zone: Any = getattr(value, "tzinfo", None)
        if getattr(value, "fold", 0):
            wrapper["fold"] = 1
        if type(value) is kind and type(zone).__name__ == "ZoneInfo" and zone.key:
            wrapper["zone"] = zone.key
        elif (
            type(value) is not kind
            or zone is not None
            and repr(zone) != repr(kind.fromisoformat(wrapper["value"]).tzinfo)
        ):
            self.mark_lossy(value)
        return wrapper

    def _non_finite(self, value: float) -> dict[str, object]:
        """Encodes NaN and the infinities, which JSON lacks, as one shared fragment each."""
        name = repr(value)
        if name not in self._non_finite_refs:
            reference = self._fragment(self.writer.item(value, tracks=False))
            self._non_finite_refs[name] = self._add_reference(reference)
        return self._non_finite_refs[name]

    def _reference(self, value: Any, whole: bool = False) -> object:
        if id(value) in self.referred and self._has_identity(value):
            raise PickleWhole
        try:
            reference = self._pickle_all(value) if whole else self._make_reference(value)
        except Unpicklable as exc:
            if self._serialize_for_display:
                return safe_repr(value)
            if self._in_progress:
                raise PickleWhole from None  # the enclosing object may omit it when pickled
            raise TypeError(
                f"{self.source or 'this is'} {'' if value is self.top else 'a value with '}{exc}"
            ) from None
        self.referred[id(value)] = len(self.references), value
        wrapper = self._add_reference(reference)
        if reference[0] == "fragment" and reference[1] in ("pickle", "exact"):
            self._annotate(wrapper, value, _key_size(self.items[len(self.references) - 1]))
        return wrapper

    def _annotate(self, wrapper: dict[str, object], value: Any, size: int) -> None:
        from coflux._serialization import _package_versions

        notes: dict[str, object] = {}
        if size <= MAX_REPR_BYTES and (text := short_repr(value)):
            notes["text"] = text
        if not self.keyed and str(type(value).__module__).partition(".")[0] in DATAFRAME_PACKAGES:
            from coflux._values import _dataframe_preview

            if table := _dataframe_preview.preview(value):
                notes["table"] = table
        if not self._serialize_for_display and (provenance := _package_versions.provenance(value)):
            notes["made"] = provenance
        if notes:
            self.notes.append((wrapper, notes))

    def _has_identity(self, value: Any) -> bool:
        """Reports whether the object compares by identity, and so must not be duplicated."""
        kind: Any = type(value)
        if (
            self._serialize_for_display
            or kind.__eq__ is not object.__eq__
            or isinstance(value, (type, type(ordered)))
        ):
            return False
        return not ("enum" in sys.modules and isinstance(value, sys.modules["enum"].Enum))

    def _make_reference(self, value: Any) -> list[Any]:
        """Returns the reference for a value without a JSON form."""
        from coflux._handles import Execution, Input

        if isinstance(value, (Execution, Input)):
            value._is_used = True
        if isinstance(value, Execution):
            return ["execution", value.id, value.module, value.target]
        if isinstance(value, Input):
            return ["input", value.id]
        if "coflux._assets" in sys.modules and isinstance(
            value, sys.modules["coflux._assets"].Asset
        ):
            return ["asset", value.id, *value.metadata]
        if isinstance(value, (bytes, bytearray)):
            if type(value) not in (bytes, bytearray):
                self.mark_lossy(value)
                value = (bytes if isinstance(value, bytes) else bytearray)(memoryview(value))
        else:
            self._count_by_value_class(value)
        tracks = (self.has_siblings or value is not self.top) and not self._serialize_for_display
        return self._fragment(self.writer.item(value, tracks))

    def _add_reference(self, reference: list[Any]) -> dict[str, object]:
        self.references.append(reference)
        if self.small_fragments > MAX_SMALL_FRAGMENTS:
            raise PickleWhole
        return {"type": "ref", "index": len(self.references) - 1}

    def _fragment(self, item: Item) -> list[Any]:
        """Returns the reference for an item, which must be the next one that is added."""
        self.items[len(self.references)] = item
        self.small_fragments += _key_size(item) < SMALL_FRAGMENT_BYTES
        return self.reference_to(item.fragment)

    def reference_to(self, fragment: Fragment) -> list[Any]:
        return fragment.reference(self.directory, self.storage, self.is_argument)


def _key_size(item: Item) -> int:
    """Returns the size of an item for decisions that affect keys."""
    return item.key_size or item.fragment.total_size


# The built-in base types, with their encoders. float also matches numpy.float64.
_CONTAINERS: tuple[tuple[type, Callable[[Encoder, Any], object]], ...] = (
    (float, Encoder._float),
    (list, Encoder._list),
    (dict, Encoder._dict),
    (tuple, Encoder._tuple),
    (str, Encoder._str),
    (int, Encoder._int),
    (set, Encoder._set),
    (frozenset, Encoder._frozenset),
)


def short_repr(value: Any) -> str:
    """Returns a short repr of a standard library value, enum or dataclass.

    Other values yield "", because their repr may be slow or reveal too much.
    """
    try:
        return _short_repr(value)
    except Exception:
        return ""


def _short_repr(value: Any) -> str:
    kind: Any = type(value)
    if "enum" in sys.modules and isinstance(value, sys.modules["enum"].Enum) and value.name:
        return f"{kind.__name__}.{value.name}"
    if "pathlib" in sys.modules and isinstance(value, sys.modules["pathlib"].PurePath):
        return str(value) if len(str(value)) <= 2 * MAX_REPR_LENGTH else ""
    if str(kind.__module__).partition(".")[0] not in sys.stdlib_module_names and not hasattr(
        kind, "__dataclass_fields__"
    ):
        return ""
    text = repr(value)
    return "" if len(text) > MAX_REPR_LENGTH or "\n" in text or " at 0x" in text else text


def format_call(name: str, arguments: Iterable[Any]) -> str:
    """Formats a call for display, such as read("b.csv")."""
    parts = []
    for value in arguments:
        try:
            if type(value) is str:
                text = _json.dumps(value[:MAX_REPR_LENGTH]).decode()
            elif value is None or type(value) in (int, float, bool):
                text = repr(value)
            else:
                text = short_repr(value) if sys.getsizeof(value) <= MAX_REPR_BYTES else ""
        except Exception:
            text = ""
        parts.append(text or "…")
    return f"{name}({', '.join(parts)})"


def _display_form(value: Any) -> object:
    """Returns the display form of a non-JSON object, or the object if it has none."""
    try:
        return _read_display_form(value)
    except Exception:
        # For example, SQLAlchemy loads some fields when they are read, which needs a session.
        return value


def _read_display_form(value: Any) -> object:
    kind = type(value)
    if "<locals>" in kind.__qualname__:
        return value  # it cannot be pickled
    if "enum" in sys.modules and isinstance(value, sys.modules["enum"].Enum):
        return value.value if type(value.value) in (str, int, float, bool) else value.name
    if "pathlib" in sys.modules and isinstance(value, sys.modules["pathlib"].PurePath):
        return str(value)
    if kind.__name__ in ("dict_keys", "dict_values", "dict_items"):
        return list(value)
    number = getattr(sys.modules.get("numpy"), "number", None)
    if number is not None and isinstance(value, (number, sys.modules["numpy"].bool_)):
        plain = value.item()
        return plain if type(plain) in (int, float, bool) else value
    if not hasattr(kind, "__dataclass_fields__"):
        return value
    fields = {
        field.name: getattr(value, field.name, None)
        for field in sys.modules["dataclasses"].fields(value)
        if field.repr
    }
    large = any(
        isinstance(part, (str, list, dict, tuple, set, frozenset)) and len(part) > MAX_DISPLAY_SIZE
        for part in fields.values()
    )
    return value if large else fields
