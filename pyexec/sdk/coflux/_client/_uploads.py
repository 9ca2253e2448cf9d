"""Stores blobs on the mesh, without sending the same content twice."""

from __future__ import annotations

import hashlib
import logging
import mmap
import tempfile
import threading
import time
from collections.abc import Iterable
from typing import TYPE_CHECKING

from coflux._base._wire import LARGE_BYTES
from coflux._client._transport import Binary
from coflux._serialization import _blobs

if TYPE_CHECKING:
    from coflux._client._client import Client
    from coflux._serialization._blobs import Chunks

# Seconds for which a stored blob is assumed to exist. The mesh keeps an unused one for an hour.
HOLD_INTERVAL = 1200.0

# Above this size, the client checks whether a blob already exists before uploading it.
MIN_CHECKED_BYTES = 1 << 18

MAX_BLOB_BYTES = 5 << 30
MAX_KEYS = 10_000  # in one request, and in the record of stored blobs
MAX_COPY_BYTES = 2 << 30  # the total size of the copies in Uploads
MAX_COPIES = 64
COPY_AFTER = 4  # the number of hashes that take about as long as making a copy

_log = logging.getLogger("coflux")


class Uploaded(str):
    """The key of a stored blob, in place of the path of a file."""

    size: int

    def __new__(cls, key: str, size: int) -> Uploaded:
        blob = super().__new__(cls, key)
        blob.size = size
        return blob

    def link(self) -> str:
        return self


class Uploads:
    """The blobs that a client has stored recently.

    sends_code: the client sends pickles anyway, so its token allows them in place of JSON.
    """

    def __init__(self, client: Client, sends_code: bool = False) -> None:
        self._client, self._sends_code = client, sends_code
        self._lock = threading.Lock()
        self._stored_at: dict[str, float] = {}  # by key, oldest first
        self._copies: dict[Uploaded, mmap.mmap] = {}  # temporary files with repeatedly sent content
        self._sent: dict[str, int] = {}  # how often large content was hashed, by key
        self._warnings: set[str] = set()

    def allows_layouts(self) -> bool:
        return True

    def allows_splitting(self) -> bool:
        return self._sends_code

    def warn_once(self, text: str) -> None:
        if text not in self._warnings:
            self._warnings.add(text)
            _log.warning("%s", text)

    def store(self, data: bytes | memoryview, key: str = "") -> str:
        """Stores a blob, and returns its key."""
        return self._store(Binary([data]), key or _hash([data]))

    def _store(self, data: Binary, key: str) -> str:
        if time.monotonic() - self._stored_at.get(key, -HOLD_INTERVAL * 2) < HOLD_INTERVAL:
            return key
        if len(data) < MIN_CHECKED_BYTES or not self._exists(key):
            self._client._request("PUT", f"/blobs/{key}", data)
        with self._lock:
            self._stored_at.pop(key, None)
            self._stored_at[key] = time.monotonic()
            if len(self._stored_at) > MAX_KEYS:
                del self._stored_at[next(iter(self._stored_at))]
        return key

    def store_file(self, path: str) -> str:
        with open(path, "rb") as file:
            return self.store(file.read())

    def store_blob(self, chunks: Chunks) -> Uploaded:
        """Like store(), but faster for large content that many calls share.

        It may have changed since the last call, so it is checked each time. Comparing it with a
        copy is several times faster than hashing it.
        """
        data = Binary(chunks)
        if len(data) < LARGE_BYTES:
            content = b"".join(chunks)
            return Uploaded(self.store(content), len(content))
        blob = self._find_copy(data)
        if blob is None:
            blob = Uploaded(_hash(chunks), len(data))
            self._sent[blob] = self._sent.get(blob, 0) + 1
            if self._sent[blob] >= COPY_AFTER and blob.size <= MAX_COPY_BYTES:
                self._add_copy(data)
        self._store(data, blob)
        return blob

    def store_array(self, memory: memoryview) -> str:
        return str(self.store_blob([memory]))

    def _find_copy(self, data: Binary) -> Uploaded | None:
        size = len(data)
        for blob, copy in reversed(list(self._copies.items())):
            if blob.size == size and _equals(copy, data):
                return blob
        return None

    def _add_copy(self, data: Binary) -> None:
        try:
            with tempfile.TemporaryFile() as file:
                _blobs.write(file, data.parts, durable=False)
                file.flush()
                copy = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_COPY)
        except OSError:
            return  # without temporary space, the content is hashed each time
        key = hashlib.sha256(copy).hexdigest()  # another thread may have changed the content
        with self._lock:
            self._copies[Uploaded(key, len(copy))] = copy
            while (
                len(self._copies) > MAX_COPIES
                or sum(blob.size for blob in self._copies) > MAX_COPY_BYTES
            ):
                del self._copies[next(iter(self._copies))]

    def drop_copies(self) -> None:
        with self._lock:
            self._copies.clear()
            self._sent.clear()

    def hold(self, keys: Iterable[str]) -> None:
        """Protects blobs from garbage collection for another hour."""
        keys = list(keys)
        for start in range(0, len(keys), MAX_KEYS):
            self._client._request(
                "POST", "/api/hold_blobs", {"keys": keys[start : start + MAX_KEYS]}
            )

    def _exists(self, key: str) -> bool:
        try:
            self.hold([key])
        except (LookupError, RuntimeError):  # also if the node or the token cannot hold blobs
            return False
        return True


def _hash(chunks: Chunks) -> str:
    """Returns the key of a blob, or raises if it is too large."""
    if (size := sum(map(len, chunks))) > MAX_BLOB_BYTES:
        raise ValueError(
            f"a value of {size / (1 << 30):.1f} GiB cannot be sent: the limit is"
            f" {MAX_BLOB_BYTES >> 30} GiB. Split it, or put it on storage that the nodes share"
        )
    digest = hashlib.sha256()
    for chunk in chunks:
        digest.update(chunk)
    return digest.hexdigest()


def _equals(copy: mmap.mmap, data: Binary) -> bool:
    start = 0
    for part in data.parts:
        if not _memory_equals(memoryview(copy)[start : start + len(part)], part):
            return False
        start += len(part)
    return True


def _memory_equals(first: memoryview, second: memoryview) -> bool:
    """Compares memory of equal size. The == of memoryviews is slower than a hash."""
    try:
        import ctypes

        view = (ctypes.c_char * len(first)).from_buffer
        return not ctypes.CDLL(None).memcmp(view(first), view(second), ctypes.c_size_t(len(first)))
    except (ImportError, AttributeError, OSError, TypeError):  # also for read-only memory
        blocks = (slice(start, start + (1 << 16)) for start in range(0, len(first), 1 << 16))
        return all(bytes(first[block]).startswith(second[block]) for block in blocks)
