"""Makes Python on Linux resemble CPython 3.10 on macOS, if this directory is on PYTHONPATH.

It removes what macOS lacks, and answers the calls of coflux/_base/_platform_portable.py from the kernel's
tables. sys.platform stays, because packages are still built for Linux.
"""

import _signal
import _socket
import ctypes
import errno
import fcntl
import mmap
import os
import posix
import resource
import select
import stat
import sys
import time

# cmd/internal/dev/e2e/portable hides /proc from all other code.
SELF = "/proc/.kernel/self" if os.path.isdir("/proc/.kernel") else "/proc/self"
NSIG = 32
F_GETPATH = 50
PROC_PPID_ONLY = 6
PROC_PIDTHREADID64INFO, THREAD_INFO_SIZE, RUN_STATE_OFFSET = 15, 112, 24
TH_STATE_RUNNING, TH_STATE_WAITING = 1, 3


def remove(modules, prefixes):
    for module in filter(None, map(sys.modules.get, modules.split())):
        for name in [name for name in vars(module) if name.startswith(tuple(prefixes.split()))]:
            delattr(module, name)
            if name in getattr(module, "__all__", ()):
                module.__all__.remove(name)


remove(
    "os posix",
    """waitid pidfd_ P_PIDFD pipe2 fdatasync posix_fa POSIX_FADV_ splice SPLICE_ copy_file_range
    memfd_ MFD_ eventfd EFD_ timerfd_ TFD_ getrandom GRND_ getres setres unshare setns CLONE_
    sched_getaffinity sched_setaffinity sched_getparam sched_setparam sched_getscheduler
    sched_setscheduler sched_rr_ SCHED_BATCH SCHED_IDLE getxattr setxattr listxattr removexattr
    XATTR_ RWF_ O_PATH O_TMPFILE O_NOATIME O_LARGEFILE O_RSYNC RTLD_DEEPBIND""",
)
remove(
    "signal _signal",
    "SIGRT SIGPWR SIGSTKFLT SIGPOLL SIGCLD sigwaitinfo sigtimedwait pidfd_ struct_siginfo",
)
remove(time.__name__, "CLOCK_BOOTTIME CLOCK_TAI pthread_getcpuclockid")
remove(select.__name__, "epoll EPOLL POLLRDHUP POLLMSG")
remove(mmap.__name__, "MADV_HUGEPAGE MADV_NOHUGEPAGE MADV_DONTFORK MADV_DONTDUMP MAP_POPULATE")
remove(fcntl.__name__, "F_GETPIPE_SZ F_SETPIPE_SZ F_GETLEASE F_SETLEASE F_NOTIFY F_SEAL_ FICLONE")
remove(
    resource.__name__,
    "prlimit RUSAGE_THREAD RLIMIT_MSGQUEUE RLIMIT_NICE RLIMIT_RT RLIMIT_SIGPENDING",
)
remove(
    f"socket {_socket.__name__}",
    """SOCK_CLOEXEC SOCK_NONBLOCK MSG_CMSG_CLOEXEC MSG_MORE SO_PEERCRED SO_PASSCRED TCP_KEEPIDLE
    TCP_USER_TIMEOUT TCP_CORK TCP_QUICKACK""",
)
if hasattr(os, "process_cpu_count"):  # it calls sched_getaffinity
    os.process_cpu_count = os.cpu_count
_signal.NSIG = NSIG


def replace(*modules):
    """Returns a decorator that replaces a function. The new one gets the original first."""

    def decorate(function, name=None):
        name = name or function.__name__
        original = getattr(modules[0], name)
        for module in modules:
            setattr(module, name, lambda *args, **kwargs: function(original, *args, **kwargs))

    return decorate


def refuse_high_signals(module, name, position):
    def call(original, *args):
        if args[position] >= NSIG:
            raise ValueError("signal number out of range")
        return original(*args)

    replace(module)(call, name)


for name in ("signal", "getsignal", "raise_signal", "siginterrupt"):
    refuse_high_signals(_signal, name, 0)
for module, name in ((_signal, "pthread_kill"), (os, "kill"), (os, "killpg")):
    refuse_high_signals(module, name, 1)


