"""Imports modules in a fork server, and checks that the process is still safe to fork.

A fork copies memory, but all executions would share any other resource that an import creates.
Files are reopened for each executor. For anything else, the module is not forkable, and each
execution imports it itself.
"""

from __future__ import annotations

import gc
import io
import os
import stat
import sys

from coflux._base import _json, _platform
from coflux._execution import _context
from coflux._runtime._filesystem import _log_files, _open_files
from coflux._runtime._forking import _generators, _import_trace

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

_Function = type(lambda: None)

_SHAREABLE = ("/dev/null", "/dev/zero", "/dev/full", "/dev/random", "/dev/urandom")
_MAX_LOG_LIST_BYTES = 60_000  # the list must fit into one message to the supervisor
_GPUS = ("/dev/nvidia", "/dev/kfd")

after_fork: list[Callable[[], None]] = []  # restart in an executor what check() has stopped


class NotForkable(Exception):
    """The process must not be forked. The message completes the sentence "its import ..."."""

    def __init__(self, reason: str, resource: object = None, location: str = "") -> None:
        super().__init__(reason)
        self.resource = resource  # its key in _Resources.sample
        self.location = location

    def __str__(self) -> str:
        return str(self.args[0]) + (f"; see {self.location}" if self.location else "")


class _Resources:
    """Lists the resources that may prevent a fork. It is cheap enough to run after each line."""

    def __init__(self, written: dict[int, str]) -> None:
        self._written = written
        self._size = b""
        self._shared: set[str] = set()

    def sample(self) -> set[object]:
        import _thread

        fd = os.open("/proc/self/statm", os.O_RDONLY)
        size = os.read(fd, 32).split()[0]
        os.close(fd)
        if size != self._size:  # reading the mappings is slow
            self._size, self._shared = size, _shared_memory()
        found: set[object] = {*open_descriptors(), *self._shared, *self._written.values()}
        threads = getattr(sys.modules.get("threading"), "_active", ())
        for key, exists in (
            ("threads", _thread._count() > 0 or len(threads) > 1),
            ("processes", _platform.has_children()),
            ("directory", _has_temporary_directory()),
            ("grpc", "grpc._channel" in sys.modules or "grpc._server" in sys.modules),
        ):
            if exists:
                found.add(key)
        return found


class Files:
    """The fork server's open files. Each executor reopens them to get its own file offset."""

    def __init__(self) -> None:
        # Each descriptor's flags and inheritability, or None if it can be shared.
        self.kept: dict[int, tuple[int, bool] | None] = {}

    def keep(self, fd: int) -> None:
        link = os.readlink(f"/proc/self/fd/{fd}")
        if link.startswith(_GPUS):
            raise NotForkable("uses a GPU")
        if link in _SHAREABLE:
            self.kept[fd] = None
            return
        kind = os.fstat(fd).st_mode
        if not stat.S_ISREG(kind) and not stat.S_ISDIR(kind):
            raise NotForkable(f"opens {_describe_link(link)} and keeps it open")
        import fcntl

        flags = fcntl.fcntl(fd, fcntl.F_GETFL) & ~os.O_NOFOLLOW
        if flags & os.O_ACCMODE != os.O_RDONLY and not flags & os.O_APPEND:
            raise NotForkable(
                f"opens {link} for writing and keeps it open; open it inside the function"
            )
        if flags & os.O_APPEND and _open_files.is_wrapped(fd):
            raise NotForkable(f"opens {link} in a format such as gzip; open it inside the function")
        try:
            os.close(os.open(f"/proc/self/fd/{fd}", flags))
        except OSError:
            raise NotForkable(f"opens {link}, which cannot be reopened") from None
        self.kept[fd] = (flags, os.get_inheritable(fd))
        if flags & os.O_APPEND:
            _log_files.add_descriptor(fd, link, flags & os.O_ACCMODE == os.O_WRONLY)

    def reopen(self) -> None:
        for fd, settings in self.kept.items():
            if settings is not None:
                new_fd = os.open(f"/proc/self/fd/{fd}", settings[0])
                os.lseek(new_fd, os.lseek(fd, 0, os.SEEK_CUR), os.SEEK_SET)
                os.dup2(new_fd, fd, settings[1])
                os.close(new_fd)


def load(snapshot: str, names: list[str]) -> Files:
    """Imports the modules from the snapshot as an execution would."""
    from coflux._code import _snapshot
    from coflux._runtime import _write_guard
    from coflux._runtime._forking import _openmp
    from coflux._runtime._importing import _import_preload, _seeds
    from coflux._runtime._monitoring import _output

    initial_fds = open_descriptors()
    shared = _shared_memory()
    _output.install(None)
    _snapshot.install(snapshot)
    seeds = _seeds.Seeds()
    guard = _write_guard.WriteGuard()
    trace = _import_trace.ImportTrace(_Resources(guard.written).sample)
    try:
        _import_preload.load(names)
    finally:
        trace.stop()
    guard.end()
    seeds.stop()
    if _context.force_fork:
        guard.write_through()
        _open_files.flush()  # or each fork would write the buffered data again
        _pause_exporters()
        _openmp.stop_openmp_threads()
        _generators.collect(trace)
        after_fork.append(_disown)
        return Files()
    try:
        files = _check_resources(guard.written, initial_fds, shared)
    except NotForkable as exc:
        exc.location = trace.location_of(exc.resource)
        raise
    _log_files.add_handlers()
    if sum(len(_json.dumps(path)) + 24 for path in _log_files.inodes) > _MAX_LOG_LIST_BYTES:
        raise NotForkable("appends to too many files; open them inside the functions")
    if not _openmp.stop_openmp_threads():
        raise NotForkable(
            "uses OpenMP, and the library is too old to stop its threads before a fork; move the"
            " computation into the functions so that the module can be forked"
        )
    ambiguous = _generators.collect(trace)
    if ambiguous:
        raise NotForkable(
            f"creates a random number generator ({ambiguous[0]}) with a computed seed or state, from"
            " which all forks would draw the same numbers; create it in the functions that use it"
            " so that the module can be forked",
            location=ambiguous[1],
        )
    for name in seeds.deterministic_modules(snapshot):
        if len(names) > 1:
            # The seed may be meant for only some of the modules.
            raise NotForkable(
                f"seeds the global generator of {name} ({seeds.call_sites[name]}), which must not"
                " affect the tasks of other modules; seed it in the functions that use it so that"
                " the modules can be forked"
            )
        _seeded[name] = sys.modules[name].getstate() if name == "random" else None
    return files


