"""Imports modules in a fork server, and says what of them would not be the same in processes that are forked from it.

Memory is copied. What a module makes beside it when it is imported would be shared by all executions: files are opened
again for each; for anything else the module is unfit, and executions import it themselves.
"""

from __future__ import annotations

import gc
import os
import stat
import sys

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

_Function = type(lambda: None)

_SHAREABLE = ("/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom")
_GPUS = ("/dev/nvidia", "/dev/kfd")


class NotForkable(Exception):
    """Why a process must not be forked: what its import does, in the words of a sentence after that."""


class Files:
    """Open files of the fork server that executors get too, each for itself: with a position of its own."""

    def __init__(self) -> None:
        self.kept: dict[int, tuple[int, bool] | None] = {}  # descriptor -> flags and inheritability; None = as it is

    def keep(self, fd: int) -> None:
        link = os.readlink(f"/proc/self/fd/{fd}")
        if link.startswith(_GPUS):
            raise NotForkable("uses a GPU")
        if link in _SHAREABLE:
            self.kept[fd] = None
            return
        kind = os.fstat(fd).st_mode
        if not stat.S_ISREG(kind) and not stat.S_ISDIR(kind):
            raise NotForkable(f"opens {_named(link)} and keeps it open")
        import fcntl

        flags = fcntl.fcntl(fd, fcntl.F_GETFL) & ~os.O_NOFOLLOW
        if flags & os.O_ACCMODE != os.O_RDONLY and not flags & os.O_APPEND:
            raise NotForkable(f"opens {link} for writing and keeps it open; open it inside of the function")
        try:
            os.close(os.open(f"/proc/self/fd/{fd}", flags))
        except OSError:
            raise NotForkable(f"opens {link}, which cannot be opened again") from None
        self.kept[fd] = (flags, os.get_inheritable(fd))

    def reopen(self) -> None:
        for fd, how in self.kept.items():
            if how is not None:
                fresh = os.open(f"/proc/self/fd/{fd}", how[0])
                os.lseek(fresh, os.lseek(fd, 0, os.SEEK_CUR), os.SEEK_SET)
                os.dup2(fresh, fd, how[1])
                os.close(fresh)


def load(snapshot: str, names: list[str]) -> Files:
    """Imports the modules from the snapshot as an execution would."""
    from coflux._code import _snapshot
    from coflux._runtime import _loader, _openmp, _output, _seeds, _write_guard

    before = _descriptors()
    shared = _shared_memory()
    _output.install(None)
    _snapshot.install(snapshot)
    seeds = _seeds.Seeds()
    guard = _write_guard.WriteGuard()
    for name in names:
        _loader.load(name)
    guard.end()
    seeds.stop()
    for path in guard.written.values():
        raise NotForkable(f"opens {path} for writing, which empties it each time; open it inside of the function")
    check()
    if not _openmp.end_threads():
        raise NotForkable("computes with OpenMP, whose threads an old library cannot end before a fork; do it in the functions, and the module can be forked")
    files = Files()
    for fd in sorted(_descriptors() - before):
        files.keep(fd)
    for path in sorted(_shared_memory() - shared):
        raise NotForkable(f"shares memory with other processes ({path})")
    gc.collect()
    _check_objects()
    _check_generators()
    for name in seeds.holding(snapshot):
        if len(names) > 1:  # for some of the modules it may hold, for others not
            raise NotForkable(
                f"seeds the global generator of {name} ({seeds.places[name]}), which must not reach the tasks of other modules;"
                " seed it in the functions that draw from it, and the modules can be forked"
            )
        _seeded[name] = sys.modules[name].getstate() if name == "random" else None
    return files


_seeded: dict[str, Any] = {}  # the global generators that stay as the import has left them, by their modules


