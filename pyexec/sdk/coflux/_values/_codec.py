"""Serializes and deserializes values (adapter protocol 3, typed wrappers)."""

from __future__ import annotations

import sys

from coflux._base import _held, _json
from coflux._base._wire import LARGE_BYTES, is_exact, layout, parse_temporal, plain, write_file
from coflux._execution import _context
from coflux._parameters import DEFAULT
from coflux._values._encoder import Encoder

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence
    from typing import Any

    from coflux._base._messages import Value
    from coflux._serialization._blobs import Storage
    from coflux._serialization._engine_paths import EnginePaths
    from coflux._values._encoder import References
    from coflux._values._reader import Graphs

# A larger payload is written to a file.
INLINE_LIMIT = 65536

# Plain JSON up to this size needs no report of what it holds, because it stays in its row.
_MAX_UNREPORTED_BYTES = 1024
# The max number of IDs in the reports of one call. Above it, the node scans the values instead.
_MAX_HELD_IDS = 128
_MAX_SHORT_TEXT = (_MAX_UNREPORTED_BYTES - 2) // 6  # characters, even if each is escaped

_SCALARS = frozenset((str, int, float, bool, bytes, type(None)))
SCALAR_MODULES = ("datetime", "decimal", "uuid", "coflux._parameters", "coflux._handles")


def serialize_short(value: object) -> Value | None:
    """Returns the wire value of a scalar that needs no key, report or file, and otherwise None."""
    kind = type(value)
    if (
        value is None
        or (kind is str and len(value) <= _MAX_SHORT_TEXT)  # type: ignore[arg-type]
        or (kind is int and value.bit_length() < 64)  # type: ignore[attr-defined]
        or kind is bool
    ):
        return {"type": "inline", "format": "json", "value": value, "references": []}
    return None


def serialize_all(
    values: Sequence[object],
    directory: str,
    *,
    source: str = "",
    keyed: bool = False,
    display_only: bool = False,
    canonical: bool = False,
    paths: EnginePaths | None = None,
    storage: Storage | None = None,
    is_call: bool = False,
    prepare: Callable[[Any], object] | None = None,
) -> list[Value]:
    """Returns wire values that keep the objects which they share.

    directory: where fragments and large payloads are written.
    source: the prefix of error messages, for example "rows() returned".
    keyed: adds the key that a cache uses to match equal values.
    display_only: unpicklable values are replaced by their repr.
    canonical: adds a canonical key if the regular key is unstable or contains one of paths.
    storage: takes large content. Without it, every fragment is a self-contained file.
    is_call: the values are arguments. They are compared with stored ones only if canonical is set.
    prepare: returns what to encode in place of a value.
    """
    files = sys.modules.get("coflux._files")
    if files is not None and not display_only and files.uploader.get() is None:
        with files.uploading():
            return serialize_all(
                values,
                directory,
                source=source,
                keyed=keyed,
                canonical=canonical,
                paths=paths,
                storage=storage,
                is_call=is_call,
                prepare=prepare,
            )
    has_siblings = len(values) > 1 and sum(map(_may_share, values)) > 1
    encoders, wires, has_pickles, has_long_json = [], [], False, False
    held: set[str] = set()
    # Most calls have only scalars, and each page that this writes to costs them a page fault.
    is_plain = prepare is None and _SCALARS.issuperset(map(type, values))
    token = None if is_plain else _held.ids.set(held)
    try:
        for value in values:
            encoder = Encoder(value, directory, storage, source, keyed, display_only)
            if prepare is not None:
                encoder.original, encoder.top = value, prepare(value)
            if is_call:
                encoder.is_argument, encoder.compared = True, canonical
                encoder.has_siblings = has_siblings
            encoders.append(encoder)
            wires.append(_encode(encoder, canonical, paths))
            if encoder.items or encoder.classes or encoder.shared:
                has_pickles = True
            if encoder.has_long_json:
                has_long_json = True
                has_pickles = has_pickles or bool(encoder.replaced)
        if has_pickles and not display_only:
            from coflux._values import _graph

            _graph.complete(encoders, wires)
            for encoder, wire in zip(encoders, wires):
                if encoder.replaced and len(text := _json.dumps(wire["value"])) > INLINE_LIMIT:
                    _move_to_file(encoder, wire, text)
    finally:
        if token is not None:
            _held.ids.reset(token)
    needs_report = (has_pickles or has_long_json) and not display_only
    if needs_report and len(held) * len(wires) <= _MAX_HELD_IDS:
        for encoder, wire in zip(encoders, wires):
            if encoder.has_long_json or wire["references"] or "exact" in wire:
                wire["holds"] = sorted(held)
    return wires


