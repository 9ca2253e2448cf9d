"""Finds the content of an argument that was sent before. See "Repeats" in pyexec/DESIGN.md.

Fingerprints only decide how a value is divided into files. Every call serializes its arguments
again, so a wrong match costs a file, and never yields an earlier value.
"""

from __future__ import annotations

import gc
import pickle
from itertools import islice
from types import FunctionType, ModuleType

from coflux._base import _wire
from coflux._serialization import _shared_objects

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Container, Iterable
    from typing import Any, TypeAlias

    from coflux._serialization._shared_objects import Objects

    # By id: an object, and the reference that replaces its JSON.
    Replaced: TypeAlias = dict[int, tuple[object, dict[str, object]]]

# The limits of one search. _MAX_PASSES limits the pickled bytes, in multiples of the value's size.
_MAX_DEPTH, _MAX_CHILDREN, _MAX_PROBES, _MAX_PASSES = 8, 256, 1024, 10
_MAX_PARTS = 64

_MAX_FINGERPRINTS = 1 << 15

_CODE = type, FunctionType, ModuleType

_fingerprints: set[int] = set()


def _record(fingerprint: int) -> None:
    if len(_fingerprints) >= _MAX_FINGERPRINTS:
        _fingerprints.clear()
    _fingerprints.add(fingerprint)


def is_repeated(content: bytes) -> bool:
    """Records the content of a file, and reports whether it was probably recorded before."""
    if hash(content) in _fingerprints:
        return True
    _record(hash(content))
    return False


class ContentKey(str):
    """The blob key of content that is sent in parts instead."""

    block_hashes: bytes  # what _identity computes for a file with the content

    def __new__(cls, content: bytes) -> ContentKey:
        key = super().__new__(cls, _wire.sha256(content))
        view, step = memoryview(content), _wire.HASH_BLOCK_BYTES
        blocks = (view[start : start + step] for start in range(0, len(view), step))
        key.block_hashes = "".join(map(_wire.sha256, blocks)).encode()
        return key


class _Digest:
    """A file that keeps only the size and a fingerprint of its content."""

    size = fingerprint = 0

    def write(self, data: Any) -> None:
        content = data if type(data) is bytes else bytes(pickle.PickleBuffer(data).raw())
        self.size += len(content)
        self.fingerprint = hash((self.fingerprint, content))


class _Probe(pickle.Pickler):
    """Pickles a value without its code, its large arrays and the objects in references."""

    has_references = False

    def __init__(self, references: Container[int]) -> None:
        self.digest, self._references = _Digest(), references
        super().__init__(self.digest, 5, buffer_callback=_is_small)

    def reducer_override(self, obj: Any) -> Any:
        if id(obj) in self._references:
            self.has_references = True
        elif obj is int or not isinstance(obj, _CODE):
            return NotImplemented
        return int, ()


def _is_small(buffer: pickle.PickleBuffer) -> bool:
    return memoryview(buffer).nbytes < _wire.LARGE_BYTES


class _Search:
    """Finds the outermost large objects within a value that were sent before.

    references: the ids of the objects that the value's JSON refers to, or None if it is a pickle.
    """

    def __init__(self, references: Container[int] | None, known: Iterable[object]) -> None:
        self.found: Objects = {id(obj): obj for obj in known}
        self._is_json, self._references = references is not None, references or ()
        self._visited: dict[int, bool] = {}  # by id: whether the object can become a part
        self._probes = self._budget = 0

    def visit(self, value: Any, depth: int = 0) -> bool:
        """Reports whether the value is or contains a repeated object."""
        if id(value) in self._visited and id(value) not in self.found:
            if self._is_json and self._visited[id(value)]:  # JSON repeats it within this value
                self.found[id(value)] = value
        if id(value) in self._visited or id(value) in self.found:
            return id(value) in self.found
        self._visited[id(value)] = False
        probe = self._probe(value, depth)
        if probe is None:
            return False
        self._visited[id(value)] = can_be_part = not probe.has_references
        if can_be_part and probe.digest.fingerprint in _fingerprints:
            if depth:
                self.found[id(value)] = value
            return True
        children = islice(self._children(value, probe), _MAX_CHILDREN * (depth < _MAX_DEPTH))
        if any([self.visit(child, depth + 1) for child in children]):
            return True  # it is not recorded, so that it is divided in the same way next time
        _record(probe.digest.fingerprint)
        return False

    def _probe(self, value: Any, depth: int) -> _Probe | None:
        """Returns the probe of a large value, or None if the search skips it."""
        if (
            type(value) in (int, float, bool, type(None))
            or (type(value) is str and len(value) < _wire.MIN_PART_BYTES // 4)
            or id(value) in self._references
            or isinstance(value, _CODE)
            or _shared_objects.is_opaque(value)
            or (depth and self._budget <= 0)
            or self._probes >= _MAX_PROBES
            or len(self.found) >= _MAX_PARTS
        ):
            return None
        self._probes += 1
        probe = _Probe(self._references)
        probe.memo = {key: (n, obj) for n, (key, obj) in enumerate(self.found.items())}
        try:
            probe.dump(value)
        except Exception:  # it needs one of our picklers
            return None
        self._budget += -probe.digest.size if depth else _MAX_PASSES * probe.digest.size
        return probe if probe.digest.size >= _wire.MIN_PART_BYTES else None

    def _children(self, value: Any, probe: _Probe) -> Iterable[object]:
        if type(value) in (list, tuple):
            return value  # type: ignore[no-any-return]
        if type(value) is dict:
            return value.values()
        held = gc.get_referents(value)
        held += [child for part in held if type(part) is dict for child in part.values()]
        pickled = probe.memo.copy()  # __getstate__ may omit attributes, which must not be sent
        return [child for child in held if id(child) in pickled]


def find_in_pickle(value: object, known: Iterable[object] = ()) -> list[object]:
    """Returns the repeated objects within a value that is pickled, apart from the known ones."""
    search = _Search(None, known)
    count = len(search.found)
    search.visit(value)
    return [*search.found.values()][count:]


def replace_in_json(value: object, encoded: Any, references: Container[int]) -> Replaced:
    """Replaces the repeated objects within a value's JSON by references, which need an index."""
    replaced: Replaced = {}
    search = _Search(references, ())

    def replace(container: Any, wrapper: Any, depth: int) -> None:
        items = wrapper if type(wrapper) is list else wrapper["items"]
        children = container
        if isinstance(container, dict):
            children = (part for pair in container.items() for part in pair)
        for position, child in zip(range(len(items)), children):
            if id(child) in search.found:
                items[position] = replaced.setdefault(id(child), (child, {"type": "ref"}))[1]
            elif depth < _MAX_DEPTH and _has_json_items(child):
                replace(child, items[position], depth + 1)

    if _has_json_items(value) and search.visit(value) and search.found:
        replace(value, encoded, 1)
    return replaced


def _has_json_items(value: object) -> bool:
    """Reports whether a value's JSON lists its items in the order of iteration."""
    kind = type(value)
    return (
        kind in (list, tuple, dict)
        or (issubclass(kind, tuple) and kind.__iter__ is tuple.__iter__)
        or (kind.__module__ == "collections" and kind.__name__ in ("OrderedDict", "defaultdict"))
    )
