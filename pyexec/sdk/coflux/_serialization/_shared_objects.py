"""Finds the objects that several pickles contain, and that loading them would duplicate."""

from __future__ import annotations

import pickle
from types import BuiltinFunctionType, CodeType, FunctionType, ModuleType, SimpleNamespace

from coflux._serialization import _canonical

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from typing import Any, TypeAlias, TypeVar

    T = TypeVar("T")
    Objects: TypeAlias = dict[int, object]  # by id

_CONSTANTS = frozenset(
    map(id, (str, bytes, tuple, pickle.PickleBuffer, BuiltinFunctionType, CodeType, ModuleType))
)

# Their objects share memory with each other only as an optimization.
_OPAQUE_PACKAGES = ("pandas", "polars", "pyarrow")


def pickled(pickler: Any, value: object) -> Objects:
    """Returns the objects that a pickler has written for a value, in that order."""
    objects: Objects = {} if value is None else {id(value): value}
    if is_opaque(value):
        return objects
    entries = [e for e in pickler.memo.copy().values() if id(type(e[1])) not in _CONSTANTS]
    entries.sort()  # by position, which is unique
    objects.update((id(obj), obj) for _, obj in entries)
    if type(value) is FunctionType and value.__module__ == "__main__":
        objects[id(value.__globals__)] = value.__globals__  # each pickle has a copy
    return objects


def is_opaque(value: object) -> bool:
    """Reports whether the objects within a value are not tracked."""
    return _package(value) in _OPAQUE_PACKAGES


def _package(value: object) -> str:
    return str(type(value).__module__).partition(".")[0]


def has_identity(obj: Any) -> bool:
    """Reports whether two copies of an object may behave differently from the one object."""
    kind = type(obj)
    if kind in (list, dict, set):
        return True
    if callable(obj) and isinstance(name := getattr(obj, "__qualname__", None), str):
        module = str(getattr(obj, "__module__", ""))
        is_global = module != "__main__" and "<" not in name and not hasattr(obj, "__self__")
        if isinstance(obj, type) or is_global:
            return False
    if _package(obj) in ("coflux", "pyarrow", "re", "logging", "typing") or id(kind) in _CONSTANTS:
        return False
    return hasattr(kind, "__dataclass_fields__") or not _canonical._is_immutable(kind)


def common(first: Objects, second: Objects) -> Iterator[int]:
    """Yields the ids of the objects with an identity that are in both."""
    return (key for key in first.keys() & second.keys() if has_identity(first[key]))


class _Probe(pickle.Pickler):
    """Visits the objects in a value, without its code and without copying its arrays."""

    def __init__(self) -> None:
        super().__init__(SimpleNamespace(write=id), 5, buffer_callback=lambda _: None)

    def persistent_id(self, obj: object) -> int | None:
        return 0 if isinstance(obj, (type, FunctionType, ModuleType)) else None


def share_objects(first: object, second: object) -> bool:
    """Reports whether two values have an object with an identity in common."""
    tables = []
    for value in (first, second):
        probe = _Probe()
        try:
            probe.dump(value)
        except Exception:  # another pickler may support it
            pass
        tables.append(pickled(probe, value))
    return any(common(*tables))


def connected(nodes: Sequence[T], objects_of: Callable[[T], Objects]) -> list[list[T]]:
    """Groups the nodes that share objects, directly or through other nodes."""
    parents = list(range(len(nodes)))

    def root(node: int) -> int:
        while parents[node] != node:
            parents[node] = parents[parents[node]]
            node = parents[node]
        return node

    tables = [objects_of(node) for node in nodes]
    order = sorted(parents, key=lambda node: len(tables[node]))
    owners: dict[int, int] = {}
    for node in order:
        for key in tables[node].keys() & owners.keys():
            if root(node) != root(owners[key]) and has_identity(tables[node][key]):
                parents[root(node)] = root(owners[key])
        if node != order[-1]:
            owners.update(dict.fromkeys(tables[node], node))
    groups: dict[int, list[T]] = {}
    for position, member in enumerate(nodes):
        groups.setdefault(root(position), []).append(member)
    return list(groups.values())
