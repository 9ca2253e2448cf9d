"""Finds out whether an attempt may have used native code, whose requests Python cannot observe."""

from __future__ import annotations

import functools
import mmap
import os
import re
import stat
import struct
import sys
from typing import Any, NamedTuple

from coflux._base import _platform
from coflux._base._package import is_user_code

# Native libraries that are able to connect, but are not clients. _traffic.py observes psycopg.
_HARMLESS = re.compile(
    r"(cryptography|debugpy|polars|_polars\w*|psutil|psycopg(_binary|_c)?|pyarrow|libnss\w*)$"
)
_SYSTEM_LIBRARY = re.compile(r"lib(c|crypto|ssl|python[\d.]*t?|resolv|uuid|xcb)[.-]")
_PACKAGE = re.compile(r".*/(?:site|dist)-packages/(\w+)")
_SQLITE_HEADER = b"SQLite format 3\0"

_SHT_DYNAMIC = 6
_SHT_DYNSYM = 11
_DT_NEEDED = 1
_DT_SONAME = 14


class Drivers:
    """The state of the process when an attempt starts."""

    def __init__(self) -> None:
        self._modules = set(sys.modules)
        self._sockets = _open_connections()
        self._databases: dict[str, object] = {}
        if "_sqlite3" in sys.modules:
            for path in _open_databases():
                self.watch_database(path)

    def watch_database(self, name: Any) -> None:
        path = os.fsdecode(name)
        if path.startswith("file:"):
            from urllib.parse import unquote, urlsplit

            path = unquote(urlsplit(path).path)
        path = os.path.realpath(path)
        self._databases.setdefault(path, _database_version(path))

    def has_changed_database(self) -> bool:
        return any(_database_version(path) != old for path, old in self._databases.items())

    def may_have_used_inherited(self) -> bool:
        """Reports whether anything may have been sent on a connection that was already open."""
        now = _open_connections()
        return any(sent is None or now.get(key) != sent for key, sent in self._sockets.items())

    def find_used(self, observed_sockets: set[int]) -> str:
        """Returns a loaded driver if there is a sign that the attempt has used it, or ""."""
        drivers = find_loaded()
        if drivers and {*self._sockets, *_open_connections()} - observed_sockets:
            return drivers[0]
        used = {name.partition(".")[0] for name in sys.modules.keys() - self._modules}
        if drivers:
            used |= _imported_by_user()
        # The users of a library that is outside of any package are not known.
        return next((name for name in drivers if name in used or name not in sys.modules), "")


def inode(fd: int) -> int:
    try:
        return os.fstat(fd).st_ino
    except OSError:
        return 0


def is_socket_pair(sock: Any) -> bool:
    import _socket

    try:
        return bool(
            sock.family == _socket.AF_UNIX and not (sock.getpeername() or sock.getsockname())
        )
    except OSError:
        return False


def _descriptors(kind: int) -> list[int]:
    found = []
    for fd in map(int, os.listdir(_platform.DESCRIPTOR_DIRECTORY)):
        try:
            if stat.S_IFMT(os.fstat(fd).st_mode) == kind:
                found.append(fd)
        except OSError:  # that of the listing
            continue
    return found


def _open_connections() -> dict[int, bytes | None]:
    """Maps the inode of each socket that leads to another program to its _segments_sent."""
    import _socket

    found = {}
    timeout = _socket.getdefaulttimeout()
    _socket.setdefaulttimeout(None)  # it would make the descriptors non-blocking
    try:
        for fd in _descriptors(stat.S_IFSOCK):
            try:
                sock = _socket.socket(fileno=fd)
            except OSError:  # another thread has closed it
                continue
            if sock.type == _socket.SOCK_STREAM and not is_socket_pair(sock):
                found[inode(fd)] = _segments_sent(sock)
            sock.detach()
    finally:
        _socket.setdefaulttimeout(timeout)
    return found


def _segments_sent(sock: Any) -> bytes | None:
    """Returns tcpi_data_segs_out, or None if the socket has no such counter."""
    import _socket

    try:
        return sock.getsockopt(_socket.IPPROTO_TCP, getattr(_socket, "TCP_INFO"), 160)[156:] or None
    except (OSError, AttributeError):
        return None