def _may_share(value: object) -> bool:
    kind = type(value)
    return kind not in _SCALARS and kind.__module__ not in SCALAR_MODULES


def _encode(encoder: Encoder, canonical: bool, paths: EnginePaths | None) -> Value:
    """Returns a wire value with its JSON and keys."""
    try:
        encoded = encoder.encode_top()
        text = _json.dumps(encoded)
    except RecursionError:
        raise ValueError("the value contains itself or is nested too deeply to be passed") from None
    wire: Value = {
        "type": "inline",
        "format": "json",
        "value": encoded,
        "references": encoder.references,
    }
    if encoder.keyed and (
        encoder.classes or encoder.reordered or encoder.key_bytes or encoder.notes or encoder.shared
    ):
        wire["key"] = encoder.key(encoded)
    if canonical and (
        encoder.unstable() or paths is not None and paths.occur_in(encoder.key_bytes or text)
    ):
        if result := _canonical_key(encoder, paths):
            wire["canonical"], wire["local"], cache_key, field_names = result
            if field_names and encoder.is_argument and encoder.writer.allows_layouts():
                wire["canonical"] = f"{result[0]} {field_names}"  # see state.SplitCanonical
            if cache_key and encoder.is_argument:
                # Only executions have paths, and recorded calls to match. See _migrated_calls.py.
                wire["canonical" if paths is None else "migrated"] = cache_key
    if encoder.notes:  # annotations are not part of the key
        for reference, notes in encoder.notes:
            reference.update(notes)
        text = _json.dumps(encoded)
    if len(text) > _MAX_UNREPORTED_BYTES:
        encoder.has_long_json = True
    if len(text) > INLINE_LIMIT and not _replace_repeats(encoder, wire, text):
        _move_to_file(encoder, wire, text)
    return wire


def _replace_repeats(encoder: Encoder, wire: Value, text: bytes) -> bool:
    """Takes repeated objects out of an argument's JSON, and reports whether there were any."""
    storage = encoder.storage
    if not encoder.is_argument or storage is None or not storage.allows_splitting():
        return False
    if _context.keeps_json.get():
        return False
    if "coflux._streams" in sys.modules and b'{"type":"stream"' in text:
        return False  # the scheduler treats streams differently in JSON that is short
    from coflux._serialization import _repeats

    encoder.replaced = _repeats.replace_in_json(encoder.top, wire["value"], encoder.referred)
    if encoder.replaced and "key" not in wire:
        wire["key"] = _repeats.ContentKey(text)
    return bool(encoder.replaced)


def _move_to_file(encoder: Encoder, wire: Value, text: bytes) -> None:
    del wire["value"]
    wire["type"] = "file"
    is_reused = len(text) >= LARGE_BYTES
    if encoder.is_argument and not is_reused:
        from coflux._serialization import _repeats

        is_reused = _repeats.is_repeated(text)
    if is_reused and encoder.storage is not None:
        wire["path"] = encoder.storage.store_blob([text]).link()
    else:
        wire["path"] = write_file(text, encoder.directory, ".json")


def _canonical_key(
    encoder: Encoder, paths: EnginePaths | None
) -> tuple[str, bool, str, str] | None:
    from coflux._serialization import _canonical

    item = encoder.items.get(0)
    if item is not None and item.value is not encoder.top:
        item = None
    if item is not None and item.canonical:
        return item.canonical
    pickled: Collection[int] = ()
    if not encoder.key_bytes:
        pickled = encoder.referred
        if origins := sys.modules.get("coflux._serialization._origins"):
            pickled = origins.formerly_pickled(encoder.top, pickled)
    keys = _canonical.keys(encoder.top, pickled, paths)
    if item is not None and keys and not keys[2]:
        item.canonical = keys
    return keys


