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

from coflux._base import _json
from coflux._channel import Channel, flush_real_streams
from coflux._code import _import_reads
from coflux._execution import _context
from coflux._runtime._filesystem import _log_files
from coflux._runtime._forking import _clone, _fork_safety

TYPE_CHECKING = False

if TYPE_CHECKING:
    from _socket import socket
    from collections.abc import Callable
    from typing import Any, TypeAlias

    Request: TypeAlias = tuple[bytes, list[int]]  # the packet and its descriptors

_CONTROL = 5
_EXECUTOR_FDS = 5  # the number of descriptors per executor
_RLIMIT_LOCKS = 10
_RESTRICT_SELF = 446  # landlock_restrict_self
_PROTOCOL = 3  # the first channel descriptor; subprocesses do not inherit these
_PR_SET_PDEATHSIG = 1
_SIGKILL = 9
_MSG_DONTWAIT = 0x40
_MAX_BATCH_SIZE = 8
_RECORD_SIZE = 5  # an index in a batch, and a pid


def main(snapshot: str = "", names: list[str] | None = None) -> int:
    from coflux._runtime import _serve
    from coflux._runtime._executing import _preload
    from coflux._runtime._stopping import _interrupt

    _preload.load()
    _interrupt.install()
    try:
        server = _Server(snapshot, names or [])
    except _fork_safety.NotForkable as exc:
        _refuse(f"{'its import' if snapshot else 'Python startup'} {exc}{_context.fork_advice}")
    if server.serve():
        code = _serve.serve(server.channel)
        flush_real_streams()
        os._exit(code)  # skip the modules' exit handlers: nothing was executed
    os._exit(0)


def _control() -> socket:
    import _socket

    return _socket.socket(fileno=_CONTROL)


