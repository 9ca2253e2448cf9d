"""Assets: immutable sets of files that are stored in the mesh."""

from __future__ import annotations

import fnmatch
import mimetypes
import os
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path, PurePosixPath
from typing import Any, NamedTuple, SupportsIndex, TypeAlias

from coflux._base import _held
from coflux._execution import _context

Entries: TypeAlias = (
    "str | Path | Sequence[str | Path] | Asset | Mapping[str, str | Path | Asset | AssetEntry] |"
    " None"
)


class AssetMetadata(NamedTuple):
    """A summary of an asset.

    name: the display name, or None.
    total_count: the number of files.
    total_size: their total size, in bytes.
    """

    name: str | None
    total_count: int
    total_size: int


class AssetEntry(NamedTuple):
    """One file of an asset.

    path: its path in the asset, with forward slashes.
    blob_key: the SHA-256 of its content.
    size: its size in bytes.
    metadata: its media type, under "type", if it can be guessed from the file name.
    """

    path: str
    blob_key: str
    size: int
    metadata: dict[str, Any]

    def restore(self, *, at: str | Path | None = None) -> Path:
        """Writes the file and returns its path.

        at: the directory; by default, the current one.
        """
        return _restore([self], at)[self.path]

    def __reduce_ex__(self, protocol: SupportsIndex) -> str | tuple[Any, ...]:
        _held.record(f"F{self.blob_key:.31}")  # see state.FileID
        return tuple.__reduce_ex__(self, protocol)


class Asset:
    """An immutable set of files.

    It can be passed to other calls and returned. `asset[path]` is one of its entries.
    """

    # Where a trigger found the file. It is not part of the asset, so it does not affect cache keys.
    _origin: str | None = None

    def __init__(self, asset_id: str, metadata: AssetMetadata) -> None:
        self._id = asset_id
        self._metadata = metadata
        self._entries: dict[str, AssetEntry] | None = None

    @property
    def id(self) -> str:
        """The id to pass to `coflux assets download`."""
        return self._id

    @property
    def metadata(self) -> AssetMetadata:
        """The asset's name and size."""
        return self._metadata

    @property
    def entries(self) -> list[AssetEntry]:
        """The asset's files."""
        return list(self._load_entries().values())

    def restore(self, *, match: str | None = None, at: str | Path | None = None) -> dict[str, Path]:
        """Writes the files, and returns their local paths, keyed by their paths in the asset.

        match: only files whose path matches this pattern, with `*`, `?` and `[...]`. A `*` also
            matches slashes.
        at: the directory; by default, the current one.
        """
        return _restore([entry for entry in self.entries if _matches(entry.path, match)], at)

    def _load_entries(self) -> dict[str, AssetEntry]:
        if self._entries is None:
            entries = _context.link().request("get_asset", {"asset_id": self._id})["entries"]
            self._entries = {
                path: AssetEntry(path, entry[0], entry[1], entry[2] or {})
                for path, entry in entries.items()
            }
        return self._entries

    def __getitem__(self, path: str) -> AssetEntry:
        return self._load_entries()[path]

    def __contains__(self, path: object) -> bool:
        return path in self._load_entries()

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Asset) and self._id == other._id

    def __hash__(self) -> int:
        return hash(self._id)

    def __reduce__(self) -> tuple[object, ...]:
        _held.record(self._id)
        return Asset, (self._id, self._metadata)

    def __repr__(self) -> str:
        return f"<Asset {self._id} {self._metadata.name or ''}>".replace(" >", ">")


def asset(
    entries: Entries = None,
    *,
    at: str | Path | None = None,
    match: str | None = None,
    name: str | None = None,
) -> Asset:
    """Stores files and returns them as an asset.

    entries: one or more paths, relative to the directory; another Asset; or a dict from paths in
        the asset to files, assets or asset entries. None means all files under the directory.
    at: the directory; by default, the current one, without the unchanged files of the project.
    match: only files whose path in the asset matches this pattern, with `*`, `?` and `[...]`. A `*`
        also matches slashes.
    name: a display name.
    """
    link = _context.link()
    if at is not None and isinstance(entries, Mapping):
        raise ValueError(
            "'at' cannot be used with a dict of entries, whose paths are absolute or relative to"
            " the current directory"
        )
    files, reused = _collect(entries, Path.cwd() if at is None else Path(at), match)
    copy = _context.execution().process.project_copy if _context.active() else None
    if entries is None and at is None and copy:
        files = {path: file for path, file in files.items() if not copy.is_original(str(file))}
    if not files and not reused:
        raise ValueError("No files found to create asset")
    stored: dict[str, list[Any]] = {
        path: [entry.blob_key, entry.size, entry.metadata] for path, entry in reused.items()
    }
    # Start all uploads before waiting for the first reply.
    uploads = {
        path: link.start("upload_blob", {"source_path": str(file.absolute())})
        for path, file in files.items()
    }
    for path, request_id in uploads.items():
        stored[path] = [
            link.finish(request_id)["blob_key"],
            files[path].stat().st_size,
            _media_type(path),
        ]
    params: dict[str, object] = {"paths": [], "entries": dict(sorted(stored.items()))}
    params["metadata"] = {} if name is None else {"name": name}
    reply = link.request("persist_asset", params)
    _, asset_id, stored_name, count, size = reply["reference"]
    return Asset(asset_id, AssetMetadata(stored_name or None, count, size))


