"""Runs commands whose background processes may outlive the execution.

The node kills every process that carries an execution's mark: a value of RLIMIT_LOCKS, which Linux
does not enforce and children inherit. Processes that remain when the command exits are re-marked as
belonging to the node, and live as long as it does. Until then, they are killed with the execution.
"""

from __future__ import annotations

import contextlib
import os
import resource
import select
import signal
import subprocess
import threading
from typing import IO, Any

from coflux._base import _platform
from coflux._execution import _context

_RLIMIT_LOCKS = 10
_EXECUTION_MASK = (1 << 32) - 1  # the bits that identify the execution
_prlimit: Any = getattr(resource, "prlimit", None)  # macOS lacks it


def run(command: list[str], **options: Any) -> tuple[int, str]:
    """Runs a command and returns its exit status and, in a run, the last line of its stderr.

    The command's output is forwarded to this process's stdout and stderr.
    """
    if _platform.IS_PORTABLE:
        return _run_unmarked(command, options)
    mark = resource.getrlimit(_RLIMIT_LOCKS)[0]
    if not _context.active() or mark <= _EXECUTION_MASK or mark == resource.RLIM_INFINITY:
        # Nothing will kill leftover processes.
        return subprocess.run(command, check=False, **options).returncode, ""
    cancelled = threading.Event()
    process = None

    def terminate(*_: object) -> None:
        cancelled.set()
        if process is not None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGTERM)

    signal.signal(signal.SIGTERM, terminate)
    process = subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, start_new_session=True, **options
    )
    if cancelled.is_set():
        # The signal may have arrived while the command was starting.
        terminate()
    copiers = [
        (_Copier(output, target), output)
        for output, target in ((process.stdout, 1), (process.stderr, 2))
        if output is not None
    ]
    status = process.wait()
    if cancelled.is_set():
        return status, ""
    readers = set()
    for copier, output in copiers:
        copier.finish()
        # Without a reader, SIGPIPE would kill the background processes on their next write.
        if copier.is_alive():
            reader = subprocess.Popen(
                ["/bin/cat"],
                stdin=output,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                start_new_session=True,
            )
            readers.add(reader.pid)
    last_line = copiers[-1][0].last_line()
    names = ", ".join(name for pid, name in _marked_processes(mark).items() if pid not in readers)
    if resource.getrlimit(resource.RLIMIT_DATA)[0] != resource.RLIM_INFINITY:
        # The background processes are in a cgroup that is removed with the execution.
        if names:
            print(
                "background processes killed because the node limits the memory of executions:",
                names,
            )
        return status, last_line
    if names:
        print("still running in the background:", names)
    for _ in range(100):  # they may spawn more processes in the meantime
        for pid in (remaining := _marked_processes(mark)):
            with contextlib.suppress(OSError):
                _prlimit(
                    pid,
                    _RLIMIT_LOCKS,
                    (mark & ~_EXECUTION_MASK, _prlimit(pid, _RLIMIT_LOCKS)[1]),
                )
        if not remaining:
            break
    return status, last_line


def _run_unmarked(command: list[str], options: dict[str, Any]) -> tuple[int, str]:
    """Runs a command in the execution's process group, because macOS has no marks."""
    handles_signals = threading.current_thread() is threading.main_thread()  # not under pytest
    if not _context.active() or not handles_signals:
        return subprocess.run(command, check=False, **options).returncode, ""
    # The command gets the same SIGTERM. Its output must still be read while it cleans up.
    cancelled = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: cancelled.set())
    reader, writer = os.pipe()  # it stays open in the command's background processes
    with open(reader, "rb") as descendants:
        with open(writer, "wb"):
            process = subprocess.Popen(
                command, stderr=subprocess.PIPE, pass_fds=[writer], **options
            )
        if cancelled.is_set():  # before the command could get the signal
            process.terminate()
        assert process.stderr is not None
        copier = _Copier(process.stderr, 2)
        status = process.wait()
        copier.finish()
        has_descendants = not select.select([descendants], [], [], 0)[0]
        if has_descendants and not cancelled.is_set():
            print("background processes are killed with the execution on macOS")
    return status, copier.last_line()


def _marked_processes(mark: int) -> dict[int, str]:
    """Returns the names of the other processes that carry the mark, by pid."""
    processes = {}
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        try:
            if pid != os.getpid() and _prlimit(pid, _RLIMIT_LOCKS)[0] == mark:
                with open(f"/proc/{pid}/stat", encoding="utf-8", errors="replace") as file:
                    name, _, state = file.read().partition("(")[2].rpartition(")")
                if state[1] != "Z":
                    processes[pid] = f"{name} ({pid})"
        except OSError:  # it has exited, or belongs to another user
            continue
    return processes


class _Copier(threading.Thread):
    """Copies from a pipe until EOF."""

    def __init__(self, source: IO[bytes], target: int) -> None:
        super().__init__(daemon=True)
        self._source, self._target, self._pending = source.fileno(), target, b""
        self.tail = b""  # the last bytes read
        self.start()

    def run(self) -> None:
        while chunk := os.read(self._source, 1 << 16):
            self._pending, self.tail = chunk, (self.tail + chunk)[-500:]
            while self._pending:
                self._pending = self._pending[os.write(self._target, self._pending) :]

    def last_line(self) -> str:
        return self.tail.decode(errors="replace").strip().rpartition("\n")[2].rpartition("\r")[2]

    def finish(self) -> None:
        """Waits for EOF, or until the output so far has been copied."""
        self.join(1)
        while self.is_alive() and self.has_more():
            self.join(1)

    def has_more(self) -> bool:
        """Reports whether output is waiting to be copied."""
        return bool(self._pending or select.select([self._source], [], [], 0)[0])
