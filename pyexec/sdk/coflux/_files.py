"""File: a single file as an argument or result.

It is transferred as an asset and used as a path.
"""

from __future__ import annotations

import contextlib
import contextvars
import functools
import os
import pathlib
import sys
import tempfile
from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, Literal, cast

from coflux._assets import Asset, asset
from coflux._execution import _context
from coflux._serialization._engine_paths import FILE_PREFIX

if TYPE_CHECKING:
    _Path = pathlib.Path
else:
    _Path = type(pathlib.Path())  # before Python 3.12, Path cannot be subclassed


class File(_Path):
    """A path whose file is transferred with its content and name.

    A parameter annotated with File accepts a file from the web UI, the command line or a client, or
    an asset with one file. `File("report.pdf")` passes a file of your own to a task, or returns it.
    The receiver gets a copy on its own machine, which is removed when its execution ends. Paths
    derived from it, such as `sales.with_suffix(".pdf")`, are plain paths.

    `Annotated[File, ".xlsx", ".csv"]` accepts only files whose names have one of these suffixes.

    A file arrives byte for byte. Over HTTP, pass the response from `PUT /api/upload_file` as the
    argument. With reflinks, as on XFS or Btrfs, the copy takes no space until it is changed.
    Elsewhere, use an asset to pass a large file through without copying it.

    A `File` in an exception is transferred if it is in the task's working or temporary directory,
    and has at most 100 MiB. Otherwise the caller gets only its path.
    """

    # The uploaded asset, and the file's stat at that time.
    _cached_asset = cast("tuple[Asset, tuple[int, ...]] | None", None)
    # The asset that is sent in place of the file, even if the file has changed or been removed.
    _pinned_asset = cast("Asset | None", None)
    _origin = cast("str | None", None)

    @property
    def origin(self) -> pathlib.Path | str | None:
        """Where `new_files` found the file, or None for a file from anywhere else.

        It is a `Path`, or a string such as "s3://bucket/a.csv".
        """
        return (
            _Path(self._origin) if self._origin and self._origin.startswith("/") else self._origin
        )

    if sys.version_info >= (3, 12):

        def with_segments(self, *parts: Any) -> Any:
            return _Path(*parts)

    if sys.version_info < (3, 12) and not TYPE_CHECKING:

        def __new__(cls, *parts):
            return _Path._from_parts.__func__(cls, parts)

        _from_parts = _Path._from_parts
        _from_parsed_parts = _Path._from_parsed_parts

    def rows(
        self,
        *columns: str,
        sheet: str | None = None,
        hidden: bool | None = None,
        encoding: str | None = None,
        types: Mapping[str, Callable[..., Any]] | None = None,
        totals: Literal["skip", "keep"] | None = None,
    ) -> list[dict[str, Any]]:
        """Reads a `.csv` or `.xlsx`, and returns a dict of the named columns per non-empty row.

        Headings match in any case and order, even below a title, on the first visible sheet that
        has them. Without `types`, a CSV yields strings such as "2,50", and a workbook also yields
        numbers and dates. An empty cell is None. A file that cannot be read correctly raises a
        ValueError with the cause and the row. Questionable data is logged as a warning. The desk
        shows both to the submitter. Workbooks require the openpyxl package.

        The headings can be in any one of the first 50 rows. A CSV can be delimited by commas,
        semicolons, tabs or `|`. A workbook's sheets, strings and styles can total 256 MiB
        uncompressed, or about seven million cells, and reading it can take 768 MiB of memory.
        CSV has no limit. All rows are returned together, so they must fit in memory.

        columns: the headings.
        sheet: the name of the sheet to read, even if it is hidden. A CSV ignores it.
        hidden: False skips hidden and filtered rows. True reads them, and a hidden sheet if no
            visible one has the columns. None reads the rows with a warning.
        encoding: the encoding of a CSV that has no byte order mark and is not UTF-8, such as
            "cp1252". Without it, such a file raises a ValueError.
        types: for each column to convert, Decimal, float, int, date, datetime, time, bool, str, or
            a function of the cell. One number or date format must fit the whole column.
        totals: whether to "skip" or "keep" a row that is labeled as a total and equals the sum of
            the rows above it. Without it, such a row raises a ValueError.
        """
        from coflux._sheets import _rows

        return _rows.rows(self, columns, sheet, hidden, encoding, types or {}, totals)

    def __reduce__(self) -> tuple[Any, ...]:
        if (pinned := _pinned.get()) is not None:
            pinned.append(to_asset(self))
            return File, (str(self),), {"_origin": self._origin, "_pinned_asset": pinned[-1]}
        result: tuple[Any, ...] = File, (str(self),)  # copies and subprocesses need only the path
        if uploader.get():
            result = fetch, (to_asset(self),)
        elif _attaching.get() and (attachment := _attachment(self)) is not None:
            result = _fetch_attachment, (attachment, str(self))
        return (*result, {"_origin": self._origin}) if self._origin else result


