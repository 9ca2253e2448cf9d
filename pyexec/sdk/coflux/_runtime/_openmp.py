"""Threads of GNU's OpenMP library, without which it waits for ever in a process that was forked.

LightGBM, XGBoost, scikit-learn and PyTorch compute with them, and each may bring a copy of the library. Other native libraries that
keep threads, such as OpenBLAS, MKL and LLVM's OpenMP, prepare themselves for forks.
"""

from __future__ import annotations

import os
import sys

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

_HARD = 2  # omp_pause_hard
_STACK = 4096  # a thread that waits for work has called few functions


def end_threads() -> bool:
    """Ends the threads, which the library starts again when it needs them. False if some remain."""
    copies = _copies()
    return all([_pause(path) or not _has_threads(ranges) for path, ranges in copies.items()])


def _copies() -> dict[str, list[range]]:
    """The code of each copy of the library that is loaded, by its file."""
    found: dict[str, list[range]] = {}
    with open("/proc/self/maps", "rb") as file:
        for line in file:
            if b"libgomp" in line:
                addresses, mode, _, _, _, path = line.split(None, 5)
                if b"x" in mode:
                    first, last = (int(address, 16) for address in addresses.split(b"-"))
                    found.setdefault(os.fsdecode(path.rstrip(b"\n")), []).append(range(first, last))
    return found


def _pause(path: str) -> bool:
    """Does what OpenMP 5 has a function for, and keeps the number of threads that the code has chosen."""
    import ctypes

    try:
        library: Any = ctypes.CDLL(path)
        threads = library.omp_get_max_threads()
        if library.omp_pause_resource_all(_HARD) != 0:
            return False
        library.omp_set_num_threads(threads)
    except (OSError, AttributeError):  # before GCC 9
        return False
    return True


def _has_threads(code: list[range]) -> bool:
    """Whether a thread waits in this code: its stack leads back there."""
    try:
        with open("/proc/self/mem", "rb", buffering=0) as memory:
            for thread in os.listdir("/proc/self/task"):
                if int(thread) != os.getpid() and _leads_to(code, thread, memory):
                    return True
    except (OSError, ValueError):
        return True  # it cannot be known
    return False


def _leads_to(code: list[range], thread: str, memory: Any) -> bool:
    with open(f"/proc/self/task/{thread}/syscall") as file:
        *_, stack, place = file.read().split()  # only "running" if it does not wait, which raises
    memory.seek(int(stack, 16))
    words = memoryview(memory.read(_STACK) + int(place, 16).to_bytes(8, sys.byteorder)).cast("Q")
    return any(word in part for word in words for part in code)
