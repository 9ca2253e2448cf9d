"""Fingerprints an argument, to detect that a task has changed it in place."""

from __future__ import annotations

from itertools import islice

from coflux._isolation._variables import SCALARS, entries, is_collection, is_scope, slots

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

_MAX_VALUES = 2000  # in one fingerprint
_MAX_ITEMS = 200  # of one collection
_MAX_TABLES = 4

# The attributes of Django's and SQLAlchemy's models, whose changes are meant for the database.
_ORM_STATE = frozenset(("_state", "_sa_instance_state"))


def fingerprint(argument: object) -> list[object]:
    """Returns a sample of an argument's content.

    It omits what a mere read may change: private attributes, cached properties, the empty entries of
    a defaultdict, and the objects of libraries, such as a client that replaces None.
    """
    found: list[object] = []
    pending: list[Any] = [argument]
    tables = 0
    while pending and len(found) < _MAX_VALUES:
        kind = type(value := pending.pop())
        parts: Any = ()
        if kind in SCALARS or kind.__module__ in ("datetime", "decimal", "uuid"):
            found.append(value)  # a list compares by identity first, so a NaN equals itself
        elif kind is bytearray:
            found.append((len(value), value[:_MAX_VALUES]))
        elif kind.__module__.partition(".")[0] in ("numpy", "pandas"):
            tables += 1
            found.append(_table(value) if tables <= _MAX_TABLES else None)
        elif kind is tuple or is_collection(value):
            parts = value.items() if isinstance(value, dict) else value
            if kind.__name__ == "defaultdict":
                parts = [item for item in islice(parts, _MAX_VALUES) if not _is_empty(item[1])]
            found.append(len(parts))
        else:
            found.append(entries(value).get("_name_") if is_scope(value) else None)  # of an enum
            parts = _public_attributes(value)
        pending += reversed([*islice(parts, _MAX_ITEMS)])
    return found


def _is_empty(value: object) -> bool:
    return (type(value) in SCALARS or is_collection(value)) and not value


def _public_attributes(value: object) -> list[tuple[str, object]]:
    kind = type(value)
    if not is_scope(value) or issubclass(kind, type) or not _ORM_STATE.isdisjoint(entries(value)):
        return []
    declared = {name: item for base in reversed(kind.__mro__) for name, item in vars(base).items()}
    attributes = {
        name: item
        for name, item in entries(value).items()
        if not hasattr(type(declared.get(name)), "__get__")
    }
    attributes |= slots(value)
    return [(name, item) for name, item in attributes.items() if not name.startswith("_")]


def _table(value: Any) -> object:
    """Samples an array, a DataFrame or a Series."""
    name = type(value).__name__
    if name == "ndarray":
        return value.shape, value.flat[:: value.size // _MAX_VALUES + 1].tobytes()
    if name not in ("DataFrame", "Series"):
        return None
    step = value.size // _MAX_VALUES + 1
    rows = value.take(range(0, len(value), step))  # a view would affect copy-on-write
    cells = [*rows.index, *getattr(rows, "columns", ()), *rows.to_numpy(object).ravel()]
    return value.shape, [repr(cell) if type(cell) in SCALARS else type(cell) for cell in cells]