# The function that uploads a file, while a value is being serialized.
uploader: contextvars.ContextVar[Callable[[pathlib.Path], Asset] | None] = contextvars.ContextVar(
    "coflux_uploader", default=None
)


def _upload(path: pathlib.Path) -> Asset:
    return asset({path.name: path}, name=path.name)


@contextlib.contextmanager
def uploading(upload: Callable[[pathlib.Path], Asset] = _upload) -> Iterator[None]:
    """Makes pickling a File upload its content."""
    token = uploader.set(upload)
    try:
        yield
    finally:
        uploader.reset(token)


_pinned: contextvars.ContextVar[list[Asset] | None] = contextvars.ContextVar(
    "coflux_pinned", default=None
)


@contextlib.contextmanager
def pinning() -> Iterator[list[Asset]]:
    """Makes pickling a File upload its content, and pin the copy to it. Yields the uploads."""
    assets: list[Asset] = []
    token = _pinned.set(assets)
    try:
        yield assets
    finally:
        _pinned.reset(token)


_attaching = contextvars.ContextVar("coflux_attaching", default=False)

# The size above which a file in an exception is not transferred. Every caller would download it.
MAX_ATTACHMENT_BYTES = 100 << 20


@contextlib.contextmanager
def attaching() -> Iterator[None]:
    """Makes pickling a File upload its content if it would be removed with this execution."""
    token = _attaching.set(True)
    try:
        yield
    finally:
        _attaching.reset(token)


def _attachment(file: File) -> Asset | None:
    """Returns the content of a file in an exception, or None if only its path is sent."""
    if not _context.active() or not file.is_file():
        return None
    context = _context.execution()
    if not context.values.paths.is_temporary(str(file)):
        return None
    problem = f"it exceeds {MAX_ATTACHMENT_BYTES >> 20} MiB"
    if file.stat().st_size <= MAX_ATTACHMENT_BYTES:
        try:
            return to_asset(file)
        except (OSError, RuntimeError) as exc:
            problem = str(exc)
    context.logs.warn_once(f"The caller gets only the path of {file.name} in this error: {problem}")
    return None


def _fetch_attachment(source: Asset, path: str) -> File:
    """Like fetch, but the exception must arrive even if its file cannot."""
    try:
        return fetch(source)
    except Exception as exc:
        print(f"warning: an exception has only the path of {path}: {exc}", file=sys.stderr)
        return File(path)


def to_asset(file: File) -> Asset:
    """Returns an asset with the file's current content."""
    if file._pinned_asset is not None:
        return file._pinned_asset
    if not file.is_file():
        raise FileNotFoundError(
            f"{file.absolute()} is not a file, so it cannot be passed as a File"
        )
    upload, current_state = uploader.get() or _upload, _state(file)
    if (
        file._cached_asset is not None
        and file._cached_asset[1] == current_state
        and upload is _upload
    ):
        return file._cached_asset[0]
    result = upload(_Path(file))
    if upload is _upload:
        file._cached_asset = result, current_state
    return result


def _state(file: File) -> tuple[int, ...]:
    stat = file.stat()
    return stat.st_ino, stat.st_size, stat.st_mtime_ns, stat.st_ctime_ns


def fetch(source: Asset) -> File:
    """Downloads the only file of an asset into a new directory."""
    if source.metadata.total_count != 1:
        raise ValueError(
            f"the asset has {source.metadata.total_count} files, but a File needs exactly one"
        )
    entry = source.entries[0]
    directory = tempfile.mkdtemp(
        prefix=FILE_PREFIX,
        dir=_context.execution().values.download_directory()
        if _context.active()
        else _local_directory().name,
    )
    file = File(entry._replace(path=entry.path.rpartition("/")[2]).restore(at=directory))
    file._origin = source._origin
    if entry.path == file.name:
        # Backdate it, so that a change within the same clock tick is detected.
        os.utime(file, ns=(0, file.stat().st_mtime_ns - 10**9))
        file._cached_asset = source, _state(file)
    if _context.active():
        initial_state = _state(file)
        _context.execution().values.paths.add_file(
            str(file), source.id, lambda: file.is_file() and _state(file) == initial_state
        )
    return file


@functools.cache
def _local_directory() -> tempfile.TemporaryDirectory[str]:
    """Returns the directory for files received outside of a run. It is removed at exit."""
    return tempfile.TemporaryDirectory(prefix="coflux-")
