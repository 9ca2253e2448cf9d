"""python -m coflux fork: the fork server, which creates executors by forking itself.

A request is one packet on the control socket, with the executor's number and its descriptors 0 to
4. The supervisor must be the parent of all executors, so that it can reap and kill them. Where
possible, they are forked directly as its children (_clone.py). Otherwise an intermediate process
forks all pending executors and exits, and the supervisor adopts them as the nearest subreaper. Only
then is the pid sent. An executor reports that it is ready and waits for its job, which the node
sends once the supervisor has registered it. If the supervisor abandons it, the node closes its
input, and it exits.

Given a snapshot and module names, the server imports those first, and executors inherit them.
"""

from __future__ import annotations

import os
import sys
import time

from coflux._channel import Channel, flush_real_streams
from coflux._runtime import _clone, _fork_safety

TYPE_CHECKING = False

if TYPE_CHECKING:
    from _socket import socket
    from collections.abc import Callable
    from typing import Any

_CONTROL = 5
_EXECUTOR_FDS = 5  # the number of descriptors per executor
_RLIMIT_LOCKS = 10
_RESTRICT_SELF = 446  # landlock_restrict_self
_PROTOCOL = 3  # the first channel descriptor; subprocesses do not inherit these
_PR_SET_PDEATHSIG = 1
_SIGKILL = 9
_MSG_DONTWAIT = 0x40
_MAX_BATCH_SIZE = 8
_RECORD_SIZE = 12  # an executor number and a pid


def main(snapshot: str = "", names: list[str] | None = None) -> int:
    from coflux._runtime import _execute, _preload

    _preload.load()
    try:
        server = _Server(snapshot, names or [])
    except _fork_safety.NotForkable as exc:
        _refuse(f"{'its import' if snapshot else 'Python startup'} {exc}")
    if server.serve():
        code = _execute.main(server.channel)
        flush_real_streams()
        os._exit(code)  # skip the modules' exit handlers: nothing was executed
    os._exit(0)


def _control() -> socket:
    import _socket

    return _socket.socket(fileno=_CONTROL)


def _send(control: socket, message: dict[str, object]) -> None:
    from coflux import _json

    control.send(_json.dumps(message))


def _refuse(reason: str) -> None:
    """Reports why the server cannot fork, and exits. Exit handlers run first, before the kill."""
    import atexit

    atexit._run_exitfuncs()
    _send(_control(), {"refused": reason})
    os._exit(0)


