"""What this process has used, with the processes that it has waited for. It is sent with each result, so short calls cost the node no look of its own."""

from __future__ import annotations

from os import O_RDONLY, close, open, read  # user code may replace those of the module
from resource import RUSAGE_CHILDREN, RUSAGE_SELF, getrusage


def measure() -> list[int]:
    """Microseconds of processor time, and bytes: the highest resident memory of one process, what was read, and what was written."""
    own, waited = getrusage(RUSAGE_SELF), getrusage(RUSAGE_CHILDREN)
    try:
        fd = open(b"/proc/self/io", O_RDONLY)
        try:
            words = read(fd, 64).split()  # rchar: 1 wchar: 2 ...
        finally:
            close(fd)
        bytes_read, bytes_written = int(words[1]), int(words[3])
    except (OSError, IndexError, ValueError):  # the kernel does not count it, or all descriptors are in use
        bytes_read = bytes_written = 0
    return [int((own[0] + own[1] + waited[0] + waited[1]) * 1e6), max(own[2], waited[2]) << 10, bytes_read, bytes_written]
