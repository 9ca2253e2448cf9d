"""Decides whether a failed attempt of a task with once= may run again.

It may on the task's word, unless a response was lost. Otherwise, everything that it has done to the
outside must have been observed, and refused.
"""

from __future__ import annotations

import dis
import functools
import threading
import traceback
from collections.abc import Iterator

from coflux import _errors, _failures, _retry_after
from coflux._base import _platform
from coflux._base._package import ROOT, is_user_code
from coflux._durable._stack import current_frames
from coflux._effects import _native, _sockets
from coflux._effects._protocols import Outcome, Request
from coflux._effects._traffic import Traffic

# Eight for each connection, and always less than the smallest page of a database.
_SQLITE_INDEX_BYTES = range(8, 512, 8)


class Attempt:
    """A failed attempt. module is that of its function.

    It does not own its process under pytest. The kernel's counters then include the test itself,
    and a mock may be the provider.
    """

    def __init__(self, exc: BaseException, traffic: Traffic, module: str, owns_process: bool):
        self._exc = exc
        self._traffic = traffic
        self._package = module.partition(".")[0]
        self._owns_process = owns_process
        self._chain = list(_chain(exc, set()))
        self._requests = [request for request in traffic.requests if not request.is_tunnel]

    def explain(self) -> str:
        """Returns why it may have had its effect, as a predicate, or "" if it may run again."""
        requests = [request for request in self._requests if not request.seems_login]
        if isinstance(self._exc, _errors.EffectRefused):
            return _explain_refusal(requests)
        if _retry_after.find(self._exc) is not None:
            return self._explain_retry_after(requests)
        return self._evidence

    def is_observed(self) -> bool:
        """Reports whether it is known to have had no effect, without relying on the task's word."""
        return not self._evidence

    def has_replaced_error(self) -> bool:
        """Reports whether the task has raised its own exception "from None"."""
        exc = self._exc
        return exc.__suppress_context__ and exc.__cause__ is None and self._is_deliberate(exc)

    def _explain_retry_after(self, requests: list[Request]) -> str:
        """The task vouches for the last response, whatever its status."""
        lost = [request for request in requests if request.outcome is Outcome.LOST]
        earlier = [r for r in requests[:-1] if r.outcome is Outcome.ACCEPTED and not r.is_read]
        if doubt := _describe_first(lost + earlier):
            return doubt
        if self._traffic.may_have_failed_program():
            return "has started a program that may have lost a response"
        # An error that it has handled may be the lost response of a client that we cannot observe.
        has_handled_error = not all(map(self._is_deliberate, _leaves(self._chain)))
        if not has_handled_error or self._has_ended_with_refusal():
            return ""
        return self._explain_unobserved_requests()

    def _has_ended_with_refusal(self) -> bool:
        is_refused = bool(self._requests) and self._requests[-1].outcome is Outcome.REFUSED
        return is_refused or any(isinstance(exc, ConnectionRefusedError) for exc in self._chain)

    @functools.cached_property
    def _evidence(self) -> str:
        """The first sign of an effect, or the first gap in what has been observed."""
        return (
            _describe_first([r for r in self._requests if r.outcome is not Outcome.REFUSED])
            or self._explain_changes()
            or self._explain_unobserved_requests()
            or self._explain_unobserved_writes()
            or self._explain_exception()
        )

    def _explain_changes(self) -> str:
        if path := self._traffic.files.find_changed(self._unexplained_bytes != 0):
            return f"failed, and may have changed {path} or other files"
        if self._traffic.statements.may_have_written():
            return "failed after an SQL statement that may have written"
        return ""

    def _explain_unobserved_requests(self) -> str:
        traffic = self._traffic
        if traffic.has_started_program or (self._owns_process and _platform.has_children()):
            return "failed after it had started a program"
        if traffic.has_exit_handler:
            return "failed after it had registered an exit handler, which has yet to run"
        if traffic.has_subinterpreter:
            return "failed, and may have used another interpreter, which cannot be observed"
        if self._owns_process and self._has_busy_thread():
            return "failed while one of its threads was still running"
        if any(map(_is_from_call, self._chain)):
            return "failed with the error of a call that it had made"
        for library in self._used_libraries:
            if library.has_uncounted_effects:
                return _describe_library(library.name)
        if traffic.has_raw_socket or self._find_used_sockets() - traffic.observed:
            return "failed after it had used a connection that cannot be observed"
        return ""

    def _explain_unobserved_writes(self) -> str:
        files = self._traffic.files
        unexplained = self._unexplained_bytes
        if not self._owns_process or unexplained == 0:
            return ""
        if unexplained is not None and unexplained == files.count_own_bytes():
            return ""
        if self._used_libraries:
            return _describe_library(*(library.name for library in self._used_libraries))
        if unexplained is None:
            return ""
        if files.may_use_sqlite:
            # Opening a database in WAL mode writes one byte to each page of its index.
            is_explained = unexplained in _SQLITE_INDEX_BYTES
        else:
            # Only Python has run, so the audit hook has seen which files it has opened.
            is_explained = files.has_scratch_files
        return (
            ""
            if is_explained
            else "failed after it had written to something that cannot be observed"
        )

    @functools.cached_property
    def _unexplained_bytes(self) -> int | None:
        return self._traffic.written_bytes.unexplained() if self._owns_process else None

    @functools.cached_property
    def _used_libraries(self) -> list[_native.Suspect]:
        native = self._traffic.native
        # Under pytest, other tests have loaded most of the libraries.
        return native.find_used() if self._owns_process or native.can_tell else []

    def _find_used_sockets(self) -> set[int]:
        """Returns the sockets that it has connected, and those on which the kernel has seen data."""
        if not self._owns_process:
            return self._traffic.connected
        before = self._traffic.inherited_sockets
        changed = {inode for inode, _ in _sockets.open_connections().items() - before.items()}
        return self._traffic.connected | (changed - self._traffic.attempted)

    def _has_busy_thread(self) -> bool:
        daemons = {thread.ident for thread in threading.enumerate() if thread.daemon}
        for thread, frame in current_frames().items():
            if thread in self._traffic.earlier_threads:
                continue
            files = (f.f_code.co_filename for f, _ in traceback.walk_stack(frame))
            is_idle_worker = frame.f_code.co_name == "_worker"  # of concurrent.futures
            if any(map(is_user_code, files)) or not (is_idle_worker or thread in daemons):
                return True
        return False

    def _explain_exception(self) -> str:
        """Looks for an exception that contradicts the observation that nothing was sent."""
        if self._requests or self._traffic.attempted or self._failed_in_psycopg():
            return ""
        if isinstance(self._exc, (TimeoutError, ConnectionResetError, ConnectionAbortedError)):
            return "reported a lost response"
        if not self._owns_process and not all(map(self._is_deliberate, _leaves([self._exc]))):
            return "failed with an unexpected exception, possibly after its effect on a mock"
        return ""

    def _failed_in_psycopg(self) -> bool:
        """Reports whether psycopg has failed to connect."""
        frames = (frame for exc in self._chain for frame, _ in traceback.walk_tb(exc.__traceback__))
        names = ((frame.f_globals.get("__package__"), frame.f_code.co_name) for frame in frames)
        return ("psycopg", "connect") in names

    def _is_deliberate(self, exc: BaseException) -> bool:
        """Reports whether a raise statement of the project or of this package has chosen exc."""
        if (tb := exc.__traceback__) is None:
            return False
        while tb.tb_next is not None:
            tb = tb.tb_next
        code = tb.tb_frame.f_code
        package = str(tb.tb_frame.f_globals.get("__name__")).partition(".")[0]
        is_own = is_user_code(code.co_filename) or package == self._package
        is_raise = dis.opname[code.co_code[tb.tb_lasti]] == "RAISE_VARARGS"
        return is_raise and (is_own or code.co_filename.startswith(ROOT))


