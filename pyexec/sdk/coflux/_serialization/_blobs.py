"""Files with large content, which an execution writes once and maps into memory."""

from __future__ import annotations

import os
import sys
from _thread import allocate_lock
from _weakref import ref

from coflux._base import _wire

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from typing import Any, Protocol, TypeAlias

    Chunks: TypeAlias = Sequence[bytes | bytearray | memoryview]

    class Blob(Protocol):
        def link(self) -> str:
            """Returns a location of the content, for one reference."""

    class Storage(Protocol):
        """Where values are sent: the node of an execution, or the mesh of a client."""

        def allows_layouts(self) -> bool:
            """Reports whether every node supports fragments with a layout."""

        def allows_splitting(self) -> bool:
            """Reports whether the repeated objects within an argument may become parts."""

        def store_blob(self, chunks: Chunks) -> Blob:
            """Stores large or repeated content, unless equal content is stored already."""

        def warn_once(self, text: str) -> None: ...


# An execution remembers this many files. Older ones that it has written itself are also limited by
# size, because they take disk space if the node had to copy them.
MAX_FILES, MAX_WRITTEN_BYTES = 1024, 4 << 30
# The same for the repeated files that are not large.
MAX_SMALL_FILES, MAX_SMALL_BYTES = 16384, 1 << 30

_BLOCK_BYTES = 1 << 18  # fits into the CPU cache
_SAMPLE_BYTES = 256
_WRITEBACK_BYTES = 16 << 20

# Before Python 3.13, each mapping keeps a file descriptor open.
_MAP_OPTIONS: dict[str, Any] = (
    {"trackfd": False} if sys.version_info >= (3, 13) and os.name == "posix" else {}
)
MAX_MAPPINGS = 8192 if _MAP_OPTIONS else 128

_mappings: dict[int, ref[Any]] = {}

creation_lock = allocate_lock()  # an execution must have only one BlobFiles


class Link(str):
    """The path of a link to a blob. The node removes the link after reading it."""

    blob: BlobFile


class BlobFile:
    """A file that does not change."""

    digest = b""  # cached by _identity

    def __init__(self, path: str, size: int, directory: str) -> None:
        self.path, self.size, self._directory = path, size, directory
        self._sample = b""

    def link(self) -> str:
        link = Link(_wire.new_path(self._directory, ".link"))
        link.blob = self
        if self.size < _wire.LARGE_BYTES:  # the node adopts only large files, with a single link
            try:
                os.link(self.path, link)  # a symbolic link may take a block of its own
                return link
            except OSError:
                pass
        os.symlink(self.path, link)
        return link

    def starts_with(self, start: memoryview) -> bool:
        if not self._sample:
            with open(self.path, "rb") as file:
                self._sample = file.read(_SAMPLE_BYTES)
        return self._sample.startswith(start)


def _blocks(chunks: Chunks) -> Iterator[memoryview]:
    for chunk in chunks:
        for start in range(0, len(chunk), _BLOCK_BYTES):
            yield memoryview(chunk)[start : start + _BLOCK_BYTES]


def write(file: Any, chunks: Chunks, durable: bool) -> None:
    """Writes in blocks, which the page cache allocates faster than one large write.

    durable: the file will be synced, so the disk starts writing immediately.
    """
    dirty = 0
    for block in _blocks(chunks):
        dirty += file.write(block)
        if durable and dirty >= _WRITEBACK_BYTES:
            _start_writeback(file.fileno())
            dirty = 0


def _start_writeback(descriptor: int) -> None:
    try:
        import ctypes

        whole_file, without_waiting = ctypes.c_int64(0), 2
        ctypes.CDLL(None).sync_file_range(descriptor, whole_file, whole_file, without_waiting)
    except (ImportError, AttributeError, OSError):
        pass  # it is only an optimization


def _has_content(file: Any, chunks: Chunks) -> bool:
    """Reports whether a file starts with the chunks. This is several times faster than a hash."""
    block = bytearray(_BLOCK_BYTES)
    view = memoryview(block)
    file.seek(0)
    return all(
        file.readinto(view[: len(part)]) == len(part) and block.startswith(part)
        for part in _blocks(chunks)
    )


