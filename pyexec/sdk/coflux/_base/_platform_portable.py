"""The macOS versions of the names in _platform, which documents them.

Windows also imports this module, but calls nothing. On Linux, tests/macos/sitecustomize.py emulates
the system calls.
"""

from __future__ import annotations

import errno
import os
import stat
import sys
from _thread import _local
from os import chdir as _chdir_process

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from ctypes import CDLL
    from threading import Thread

    from _typeshed import FileDescriptorOrPath

__all__ = [
    "DESCRIPTOR_DIRECTORY",
    "MAXRSS_UNIT",
    "THREAD_VARIABLES",
    "UNSUPPORTED_LIMITS",
    "WORKING_DIRECTORY_LINK",
    "children",
    "copy_content",
    "descriptor_path",
    "has_children",
    "inherit_directory",
    "is_mapped",
    "is_thread_asleep",
    "loaded_libraries",
    "locked_files",
    "stateful_descriptors",
    "unshare_directory",
    "usage_meter",
]

MAXRSS_UNIT = 1
UNSUPPORTED_LIMITS: tuple[str, ...] = ("memory",)  # the node warns about it
THREAD_VARIABLES: tuple[str, ...] = ("VECLIB_MAXIMUM_THREADS",)  # for Accelerate
WORKING_DIRECTORY_LINK = ""
DESCRIPTOR_DIRECTORY = "/dev/fd"

_SIGINFO_SIZE = 128  # at least sizeof(siginfo_t)
_F_GETPATH, _PATH_SIZE = 50, 1024  # <sys/fcntl.h>, and MAXPATHLEN
# <sys/proc_info.h>: the flavor, sizeof(struct proc_threadinfo), and its field pth_run_state.
_PROC_PIDTHREADID64INFO, _THREAD_INFO_SIZE, _RUN_STATE = 15, 112, slice(24, 28)
_PROC_PPID_ONLY = 6
_LISTED_CHILDREN = 64
_TH_STATE_WAITING = 3  # <mach/thread_info.h>

_loaded_libc: CDLL | None = None
_this_thread = _local()


def _libc() -> CDLL:
    global _loaded_libc
    if _loaded_libc is None:
        import ctypes

        _loaded_libc = ctypes.CDLL(None, use_errno=True)
    return _loaded_libc


def usage_meter() -> Callable[[], list[int]]:
    from resource import RUSAGE_CHILDREN, RUSAGE_SELF, getrusage

    def measure() -> list[int]:
        own, children = getrusage(RUSAGE_SELF), getrusage(RUSAGE_CHILDREN)
        seconds = own.ru_utime + own.ru_stime + children.ru_utime + children.ru_stime
        return [int(seconds * 1e6), max(own.ru_maxrss, children.ru_maxrss), 0, 0]

    return measure


def has_children() -> bool:
    import ctypes  # macOS has os.waitid only from Python 3.13

    info = ctypes.create_string_buffer(_SIGINFO_SIZE)
    status = _libc().waitid(os.P_ALL, 0, info, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    return status == 0 or ctypes.get_errno() != errno.ECHILD


def children() -> set[int]:
    import ctypes

    pids = (ctypes.c_int * _LISTED_CHILDREN)()
    size = _libc().proc_listpids(_PROC_PPID_ONLY, os.getpid(), pids, ctypes.sizeof(pids))
    return {*pids[: max(size, 0) // ctypes.sizeof(ctypes.c_int)]} - {0}


def stateful_descriptors() -> dict[int, str]:
    """Includes the read-only descriptors, because any of them may hold a lock."""
    return {fd: _describe(fd, info) for fd, info in _descriptors().items() if not _is_kqueue(info)}


def _descriptors() -> dict[int, os.stat_result]:
    found = {}
    for fd in map(int, os.listdir(DESCRIPTOR_DIRECTORY)):
        try:
            found[fd] = os.fstat(fd)
        except OSError:  # such as the descriptor of the listing
            pass
    return found


def _is_kqueue(info: os.stat_result) -> bool:
    return info.st_mode == stat.S_IFIFO and info.st_ino == 0  # a pipe has permissions and an inode


def _describe(fd: int, info: os.stat_result) -> str:
    import fcntl

    try:
        return os.fsdecode(fcntl.fcntl(fd, _F_GETPATH, bytes(_PATH_SIZE)).partition(b"\0")[0])
    except OSError:  # a pipe or a socket
        return f"{stat.S_IFMT(info.st_mode)}:{info.st_ino}"


def descriptor_path(fd: int) -> str:
    return _describe(fd, os.fstat(fd))


def locked_files() -> list[str]:
    """Tests each open file, because locks cannot be listed. That releases those from fcntl."""
    import fcntl

    locked = []
    for fd, info in _descriptors().items():
        if not stat.S_ISREG(info.st_mode):
            continue
        path = _describe(fd, info)
        try:
            with open(path, "rb") as file:
                fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            locked.append(path)
        except OSError:  # it has been removed, or is not readable
            pass
    return locked


def is_mapped(fd: int, path: str) -> bool:
    """Looks for the duplicate of the descriptor that an mmap object keeps."""
    own = os.fstat(fd)
    return any(os.path.samestat(own, info) for other, info in _descriptors().items() if other != fd)


def loaded_libraries() -> set[str]:
    import ctypes

    image_name = _libc()._dyld_get_image_name
    image_name.restype = ctypes.c_char_p
    names = map(image_name, range(_libc()._dyld_image_count()))
    return {os.fsdecode(name) for name in names if name is not None}


def copy_content(reader: int, writer: int) -> None:
    while data := os.read(reader, 1 << 20):  # sendfile writes only to sockets
        while data:
            data = data[os.write(writer, data) :]


def is_thread_asleep(native_id: int) -> bool:
    import ctypes

    info = ctypes.create_string_buffer(_THREAD_INFO_SIZE)
    thread = ctypes.c_uint64(native_id)
    size = _libc().proc_pidinfo(os.getpid(), _PROC_PIDTHREADID64INFO, thread, info, len(info))
    state = int.from_bytes(info.raw[_RUN_STATE], sys.byteorder)
    return size == len(info) and state == _TH_STATE_WAITING


def unshare_directory() -> bool:
    """Also replaces os.chdir, because a thread's own directory overrides that of the process."""
    if os.chdir is _chdir_process:
        os.chdir = _chdir
    _chdir_thread("/")  # the current one may have been removed
    return True


def inherit_directory(thread: Thread) -> None:
    from contextlib import suppress

    if not _has_own_directory():
        return
    run = thread.run
    try:
        directory = os.getcwd()
    except FileNotFoundError:  # the execution has ended
        return

    def run_in_directory() -> None:
        with suppress(FileNotFoundError):  # the execution has ended since
            _chdir_thread(directory)
        run()

    vars(thread)["run"] = run_in_directory


def _has_own_directory() -> bool:
    return getattr(_this_thread, "has_directory", False)


def _chdir(path: FileDescriptorOrPath) -> None:
    if _has_own_directory():
        _chdir_thread(path)
    else:
        _chdir_process(path)


def _chdir_thread(path: FileDescriptorOrPath) -> None:
    import ctypes

    if isinstance(path, int):
        status = _libc().pthread_fchdir_np(path)
    else:
        status = _libc().pthread_chdir_np(os.fsencode(path))
    if status != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), path)
    _this_thread.has_directory = True
