"""Stores blobs on the mesh, without sending the same content twice."""

from __future__ import annotations

import hashlib
import mmap
import threading
import time
from collections.abc import Iterable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from coflux._client._client import Client

# Seconds for which a stored blob is assumed to exist. The mesh keeps an unused one for an hour.
HOLD_INTERVAL = 1200.0

# Above this size, the client checks whether a blob already exists before uploading it.
MIN_CHECKED_BYTES = 1 << 18

MAX_BLOB_BYTES = 5 << 30
MAX_KEYS = 10_000  # in one request, and in the record of stored blobs
MAX_COPY_BYTES = 2 << 30  # the total size of the copies in Uploads


class Uploads:
    """The blobs that a client has stored recently."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._lock = threading.Lock()
        self._stored_at: dict[str, float] = {}  # by key, oldest first
        self._copies: dict[str, bytes] = {}  # copies of repeatedly sent arrays, by key

    def store(self, data: bytes | memoryview, key: str = "") -> str:
        """Stores a blob, and returns its key."""
        if len(data) > MAX_BLOB_BYTES:
            raise ValueError(
                f"a value of {len(data) / (1 << 30):.1f} GiB cannot be sent: the limit is"
                f" {MAX_BLOB_BYTES >> 30} GiB. Split it, or put it on storage that the nodes share"
            )
        key = key or hashlib.sha256(data).hexdigest()
        if time.monotonic() - self._stored_at.get(key, -HOLD_INTERVAL * 2) < HOLD_INTERVAL:
            return key
        if len(data) < MIN_CHECKED_BYTES or not self._exists(key):
            self._client._request("PUT", f"/blobs/{key}", memoryview(data))
        with self._lock:
            self._stored_at.pop(key, None)
            self._stored_at[key] = time.monotonic()
            if len(self._stored_at) > MAX_KEYS:
                del self._stored_at[next(iter(self._stored_at))]
        return key

    def store_file(self, path: str) -> str:
        with open(path, "rb") as file:
            if file.seek(0, 2) < MIN_CHECKED_BYTES:
                file.seek(0)
                return self.store(file.read())
            return self.store(memoryview(mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)))

    def store_array(self, memory: memoryview) -> str:
        """Like store(), but faster for an array that many calls share.

        The array may have changed since the last call, so its content is checked each time.
        Comparing it with a copy is several times faster than hashing it.
        """
        for key, copy in list(self._copies.items()):
            if len(copy) == len(memory) and copy.startswith(memory):
                return self.store(copy, key)
        key = hashlib.sha256(memory).hexdigest()
        if key in self._stored_at and len(memory) <= MAX_COPY_BYTES:
            copy = bytes(memory)
            key = hashlib.sha256(copy).hexdigest()  # another thread may have changed the array
            with self._lock:
                while sum(map(len, self._copies.values())) + len(copy) > MAX_COPY_BYTES:
                    del self._copies[next(iter(self._copies))]
                self._copies[key] = copy
            return self.store(copy, key)
        return self.store(memory, key)

    def drop_copies(self) -> None:
        with self._lock:
            self._copies.clear()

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
        except LookupError:
            return False
        return True