class _Server:
    def __init__(self, snapshot: str, names: list[str]) -> None:
        import _socket
        import ctypes
        import gc

        from coflux._runtime import _warmup

        self._supervisor_pid = os.getppid()
        self._ancillary_size = _socket.CMSG_SPACE(8 * 4)
        libc = ctypes.CDLL(None)
        self._prctl, self._syscall = libc.prctl, libc.syscall
        self._prctl(_PR_SET_PDEATHSIG, _SIGKILL, 0, 0, 0)  # already set; this warms up the call
        os.set_inheritable(_CONTROL, False)
        self.channel = (
            Channel.from_environment()
        )  # executors replace its descriptors with their own
        _fork_safety.check()
        initial_libraries = _clone.libraries()
        # Before the import, so that the modules' fork handlers do not run in the warmup.
        self._sibling = _clone.sibling(_warmup.RUNS)
        self._files = _fork_safety.Files()
        if snapshot:
            self._files = _fork_safety.load(snapshot, names)
        if not _clone.libraries() <= initial_libraries or _clone.threads() > 1:
            self._sibling = None
        # Executors must see the current contents of the user's directories.
        for path in os.environ.get("PYTHONPATH", "").split(os.pathsep):
            sys.path_importer_cache.pop(path, None)
        self._control = _control()
        self._pid_pipe = os.pipe()
        os.set_blocking(self._pid_pipe[0], False)
        for _ in range(_warmup.RUNS):
            self._files.reopen()
            _fork_safety.reseed()
        _warmup.run()
        gc.collect()
        self._restore_threading_hook = _fork_safety.disable_threading_hook()
        gc.freeze()  # a collection in an executor would copy every page otherwise
        self._confinements: dict[int, dict[str, Any]] = {}  # by executor number
        self._highest = max(int(name) for name in os.listdir("/proc/self/fd"))
        _send(self._control, {"ready": True})

    def serve(self) -> bool:
        """Serves requests.

        Returns True in a new executor, and False when the server should exit.
        """
        while True:
            requests = self._requests()
            if not requests:
                return False
            pids = self._fork(requests)
            if pids is None:
                return True
            for number in requests:
                _send(self._control, {"id": number, "pid": pids.get(number, 0)})

    def _requests(self) -> dict[int, list[int]]:
        """Returns the descriptors of the pending requests by number, or {} at EOF."""
        from coflux import _json

        requests: dict[int, list[int]] = {}
        self._confinements.clear()
        while len(requests) < _MAX_BATCH_SIZE:
            try:
                data, ancillary, _, _ = self._control.recvmsg(
                    4096, self._ancillary_size, _MSG_DONTWAIT if requests else 0
                )
            except BlockingIOError:
                break
            if not data:
                return {}  # exiting closes the received descriptors
            request = _json.loads(data)
            requests[request["id"]] = _descriptors(ancillary)
            if "mark" in request:
                import resource  # noqa: F401  # imported once here, not in each executor

                self._confinements[request["id"]] = request
        return requests

    def _fork(self, requests: dict[int, list[int]]) -> dict[int, int] | None:
        """Returns the pids of the new executors by number, or None in an executor."""
        pids = (
            self._fork_via_intermediate(requests)
            if self._sibling is None
            else self._fork_siblings(self._sibling, requests)
        )
        if pids is not None:
            for fds in requests.values():
                for fd in fds:
                    os.close(fd)
        return pids

    def _fork_siblings(
        self, fork: Callable[[], int], requests: dict[int, list[int]]
    ) -> dict[int, int] | None:
        pids = {}
        for number, fds in requests.items():
            if len(fds) < _EXECUTOR_FDS:
                continue
            executor = fork()
            if executor == 0:
                try:
                    self._become_executor(number, requests, 0)
                    return None
                except BaseException:
                    os._exit(1)
            if executor < 0:
                break  # see _fork_via_intermediate
            pids[number] = executor
        return pids

    def _fork_via_intermediate(self, requests: dict[int, list[int]]) -> dict[int, int] | None:
        """Like _fork, through an intermediate process."""
        intermediate = -1
        try:
            intermediate = os.fork()
        except OSError:
            # Out of processes or memory. The node spawns an executor instead, and reports the
            # error.
            pass
        if intermediate == 0:
            try:
                intermediate = os.getpid()
                number = self._fork_each(requests)
                if number is None:
                    os._exit(0)
                self._become_executor(number, requests, intermediate)
                return None
            except BaseException:
                os._exit(1)
        if intermediate < 0:
            return {}
        status = os.waitpid(intermediate, 0)[1]
        if os.WIFSIGNALED(status):  # it may not have reported all its children
            raise SystemExit(f"a forked process was killed by signal {os.WTERMSIG(status)}")
        pids = {}
        try:
            while record := os.read(self._pid_pipe[0], _RECORD_SIZE):
                pids[int.from_bytes(record[:8], "little")] = int.from_bytes(record[8:], "little")
        except BlockingIOError:
            pass  # all records have been read
        return pids

    def _fork_each(self, requests: dict[int, list[int]]) -> int | None:
        """Forks the executors.

        Returns the executor's number in an executor, and None in the intermediate process.
        """
        for number, fds in requests.items():
            if len(fds) < _EXECUTOR_FDS:
                continue
            executor = os.fork()
            if executor == 0:
                return number
            os.setpgid(executor, executor)
            os.write(
                self._pid_pipe[1], number.to_bytes(8, "little") + executor.to_bytes(4, "little")
            )
        return None

    def _become_executor(
        self, number: int, requests: dict[int, list[int]], intermediate: int
    ) -> None:
        self._restore_threading_hook()
        fds = requests[number][:_EXECUTOR_FDS]
        highest = max(self._highest, *(fd for fds in requests.values() for fd in fds))
        if number in self._confinements:
            self._confine(self._confinements[number], requests[number][_EXECUTOR_FDS:])
        for target_fd, fd in enumerate(fds):
            os.dup2(fd, target_fd, target_fd < _PROTOCOL)
        self.channel.pid = os.getpid()
        self._control.detach()
        low = _EXECUTOR_FDS
        for fd in sorted(self._files.kept):
            os.closerange(low, fd)
            low = fd + 1
        os.closerange(low, highest + 1)
        self._files.reopen()
        _fork_safety.reseed()
        while intermediate and os.getppid() == intermediate:
            time.sleep(0.0002)
        # Set this only now. Earlier, the signal would fire when the intermediate process exits.
        if (
            self._prctl(_PR_SET_PDEATHSIG, _SIGKILL, 0, 0, 0) != 0
            or os.getppid() != self._supervisor_pid
        ):
            os._exit(1)

    def _confine(self, request: dict[str, Any], ruleset: list[int]) -> None:
        """Applies limits and Landlock rules, which the supervisor cannot do across users."""
        import resource

        from coflux import _limits

        resource.setrlimit(_RLIMIT_LOCKS, (request["mark"], resource.getrlimit(_RLIMIT_LOCKS)[1]))
        _limits.apply(request["limits"])
        for fd in ruleset:
            if self._syscall(_RESTRICT_SELF, fd, 0) != 0:
                raise OSError("the executor cannot be confined")


def _descriptors(ancillary: list[tuple[int, int, bytes]]) -> list[int]:
    fds: list[int] = []
    for _, _, data in ancillary:
        fds += [int.from_bytes(data[i : i + 4], sys.byteorder) for i in range(0, len(data) - 3, 4)]
    return fds
