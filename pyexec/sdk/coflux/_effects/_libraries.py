"""Reads from the file of a native library what its code is able to do outside of the process."""

from __future__ import annotations

import functools
import io
import mmap
import os
import re
import struct
from typing import NamedTuple

# The functions of the C library whose effects the kernel does not count as written bytes.
_UNCOUNTED = frozenset(
    """connect send sendto sendmsg sendmmsg system popen fork vfork posix_spawn posix_spawnp
    remove unlink unlinkat rename renameat renameat2""".split()
)
# A library that uses no function with such a name can only compute. One that makes its own system
# calls, as Go does, still needs the C library for its memory and its threads.
_REACHES_OUTSIDE = re.compile(
    r"open|creat|connect|send|(^|_)write|syscall|dlsym|mmap|fstream|filebuf", re.IGNORECASE
)
_MACH_O_SYMBOL = re.compile(rb"\0_(\w+)")

_SHT_DYNAMIC = 6
_SHT_DYNSYM = 11
_DT_NEEDED = 1
_DT_SONAME = 14


class Library(NamedTuple):
    name: str  # by which other libraries need it
    needs: tuple[str, ...]
    reaches_outside: bool
    has_uncounted_effects: bool


@functools.cache
def read(path: str) -> Library:
    """Describes a library. One that cannot be read is able to do anything."""
    name = os.path.basename(path)
    try:
        with io.FileIO(path) as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as data:
            if data[:6] == b"\x7fELF\x02\x01":  # 64 bits, little-endian
                return _read_elf(name, data)
            if path.endswith(".so") and data[:4] != b"\x7fELF":
                return _describe(name, [], [s.decode() for s in _MACH_O_SYMBOL.findall(data)])
    except (OSError, ValueError, LookupError, struct.error):
        pass
    return Library(name, (), True, True)


def _describe(name: str, needs: list[str], symbols: list[str]) -> Library:
    functions = [symbol for symbol in symbols if not symbol.lstrip("_").startswith("Py")]
    is_uncounted = not _UNCOUNTED.isdisjoint(functions)
    reaches_outside = is_uncounted or any(map(_REACHES_OUTSIDE.search, functions))
    return Library(name, tuple(needs), reaches_outside, is_uncounted)


def _read_elf(name: str, data: mmap.mmap) -> Library:
    """Reads the dynamic section and the undefined symbols."""
    start, size, count = struct.unpack_from("<Q10xHH", data, 40)
    sections = [struct.unpack_from("<4xI16xQQI", data, start + i * size) for i in range(count)]
    needs = []
    imports = None

    def string(table: int, index: int) -> str:
        offset = sections[table][1] + index
        return data[offset : data.find(b"\0", offset)].decode(errors="replace")

    for kind, offset, length, table in sections:
        if kind == _SHT_DYNSYM:
            symbols = struct.iter_unpack("<I2xH16x", data[offset : offset + length])
            imports = [string(table, index) for index, section in symbols if not section]
        elif kind == _SHT_DYNAMIC:
            for tag, value in struct.iter_unpack("<qQ", data[offset : offset + length]):
                if tag == _DT_NEEDED:
                    needs.append(string(table, value))
                elif tag == _DT_SONAME:
                    name = string(table, value)
    if imports is None:
        raise ValueError("the section of its symbols has been stripped")
    return _describe(name, needs, imports)