@replace(_signal)
def valid_signals(original):
    return {number for number in original() if number < NSIG}


@replace(os, posix)
def sendfile(original, out_fd, in_fd, offset, count):
    if not stat.S_ISSOCK(os.fstat(out_fd).st_mode):
        raise OSError(errno.ENOTSOCK, os.strerror(errno.ENOTSOCK))
    return original(out_fd, in_fd, offset, count)


@replace(resource)
def getrusage(original, who):
    usage = original(who)
    return resource.struct_rusage((*usage[:2], usage.ru_maxrss * 1024, *usage[3:]))


@replace(resource)
def getrlimit(original, kind):
    if kind > resource.RLIMIT_AS:
        raise ValueError("invalid resource specified")
    return original(kind)


@replace(resource)
def setrlimit(original, kind, limits):
    if kind == resource.RLIMIT_DATA or kind >= resource.RLIMIT_AS:
        raise ValueError("current limit exceeds maximum limit")
    return original(kind, limits)


def control_file(original, fd, command, *args):
    if command != F_GETPATH:
        return original(fd, command, *args)
    path = os.readlink(f"{SELF}/fd/{fd}")
    if not path.startswith("/"):
        raise OSError(errno.EBADF, os.strerror(errno.EBADF))
    return os.fsencode(path).ljust(len(args[0]), b"\0")


replace(fcntl)(control_file, "fcntl")


def read(name, open=open):  # tests replace open
    with open(f"{SELF}/{name}", "rb") as file:
        return file.read()


def images():
    rows = [line.split(None, 5) for line in read("maps").splitlines()]
    return sorted({row[5] for row in rows if len(row) > 5 and b"x" in row[1]})


def proc_pidinfo(pid, flavor, thread, info, size):
    assert (pid, flavor, size) == (os.getpid(), PROC_PIDTHREADID64INFO, THREAD_INFO_SIZE)
    try:
        is_asleep = read(f"task/{thread.value}/stat").rpartition(b") ")[2].startswith(b"S")
    except OSError:
        return 0
    state = ctypes.c_int32.from_buffer(info, RUN_STATE_OFFSET)
    state.value = TH_STATE_WAITING if is_asleep else TH_STATE_RUNNING
    return size


def proc_listpids(kind, parent, pids, size):
    assert (kind, parent, size) == (PROC_PPID_ONLY, os.getpid(), ctypes.sizeof(pids))
    lists = [read(f"task/{thread}/children") for thread in os.listdir(f"{SELF}/task")]
    found = [*map(int, b" ".join(lists).split())][: len(pids)]
    pids[: len(found)] = found
    return len(found) * ctypes.sizeof(ctypes.c_int)


libc = ctypes.CDLL(None, use_errno=True)
unshare, CLONE_FS = libc.unshare, 0x200


def pthread_chdir_np(path):
    return unshare(CLONE_FS) or libc.chdir(path)


def pthread_fchdir_np(fd):
    return pthread_chdir_np(os.fsencode(f"{SELF}/fd/{fd}"))


LIBSYSTEM = {
    "pthread_chdir_np": pthread_chdir_np,
    "pthread_fchdir_np": pthread_fchdir_np,
    "proc_listpids": proc_listpids,
    "proc_pidinfo": proc_pidinfo,
    "_dyld_image_count": lambda: len(images()),
    "_dyld_get_image_name": lambda index: images()[index],
}


@replace(ctypes.CDLL)
def __getitem__(original, library, name):
    if name in ("prctl", "sync_file_range", "unshare"):
        raise AttributeError(f"dlsym(RTLD_DEFAULT, {name}): symbol not found")
    return LIBSYSTEM.get(name) or original(library, name)


def spawn_by_default():
    from multiprocessing import context  # it imports signal and socket, so it comes last

    context._default_context._default_context = context._concrete_contexts["spawn"]


def start_threads_in_the_directory_of_the_process():
    import threading

    @replace(threading.Thread)
    def _bootstrap_inner(original, thread):
        if not os.path.samefile(".", f"{SELF}/cwd"):
            pthread_chdir_np(os.fsencode(f"{SELF}/cwd"))
        original(thread)


spawn_by_default()
start_threads_in_the_directory_of_the_process()
