"""Pickles objects into fragments, whose large parts are stored separately.

A fragment loads as pickle.loads(content, buffers=parts). A part is a buffer or another fragment.
"""

from __future__ import annotations

import pickle
import sys
from _operator import getitem
from itertools import islice

from coflux import _failures
from coflux._base import _held, _wire
from coflux._base._wire import LARGE_BYTES, MIN_PART_BYTES, MIN_REUSED_BYTES
from coflux._serialization import _buffers, _class_fields, _fragments, _shared_objects

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence
    from typing import Any

    from coflux._serialization._blobs import Blob, Chunks, Storage

# The max number of separate buffers in a value. Each is a reference in the step's row. Further
# buffers stay in their pickle.
MAX_BUFFERS = 64

# A value that is pickled as a whole is searched for large items to this depth, and up to this count.
_SEARCH_DEPTH, _MAX_SEARCHED = 4, 64
_MIN_LARGE_LENGTH = 10_000  # of a container

_MAX_UNCHANGED = 64  # entries in _wire.unchanged

_HANDLE, _PANDAS_FRAME, _PANDAS_INDEX = -1, -2, -3
_HANDLE_CLASSES = ("coflux._handles.Execution", "coflux._handles.Input", "coflux._assets.Asset")

# polars.read_ipc_stream(buffers[0]). Our own reader uses _buffers.load_polars instead.
_POLARS_PICKLE = b"\x80\x05cpolars\nread_ipc_stream\n\x97\x85R."


class Fragment:
    """Content for a reference."""

    def __init__(
        self, format: str, chunks: Chunks, kind: str = "", parts: Sequence[Fragment] = ()
    ) -> None:
        self.format, self.chunks, self.parts = format, chunks, parts
        self.metadata: dict[str, object] = {"type": kind} if kind else {}
        self.layout: dict[str, object] = {}
        self.size = sum(map(len, chunks))
        self.total_size: int = self.size + sum(part.total_size for part in parts)
        self.blob: Blob | None = None
        self._path = ""

    def store(self, storage: Storage | None) -> Fragment:
        """Stores large content, and releases its memory."""
        if self.blob is None and storage is not None and self.size >= LARGE_BYTES:
            self.blob, self.chunks = storage.store_blob(self.chunks), ()
        return self

    def store_repeated(self, storage: Storage | None) -> Fragment:
        """Stores content of any size, and that of its parts."""
        if self.blob is None and storage is not None and not self._path:
            self.blob, self.chunks = storage.store_blob(self.chunks), ()
        for part in self.parts:
            part.store_repeated(storage)
        return self

    def reference(self, directory: str, storage: Storage | None, is_argument: bool) -> list[Any]:
        """Returns a reference without a layout."""
        self.store(storage)
        if is_argument and storage is not None and self.chunks and self.size >= MIN_REUSED_BYTES:
            from coflux._serialization import _repeats

            self.chunks = [content := b"".join(self.chunks)]
            if _repeats.is_repeated(content):
                self.blob, self.chunks = storage.store_blob(self.chunks), ()
        if self.blob is not None:
            location = self.blob.link()
        else:
            suffix = ".bin" if self.format == "bytes" else ".pickle"
            location = self._path or _wire.write_chunks(self.chunks, directory, suffix)
            if self.total_size < LARGE_BYTES:  # only large fragments outlive their message
                self._path, self.chunks = location, ()
        return ["fragment", self.format, location, self.size, dict(self.metadata)]


class Item:
    """An object with its fragment."""

    is_reformatted = False  # beyond its header, the pickle differs from the one in keys
    header_size = 0
    key_size = 0  # the size of the pickle in keys, if it is known
    handles: Sequence[object] = ()  # the handles and assets in it
    held: set[str] | None = None  # the report of the values with which it was pickled
    samples: Sequence[object] = ()  # its code, and an instance of each of its classes
    canonical: tuple[str, bool, str, str] | None = None  # its keys, if they were computed

    def __init__(self, value: object, fragment: Fragment) -> None:
        self.value, self.fragment = value, fragment
        self.buffer_count = len(fragment.parts)  # without repeats, because keys depend on it
        self.objects: dict[int, object] = {id(value): value}  # what it contains, if that is tracked

    @property
    def is_large(self) -> bool:
        return self.fragment.total_size >= LARGE_BYTES


class _NeedsBuffers(BaseException):
    """The value has so much array data that it is pickled again, with protocol 5."""


class _StorageError(Exception):
    """Carries an error through a pickler, so that it is not blamed on the value."""