def _restore(entries: Sequence[AssetEntry], at: str | Path | None) -> dict[str, Path]:
    """Downloads the files concurrently into the directory."""
    link = _context.link()
    base = Path.cwd() if at is None else Path(at)
    paths = [_normalize(entry.path) for entry in entries]
    if sys.platform == "win32":
        from coflux._base import _windows_names

        paths = _windows_names.local_paths(paths)
    targets = [Path(os.path.abspath(base / path)) for path in paths]
    request_ids = [
        link.start("download_blob", {"blob_key": entry.blob_key, "target_path": str(target)})
        for entry, target in zip(entries, targets)
    ]
    for request_id in request_ids:
        link.finish(request_id)
    return {entry.path: target for entry, target in zip(entries, targets)}


def _collect(
    entries: Entries, base: Path, match: str | None
) -> tuple[dict[str, Path], dict[str, AssetEntry]]:
    """Returns the files to upload and the entries to reuse, by their path in the asset."""
    if isinstance(entries, Asset):
        return {}, {entry.path: entry for entry in entries.entries if _matches(entry.path, match)}
    if isinstance(entries, Mapping):
        return _collect_named(entries, match)
    if entries is None:
        found = (path for path in base.rglob("*") if path.is_file())
        by_relative_path = {path.relative_to(base).as_posix(): path for path in found}
        return {
            path: file for path, file in sorted(by_relative_path.items()) if _matches(path, match)
        }, {}
    if isinstance(entries, (str, Path)):
        entries = [entries]
        return {
            _relative_name(base, path): base / path for path in entries if (base / path).is_file()
        }, {}
    files: dict[str, Path] = {}
    for path in entries:
        if not (base / path).is_file():
            raise FileNotFoundError(
                f"{base / path} is not a file, so it cannot be added to an asset"
            )
        files[_relative_name(base, path)] = base / path
    return files, {}


def _collect_named(
    entries: Mapping[str, Any], match: str | None
) -> tuple[dict[str, Path], dict[str, AssetEntry]]:
    files: dict[str, Path] = {}
    reused: dict[str, AssetEntry] = {}
    for key, value in entries.items():
        if not _matches(key, match):
            continue
        path = _normalize(key)
        if isinstance(value, Asset):
            for entry in value.entries:
                nested_path = _normalize(f"{path}/{entry.path}")
                reused[nested_path] = entry._replace(path=nested_path)
        elif isinstance(value, AssetEntry):
            reused[path] = value._replace(path=path)
        elif isinstance(value, (str, Path)):
            if not Path(value).is_file():
                raise FileNotFoundError(
                    f"{Path(value).absolute()} is not a file, so it cannot be added to an asset"
                )
            files[path] = Path(value)
        else:
            raise TypeError(
                f"an asset entry must be a path, an Asset or an AssetEntry, not {value!r}"
            )
    return files, reused


def _relative_name(base: Path, path: str | Path) -> str:
    """Returns the path relative to base, or only the file name for a file outside of it."""
    relative = os.path.relpath(os.path.abspath(base / path), os.path.abspath(base))
    return Path(path).name if relative.startswith("..") else Path(relative).as_posix()


def _normalize(path: str) -> str:
    """Normalizes a path, and raises ValueError if it escapes the asset."""
    normalized = PurePosixPath(path)
    if normalized.is_absolute() or ".." in normalized.parts or str(normalized) == ".":
        raise ValueError(
            f"{path!r} is not a valid asset path: it must be relative and stay inside the asset"
        )
    return str(normalized)


def _matches(path: str, match: str | None) -> bool:
    return match is None or fnmatch.fnmatchcase(path, match)


def _media_type(path: str) -> dict[str, str]:
    guessed = mimetypes.guess_type(path)[0]
    return {} if guessed is None else {"type": guessed}
