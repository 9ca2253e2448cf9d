"""Stops the threads of GNU OpenMP before a fork, because the child would wait for them forever.

LightGBM, XGBoost, scikit-learn and PyTorch use it, and each may bundle its own copy. Other native
thread pools, such as OpenBLAS, MKL and LLVM's OpenMP, handle forks themselves.
"""

from __future__ import annotations

import os
import sys

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

_PAUSE_HARD = 2  # omp_pause_hard
_STACK_SCAN_BYTES = 4096  # an idle thread has a shallow stack


def stop_openmp_threads() -> bool:
    """Stops the threads, which the library restarts on demand. Returns False if some remain."""
    copies = _copies()
    return all([_pause(path) or not _has_threads(ranges) for path, ranges in copies.items()])


def _copies() -> dict[str, list[range]]:
    """Returns the code address ranges of each loaded copy of the library, by file."""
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
    """Calls omp_pause_resource_all (OpenMP 5), preserving the configured thread count."""
    import ctypes

    try:
        library: Any = ctypes.CDLL(path)
        threads = library.omp_get_max_threads()
        if library.omp_pause_resource_all(_PAUSE_HARD) != 0:
            return False
        library.omp_set_num_threads(threads)
    except (OSError, AttributeError):  # before GCC 9
        return False
    return True


def _has_threads(code: list[range]) -> bool:
    """Reports whether any thread's stack points into this code."""
    try:
        with open("/proc/self/mem", "rb", buffering=0) as memory:
            for thread in os.listdir("/proc/self/task"):
                if int(thread) != os.getpid() and _stack_points_into(code, thread, memory):
                    return True
    except (OSError, ValueError):
        return True  # unknown, so assume the worst
    return False


def _stack_points_into(code: list[range], thread: str, memory: Any) -> bool:
    with open(f"/proc/self/task/{thread}/syscall") as file:
        *_, stack, program_counter = (
            file.read().split()
        )  # a running thread has only "running", which raises
    memory.seek(int(stack, 16))
    words = memoryview(
        memory.read(_STACK_SCAN_BYTES) + int(program_counter, 16).to_bytes(8, sys.byteorder)
    ).cast("Q")
    return any(word in part for word in words for part in code)