def _explain_refusal(requests: list[Request]) -> str:
    """After a lost write, the task must have asked the receiver. A refused repeat says nothing."""
    writes = [request for request in requests if not request.is_read]
    if writes and requests[-1] is writes[-1] and writes[-1].outcome is not Outcome.ACCEPTED:
        return _describe_first([r for r in writes if r.outcome is Outcome.LOST])
    return ""


def _describe_first(requests: list[Request]) -> str:
    """Describes the request that is most likely to be the effect, or returns ""."""
    return min(requests, key=lambda request: request.is_read).describe() if requests else ""


def _describe_library(*names: str) -> str:
    listed = " or ".join(sorted(set(names))[:3])
    return f"failed, and may have used the native code of {listed}, which cannot be observed"


def _is_from_call(exc: BaseException) -> bool:
    is_failure = isinstance(exc, (_errors.ExecutionError, _errors.ExecutionTerminated))
    return is_failure or _failures.remote_traceback(exc) is not None


def _members(exc: BaseException) -> tuple[BaseException, ...]:
    is_group = any(cls.__name__ == "BaseExceptionGroup" for cls in type(exc).__mro__)
    return tuple(getattr(exc, "exceptions")) if is_group else ()


def _leaves(exceptions: list[BaseException]) -> Iterator[BaseException]:
    for exc in exceptions:
        if members := _members(exc):
            yield from _leaves(list(members))
        else:
            yield exc


def _chain(exc: BaseException | None, seen: set[int]) -> Iterator[BaseException]:
    """Yields an exception and all that have led to it, including those that "from None" hides."""
    if exc is not None and id(exc) not in seen:
        seen.add(id(exc))
        yield exc
        for earlier in exc.__cause__, exc.__context__, *_members(exc):
            yield from _chain(earlier, seen)