def _classify(kind: type) -> int:
    is_random = issubclass(kind, getattr(sys.modules.get("_random"), "Random", ()))
    if is_random or str(kind.__module__).startswith("numpy.random."):
        _wire.has_generators = True
    if issubclass(kind, getattr(sys.modules.get("pandas.core.generic"), "NDFrame", ())):
        return _PANDAS_FRAME
    if issubclass(kind, getattr(sys.modules.get("pandas.core.indexes.base"), "Index", ())):
        return _PANDAS_INDEX
    name = f"{kind.__module__}.{kind.__name__}"
    return _HANDLE if name in _HANDLE_CLASSES else _buffers.classify(kind)


class _Output:
    """A file that keeps what is written. Picklers pass large buffers without copying them."""

    def __init__(self, writer: Writer, max_parts: int) -> None:
        self.chunks: list[Any] = []
        self.parts: list[Fragment] = []
        self._writer, self._max_parts = writer, max_parts
        # Placeholders stand for the parts, because a read-only buffer would stay read-only.
        self._placeholders: dict[int, tuple[object, Fragment]] = {}

    @property
    def has_room(self) -> bool:
        return len(self.parts) < self._max_parts

    def write(self, data: Any) -> None:
        if type(data) is bytes and len(data) >= LARGE_BYTES and self._separate(data):
            return
        self.chunks.append(data.raw() if type(data) is pickle.PickleBuffer else data)

    def _separate(self, data: bytes) -> bool:
        """Makes a part of a bytes object, which is written after its opcode, outside of frames."""
        opcode = pickle.BINBYTES + (len(data) % (1 << 32)).to_bytes(4, "little")
        is_object = self.chunks and self.chunks[-1][-len(opcode) :] == opcode
        if not (is_object and self.has_room and self._writer.allows_layouts()):
            return False
        self.chunks[-1] = self.chunks[-1][: -len(opcode)] + pickle.NEXT_BUFFER
        self.parts.append(Fragment("bytes", [data]))
        return True

    def placeholder(self, part: Fragment) -> pickle.PickleBuffer:
        placeholder = pickle.PickleBuffer(bytearray(1))
        self._placeholders[id(placeholder)] = placeholder, part
        return placeholder

    def is_in_band(self, buffer: pickle.PickleBuffer) -> bool:
        if id(buffer) in self._placeholders:
            self.parts.append(self._placeholders[id(buffer)][1])
        return id(buffer) not in self._placeholders


class _Pickler(_fragments.Pickler):
    """Pickles as keys expect, unless the value has large arrays."""

    def __init__(self, writer: Writer, protocol: int, max_parts: int) -> None:
        self.output = _Output(writer, max_parts)
        callback = self.output.is_in_band if protocol == 5 else None
        super().__init__(self.output, protocol, buffer_callback=callback)
        self.writer = writer
        self.classes: list[type] = []
        self.handles: list[object] = []
        self.samples: list[object] = []
        self.may_have_frame = False
        self._first_index: object = None  # of the first frame
        self._kinds: dict[int, int] = {}  # the results of _classify, by the id of the class
        self._array_bytes = 0
        base = _fragments.Pickler if "pydantic" in sys.modules else _failures.Pickler
        self._reduce_other: Any = base.reducer_override

    def reducer_override(self, obj: Any) -> Any:
        kind = self._kinds.get(id(type(obj)))
        is_first = kind is None
        if kind is None:
            self.classes.append(type(obj))
            kind = self._kinds[id(type(obj))] = _classify(type(obj))
        if kind == _HANDLE:
            self.handles.append(obj)
        elif kind in (_PANDAS_FRAME, _PANDAS_INDEX):
            if self.writer.separates_frames and (reduced := self._reduce_pandas(kind, obj)):
                return reduced
        elif kind and (reduced := self.reduce_array(kind, obj)):
            return reduced
        reduced = self._reduce_other(self, obj)
        if self._reduce_by_value and (is_first or callable(obj) or reduced is not NotImplemented):
            self.samples.append(obj)
        return reduced

    def _reduce_pandas(self, kind: int, obj: Any) -> Any:
        """Copies frames and indexes, except for the first frame and its index.

        Those that share an array would load without pandas' copy-on-write protection.
        """
        if kind == _PANDAS_FRAME and not self.may_have_frame:
            self.may_have_frame, self._first_index = True, obj.index
        elif obj is not self._first_index:
            # The levels of a MultiIndex are indexes. A deep copy would also copy their elements.
            copy = obj.copy(deep=not isinstance(obj, sys.modules["pandas"].MultiIndex))
            if type(copy) is type(obj):
                return copy.__reduce_ex__(4)
        return None

    def reduce_array(self, kind: int, obj: Any) -> Any:
        if kind == _buffers.NDARRAY:
            self._array_bytes += obj.nbytes if _buffers.is_flat(obj) else 0
        elif kind == _buffers.ARROW_BUFFER:
            self._array_bytes += obj.size
        if (
            self._array_bytes >= LARGE_BYTES
            or (kind == _buffers.ARROW_ARRAY and _buffers.compact(obj) is not None)
            or (kind == _buffers.POLARS_FRAME and obj.estimated_size() >= _buffers.MIN_POLARS_BYTES)
        ) and self.writer.allows_layouts():
            raise _NeedsBuffers