_seeded: dict[str, Any] = {}  # the global RNGs that keep their state from the import, by module


def _check_resources(written: dict[int, str], descriptors: set[int], shared: set[str]) -> Files:
    """Checks the resources that the import created, ignoring the given descriptors and mappings."""
    for path in written.values():
        raise NotForkable(
            f"opens {path} for writing, which truncates it each time; open it inside the function",
            path,
        )
    check()
    files = Files()
    for fd in sorted(open_descriptors() - descriptors):
        try:
            files.keep(fd)
        except NotForkable as exc:
            exc.resource = fd
            raise
    for path in sorted(_shared_memory() - shared):
        raise NotForkable(f"shares memory with other processes ({path})", path)
    gc.collect()
    _check_objects()
    return files


def check() -> None:
    """Rejects Python threads and child processes. Native pools with fork handlers are fine."""
    import _thread

    _pause_exporters()
    if _thread._count() > 0:
        threading = sys.modules.get("threading")
        names = [thread.name for thread in threading.enumerate()] if threading else []
        others = ", ".join(name for name in names if name != "MainThread")
        raise NotForkable("starts threads" + (f" ({others})" if others else ""), "threads")
    if _platform.has_children():
        raise NotForkable("starts processes", "processes")


def _pause_exporters() -> None:
    if "opentelemetry.sdk" in sys.modules:
        from coflux._runtime._monitoring import _otel_internals

        after_fork.extend(_otel_internals.pause_exporters())


def _disown() -> None:
    """Keeps a fork's exit from removing the server's temporary directories and child processes."""
    if (weakref := sys.modules.get("weakref")) is not None:
        for finalizer in list(weakref.finalize._registry):
            finalizer.atexit = False
    for name in ("multiprocessing.process", "billiard.process"):
        getattr(sys.modules.get(name), "_children", set()).clear()


def _check_objects() -> None:
    if "grpc" in sys.modules:
        for obj in gc.get_objects():
            kind = type(obj)
            if (
                kind.__name__ in ("Channel", "_Server", "Server")
                and kind.__module__.split(".")[0] == "grpc"
            ):
                raise NotForkable("opens a gRPC channel", "grpc")
    if _has_temporary_directory():
        raise NotForkable("creates a temporary directory", "directory")


def _has_temporary_directory() -> bool:
    finalize = getattr(sys.modules.get("weakref"), "finalize", None)
    return finalize is not None and any(
        getattr(entry, "atexit", False) and getattr(entry.func, "__module__", "") == "tempfile"
        for entry in list(finalize._registry.values())
    )


def open_descriptors() -> set[int]:
    found = set()
    for name in os.listdir("/proc/self/fd"):
        try:
            os.fstat(int(name))
            found.add(int(name))
        except OSError:
            pass  # the descriptor of listdir itself
    return found


def _shared_memory() -> set[str]:
    found = set()
    with io.FileIO("/proc/self/maps") as file:
        for line in file.readall().splitlines():
            fields = line.split(None, 5)
            if fields[1][1:2] == b"w" and fields[1][3:4] == b"s":
                found.add(
                    fields[5].decode("utf-8", "replace").strip() if len(fields) > 5 else "anonymous"
                )
    return found


def _describe_link(link: str) -> str:
    for prefix, name in (
        ("socket:", "a socket"),
        ("pipe:", "a pipe"),
        ("anon_inode:[eventpoll]", "an event loop"),
    ):
        if link.startswith(prefix):
            return name
    return link


def disable_threading_hook() -> Callable[[], None]:
    """Disables threading's after-fork hook, and returns a function that restores it in the child.

    The hook recreates locks and discards dead threads. With a single thread it is unnecessary, and
    it accounts for an eighth of the pages that an executor copies.
    """
    threading = sys.modules.get("threading")
    handler = getattr(threading, "_after_fork", None)
    if threading is None or type(handler) is not _Function or handler.__module__ != "threading":
        return _noop
    import _thread

    if (
        [*threading._active] != [_thread.get_ident()]
        or threading._limbo
        or len(threading._dangling) > 1
    ):
        return _noop
    code = handler.__code__

    def restore() -> None:
        handler.__code__ = code

    handler.__code__ = _noop.__code__
    return restore


def _noop() -> None:
    pass


def seeded_modules() -> list[str]:
    """Returns the modules whose global RNG has a seed that applies to each execution."""
    return list(_seeded)


def reseed() -> None:
    """Reseeds numpy, which (unlike random) is not reseeded on fork. Restores random if seeded."""
    numpy = sys.modules.get("numpy.random")
    if numpy is not None and "numpy.random" not in _seeded:
        numpy.seed()
    _generators.reseed()
    if "random" in _seeded:
        sys.modules["random"].setstate(_seeded["random"])
