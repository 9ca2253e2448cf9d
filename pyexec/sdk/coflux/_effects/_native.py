"""Finds out which native libraries have run during an attempt. Python cannot observe their calls.

The kernel maps a page of code when it first runs. So an attempt starts by unmapping the code of
the libraries, and one that has a mapped page at the end has run. See DESIGN.md.
"""

from __future__ import annotations

import io
import mmap
import os
import re
import sys
from collections.abc import Callable, Iterable
from typing import NamedTuple
from weakref import WeakSet

from coflux._effects import _libraries, _postgres

_CODE_MAPPING = re.compile(rb"^(\w+)-(\w+) r-xp \S+ \S+ \S+ +(/.*)$", re.MULTILINE)
_PACKAGE = re.compile(r".*/(?:site|dist)-packages/(\w+)")
# The interpreter, its standard library, and the modules in which the C library looks up names.
_INTERPRETER = re.compile(r"/lib-dynload/|/libpython[^/]*$|/libnss_[^/]*$")

# The highest byte of an entry in /proc/self/pagemap.
_PRESENT = 0x80
_SWAPPED = 0x40
_FROM_FILE = 0x20
_ENTRY_BYTES = 8

_MADV_FREE = 8  # portable builds of Python lack this constant

_watches: WeakSet[NativeCode] = WeakSet()


class Suspect(NamedTuple):
    """A library that is able to act outside of the process."""

    name: str
    has_uncounted_effects: bool
    code: list[range]  # empty if the system does not list its addresses


class NativeCode:
    def __init__(self, is_running: Callable[[], bool]) -> None:
        self._is_running = is_running
        self.can_tell = os.access("/proc/self/pagemap", os.R_OK)
        self.suspects = find_suspects() if self.can_tell else []
        # Under pytest, that would erase the evidence of the attempts that are still running.
        if not any(other._is_running() for other in list(_watches)):
            for suspect in self.suspects:
                _unmap(suspect.code)
        self._canary = _make_canary() if self.can_tell else None
        _watches.add(self)

    def find_used(self) -> list[Suspect]:
        """Returns the libraries that are able to act and may have run."""
        suspects = find_suspects()
        if self._canary is None:
            return suspects
        used = [suspect for suspect in suspects if _page_states(suspect.code)]
        may_have_lost_pages = self._canary[0] == 0
        return suspects if may_have_lost_pages else used


def is_of_interpreter(path: str) -> bool:
    return bool(_INTERPRETER.search(path))


def find_suspects() -> list[Suspect]:
    """Returns the loaded libraries that can reach outside, except those whose use is observed."""
    code = _find_code()
    libraries = {path: _libraries.read(path) for path in code}
    program = os.path.realpath(sys.executable)
    interpreter = _names(libraries, (p for p in code if p == program or is_of_interpreter(p)))
    driver = _names(libraries, filter(_postgres.is_observed_library, code)) - interpreter
    suspects = []
    for path, library in libraries.items():
        if library.name in interpreter or library.name in driver:
            continue
        if library.reaches_outside:
            # It could send through psycopg's libpq without psycopg, as psycopg2 does.
            shares_driver = not driver.isdisjoint(library.needs)
            is_uncounted = library.has_uncounted_effects or shares_driver
            suspects.append(Suspect(_display_name(path), is_uncounted, code[path]))
    return suspects


def _names(libraries: dict[str, _libraries.Library], paths: Iterable[str]) -> set[str]:
    """Returns the names of some libraries, and of all that they need."""
    needs = {library.name: library.needs for library in libraries.values()}
    pending = [libraries[path].name for path in paths]
    found = set()
    while pending:
        if (name := pending.pop()) not in found:
            found.add(name)
            pending += needs.get(name, ())
    return found


def _display_name(path: str) -> str:
    package = _PACKAGE.match(path)
    return package[1] if package else os.path.basename(path).partition(".")[0]


def _find_code() -> dict[str, list[range]]:
    """Returns the addresses of the code of each loaded file."""
    try:
        with io.FileIO("/proc/self/maps") as file:  # tests often replace open
            maps = file.readall()
    except OSError:
        modules = [module for module in list(sys.modules.values()) if type(module) is type(sys)]
        paths = (str(vars(module).get("__file__")) for module in modules)
        return {path: [] for path in paths if path.endswith(".so")}
    code: dict[str, list[range]] = {}
    for start, end, path in _CODE_MAPPING.findall(maps):
        code.setdefault(os.fsdecode(path), []).append(range(int(start, 16), int(end, 16)))
    return code


def _page_states(code: list[range]) -> set[int]:
    """Returns the distinct states of the pages that are mapped."""
    states: set[int] = set()
    with io.FileIO("/proc/self/pagemap") as pagemap:
        for addresses in code:
            size = len(addresses) // mmap.PAGESIZE * _ENTRY_BYTES
            offset = addresses.start // mmap.PAGESIZE * _ENTRY_BYTES
            entries = os.pread(pagemap.fileno(), size, offset)
            states.update(entries[_ENTRY_BYTES - 1 :: _ENTRY_BYTES].replace(b"\0", b""))
    return {state & (_PRESENT | _SWAPPED | _FROM_FILE) for state in states} - {0}


def _unmap(code: list[range]) -> None:
    # A page that differs from the file, as after a relocation, would lose its changes.
    if _page_states(code) != {_PRESENT | _FROM_FILE}:
        return
    import ctypes

    madvise = ctypes.CDLL(None).madvise
    madvise.argtypes = ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int
    for addresses in code:
        madvise(addresses.start, len(addresses), mmap.MADV_DONTNEED)


def _make_canary() -> mmap.mmap | None:
    """Returns a page that the kernel clears when it is short of memory, before it unmaps code."""
    canary = mmap.mmap(-1, mmap.PAGESIZE, flags=mmap.MAP_PRIVATE)
    canary[0] = 1
    try:
        canary.madvise(_MADV_FREE)
    except OSError:  # before Linux 4.5
        return None
    return canary
