"""Transfers values between a client and the mesh: wire values with blobs instead of local files."""

from __future__ import annotations

import contextlib
import functools
import hashlib
import mmap
import os
import pathlib
import shutil
import sys
import tempfile
import threading
import urllib.parse
import warnings
from collections.abc import Callable, Generator, Iterator, Sequence
from types import FunctionType
from typing import TYPE_CHECKING, Any

from coflux import _errors, _failures, _files
from coflux._assets import Asset, AssetMetadata
from coflux._base import _json, _wire
from coflux._base._package import ROOT
from coflux._client._transport import Call, Mesh, Refusal
from coflux._client._uploads import MAX_BLOB_BYTES, Uploaded, Uploads
from coflux._local import _local
from coflux._values import _codec

if TYPE_CHECKING:
    from coflux._base._messages import Value

# The long-poll timeout for the next item of a stream, in seconds.
STREAM_POLL_TIMEOUT = 30.0

# Seconds. Nodes close a stream that has had no reader for two minutes.
KEEPALIVE_INTERVAL = 30.0

# The fields of a reference in documents, in the order of the adapter protocol.
_REFERENCES = {
    "execution": ("executionId", "module", "target"),
    "input": ("inputId",),
    "asset": ("assetId", "name", "totalCount", "totalSize"),
    "fragment": ("format", "blobKey", "size", "metadata"),
}


def send(
    mesh: Mesh,
    workspace: str,
    value: object,
    source: str,
    uploads: Uploads | None = None,
    keyed: bool = True,
) -> list[str]:
    """Encodes a single value, as send_all does."""
    return ["value", send_all(mesh, workspace, [value], source, uploads, keyed)[0]]


def send_all(
    mesh: Mesh,
    workspace: str,
    values: Sequence[object],
    source: str,
    uploads: Uploads | None = None,
    keyed: bool = True,
    blobs: list[str] | None = None,
    prepare: Callable[[Any], object] | None = None,
    inspect: Callable[[bytes], None] | None = None,
) -> list[str]:
    """Encodes the arguments of a call.

    source: the prefix of error messages.
    keyed: adds the keys that caches and memos use.
    blobs: receives the keys of their blobs.
    prepare: as in serialize_all.
    inspect: is called with the content of each small pickle.
    """

    def upload(location: str) -> Uploaded:
        if not isinstance(location, Uploaded):
            if inspect is not None:
                inspect(pathlib.Path(location).read_bytes())
            key = _upload(mesh, location) if uploads is None else uploads.store_file(location)
            location = Uploaded(key, os.path.getsize(location))
        if blobs is not None:
            blobs.append(location)
        return location

    def upload_once(path: pathlib.Path) -> Asset:
        if path not in assets:
            assets[path] = _upload_file(mesh, workspace, path)
        return assets[path]

    wires = [*filter(None, map(_codec.serialize_short, values))]
    if len(wires) == len(values) and prepare is None:
        return [_json.dumps(_document(wire, source, upload)).decode() for wire in wires]
    assets: dict[pathlib.Path, Asset] = {}
    with _scratch_directory() as directory, _files.uploading(upload_once):
        wires = _codec.serialize_all(
            values,
            directory,
            source=source,
            keyed=keyed,
            canonical=keyed,
            storage=uploads,
            is_call=True,
            prepare=prepare,
        )
        return [_json.dumps(_document(wire, source, upload)).decode() for wire in wires]


def _document(wire: Value, source: str, upload: Callable[[str], Uploaded]) -> dict[str, object]:
    """Returns a wire value in the format of the HTTP API."""
    has_graph = wire["references"] and _wire.layout(wire["references"][-1]).get("graph")
    document: dict[str, object] = {
        "exact": "" if has_graph else wire.get("exact", ""),
        "cacheKey": wire.get("key", ""),
    }
    if "canonical" in wire:
        document["canonicalKey"] = wire["canonical"]
    if "holds" in wire:
        document["holds"] = wire["holds"]
    if wire["type"] == "file":
        blob = upload(wire["path"])
        document.update(key=blob, size=blob.size)
    else:
        document["data"] = wire["value"]
    references = []
    for kind, *parts in wire["references"]:
        if kind == "fragment":
            parts[1] = upload(parts[1])
        elif str(parts[0]).startswith("local:"):
            alternative = "the bytes of its files" if kind == "asset" else "its result()"
            raise TypeError(
                f"{source} the {kind} {parts[0]}, which exists only in this process: pass"
                f" {alternative} instead"
            )
        references.append({"type": kind, **dict(zip(_REFERENCES[kind], parts))})
    document["references"] = references
    return document


def embedding() -> contextlib.AbstractContextManager[None]:
    """Makes send() embed the code of this program's main module in the values that need it."""
    return _failures.sending_by_value(lambda: _reduce_embedded)


