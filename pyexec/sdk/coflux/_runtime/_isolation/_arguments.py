"""Samples the mutable parts of arguments, to detect which ones a task has changed in place.

It omits what a mere read may change: private attributes, caches, the empty entries of a defaultdict,
and the objects of libraries, such as a client that replaces None.
"""

from __future__ import annotations

import sys
from itertools import islice

from coflux._runtime._isolation._variables import SCALARS, entries, is_collection, is_scope, slots

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence
    from typing import Any, TypeAlias, TypedDict

    # The position of an argument, and the labels that lead to a part. Equal in caller and task.
    Path: TypeAlias = tuple[str, ...]

    class Change(TypedDict):
        path: Sequence[str]
        labels: list[str]  # of the items, attributes or columns that differ
        resized: bool
        reordered: bool  # a list still has the same items


_MAX_VALUES = 2000  # in one argument
_MAX_ITEMS = 200  # of one collection
_MAX_TABLES = 4  # in one argument

_VALUE_MODULES = ("datetime", "decimal", "uuid", "pathlib")
_TABLES = (("numpy", "ndarray"), ("pandas", "DataFrame"), ("pandas", "Series"))

# The attributes of Django's and SQLAlchemy's models, whose changes are meant for the database.
_ORM_STATE = frozenset(("_state", "_sa_instance_state"))


class Part:
    """A shallow sample of a collection, an array, a DataFrame or an object of the project."""

    def __init__(self, value: Any, children: dict[str, object]) -> None:
        self.value = value
        self._by_label = children
        self._members = sum(map(id, value)) if type(value) is list else None
        self._length = _length(value, children)
        if is_table(value):
            self._state = _sample_table(value)
        elif type(value) is bytearray:
            self._state = {"": value[:_MAX_VALUES]}
        else:
            self._state = {label: _token(child) for label, child in children.items()}

    def differences(self, later: Part) -> list[str]:
        """Returns the labels of the entries that differ. The label "" stands for the length."""
        labels = [
            label
            for label in {**self._state, **later._state}
            if [self._state.get(label)] != [later._state.get(label)]  # by identity first
        ]
        return labels if self._length == later._length else [*labels, ""]

    def is_current(self) -> bool:
        """Reports whether the value is still as it was sampled."""
        now = Part(self.value, _children(self.value))
        replaced = (now._by_label.get(label) is not old for label, old in self._by_label.items())
        return not any(replaced) and not self.differences(now)

    def describe(self, later: Part, path: Path) -> Change:
        return {
            "path": path,
            "labels": [],
            "resized": self._length != later._length,
            "reordered": self._members is not None and self._members == later._members,
        }


def sample(arguments: Sequence[object]) -> dict[Path, Part]:
    return {path: Part(value, children) for path, value, children in walk(arguments)}


def walk(arguments: Sequence[object]) -> Iterator[tuple[Path, object, dict[str, object]]]:
    """Yields the parts of each argument with their children, outer ones first."""
    for position, argument in enumerate(arguments):
        pending: list[tuple[Path, object]] = [((str(position),), argument)]
        seen = set()
        values = tables = 0
        for path, value in pending:
            if id(value) in seen or not _is_part(value):
                continue
            seen.add(id(value))
            tables += is_table(value)
            children = _children(value)
            yield path, value, children
            values += len(children)
            if values >= _MAX_VALUES + _MAX_ITEMS or tables == _MAX_TABLES:
                break
            pending += [((*path, label), child) for label, child in children.items()]


def changes(before: dict[Path, Part], after: dict[Path, Part]) -> list[Change]:
    """Returns the objects that were changed. A replaced object counts as a change of its holder."""
    found: dict[Path, Change] = {}
    for path in [path for path in before if path in after]:
        labels = before[path].differences(after[path])
        while labels and before[path].value is not after[path].value:
            labels = [path[-1]]
            path = path[:-1]
        if labels:
            change = found.setdefault(path, before[path].describe(after[path], path))
            change["labels"] += labels
    return list(found.values())


def is_table(value: object) -> bool:
    return (str(type(value).__module__).partition(".")[0], type(value).__name__) in _TABLES


def _is_enum(kind: type) -> bool:
    return issubclass(kind, getattr(sys.modules.get("enum"), "Enum", ()))


def _is_part(value: object) -> bool:
    kind = type(value)
    if kind in SCALARS or issubclass(kind, type) or _is_enum(kind):
        return False
    if kind is bytearray or issubclass(kind, tuple) or is_collection(value) or is_table(value):
        return True
    return is_scope(value) and _ORM_STATE.isdisjoint(entries(value))


def _token(value: object) -> object:
    """Returns what its holder's sample has of a value."""
    kind = type(value)
    if kind is float:
        return repr(value)  # a NaN differs from itself
    if kind in SCALARS or _is_enum(kind) or str(kind.__module__).startswith(_VALUE_MODULES):
        return value
    return kind if _is_part(value) else None


def _length(value: Any, children: dict[str, object]) -> object:
    if type(value).__name__ == "defaultdict":
        return len(children)
    if is_table(value):
        return value.shape[:1]
    return len(value) if type(value) is bytearray or is_collection(value) else None


def _children(value: Any) -> dict[str, object]:
    """Returns the first items or the attributes, by the repr of their index, key or name."""
    kind = type(value)
    pairs: Iterable[tuple[object, object]]
    if kind is bytearray or is_table(value):
        return {}
    if issubclass(kind, tuple):
        pairs = enumerate(tuple.__iter__(value))
    elif not is_collection(value):
        pairs = _public_attributes(value)
    elif kind is set:  # its order differs between processes
        pairs = ((item, True) for item in value)
    elif kind.__name__ == "defaultdict":
        pairs = (item for item in islice(value.items(), _MAX_VALUES) if not _is_empty(item[1]))
    else:
        pairs = value.items() if issubclass(kind, dict) else enumerate(value)
    return {
        repr(key) if type(key) in SCALARS else f"#{position}": child
        for position, (key, child) in enumerate(islice(pairs, _MAX_ITEMS))
    }


def _is_empty(value: object) -> bool:
    return (type(value) in SCALARS or is_collection(value)) and not value


def _public_attributes(value: object) -> list[tuple[str, object]]:
    kind = type(value)
    declared = {name: item for base in reversed(kind.__mro__) for name, item in vars(base).items()}
    attributes = {
        name: item
        for name, item in entries(value).items()
        if not hasattr(type(declared.get(name)), "__get__")
    }
    attributes |= slots(value)
    return [
        (name, item)
        for name, item in attributes.items()
        if not name.startswith("_") and "cache" not in name
    ]


def _sample_table(value: Any) -> dict[str, object]:
    """Samples an array, a Series, or each column of a DataFrame."""
    step = value.size // _MAX_VALUES + 1
    if type(value).__name__ == "ndarray":
        return {"values": (value.shape, value.flat[::step].tobytes())}
    rows = value.take(range(0, len(value), step))  # a view would affect copy-on-write
    state: dict[str, object] = {"index": _cells(rows.index)}
    if type(value).__name__ == "Series":
        return {**state, "values": _cells(rows.to_numpy(object))}
    columns = zip(rows.columns, rows.to_numpy(object).T)
    return state | {repr(name): _cells(column) for name, column in columns}


def _cells(cells: Iterable[object]) -> list[object]:
    return [repr(cell) if type(cell) in SCALARS else type(cell) for cell in cells]