class _BufferPickler(_Pickler):
    """Pickles with protocol 5, and makes parts of large buffers."""

    def reduce_array(self, kind: int, obj: Any) -> Any:
        has_room = self.output.has_room
        if kind == _buffers.NDARRAY:
            is_flat = _buffers.is_flat(obj)
            if not (is_flat and has_room and obj.nbytes >= LARGE_BYTES):
                # With protocol 5, a read-only array would stay read-only.
                is_same = is_flat and obj.flags.writeable
                is_default = not is_same and self._reduce_other(self, obj) is NotImplemented
                return obj.__reduce__() if is_default else None
            memory, order = _buffers.ndarray_memory(obj)
            part = self.output.placeholder(self.writer.array_buffer(obj, memory))
            return type(obj), (obj.shape, obj.dtype, part, 0, None, order)
        if kind == _buffers.ARROW_BUFFER and has_room and obj.size >= LARGE_BYTES:
            buffer = self.writer.buffer([memoryview(obj).cast("B")], "bytearray")
            return sys.modules["pyarrow"].py_buffer, (self.output.placeholder(buffer),)
        if kind == _buffers.ARROW_ARRAY and (copy := _buffers.compact(obj)) is not None:
            return copy.__reduce__()
        if kind == _buffers.POLARS_FRAME and has_room and (stream := _buffers.polars_stream(obj)):
            self._reduce_other(self, obj)  # records the package as a dependency
            frame = Fragment("pickle", [_POLARS_PICKLE], parts=[self.writer.buffer(stream)])
            frame.layout["polars"] = True
            return getitem, ((self.output.placeholder(frame),), 0)
        return None