def deserialize(value: Value | None, graphs: Graphs | None = None) -> Any:
    """Returns the Python value of a wire value. Unknown kinds become None.

    graphs: the same, initially empty, dict for all arguments of a call.
    """
    if value is None or value.get("type") not in ("inline", "file"):
        return None
    if value.get("format", "json") != "json":
        from coflux._legacy import values

        return values.decode(value)
    references = value.get("references") or []
    if is_exact(value) or references and layout(references[-1]).get("json") == "types":
        from coflux._values import _reader

        notes = notes_in(shown := plain(value))
        return _reader.load_exact(
            value,
            shown,
            notes,
            lambda index: decode(notes.get(index) or {"type": "ref", "index": index}, references),
            {} if graphs is None else graphs,
        )
    return decode(plain(value), references)


def notes_in(value: Any) -> dict[int, dict[str, Any]]:
    """Returns the references in a value's JSON that have provenance or are a File, by index."""
    if isinstance(value, dict) and value.get("type") == "ref":
        return {value["index"]: value} if value.get("made") or value.get("file") else {}
    notes = {}
    for part in (
        value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()
    ):
        if isinstance(part, (dict, list)):
            notes.update(notes_in(part))
    return notes


def decode(value: Any, references: References) -> Any:
    if isinstance(value, list):
        return [item if type(item) in _SCALARS else decode(item, references) for item in value]
    if not isinstance(value, dict):
        return value
    kind = value.get("type")
    decoder = _DECODERS.get(kind) if isinstance(kind, str) else None
    return decoder(value, references) if decoder else value


def _dict(value: dict[str, Any], references: References) -> dict[Any, Any]:
    items = [v if type(v) in _SCALARS else decode(v, references) for v in value["items"]]
    return dict(zip(items[::2], items[1::2]))


def _ref(value: dict[str, Any], references: References) -> Any:
    index = value.get("index")
    if not isinstance(index, int) or not 0 <= index < len(references) or not references[index]:
        return None
    kind, *parts = references[index]
    parts += [None] * 4
    if kind == "fragment":
        from coflux._values import _reader

        return _reader.load_fragment(references, index, value.get("made"))
    from coflux import _handles

    if kind == "execution":
        return _handles.Execution(parts[0], parts[1], parts[2])
    if kind == "input":
        return _handles.Input(parts[0])
    if kind == "asset":
        from coflux import _assets

        asset = _assets.Asset(
            parts[0], _assets.AssetMetadata(parts[1] or None, parts[2] or 0, parts[3] or 0)
        )
        asset._origin = value.get("origin")
        if not value.get("file"):
            return asset
        from coflux import _files

        return _files.fetch(asset)
    raise TypeError(f"a reference of kind {kind} is not supported by this version of the package")


def _temporal(value: dict[str, Any], references: References) -> Any:
    import datetime

    parsed = parse_temporal(value["value"], getattr(datetime, value["type"]))
    if value.get("zone"):
        import zoneinfo

        parsed = parsed.replace(tzinfo=zoneinfo.ZoneInfo(value["zone"]))
    return parsed.replace(fold=1) if value.get("fold") else parsed


def _set(value: dict[str, Any], references: References) -> Any:
    items = [decode(item, references) for item in value["items"]]
    return frozenset(items) if value.get("frozen") else set(items)


def _duration(value: dict[str, Any], references: References) -> Any:
    import datetime

    return datetime.timedelta(seconds=value["value"])


def _decimal(value: dict[str, Any], references: References) -> Any:
    import decimal

    return decimal.Decimal(value["value"])


def _uuid(value: dict[str, Any], references: References) -> Any:
    import uuid

    return uuid.UUID(value["value"])


def _stream(value: dict[str, Any], references: References) -> Any:
    from coflux import _streams

    return _streams.Stream(value["id"], **value.get("stride") or {})


_DECODERS: dict[str, Callable[[dict[str, Any], References], Any]] = {
    "dict": _dict,
    "set": _set,
    "tuple": lambda value, references: tuple(decode(item, references) for item in value["items"]),
    "datetime": _temporal,
    "date": _temporal,
    "time": _temporal,
    "duration": _duration,
    "decimal": _decimal,
    "uuid": _uuid,
    "stream": _stream,
    "ref": _ref,
    "default": lambda value, references: DEFAULT,
}