def _reduce_embedded(obj: Any) -> Any:
    if not isinstance(obj, (type, FunctionType)) or obj.__module__ != "__main__":
        return NotImplemented
    from coflux._serialization import _embedded

    return _embedded.reduce(obj)


@contextlib.contextmanager
def _scratch_directory() -> Iterator[str]:
    """Yields the path of a temporary directory. Few values need one, so it is not created."""
    path = f"{tempfile.gettempdir()}{os.sep}coflux-{os.urandom(12).hex()}"
    try:
        yield path
    finally:
        if os.path.exists(path):
            shutil.rmtree(path, ignore_errors=True)


def _upload_file(mesh: Mesh, workspace: str, path: pathlib.Path) -> Asset:
    if path.stat().st_size > MAX_BLOB_BYTES:
        raise ValueError(f"{path} is larger than the maximum of {MAX_BLOB_BYTES >> 30} GiB")
    query = urllib.parse.urlencode(
        {"workspaceId": workspace, "name": path.name}, errors="surrogateescape"
    )
    try:
        reply = mesh.request("PUT", f"/api/upload_file?{query}", file=str(path))
    except Refusal as refusal:
        error_type = ConnectionError if refusal.code == "no_quorum" else RuntimeError
        raise refusal.as_error(error_type, f"cannot upload {path}: {refusal}") from refusal
    return Asset(reply["asset"], AssetMetadata(path.name, 1, path.stat().st_size))


def may_be_path(value: object) -> bool:
    """Reports whether an argument may be a path or a list of paths."""
    first = value[0] if isinstance(value, (list, tuple)) and value else value
    return (
        isinstance(first, os.PathLike)
        and not isinstance(first, _files.File)
        or isinstance(first, str)
        and os.path.isfile(first[:4096])
    )


def with_files(value: Any, schema: dict[str, Any]) -> Any:
    """Replaces paths with File objects wherever the parameter's schema expects a file."""
    for variant in schema.get("anyOf", [schema]):
        if variant.get("title") == "a file" and isinstance(value, (str, os.PathLike)):
            return _files.File(value)
        if variant.get("items") and type(value) in (list, tuple):
            return type(value)(with_files(item, variant["items"]) for item in value)
    return value


def _upload(mesh: Mesh, path: str) -> str:
    digest = hashlib.sha256()
    with open(path, "rb") as file:
        while chunk := file.read(1 << 20):
            digest.update(chunk)
    mesh.request("PUT", f"/blobs/{digest.hexdigest()}", file=path)
    return digest.hexdigest()


def warn_if_masked(document: dict[str, Any], subject: str, remedy: str = "") -> None:
    """Warns, at the user's line, if a value is not what the task has produced."""
    if not document.get("masked"):
        return
    level, frame = 1, sys._getframe()
    while frame.f_back is not None and frame.f_code.co_filename.startswith(ROOT):
        level, frame = level + 1, frame.f_back
    remedy = remedy or "Only tasks receive the real value"
    message = (
        f"{subject} has '***' in place of a secret, and its objects may be plain data. {remedy}"
    )
    warnings.warn(message, RuntimeWarning, stacklevel=level)


def receive(mesh: Mesh, run: dict[str, Any], workspace: str, masked_remedy: str = "") -> Any:
    """Returns the result of a successful run."""
    document = run["result"]["value"]
    warn_if_masked(document, "the result", masked_remedy)
    _register_streams(mesh, workspace, document.get("data"))
    return _value(mesh, document, run.get("exact"))


def has_blobs(document: dict[str, Any]) -> bool:
    """Reports whether decoding a value may download something."""
    return bool(document["references"]) or document["type"] == "blob"


def _value(
    mesh: Mesh, document: dict[str, Any], exact: str | None, graphs: dict[Any, Any] | None = None
) -> Any:
    with _scratch_directory() if has_blobs(document) else contextlib.nullcontext("") as directory:
        download = functools.partial(_Download, mesh, directory)
        wire: Value = {
            "type": "inline",
            "value": document.get("data"),
            "references": _references(mesh, document["references"], download),
        }
        if exact:
            wire["exact"] = exact
        elif document["type"] == "blob":
            wire["type"], wire["path"] = "file", download(document["key"], 0)
        return _codec.deserialize(wire, graphs)


class _Download:
    """A blob that is downloaded when it is opened as a path, or requested as memory."""

    def __init__(self, mesh: Mesh, directory: str, key: str, size: int) -> None:
        self._mesh, self._directory, self._key, self._size = mesh, directory, key, size

    def __fspath__(self) -> str:
        path = os.path.join(self._directory, self._key)
        if not os.path.exists(path):
            os.makedirs(self._directory, 0o700, exist_ok=True)
            self._mesh.request("GET", f"/blobs/{self._key}", output=path + ".partial")
            os.rename(path + ".partial", path)
        return path

    def memory(self) -> mmap.mmap:
        memory = mmap.mmap(-1, self._size, access=mmap.ACCESS_COPY)
        with contextlib.suppress(AttributeError, OSError):
            memory.madvise(getattr(mmap, "MADV_HUGEPAGE"))  # saves most page faults
        self._mesh.request("GET", f"/blobs/{self._key}", output=memoryview(memory))
        return memory


