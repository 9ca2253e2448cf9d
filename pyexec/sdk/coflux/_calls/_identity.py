"""Hashes what the node needs for idempotency keys. See scheduler/query/idempotency.go."""

from __future__ import annotations

import os
from _thread import get_ident

from coflux._base import _json
from coflux._base._wire import HASH_BLOCK_BYTES, layout, sha256
from coflux._execution import _context

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterable
    from typing import Any

    from coflux._base._interfaces import TargetLike
    from coflux._base._job import Job
    from coflux._base._messages import Value
    from coflux._execution._interfaces import Checkpoints, Parts, Values
    from coflux._execution._parts import Batch

# Why no call of this process has a key, or "".
unavailable_reason = ""


def derive(scope: str, name: str) -> str:
    """Returns the key of something within a scope, or "" if the scope has no key."""
    return scope and sha256(f"{scope} {name}".encode())[:32]


def hash_arguments(arguments: Iterable[Value]) -> str:
    """Returns a hash of serialized arguments."""
    return sha256(b"\n".join(map(_content, arguments)))[:32]


def hash_values(serializer: Values, values: Iterable[object], canonical: bool) -> str:
    """Returns hash_arguments() of values that are not serialized yet."""
    wires = serializer.serialize_call(list(values), "", canonical)
    digest = hash_arguments(wires)
    paths = {r[2] for wire in wires for r in wire["references"] if r[0] == "fragment"}
    for path in paths.union(wire["path"] for wire in wires if "path" in wire):
        os.unlink(path)  # the node removes only the files that it is sent
    return digest


def _content(wire: Value) -> bytes:
    if "canonical" in wire:
        return str(wire["canonical"]).partition(" ")[0].encode()  # the rest is for caches
    if "key" in wire:
        parts = [_hash_of_key(wire["key"])]
    else:
        parts = [_json.dumps(wire["value"]) if "value" in wire else _hash_file(wire["path"])]
    for reference in wire["references"]:
        if reference[0] != "fragment":
            parts.append(_json.dumps(reference[:2]))
        elif reference[1] != "exact" and not layout(reference).get(
            "extra"
        ):  # as in the node's keys
            parts.append(_hash_fragment(reference, wire["references"]))
    return b" ".join(parts)


def _hash_fragment(reference: list[Any], references: list[list[Any]]) -> bytes:
    if key := layout(reference).get("key"):
        return _hash_of_key(key)
    parts = (_hash_fragment(references[i], references) for i in layout(reference).get("parts", ()))
    return b"".join((_hash_file(reference[2]), *parts))


def _hash_of_key(key: str) -> bytes:
    return getattr(key, "block_hashes", b"") or key.encode()  # of a _repeats.ContentKey


def _hash_file(path: str) -> bytes:
    blob = getattr(path, "blob", None)  # of a _blobs.Link
    if blob is not None and blob.digest:
        return bytes(blob.digest)
    with open(path, "rb") as file:
        blocks = iter(lambda: file.read(HASH_BLOCK_BYTES), b"")
        digest = b"".join(sha256(block).encode() for block in blocks)
    if blob is not None:
        blob.digest = digest
    return digest


def checkpoint_position(checkpoints: Checkpoints) -> str:
    """Returns a hash of the checkpoints that were read. It distinguishes a loop's iterations."""
    return checkpoints.position() if checkpoints.read else ""


def map_name(context: Parts, target: TargetLike) -> str:
    """Returns the number of a new map among the call's maps of a target, which no item affects.

    It returns "" if another attempt may count differently. The first item then identifies the map.
    """
    if (
        get_ident() != context.process.main_thread
        or context.checkpoints.read
        or (context.replay.history is None and _context.in_event_loop())
    ):
        return ""
    if context.maps.counts is None:
        context.maps.counts = {}
    counter = context.batch.item, target.module, target.name
    context.maps.counts[counter] = context.maps.counts.get(counter, 0) + 1
    return str(context.maps.counts[counter])


def call_key(job: Job, batch: Batch, values: Values) -> str:
    """Returns the key of the execution or of its current batch item, or "" if it has none."""
    if not batch.is_running:
        return job.key
    if not batch.item_key:
        name = str(batch.item)
        if not job.keys_by_index:
            name += " " + hash_values(values, batch.item_arguments, job.history is not None)
        batch.item_key = derive(job.key, name)
    return batch.item_key
