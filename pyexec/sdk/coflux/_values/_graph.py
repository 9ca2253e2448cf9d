"""Completes the references of encoded values: lossless pickles, parts and graphs.

A graph is one pickle of all values that share objects, around the fragments of their large items.
Its file has MAGIC, a JSON header and that pickle, as opcodes that push them. Further opcodes load
it with the standard library alone, so that older versions read the file as a lossless pickle.
"""

from __future__ import annotations

import binascii
import pickle

from coflux._base import _json, _wire
from coflux._base._wire import Description
from coflux._serialization import _fragments, _shared_objects
from coflux._serialization._writer import Fragment

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Sequence
    from typing import Any

    from coflux._base._messages import Value
    from coflux._serialization._shared_objects import Objects
    from coflux._serialization._writer import Item
    from coflux._values._encoder import Encoder

MAGIC = b"\x80\x05\x8c\x0ccoflux.graph0"

# A lossless pickle up to this size is inlined in the message. A larger one is written to a file.
EXACT_LIMIT = 2048
_MAX_INLINE_BYTES = 3072  # with its header; the node's limit

_NOT_SHARED = (
    "{source} objects that refer to each other, but they arrive as separate copies, because a node"
    " or worker is older than version 0.3.0. Upgrade it, or pass them as attributes of one object"
)


def complete(encoders: Sequence[Encoder], wires: Sequence[Value]) -> None:
    """Completes the wire values of one call's arguments, or of a single value."""
    values = [_Value(encoder, wire) for encoder, wire in zip(encoders, wires)]
    for members, is_shared in _groups(values):
        encoder = members[0].encoder
        needs_layouts = len(members) > 1 or encoder.keyed
        if is_shared and needs_layouts and not encoder.writer.allows_layouts():
            if encoder.storage is not None:
                encoder.storage.warn_once(_NOT_SHARED.format(source=encoder.source or "there are"))
            for member in members:
                _complete_group([member], [values.index(member)], False)
        else:
            _complete_group(members, [*map(values.index, members)], is_shared)


def _complete_group(members: list[_Value], positions: list[int], is_shared: bool) -> None:
    has_graph = is_shared or members[0].needs_graph()
    for member in members:
        member.add_replaced(has_graph)
    graph = _pickle_graph(members) if has_graph else None
    for member, position in zip(members, positions):
        member.add_layouts()
        if graph is not None:
            member.add_graph(graph, positions, position, is_shared)
        member.add_exact(has_graph)


def _groups(values: list[_Value]) -> list[tuple[list[_Value], bool]]:
    """Returns the values that share objects in groups, each with whether anything is shared."""
    pickles = [(value, objects) for value in values for objects in value.pickled_objects()]
    plain = [(value, value.plain_objects()) for value in values]
    # JSON containers are copied, unless a pickle has them too.
    tables = pickles + [
        (
            value,
            {key: objects[key] for _, objects in pickles for key in _intersect(objects, ids)},
        )
        for value, ids in plain
        if ids
    ]
    links: dict[_Value, Objects] = {value: {} for value in values}
    for group in _shared_objects.connected(tables, lambda table: table[1]):
        for value, _ in group if len(group) > 1 else ():
            links[value][id(group)] = group
    groups = _shared_objects.connected(values, links.__getitem__)
    return [(group, bool(links[group[0]])) for group in groups]


def _intersect(objects: Objects, ids: set[int]) -> set[int]:
    return ids.intersection(objects) if len(objects) < len(ids) else objects.keys() & ids


def _pickle_graph(members: list[_Value]) -> Fragment:
    encoder = members[0].encoder
    items = [
        item for member in members for item in (*member.encoder.items.values(), *member.hidden)
    ]
    encoder.writer.separates_frames = True
    try:
        # It has no buffers of its own, because the node encrypts only the graph for a secret.
        tops = tuple(_top(member.encoder, members) for member in members)
        return encoder.writer.dump_around(tops, items, False, 0).fragment
    except _wire.Unpicklable as exc:
        raise TypeError(f"{encoder.source or 'this is'} {exc}") from None


def _top(encoder: Encoder, members: list[_Value]) -> object:
    """Returns the encoded value, or its original if an object refers to that."""
    tables = (objects for member in members for objects in member.pickled_objects())
    is_needed = encoder.original is not None and any(id(encoder.original) in t for t in tables)
    return encoder.original if is_needed else encoder.top