class BlobFiles:
    """The large or repeated files that an execution has received or written."""

    # The max number of files with the same size and beginning that new content is compared with.
    MAX_COMPARISONS = 8

    def __init__(self, directory: str) -> None:
        self._directory = directory
        self._lock = allocate_lock()
        self._recent: dict[str, BlobFile] = {}  # by path, least recently used first
        self._written: dict[str, ref[BlobFile]] = {}
        self._small: dict[str, BlobFile] = {}  # by hash, because there may be thousands
        self._small_bytes = 0
        self._remove_unused()  # of earlier executions in this process

    def close(self) -> None:
        """Removes the files that the node has read."""
        with self._lock:
            self._recent.clear()
            self._small.clear()
            self._remove_unused()

    def add_received(self, path: str, size: int) -> None:
        if not os.path.islink(path):
            self._touch(BlobFile(path, size, self._directory))

    def store(self, chunks: Chunks) -> BlobFile:
        size = sum(map(len, chunks))
        if size < _wire.LARGE_BYTES:
            return self._store_small(b"".join(chunks))
        blob = self._find(chunks, size) or self._write(chunks, size)
        self._touch(blob)
        return blob

    def _store_small(self, content: bytes) -> BlobFile:
        key = _wire.sha256(content)
        with self._lock:
            if key not in self._small:
                if len(self._small) >= MAX_SMALL_FILES or self._small_bytes >= MAX_SMALL_BYTES:
                    self._small, self._small_bytes = {}, 0
                    self._remove_unused()
                self._small[key] = self._write([content], len(content))
                self._small_bytes += len(content)
            return self._small[key]

    def _write(self, chunks: Chunks, size: int) -> BlobFile:
        blob = BlobFile(_wire.new_path(self._directory, ".blob"), size, self._directory)
        self._written[blob.path] = ref(blob)
        # The node moves a read-only file into its store without copying it.
        with open(os.open(blob.path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o400), "wb") as out:
            write(out, chunks, durable=True)
        return blob

    def _find(self, chunks: Chunks, size: int) -> BlobFile | None:
        start = memoryview(next(filter(len, chunks)))[:_SAMPLE_BYTES]
        comparisons = 0
        for blob in reversed(list(self._recent.values())):
            try:
                if blob.size != size or not blob.starts_with(start):
                    continue
                with open(blob.path, "rb") as file:
                    if _has_content(file, chunks):
                        return blob
            except OSError:
                continue  # the node has removed it
            comparisons += 1
            if comparisons == self.MAX_COMPARISONS:
                break
        return None

    def _touch(self, blob: BlobFile) -> None:
        with self._lock:
            self._recent.pop(blob.path, None)
            if self._is_over(1):
                while self._is_over(0.75):
                    del self._recent[next(iter(self._recent))]
                self._remove_unused()
            self._recent[blob.path] = blob

    def _is_over(self, fraction: float) -> bool:
        written = sum(blob.size for blob in self._recent.values() if blob.path in self._written)
        return len(self._recent) > fraction * MAX_FILES or written > fraction * MAX_WRITTEN_BYTES

    def _remove_unused(self) -> None:
        """Removes the written files that neither this process nor a link refers to."""
        unused = {
            path
            for path in self._list(".blob")
            if path not in self._written or self._written[path]() is None
        }
        for link in self._list(".link") if unused else ():
            try:
                unused.discard(os.readlink(link))
            except OSError:
                pass  # it is a hard link, or the node has just removed it
        for path in unused:
            self._written.pop(path, None)
            os.unlink(path)

    def _list(self, suffix: str) -> list[str]:
        listdir = getattr(os.listdir, "__wrapped__", os.listdir)  # not recorded as a missing path
        try:
            names = listdir(self._directory)
        except FileNotFoundError:
            return []
        return [
            os.path.join(self._directory, name)
            for name in names
            if name.startswith(f"coflux_{os.getpid()}_") and name.endswith(suffix)
        ]


def map_file(path: str) -> Any:
    """Returns the content of a file as writable memory. Writes never reach the file."""
    import mmap

    with open(path, "rb") as file:
        if len(_mappings) < MAX_MAPPINGS:
            try:
                memory = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_COPY, **_MAP_OPTIONS)
            except (OSError, ValueError):
                pass  # the file system cannot map files, or the file is empty
            else:
                key, forget = id(memory), _mappings.pop
                _mappings[key] = ref(memory, lambda _: forget(key, None))
                return memory
        copy = bytearray(os.fstat(file.fileno()).st_size)
        file.readinto(copy)
        return copy
