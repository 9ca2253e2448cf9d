"""Forks a sibling process with clone(CLONE_PARENT), which the standard library does not offer.

The raw system call runs between the interpreter's own fork hooks. For a single-threaded process it
is equivalent to libc's fork, except that pthread_atfork handlers are skipped. So it must not be
used if third-party native libraries are loaded.
"""

from __future__ import annotations

import os
import sys

from coflux._base import _platform

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable

_PR_GET_TID_ADDRESS = 40
# CLONE_PARENT, CLONE_CHILD_CLEARTID, CLONE_CHILD_SETTID, SIGCHLD.
_FLAGS = 0x8000 | 0x200000 | 0x1000000 | 17

# The system call number, and the index of its child_tid argument.
_CLONE_SYSCALLS = {"x86_64": (56, 3), "aarch64": (220, 4)}


# The libraries that standard library extensions link to.
_STDLIB_DEPENDENCIES = (
    "libcrypto",
    "libssl",
    "libsqlite3",
    "libz",
    "libbz2",
    "liblzma",
    "libffi",
    "libexpat",
    "libuuid",
    "libm.",
)


def libraries() -> set[str]:
    """Returns the loaded shared libraries, except the standard library's own."""
    stdlib_directory = os.path.join("lib-dynload", "")
    return {
        name
        for name in _platform.loaded_libraries()
        if stdlib_directory not in name
        and not os.path.basename(name).startswith(_STDLIB_DEPENDENCIES)
    }


def thread_count() -> int:
    """Returns the number of threads, including native ones."""
    return len(os.listdir("/proc/self/task"))


def make_sibling_fork(warmup_runs: int) -> Callable[[], int] | None:
    """Returns a fork function, or None on unsupported architectures and without glibc.

    The function returns the child's pid, 0 in the child, and a negative number on failure.
    """
    call = _CLONE_SYSCALLS.get(os.uname().machine)
    try:
        glibc = os.confstr("CS_GNU_LIBC_VERSION")
    except (OSError, ValueError):
        return None
    if call is None or not glibc or sys.maxsize < 1 << 32 or thread_count() > 1:
        return None
    import ctypes

    # Calls through PyDLL hold the GIL.
    python, libc = ctypes.pythonapi, ctypes.PyDLL(None)
    # Where libc stores the thread id. The kernel writes the child's there, as with fork().
    tid_address = ctypes.c_void_p()
    if (
        libc.prctl(_PR_GET_TID_ADDRESS, ctypes.byref(tid_address), 0, 0, 0) != 0
        or not tid_address.value
    ):
        return None
    raw_syscall = libc.syscall
    raw_syscall.restype = ctypes.c_long
    arguments = [ctypes.c_long(value) for value in (call[0], _FLAGS, 0, 0, 0, 0)]
    arguments[1 + call[1]] = ctypes.c_long(tid_address.value)
    before_fork, in_child, in_parent = (
        python.PyOS_BeforeFork,
        python.PyOS_AfterFork_Child,
        python.PyOS_AfterFork_Parent,
    )
    for hook in (before_fork, in_child, in_parent):
        hook.restype = None

    # Warm up the code that runs in each child (see _warmup.py).
    for _ in range(warmup_runs):
        before_fork()
        in_child()

    def fork() -> int:
        before_fork()
        pid: int = raw_syscall(*arguments)
        if pid == 0:
            in_child()
        else:
            in_parent()
        return pid

    return fork
