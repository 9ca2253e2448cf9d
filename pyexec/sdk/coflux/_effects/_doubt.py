"""Decides whether a failed attempt of a task with once= is known to have had no effect.

It lists the safe cases, so that an omission needs a person instead of repeating an effect.
"""

from __future__ import annotations

import dis
import threading
import traceback
from collections.abc import Iterator
from types import FrameType

from coflux import _errors, _failures, _retry_after
from coflux._base import _platform
from coflux._base._package import ROOT, is_user_code
from coflux._durable._stack import current_frames
from coflux._effects import _drivers
from coflux._effects._protocols import Outcome, Request
from coflux._effects._traffic import Traffic, is_telemetry

_WRITE_METHODS = ("POST", "PUT", "PATCH", "DELETE")


class Attempt:
    """A failed attempt. module is that of its function."""

    def __init__(self, exc: BaseException, traffic: Traffic, module: str, owns_process: bool):
        self._exc = exc
        self._traffic = traffic
        self._package = module.partition(".")[0]
        self._owns_process = owns_process
        self._chain = list(_chain(exc, set()))
        self._requests = [request for request in traffic.requests if not request.is_setup]

    def explain(self) -> str:
        """Returns why it may have had its effect, as a predicate, or "" if it has had none."""
        if isinstance(self._exc, _errors.EffectRefused):
            return self._explain_refusal()
        if _retry_after.find(self._exc) is not None:
            return self._explain_retry_after()
        return self._explain_requests() or self._explain_unobserved() or self._explain_exception()

    def is_observed(self) -> bool:
        """Reports whether a safe attempt is known to be so without relying on the task's word."""
        has_only_written = self._traffic.has_written_file and not self._has_made_requests()
        return not (has_only_written or self._explain_requests() or self._explain_unobserved())

    def has_replaced_error(self) -> bool:
        """Reports whether the task has raised its own exception "from None"."""
        exc = self._exc
        return exc.__suppress_context__ and exc.__cause__ is None and self._is_deliberate(exc)

    def _has_made_requests(self) -> bool:
        return (
            bool(self._requests or self._traffic.has_tried_to_connect) or self._failed_in_psycopg()
        )

    def _explain_refusal(self) -> str:
        """The refusal of a repeated request says nothing about the one that was lost."""
        writes = [request for request in self._requests if not request.is_read]
        if writes and self._requests[-1] is writes[-1] and writes[-1].outcome is Outcome.REFUSED:
            return _describe_first([r for r in writes if r.outcome is Outcome.LOST])
        return ""

    def _explain_retry_after(self) -> str:
        """The task vouches for the last response, whatever its status."""
        lost = [request for request in self._requests if request.outcome is Outcome.LOST]
        earlier = [
            r for r in self._requests[:-1] if r.outcome is Outcome.ACCEPTED and not r.is_read
        ]
        if doubt := _describe_first(lost + earlier):
            return doubt
        if self._traffic.may_have_failed_program():
            return "has started a program that may have lost a response"
        has_handled_error = not all(map(self._is_deliberate, _leaves(self._chain)))
        return self._explain_unobserved() if has_handled_error else ""

    def _explain_requests(self) -> str:
        """A successful read counts as the effect, unless it has prepared a write that was refused."""
        open_requests: list[Request] = []
        for request in self._requests:
            if request.outcome is not Outcome.REFUSED:
                open_requests.append(request)
            elif not request.is_read:
                open_requests = _without_reads(open_requests)
        if self._was_writing():
            open_requests = _without_reads(open_requests)
        return _describe_first(open_requests)

    def _was_writing(self) -> bool:
        """Reports whether a client has failed in a write, of which it may not have sent anything."""
        for frame in self._library_frames():
            method = frame.f_locals.get("method")
            is_write = isinstance(method, str) and method.upper() in _WRITE_METHODS
            if is_write or frame.f_globals.get("__name__") == "smtplib":
                return True
        return False

    def _explain_unobserved(self) -> str:
        traffic = self._traffic
        if traffic.has_started_program or (self._owns_process and _platform.has_children()):
            return "failed after it had started a program"
        if traffic.connected - traffic.observed:
            return "failed after it had opened a connection"
        if traffic.drivers.has_changed_database():
            return "failed after a change in its SQLite database"
        if self._owns_process and self._has_busy_thread():
            return "failed while one of its threads was still running"
        if any(map(_is_from_call, self._chain)):
            return "failed with the error of a call that it had made"
        if driver := traffic.drivers.find_used(traffic.observed):
            return _describe_driver(driver)
        return ""

    def _has_busy_thread(self) -> bool:
        daemons = {thread.ident for thread in threading.enumerate() if thread.daemon}
        for thread, frame in current_frames().items():
            if thread in self._traffic.earlier_threads or is_telemetry(thread):
                continue
            files = (f.f_code.co_filename for f, _ in traceback.walk_stack(frame))
            is_idle_worker = frame.f_code.co_name == "_worker"  # of concurrent.futures
            if any(map(is_user_code, files)) or not (is_idle_worker or thread in daemons):
                return True
        return False

    def _explain_exception(self) -> str:
        """Judges an attempt of which no request may have had an effect."""
        is_deliberate = all(map(self._is_deliberate, _leaves([self._exc])))
        if self._has_made_requests():
            is_from_client = all(map(_is_from_client, _leaves([self._exc])))
            if self._traffic.has_written_file and not (is_deliberate or is_from_client):
                return "failed after it had written a file"
            return ""
        if not is_deliberate:
            return "failed with an unexpected exception, possibly after its effect"
        if isinstance(self._exc, (TimeoutError, ConnectionResetError, ConnectionAbortedError)):
            return "reported a lost response"
        if self._owns_process and self._traffic.drivers.may_have_used_inherited():
            return "failed, and may have used a connection that was already open"
        drivers = _drivers.find_loaded()
        return _describe_driver(drivers[0]) if drivers else ""

    def _failed_in_psycopg(self) -> bool:
        """Reports whether psycopg has failed to connect."""
        names = ((f.f_globals.get("__package__"), f.f_code.co_name) for f in self._library_frames())
        return ("psycopg", "connect") in names

    def _library_frames(self) -> Iterator[FrameType]:
        for exc in self._chain:
            for frame, _ in traceback.walk_tb(exc.__traceback__):
                if not is_user_code(frame.f_code.co_filename):
                    yield frame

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


def _describe_first(requests: list[Request]) -> str:
    """Describes the request that is most likely to be the effect, or returns ""."""
    return min(requests, key=lambda request: request.is_read).describe() if requests else ""


def _describe_driver(name: str) -> str:
    return f"failed, and may have used {name}, whose requests cannot be observed"


def _without_reads(requests: list[Request]) -> list[Request]:
    return [r for r in requests if not (r.is_read and r.outcome is Outcome.ACCEPTED)]


def _is_from_client(exc: BaseException) -> bool:
    return isinstance(exc, OSError) or type(exc).__module__ != "builtins"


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