def _references(
    mesh: Mesh, documents: list[dict[str, Any]], download: Callable[[str, int], _Download]
) -> list[list[Any]]:
    references = []
    for document in documents:
        document = {**document, **document.get("asset", {})}
        if document["type"] == "fragment":
            document["blobKey"] = download(document["blobKey"], document.get("size", 0))
        elif document["type"] == "asset":
            _local.context.remote_assets[document["assetId"]] = mesh
        references.append(
            [document["type"], *(document.get(name) for name in _REFERENCES[document["type"]])]
        )
    return references


def _register_streams(mesh: Mesh, workspace: str, data: Any) -> None:
    """Registers readers for the streams in a value."""
    if isinstance(data, dict) and data.get("type") == "stream":
        _local.context.streams[data["id"]] = lambda *bounds: _items(
            mesh, workspace, data["id"], *bounds
        )
    elif isinstance(data, (dict, list)):
        for part in data.values() if isinstance(data, dict) else data:
            _register_streams(mesh, workspace, part)


def _items(
    mesh: Mesh, workspace: str, stream: str, start: int, stop: int | None, step: int
) -> Iterator[Any]:
    """Yields the items of a slice of a stream as they arrive."""
    with contextlib.closing(stream_pages(mesh, workspace, stream, start, stop, step)) as pages:
        for items, error in pages:
            if error is not None:
                raise error
            yield from (stream_item(mesh, item) for item in items)


def stream_item(mesh: Mesh, item: dict[str, Any]) -> Any:
    warn_if_masked(item["value"], "an item of the stream")
    return _value(mesh, item["value"], item.get("exact"))


def stream_pages(
    mesh: Mesh,
    workspace: str,
    stream: str,
    start: int,
    stop: int | None = None,
    step: int = 1,
    call: Call | None = None,
) -> Generator[tuple[list[Any], BaseException | None], None, None]:
    """Yields pages of encoded items, and then the stream's error, if it has one."""
    position = start

    def read_page(wait: float, call: Call | None = None) -> Any:
        query = {
            "workspaceId": workspace,
            "streamId": stream,
            "from": position,
            "timeoutMs": int(wait * 1000),
        }
        return mesh.request(
            "GET", f"/api/read_stream?{urllib.parse.urlencode(query)}", wait=wait, call=call
        )

    finished = threading.Event()
    threading.Thread(
        target=_keep_alive, args=(finished, read_page), name=f"keepalive {stream}", daemon=True
    ).start()
    try:
        while stop is None or position < stop:
            page = read_page(STREAM_POLL_TIMEOUT, call)
            end = page["ended"]
            if end is not None:
                if end["reason"] == "complete":
                    break
                error = end["error"]
                if error is None or end["reason"] != "errored":
                    yield [], _errors.stream_closed(end["reason"], error)
                else:
                    yield [], _exception(mesh, error, end)
                break
            items = page["items"][: None if stop is None else stop - position : step]
            yield items, None
            position += len(items) * step
    finally:
        finished.set()


def _keep_alive(finished: threading.Event, read_page: Callable[[float], Any]) -> None:
    """Keeps a stream open while the program spends a long time on one item."""
    while not finished.wait(KEEPALIVE_INTERVAL):
        try:
            read_page(0)
        except Exception:
            pass  # the reading loop will get the same error


def failure(mesh: Mesh, run: dict[str, Any]) -> BaseException | None:
    """Returns the exception of a failed run, as a waiting task would see it, or None."""
    result = run["result"]
    if result["type"] == "value":
        return None
    if result["type"] != "error":
        reason = result.get("reason") or ""
        has_expired = reason.startswith("it expired")  # as in consensus/state/reasons.go
        shows_reason = result["type"] != "cancelled" or has_expired
        return _errors.terminated(result["type"], reason if shows_reason else None)
    return _exception(mesh, result["error"], run)


def _exception(mesh: Mesh, error: dict[str, Any], outcome: dict[str, Any]) -> BaseException:
    token = _local.context.error_source.set(mesh)
    try:
        return _failures.rebuild(
            error["type"],
            error["message"],
            outcome.get("exact"),
            _traceback(error["frames"]),
            outcome.get("where", ""),
        )
    finally:
        _local.context.error_source.reset(token)


def _traceback(frames: list[dict[str, Any]]) -> str:
    """Formats frames as Python does. A frame without a file is a line of text."""
    lines = []
    for frame in frames:
        file, name, code = frame["file"], frame["name"] or "", frame["code"] or ""
        lines.append(f'  File "{file}", line {frame["line"]}, in {name}\n')
        lines += [f"    {line}\n" for line in code.strip().splitlines()]
    return "".join(lines)