def _open_databases() -> list[str]:
    paths = []
    for fd in _descriptors(stat.S_IFREG):
        try:
            if os.pread(fd, len(_SQLITE_HEADER), 0) == _SQLITE_HEADER:
                paths.append(_platform.descriptor_path(fd))
        except OSError:
            continue
    return paths


def _database_version(path: str) -> object:
    versions = []
    for file in path, path + "-wal":
        try:
            info = os.stat(file)
        except OSError:
            continue
        if info.st_size:
            versions.append((file, info.st_size, info.st_mtime_ns))
    return versions


def _imported_by_user() -> set[str]:
    """Returns the packages to which the globals of the user's modules refer."""
    names = set()
    for module in list(sys.modules.values()):
        if type(module) is type(sys) and is_user_code(vars(module).get("__file__") or ""):
            for value in list(vars(module).values()):
                if type(value) is type(sys):
                    names.add(value.__name__)
                elif issubclass(type(value), (type, type(len), type(inode))):
                    names.add(str(value.__module__))
                else:
                    names.add(str(type(value).__module__))
    return {name.partition(".")[0] for name in names}


class _Library(NamedTuple):
    name: str
    needs: list[str]
    connects: bool


def find_loaded() -> list[str]:
    """Returns the names of the loaded native packages and libraries that are able to connect."""
    libraries = {path: _read_library(path) for path in _library_paths()}
    by_name = {library.name: library for library in libraries.values()}
    dependencies = {name for library in libraries.values() for name in library.needs}

    def connects(library: _Library | None, seen: set[str]) -> bool:
        if library is None or library.name in seen or _SYSTEM_LIBRARY.match(library.name):
            return False
        seen.add(library.name)
        return library.connects or any(connects(by_name.get(n), seen) for n in library.needs)

    found = set()
    for path, library in libraries.items():
        package = _PACKAGE.match(path)
        name = package[1] if package else os.path.basename(path).partition(".")[0]
        is_observed = "/lib-dynload/" in path or (name == "libpq" and "psycopg" in sys.modules)
        if is_observed or _HARMLESS.match(name) or library.name in dependencies:
            continue
        if connects(library, set()):
            found.add(name)
    return sorted(found)


def _library_paths() -> set[str]:
    try:
        with open("/proc/self/maps", errors="surrogateescape") as maps:
            paths = [line.rstrip("\n").split(None, 5)[-1] for line in maps]
    except OSError:
        modules = [module for module in list(sys.modules.values()) if type(module) is type(sys)]
        paths = [vars(module).get("__file__") or "" for module in modules]
    return {path for path in paths if re.search(r"\.so[.\d]*( \(deleted\))?$", path)}


@functools.cache
def _read_library(path: str) -> _Library:
    name = os.path.basename(path)
    try:
        with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as data:
            if data[:6] == b"\x7fELF\x02\x01":  # 64 bits, little-endian
                return _read_elf(name, data)
            return _Library(name, [], data.find(b"connect") >= 0)
    except (OSError, ValueError, IndexError, struct.error):
        return _Library(name, [], True)


def _read_elf(name: str, data: mmap.mmap) -> _Library:
    """Reads the dynamic section, and whether connect() is among the undefined symbols."""
    start, size, count = struct.unpack_from("<Q10xHH", data, 40)
    sections = [struct.unpack_from("<4xI16xQQI", data, start + i * size) for i in range(count)]
    needs = []
    connects = not sections

    def string(table: int, index: int) -> str:
        offset = sections[table][1] + index
        return data[offset : data.find(b"\0", offset)].decode(errors="replace")

    for kind, offset, length, table in sections:
        if kind == _SHT_DYNSYM:
            symbols = struct.iter_unpack("<I2xH16x", data[offset : offset + length])
            connects = any(not where and string(table, i) == "connect" for i, where in symbols)
        elif kind == _SHT_DYNAMIC:
            for tag, value in struct.iter_unpack("<qQ", data[offset : offset + length]):
                if tag == _DT_NEEDED:
                    needs.append(string(table, value))
                elif tag == _DT_SONAME:
                    name = string(table, value)
    return _Library(name, needs, connects)