class Writer:
    """Pickles the objects of one value.

    keyed: the node computes a key of the value.
    compared: that key must equal the one that earlier versions computed.
    """

    separates_frames = False  # set for pickles that combine items, on which no key depends
    is_argument = False

    def __init__(
        self, storage: Storage | None, keyed: bool = False, compared: bool = False
    ) -> None:
        self.storage, self._keyed, self._compared = storage, keyed, compared
        self._large: dict[int, Item] = {}  # by the id of the object
        self._buffer_count = 0

    def allows_layouts(self) -> bool:
        return self.storage is not None and self.storage.allows_layouts()

    def buffer(self, chunks: Chunks, kind: str = "") -> Fragment:
        """Stores memory that readers map."""
        fragment = Fragment("bytes", chunks, kind)
        fragment.layout["mapped"] = True
        try:
            return fragment.store(self.storage)
        except Exception as exc:
            raise _StorageError(exc) from None

    def array_buffer(self, array: Any, memory: memoryview) -> Fragment:
        return self.buffer([memory], "bytearray")

    def item(self, value: Any, tracks: bool = True) -> Item:
        """Returns an object that has no JSON form as a fragment, or raises Unpicklable."""
        unchanged = _wire.unchanged.get()
        key = (id(value), tracks, self._compared)
        item = self._large.get(id(value)) or (unchanged.get(key) if unchanged else None)
        if item is not None:
            _record_dependencies(item)
            for held_id in tuple(item.held or ()):
                _held.record(held_id)
        elif type(value) in (bytes, bytearray):
            item = Item(value, Fragment("bytes", [value], "bytearray" * (type(value) is bytearray)))
        else:
            item = self.dump(value, tracks, MAX_BUFFERS - self._buffer_count)
            item.held = _held.ids.get()
            self.add_key(item)
            item = self._split_item(item, tracks)
        if item.is_large and id(value) not in self._large:
            item.fragment.store(self.storage)
            self._buffer_count += item.buffer_count
            self._large[id(value)] = item
            if unchanged is not None and len(unchanged) < _MAX_UNCHANGED:
                unchanged[key] = item
        return item

    def repeated_items(self, item: Item, known: Sequence[Item] = ()) -> list[Item]:
        """Returns the objects within an argument's item that were sent before."""
        if not (self.is_argument and item.fragment.size >= MIN_PART_BYTES):
            return []
        if self.storage is None or not self.storage.allows_splitting():
            return []
        from coflux._serialization import _repeats

        items = []
        for value in _repeats.find_in_pickle(item.value, [part.value for part in known]):
            try:
                items.append(self.dump(value, True, MAX_BUFFERS - self._buffer_count))
            except _wire.Unpicklable:
                pass  # one of our reducers omits it
        return [part for part in items if not part.handles]

    def _split_item(self, item: Item, tracks: bool) -> Item:
        """Returns an item with the same key, whose repeated objects are parts."""
        key = item.fragment.layout.get("key")
        if item.is_reformatted and not key and self._keyed:
            return item  # its parts count in keys
        if not (repeated := self.repeated_items(item)):
            return item
        from coflux._serialization import _repeats

        split = self.dump_around(item.value, repeated, tracks, MAX_BUFFERS - self._buffer_count)
        if not item.is_reformatted:
            key = key or _repeats.ContentKey(b"".join(item.fragment.chunks))
        if key:
            split.fragment.layout["key"] = key
        split.key_size = item.key_size or item.fragment.total_size
        split.buffer_count, split.held, split.samples = item.buffer_count, item.held, item.samples
        for part in split.fragment.parts:
            part.store_repeated(self.storage)
        return split

    def add_key(self, item: Item) -> None:
        """Makes an item count in keys as its self-contained pickle without a header."""
        fragment = item.fragment
        if item.is_reformatted:
            if self._compared:
                from coflux._serialization import _pickle_keys

                fragment.layout["key"], item.key_size = _pickle_keys.key(item.value)
        elif item.header_size and self._keyed:
            plain = Fragment("pickle", fragment.chunks[1:], str(fragment.metadata["type"]))
            if self.allows_layouts():
                fragment.layout["key"] = _wire.sha256(b"".join(plain.chunks))
            else:
                item.fragment = plain

    def large_items(self, value: Any) -> list[Item]:
        """Returns the large objects near the top of a container. Other calls may have them too."""
        found: dict[int, object] = {}
        level = [value] if type(value) in (list, tuple, dict) else []
        for _ in range(_SEARCH_DEPTH):
            children = (part.values() if type(part) is dict else part for part in level)
            level = []
            for child in islice((c for part in children for c in islice(part, 16)), 256):
                kind = type(child)
                if kind in (list, tuple, dict) and len(child) < _MIN_LARGE_LENGTH:
                    level.append(child)
                elif len(child) >= LARGE_BYTES if kind in (str, bytes) else _may_be_large(child):
                    found[id(child)] = child
        items: list[Item] = []
        seen: list[Item] = []
        for child in islice(found.values(), _MAX_SEARCHED):
            if any(id(child) in item.objects for item in seen):
                continue
            try:
                item = self.item(child)
            except _wire.Unpicklable:
                continue  # pickling the whole value reports it
            if item.is_large and not self.allows_layouts():
                return []
            seen.append(item)
            if item.is_large and not item.handles:
                if any(any(_shared_objects.common(item.objects, i.objects)) for i in items):
                    return [*items, item]  # each further one may repeat the same large object
                items.append(item)
        return items

    def dump_around(
        self, value: object, items: Iterable[Item], tracks: bool, max_buffers: int
    ) -> Item:
        """Pickles a value that contains items, with their fragments as parts.

        Items that share objects are pickled again as one part. So is an item if the rest of the
        value refers into it.
        """
        groups = [
            self._group(members)
            for members in _shared_objects.connected(
                list({id(item.value): item for item in items}.values()), lambda item: item.objects
            )
        ]
        groups = [group for group in groups if group.is_worth_a_part()]
        if not groups:
            return self.dump(value, tracks, max_buffers)
        result = self.dump(value, True, max_buffers, groups)
        if any([group.add_entries(result.objects) for group in groups]):
            result = self.dump(value, tracks, max_buffers, groups)
        parts = [group.fragment(self) for group in groups]
        outer = result.fragment
        result.fragment = Fragment("pickle", outer.chunks, parts=[*parts, *outer.parts])
        result.fragment.metadata, result.is_reformatted = outer.metadata, True
        for group in groups if tracks else ():
            for item in group.items:
                result.objects.update(item.objects)
        return result

    def _group(self, items: list[Item]) -> _Group:
        """Returns connected items as a part, or only one of them if the others add little to it.

        Calls that differ in the others then have the same part.
        """
        large = [item for item in items if item.is_large]
        if len(items) == 1 or not large:
            return _Group(items)
        ids = {id(item.value) for item in large}
        base = min(large, key=lambda item: len(item.objects.keys() & ids))
        trial = _Group([base])
        for item in items:
            if item is not base:
                trial.add_entries(item.objects)
        rest = self.dump([item.value for item in items], False, MAX_BUFFERS, [trial])
        return _Group(items if rest.is_large else [base])

    def dump(
        self, value: object, tracks: bool, max_buffers: int, groups: Sequence[_Group] = ()
    ) -> Item:
        """Pickles a value, or raises Unpicklable. tracks: sets Item.objects."""
        try:
            try:
                protocol = _fragments.protocol(value)
                return _dump(_Pickler(self, protocol, max_buffers), value, tracks, groups)
            except _NeedsBuffers:
                pass
            return _dump(_BufferPickler(self, 5, max_buffers), value, tracks, groups)
        except _StorageError as exc:
            raise exc.args[0] from None
        except ConnectionError:
            raise
        except Exception as exc:
            raise _fragments.unpicklable(value, exc) from exc


