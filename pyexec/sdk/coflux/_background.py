"""Commands that may leave processes in the background, which go on when the execution is over.

The node ends all processes that have the mark of an execution: a limit of file locks, which Linux does not enforce and every process inherits. So those
that are left when the command has ended get the mark of the node alone, with which they live as long as it does. Until then, whatever ends the
execution ends all of them.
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

from coflux import _context

_RLIMIT_LOCKS = 10
_EXECUTION_MASK = (1 << 32) - 1  # the bits that say which execution it is


def run(command: list[str], **options: Any) -> tuple[int, str]:
    """Gives the exit status of a command, and in a run the last line of its stderr. Its output goes where that of this process goes."""
    mark = resource.getrlimit(_RLIMIT_LOCKS)[0]
    if not _context.active() or mark <= _EXECUTION_MASK:  # nothing ends what is left
        return subprocess.run(command, check=False, **options).returncode, ""
    cancelled = threading.Event()
    process = None

    def end(*_: object) -> None:
        cancelled.set()
        if process is not None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGTERM)

    signal.signal(signal.SIGTERM, end)
    process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, start_new_session=True, **options)
    if cancelled.is_set():  # it may have come while the command was started
        end()
    copies = [(_Copy(output, target), output) for output, target in ((process.stdout, 1), (process.stderr, 2)) if output is not None]
    status = process.wait()
    if cancelled.is_set():
        return status, ""
    readers = set()
    for copying, output in copies:
        copying.join(1)
        while copying.is_alive() and copying.has_more():
            copying.join(1)
        if copying.is_alive():  # otherwise the next thing that they print would end them
            reader = subprocess.Popen(["/bin/cat"], stdin=output, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True)
            readers.add(reader.pid)
    last = copies[-1][0].tail.decode(errors="replace").strip().rpartition("\n")[2].rpartition("\r")[2]
    names = ", ".join(name for pid, name in _marked_processes(mark).items() if pid not in readers)
    if resource.getrlimit(resource.RLIMIT_DATA)[0] != resource.RLIM_INFINITY:  # they are in a control group that ends with the execution
        if names:
            print("ended in the background, because the node limits the memory of executions:", names)
        return status, last
    if names:
        print("still running in the background:", names)
    for _ in range(100):  # they may start others meanwhile
        for pid in (left := _marked_processes(mark)):
            with contextlib.suppress(OSError):
                resource.prlimit(pid, _RLIMIT_LOCKS, (mark & ~_EXECUTION_MASK, resource.prlimit(pid, _RLIMIT_LOCKS)[1]))
        if not left:
            break
    return status, last


def _marked_processes(mark: int) -> dict[int, str]:
    """The names of the other processes that have a mark."""
    found = {}
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        try:
            if pid != os.getpid() and resource.prlimit(pid, _RLIMIT_LOCKS)[0] == mark:
                with open(f"/proc/{pid}/stat", encoding="utf-8", errors="replace") as file:
                    name, _, state = file.read().partition("(")[2].rpartition(")")
                if state[1] != "Z":
                    found[pid] = f"{name} ({pid})"
        except OSError:  # it has ended, or is another user's
            continue
    return found


class _Copy(threading.Thread):
    """Copies what comes out of a pipe, until nothing has its other end any more."""

    def __init__(self, source: IO[bytes], target: int) -> None:
        super().__init__(daemon=True)
        self._source, self._target, self._text = source.fileno(), target, b""
        self.tail = b""  # the end of what has come
        self.start()

    def run(self) -> None:
        while text := os.read(self._source, 1 << 16):
            self._text, self.tail = text, (self.tail + text)[-500:]
            while self._text:
                self._text = self._text[os.write(self._target, self._text) :]

    def has_more(self) -> bool:
        """Whether something was printed that is not copied yet."""
        return bool(self._text or select.select([self._source], [], [], 0)[0])
