"""The system calls that differ between Linux and macOS. pyexec/platform is the node's equivalent.

This module has the Linux versions. Elsewhere, it replaces them with those of _platform_portable.
"""

from __future__ import annotations

import _signal  # type: ignore[import-not-found]  # signal imports enum, which is slow
import io
import os
import stat
import sys
import time
from os import O_RDONLY, close, read  # user code may patch the os module
from os import open as os_open

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from threading import Thread
    from types import FrameType

# It is not based on sys.platform, so that tests on Linux can select the code that a Mac runs.
IS_PORTABLE = not hasattr(time, "CLOCK_BOOTTIME")
_has_portable_node = IS_PORTABLE or "COFLUX_SIGNAL_FD" in os.environ

# The clock of the node's platform.Boottime. Windows has neither.
BOOT_CLOCK: int = getattr(time, "CLOCK_MONOTONIC" if _has_portable_node else "CLOCK_BOOTTIME", 0)
MAXRSS_UNIT = 1024  # the bytes in a unit of ru_maxrss
UNSUPPORTED_LIMITS: tuple[str, ...] = ()
# The variables that limit the threads of the system's own numeric libraries.
THREAD_VARIABLES: tuple[str, ...] = ()
# A path that always leads to the working directory, or "".
WORKING_DIRECTORY_LINK = "/proc/thread-self/cwd"
DESCRIPTOR_DIRECTORY = "/proc/self/fd"

_CLONE_FS = 0x200


def handle_signal(number: int, handler: Callable[[int, FrameType | None], None]) -> None:
    """Sets the handler of a real-time signal."""
    _signal.signal(number, handler)


def signal_thread(thread: int, number: int) -> None:
    """Sends a real-time signal to a thread of this process."""
    _signal.pthread_kill(thread, number)


def usage_meter() -> Callable[[], list[int]]:
    """Returns a function that measures this process and its reaped children.

    Its result is CPU microseconds, the peak RSS of any one process, bytes read and bytes written.
    It is sent with each result, so the node need not measure short calls.
    """
    from resource import RUSAGE_CHILDREN, RUSAGE_SELF, getrusage

    processes = (RUSAGE_SELF, RUSAGE_CHILDREN)

    def measure() -> list[int]:
        own, children = map(getrusage, processes)
        try:
            fd = os_open(b"/proc/self/io", O_RDONLY)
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

    return measure


def has_children() -> bool:
    """Reports whether this process has a child, without reaping one that has exited."""
    try:
        if sys.platform == "linux":  # for mypy
            os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return False
    return True


def children() -> set[int]:
    """Returns the IDs of this process's children. It is empty if they cannot be listed."""
    found: set[int] = set()
    try:
        for thread in os.listdir("/proc/self/task"):
            with io.FileIO(f"/proc/self/task/{thread}/children") as file:
                found.update(map(int, file.readall().split()))
    except OSError:
        return set()
    return found


def stateful_descriptors() -> dict[int, str]:
    """Returns what the writable or locked file descriptors refer to."""
    found = {}
    for fd in os.listdir("/proc/self/fd"):
        try:
            if os.lstat(path := f"/proc/self/fd/{fd}").st_mode & stat.S_IWUSR or _is_locked(fd):
                found[int(fd)] = os.readlink(path)
        except OSError:  # such as the descriptor of the listing
            pass
    return found


def descriptor_path(fd: int) -> str:
    return os.readlink(f"/proc/self/fd/{fd}")


def _is_locked(fd: str) -> bool:
    info = os.open(f"/proc/self/fdinfo/{fd}", os.O_RDONLY)  # a file object is slower after a fork
    try:
        return b"\nlock:" in os.read(info, 4096)
    finally:
        os.close(info)


def locked_files() -> list[str]:
    """Returns the files that this process has locked exclusively."""
    paths = []
    for fd in os.listdir("/proc/self/fd") if os.path.isdir("/proc/self/fd") else ():
        try:
            with open(f"/proc/self/fdinfo/{fd}", "rb") as info:
                if any(line.startswith(b"lock:") and b" WRITE " in line for line in info):
                    paths.append(os.readlink(f"/proc/self/fd/{fd}"))
        except OSError:  # such as the descriptor of the listing
            pass
    return paths


def is_mapped(fd: int, path: str) -> bool:
    """Reports whether an open file is memory-mapped, as by numpy.memmap."""
    with io.FileIO("/proc/self/maps") as file:
        return os.fsencode(path) in file.readall()


def loaded_libraries() -> set[str]:
    """Returns the paths of the program and its shared libraries."""
    found = set()
    with open("/proc/self/maps", "rb") as file:
        for line in file:
            fields = line.split(None, 5)
            if len(fields) > 5 and b"x" in fields[1]:
                found.add(os.fsdecode(fields[5].rstrip(b"\n")))
    return found


def copy_content(reader: int, writer: int) -> None:
    """Copies the rest of one open file to another."""
    while os.sendfile(writer, reader, None, 1 << 30):  # type: ignore[arg-type,unused-ignore]
        pass


def is_thread_asleep(native_id: int) -> bool:
    """Reports whether a thread of this process is blocked in the kernel."""
    try:
        with io.FileIO(f"/proc/self/task/{native_id}/stat") as file:  # tests often replace open
            return file.readall().rpartition(b") ")[2].startswith(b"S")
    except OSError:
        return False  # it has exited


def unshare_directory() -> bool:
    """Lets this thread change its working directory alone, if that is allowed. Do that next.

    The threads that it starts get it too, through inherit_directory.
    """
    import ctypes

    return bool(ctypes.CDLL(None).unshare(_CLONE_FS) == 0)


def inherit_directory(thread: Thread) -> None:
    """Makes a new thread start in this thread's working directory, which Linux does anyway."""


if IS_PORTABLE:
    from coflux._base._platform_portable import *  # noqa: F403

if _has_portable_node:
    from coflux._base._signal_pipe import *  # noqa: F403