def _record_dependencies(item: Item) -> None:
    """Shows a client's reducer what an item needs on a node, without pickling it again."""
    if create := _failures.by_value.get():
        reduce = create()
        for obj in item.samples:
            reduce(obj)


def _may_be_large(value: object) -> bool:
    return not (
        value is None
        or isinstance(value, (int, float, type, type(_dump)))
        or str(type(value).__module__).startswith("coflux.")
    )


def _dump(pickler: _Pickler, value: object, tracks: bool, groups: Sequence[_Group]) -> Item:
    chunks = pickler.output.chunks
    if groups:
        # The pickle starts by putting the objects of its parts into the memo.
        memo: dict[int, tuple[int, object]] = {}
        chunks.append(b"\x80\x05" + b"".join(group.memoize(memo) for group in groups))
        pickler.memo, pickler.may_have_frame = memo, True
    pickler.dump(value)
    key_size = sum(map(len, chunks))
    if header := _class_fields.header(pickler.classes):
        chunks.insert(0, header)
    kind = vars(type(value)).get("_coflux_pickled_as", type(value))  # call keys include the name
    item = Item(value, Fragment("pickle", chunks, kind.__name__, pickler.output.parts))
    item.handles, item.samples, item.header_size = pickler.handles, pickler.samples, len(header)
    item.is_reformatted = type(pickler) is not _Pickler or bool(pickler.output.parts)
    if not item.is_reformatted:
        item.key_size = key_size
    if tracks:
        item.objects = _shared_objects.pickled(pickler, value)
    return item


class _Group:
    """Items that share objects with each other, but not with other items."""

    # A smaller item is pickled again instead of becoming a part.
    MIN_BYTES = 4096

    def __init__(self, items: list[Item]) -> None:
        self.items = items
        self._entries = {id(item.value): item.value for item in items}  # used from outside

    def is_worth_a_part(self) -> bool:
        size = sum(item.fragment.total_size for item in self.items)
        return size >= (self.MIN_BYTES if len(self.items) == 1 else LARGE_BYTES)

    def add_entries(self, outside: dict[int, object]) -> bool:
        """Adds the inner objects that occur outside too, and reports whether there are any."""
        shared = {
            key for item in self.items for key in _shared_objects.common(item.objects, outside)
        }
        if shared <= self._entries.keys():
            return False
        self._entries.update((key, obj) for key, obj in outside.items() if key in shared)
        return True

    def memoize(self, memo: dict[int, tuple[int, object]]) -> bytes:
        """Adds the entries to a pickler's memo, and returns opcodes that do so for its reader."""
        code = [pickle.NEXT_BUFFER, pickle.MEMOIZE, pickle.POP]
        if len(self._entries) > 1:
            get_list = pickle.LONG_BINGET + len(memo).to_bytes(4, "little")
            memo[id(self)] = len(memo), self
            for position in range(len(self._entries)):
                code += b"coperator\ngetitem\n", get_list
                code += pickle.BININT, position.to_bytes(4, "little"), pickle.TUPLE2
                code += pickle.REDUCE, pickle.MEMOIZE, pickle.POP
        for key, obj in self._entries.items():
            memo[key] = len(memo), obj
        return b"".join(code)

    def fragment(self, writer: Writer) -> Fragment:
        if len(self._entries) == 1:
            return self.items[0].fragment
        return writer.dump([*self._entries.values()], False, MAX_BUFFERS).fragment
