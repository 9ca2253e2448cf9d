"""Resource usage of this process and its reaped children.

It is sent with each result, so the node need not measure short calls.
"""

from __future__ import annotations

from os import O_RDONLY, close, open, read  # user code may patch the os module
from resource import RUSAGE_CHILDREN, RUSAGE_SELF, getrusage


def measure() -> list[int]:
    """Returns CPU microseconds, the peak RSS of any one process, bytes read and bytes written."""
    own, children = getrusage(RUSAGE_SELF), getrusage(RUSAGE_CHILDREN)
    try:
        fd = open(b"/proc/self/io", O_RDONLY)
        try:
            fields = read(fd, 64).split()  # rchar: 1 wchar: 2 ...
        finally:
            close(fd)
        bytes_read, bytes_written = int(fields[1]), int(fields[3])
    except (OSError, IndexError, ValueError):  # no I/O accounting, or out of descriptors
        bytes_read = bytes_written = 0
    return [
        int((own[0] + own[1] + children[0] + children[1]) * 1e6),
        max(own[2], children[2]) << 10,
        bytes_read,
        bytes_written,
    ]