class _Value:
    def __init__(self, encoder: Encoder, wire: Value) -> None:
        self.encoder, self._wire = encoder, wire
        self._indexes = {item.fragment: index for index, item in encoder.items.items()}
        self.hidden = _hidden_items(encoder)
        self._exact: Fragment | None = None
        self._exact_objects: Objects = {}
        if (encoder.classes or encoder.shared) and not self.hidden:
            chunks, pickler = _fragments.dump_exact(encoder.top, encoder.source, encoder.referred)
            self._exact = Fragment("exact", chunks, type(encoder.top).__name__)
            if encoder.classes and (encoder.items or encoder.has_siblings):
                self._exact_objects = _shared_objects.pickled(pickler, None)

    def pickled_objects(self) -> list[Objects]:
        items = self.encoder.items.values()
        return [self._exact_objects, *(i.objects for i in items if i.fragment.format == "pickle")]

    def plain_objects(self) -> set[int]:
        """Returns the ids of the mutable objects that are sent without a pickle."""
        items = self.encoder.items.values()
        ids = {id(item.value) for item in items if type(item.value) is bytearray}
        if type(self.encoder.original) is dict:
            ids.add(id(self.encoder.original))
        return ids if self.encoder.classes else ids | self.encoder.containers

    def needs_graph(self) -> bool:
        """Reports whether the value has parts, or a header that does not fit inline."""
        if self._exact and self.encoder.replaced:
            return True
        header, data = self._exact.chunks if self._exact else (b"", b"")
        if len(data) <= EXACT_LIMIT and len(header) + len(data) > _MAX_INLINE_BYTES:
            return not self.encoder.keyed or self.encoder.writer.allows_layouts()
        return bool(self.hidden) or any(item.fragment.parts for item in self.encoder.items.values())

    def add_replaced(self, has_graph: bool) -> None:
        """Adds an extra for each repeated object that was taken out of the JSON."""
        encoder = self.encoder
        for value, wrapper in (encoder.replaced or {}).values():
            item = encoder.writer.dump(value, has_graph, 0)
            wrapper["index"] = self._index(item.fragment.store_repeated(encoder.storage))
            self.hidden.append(item)

    def add_layouts(self) -> None:
        for index, item in self.encoder.items.items():
            if layout := self._layout(item.fragment):
                self.encoder.references[index][4]["layout"] = layout

    def _layout(self, fragment: Fragment) -> dict[str, object]:
        parts = [self._index(part) for part in fragment.parts]
        return {**fragment.layout, "parts": parts} if parts else {**fragment.layout}

    def _index(self, fragment: Fragment) -> int:
        """Returns the index of a fragment's reference, which is added if necessary."""
        if fragment not in self._indexes:
            self._indexes[fragment] = self._add_extra(fragment, self._layout(fragment))
        return self._indexes[fragment]

    def _add_extra(self, fragment: Fragment, layout: dict[str, object], format: str = "") -> int:
        reference = self.encoder.reference_to(fragment)
        reference[1] = format or reference[1]
        reference[4]["layout"] = {**layout, "extra": True}
        self.encoder.references.append(reference)
        return len(self.encoder.references) - 1

    def add_exact(self, has_graph: bool) -> None:
        """Attaches the lossless pickle. Beside a graph, the node only checks it for secrets."""
        if self._exact is None:
            return
        header, data = self._exact.chunks
        if len(data) <= EXACT_LIMIT:
            header = header if len(header) + len(data) <= _MAX_INLINE_BYTES else b""
            encoded = binascii.b2a_base64(b"".join((header, data)), newline=False)
            self._wire["exact"] = encoded.decode()
        elif not has_graph:
            self.encoder.references.append(self.encoder.reference_to(self._exact))

    def add_graph(
        self, graph: Fragment, positions: list[int], position: int, is_shared: bool
    ) -> None:
        """Attaches the graph of the values at some positions, of which this value has one."""
        encoder = self.encoder
        is_exact = bool(encoder.classes or encoder.shared)
        for reference in encoder.references:
            if reference[:2] == ["fragment", "exact"]:  # the whole value, which the key covers
                reference[1], is_exact = "pickle", True
                reference[4].setdefault("layout", {})["extra"] = True
        member = positions.index(position)
        parts = [self._index(part) for part in graph.parts]
        header = _json.dumps({"parts": parts, "group": positions, "member": member})
        start = MAGIC + pickle.BINUNICODE + _uint(len(header)) + header + pickle.POP
        start += pickle.BINBYTES8 + graph.size.to_bytes(8, "little")
        end = pickle.MEMOIZE + pickle.POP + b"coperator\ngetitem\n"
        end += self._load_code(graph, pickle.BINGET + b"\0") + pickle.BININT + _uint(member)
        end += pickle.TUPLE2 + pickle.REDUCE + pickle.STOP
        layout: dict[str, object] = {"graph": True}
        if len(positions) > 1:
            layout["shared"] = True
        if not is_exact:  # the JSON has the right types, and without sharing it is all we need
            layout["json"] = "types" if is_shared else "complete"
        kind = type(encoder.top).__name__
        self._add_extra(Fragment("exact", [start, *graph.chunks, end], kind), layout)

    def _load_code(self, fragment: Fragment, content: bytes) -> bytes:
        """Returns opcodes for functools.partial(pickle.loads, buffers=parts)(content)."""
        code = [b"cfunctools\npartial\ncpickle\nloads\n", pickle.TUPLE1]
        code += pickle.EMPTY_DICT, b"\x8c\x07buffers", pickle.MARK
        for part in fragment.parts:
            index = self._add_extra(part, {}, "bytes") if part.parts else self._index(part)
            resolved = pickle.BININT + _uint(index) + pickle.BINPERSID
            code.append(self._load_code(part, resolved) if part.parts else resolved)
        code += pickle.LIST, pickle.SETITEM, pickle.NEWOBJ_EX, content, pickle.TUPLE1, pickle.REDUCE
        return b"".join(code)


def _hidden_items(encoder: Encoder) -> list[Item]:
    """Returns the large items in a batch of joblib's calls, whose JSON is only a description."""
    top: Any = encoder.top
    if type(top) in (tuple, list) and len(top) == 1 and isinstance(top[0], Description):
        return encoder.writer.large_items(top[0].value)
    return []


def _uint(number: int) -> bytes:
    return number.to_bytes(4, "little")