def _check_generators() -> None:
    """Executions seed the global generators anew, but not those that the import has made. These may stay if they have a seed of their own: then an
    execution that imported the module itself would find them in the same state."""
    random, numpy = sys.modules.get("random"), sys.modules.get("numpy.random")
    kinds: tuple[type, ...] = ()
    shared: list[object] = []  # these are seeded anew, or look at the process's id themselves
    if random is not None:
        kinds += (random.Random,)
        shared.append(random._inst)  # type: ignore[attr-defined,unused-ignore]
    if numpy is not None:
        kinds += (numpy.Generator, numpy.RandomState, numpy.BitGenerator)
        shared += [numpy.mtrand._rand, numpy.mtrand._rand._bit_generator]
    if not kinds:
        return
    found = []
    for obj in gc.get_objects():
        kind = type(obj)
        if kind.__name__ == "_RandomNameSequence" and kind.__module__ == "tempfile":
            shared.append(getattr(obj, "_rng", None))
        elif issubclass(kind, kinds) and kind.__name__ != "SystemRandom" and not _has_seed(obj):
            found.append(obj)
    for obj in found:
        if not any(obj is other for other in shared):
            kind = type(obj)
            raise NotForkable(
                f"makes a generator of random numbers ({kind.__module__}.{kind.__qualname__}), which forks would draw"
                " the same numbers from; make it in the functions that use it, and the module can be forked"
            )


def _has_seed(generator: Any) -> bool:
    """Whether somebody has given a generator of numpy its seed. Otherwise it has 128 bits from the system."""
    bits = getattr(generator, "bit_generator", None) or getattr(generator, "_bit_generator", generator)
    sequence = getattr(bits, "_seed_seq", bits)
    if sequence is None:  # RandomState(42)
        return True
    entropy = getattr(sequence, "entropy", None)
    return entropy is not None and (not isinstance(entropy, int) or entropy < 1 << 96)


def check() -> None:
    """Threads of Python's do not survive a fork; native pools with fork handlers (OpenBLAS, MKL) do."""
    import _thread

    if _thread._count() > 0:
        threading = sys.modules.get("threading")
        names = [thread.name for thread in threading.enumerate()] if threading else []
        others = ", ".join(name for name in names if name != "MainThread")
        raise NotForkable("starts threads" + (f" ({others})" if others else ""))
    try:
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return
    raise NotForkable("starts processes")


def _check_objects() -> None:
    if "grpc" in sys.modules:
        for found in gc.get_objects():
            kind = type(found)
            if kind.__name__ in ("Channel", "_Server", "Server") and kind.__module__.split(".")[0] == "grpc":
                raise NotForkable("opens a gRPC channel")
    weakref = sys.modules.get("weakref")
    if weakref is not None:
        for entry in list(weakref.finalize._registry.values()):
            if entry.atexit and getattr(entry.func, "__module__", "") == "tempfile":
                raise NotForkable("makes a temporary directory")


def _descriptors() -> set[int]:
    found = set()
    for name in os.listdir("/proc/self/fd"):
        try:
            os.fstat(int(name))
            found.add(int(name))
        except OSError:
            pass  # it was that of the listing
    return found


def _shared_memory() -> set[str]:
    found = set()
    with open("/proc/self/maps", "rb") as file:
        for line in file:
            fields = line.split(None, 5)
            if fields[1][1:2] == b"w" and fields[1][3:4] == b"s":
                found.add(fields[5].decode("utf-8", "replace").strip() if len(fields) > 5 else "without a name")
    return found


def _named(link: str) -> str:
    for prefix, name in (("socket:", "a socket"), ("pipe:", "a pipe"), ("anon_inode:[eventpoll]", "an event loop")):
        if link.startswith(prefix):
            return name
    return link


def disable_threading_hook() -> Callable[[], None]:
    """Makes the handler of forks of Python's threading do nothing until what is returned is called, in the new process.

    It makes locks anew and forgets the threads that are gone. Where there is one thread, none of it is needed, and
    what it touches is an eighth of what an executor copies.
    """
    threading = sys.modules.get("threading")
    handler = getattr(threading, "_after_fork", None)
    if threading is None or type(handler) is not _Function or handler.__module__ != "threading":
        return _nothing
    import _thread

    if [*threading._active] != [_thread.get_ident()] or threading._limbo or len(threading._dangling) > 1:
        return _nothing
    code = handler.__code__

    def restore() -> None:
        handler.__code__ = code

    handler.__code__ = _nothing.__code__
    return restore


def _nothing() -> None:
    pass


def seeded() -> list[str]:
    """The modules of the generators that have a seed which holds for each execution."""
    return list(_seeded)


def reseed() -> None:
    """Python seeds its own generator anew in each fork, numpy does not."""
    numpy = sys.modules.get("numpy.random")
    if numpy is not None and "numpy.random" not in _seeded:
        numpy.seed()
    if "random" in _seeded:
        sys.modules["random"].setstate(_seeded["random"])