def _send(control: socket, message: dict[str, object]) -> None:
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
        from coflux._runtime._executing import _execute, _preload, _stages
        from coflux._runtime._forking import _immortal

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
        self._fork_sibling = _clone.make_sibling_fork(_warmup.RUNS)
        _immortal.apply(sys.modules[__name__], sys.modules["builtins"], _warmup, _socket)
        self._files = _fork_safety.Files()
        if snapshot:
            self._files = _fork_safety.load(snapshot, names)
        has_new_libraries = not _clone.libraries() <= initial_libraries
        if _context.force_fork or has_new_libraries or _clone.thread_count() > 1:
            self._fork_sibling = None
        # Executors must see the current contents of the user's directories.
        for path in os.environ.get("PYTHONPATH", "").split(os.pathsep):
            sys.path_importer_cache.pop(path, None)
        self._control = _control()
        self._pid_pipe = os.pipe()
        os.set_blocking(self._pid_pipe[0], False)
        for _ in range(_warmup.RUNS):
            self._files.reopen()
            _fork_safety.reseed()
        _stages.compose_all()
        if any(target.options.cache for target in _stages.composed):
            _preload.import_isolated(lambda: __import__("coflux._runtime._cache._recording"))
        _warmup.run()
        gc.collect()
        self._restore_threading_hook = _fork_safety.disable_threading_hook()
        gc.freeze()  # a collection in an executor would copy every page otherwise
        _execute.assemble()  # after the freeze, so that a reused executor can free it
        self._max_fd = max(int(name) for name in os.listdir("/proc/self/fd"))
        self._kept_fds = sorted(self._files.kept)
        files = {"logs": _log_files.inodes, "read": _import_reads.changeable_files()}
        _send(self._control, {"ready": True, "files": files})

    def serve(self) -> bool:
        """Serves requests.

        Returns True in a new executor, and False when the server should exit.
        """
        return (
            self._serve_batches()
            if self._fork_sibling is None
            else self._serve_each(self._fork_sibling)
        )

    def _serve_each(self, fork: Callable[[], int]) -> bool:
        """Forks each executor directly.

        After a fork, the server copies every page that it writes to, so this loop runs as little
        code as possible. It does not parse the request.
        """
        while True:
            request, fds = self._receive(0)
            if not request:
                return False
            pid = fork() if len(fds) >= _EXECUTOR_FDS else -1
            if pid == 0:
                try:
                    self._become_executor(request, fds, max(fds), 0)
                    return True
                except BaseException:
                    os._exit(1)
            self._reply(request, fds, pid)

    def _receive(self, flags: int) -> Request:
        """Returns the next request and its descriptors. The request is empty at EOF."""
        request, ancillary, _, _ = self._control.recvmsg(4096, self._ancillary_size, flags)
        return request, memoryview(ancillary[0][2]).cast("i").tolist() if ancillary else []

    def _reply(self, request: bytes, fds: list[int], pid: int) -> None:
        """Reports an executor's pid. If that is not positive, the node spawns the executor."""
        self._control.send(b'{"pid":%d,"request":%b}' % (pid, request))
        for fd in fds:
            os.close(fd)

    def _serve_batches(self) -> bool:
        """Forks executors through an intermediate process, which all pending requests share."""
        while True:
            batch = [self._receive(0)]
            try:
                while batch[-1][0] and len(batch) < _MAX_BATCH_SIZE:
                    batch.append(self._receive(_MSG_DONTWAIT))
            except BlockingIOError:
                pass
            if not batch[-1][0]:
                return False  # exiting closes the received descriptors
            pids = self._fork_via_intermediate(batch)
            if pids is None:
                return True
            for index, (request, fds) in enumerate(batch):
                self._reply(request, fds, pids.get(index, 0))

    def _fork_via_intermediate(self, batch: list[Request]) -> dict[int, int] | None:
        """Returns the pids of the new executors by their index in batch, or None in an executor."""
        try:
            intermediate = os.fork()
        except OSError:  # out of processes or memory
            return {}
        if intermediate == 0:
            try:
                intermediate = os.getpid()
                own_request = self._fork_each(batch)
                if own_request is None:
                    os._exit(0)
                received = [fd for _, fds in batch for fd in fds]
                if _context.force_fork:  # the server's threads may have opened more by now
                    own = {*range(_CONTROL + 1), *self._pid_pipe, *received}
                    self._kept_fds = sorted(_fork_safety.open_descriptors() - own)
                self._become_executor(*own_request, max(received), intermediate)
                return None
            except BaseException:
                os._exit(1)
        status = os.waitpid(intermediate, 0)[1]
        if os.WIFSIGNALED(status):  # it may not have reported all its children
            raise SystemExit(f"a forked process was killed by signal {os.WTERMSIG(status)}")
        pids = {}
        try:
            while record := os.read(self._pid_pipe[0], _RECORD_SIZE):
                pids[record[0]] = int.from_bytes(record[1:], "little")
        except BlockingIOError:
            pass  # all records have been read
        return pids

    def _fork_each(self, batch: list[Request]) -> Request | None:
        """Forks the executors.

        Returns the executor's request in an executor, and None in the intermediate process.
        """
        for index, (_, fds) in enumerate(batch):
            if len(fds) < _EXECUTOR_FDS:
                continue
            executor = os.fork()
            if executor == 0:
                return batch[index]
            os.setpgid(executor, executor)
            os.write(self._pid_pipe[1], bytes([index]) + executor.to_bytes(4, "little"))
        return None

    def _become_executor(
        self, request: bytes, fds: list[int], highest: int, intermediate: int
    ) -> None:
        """Sets up a new process. highest is the highest descriptor that the server has received."""
        self._restore_threading_hook()
        if b"mark" in request:
            self._confine(_json.loads(request), fds[_EXECUTOR_FDS:])
        for target_fd in range(_EXECUTOR_FDS):
            os.dup2(fds[target_fd], target_fd, target_fd < _PROTOCOL)
        self.channel.pid = os.getpid()
        self._control.detach()
        low = _EXECUTOR_FDS
        for fd in self._kept_fds:
            os.closerange(low, fd)
            low = fd + 1
        os.closerange(low, max(highest, self._max_fd) + 1)
        if self._kept_fds:
            self._files.reopen()
        for restart in _fork_safety.after_fork:
            restart()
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

        from coflux._definitions import _limits

        resource.setrlimit(_RLIMIT_LOCKS, (request["mark"], resource.getrlimit(_RLIMIT_LOCKS)[1]))
        _limits.apply(request["limits"])
        for fd in ruleset:
            if self._syscall(_RESTRICT_SELF, fd, 0) != 0:
                raise OSError("the executor cannot be confined")
