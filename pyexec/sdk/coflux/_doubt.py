"""Recognizes the exceptions that leave open whether a request has had its effect."""

from __future__ import annotations

import functools
import sys
import traceback

from coflux._package import is_user_code

# Classes are listed by name to avoid importing their libraries: the standard library, requests,
# urllib3, httpx and aiohttp. Most other clients raise their exceptions from one of these.
_LOST = {
    "ClientPayloadError",
    "ConnectionAbortedError",
    "ConnectionResetError",
    "IncompleteRead",
    "ReadError",
    "ReadTimeout",
    "RemoteProtocolError",
    "SMTPServerDisconnected",
    "SSLEOFError",
    "ServerDisconnectedError",
    "TimeoutError",
}
_NOT_SENT = {
    "ClientConnectorError",
    "ConnectError",
    "ConnectTimeout",
    "ConnectTimeoutError",
    "ConnectionTimeoutError",
    "PoolTimeout",
    "URLError",  # urllib wraps only the errors before the request is complete
}
_CONNECTING_FUNCTIONS = {"connect", "create_connection"}

# A mistake in the code says nothing about the request before it.
_MISTAKES = (ArithmeticError, AttributeError, LookupError, NameError, TypeError, ValueError)
_REQUEST_EVENTS = {"http.client.send", "smtplib.send", "socket.connect", "subprocess.Popen"}

_requests = 0


def count_requests() -> int:
    """Returns the requests that this process has started since the first call of this function."""
    _install_hook()
    return _requests


@functools.cache
def _install_hook() -> None:
    sys.addaudithook(_note_event)


def _note_event(event: str, args: object) -> None:
    global _requests
    if event in _REQUEST_EVENTS:
        _requests += 1


def explain(exc: BaseException, has_sent: bool) -> str:
    """Returns why an exception leaves the outcome of a task open, as a predicate, or ""."""
    if lost := _find_lost_response(exc):
        return f"got no response ({type(lost).__name__}: {lost})"
    if has_sent and isinstance(exc, _MISTAKES) and not _was_raised_by_user(exc):
        return f"failed after it had sent a request ({type(exc).__name__}: {exc})"
    return ""


def _find_lost_response(exc: BaseException | None) -> BaseException | None:
    seen = set()
    while exc is not None and id(exc) not in seen:
        seen.add(id(exc))
        names = {cls.__name__ for cls in type(exc).__mro__}
        if names & _NOT_SENT or _was_connecting(exc):
            return None
        if names & _LOST:
            return exc
        exc = exc.__cause__ if exc.__suppress_context__ else exc.__context__
    return None


def _was_raised_by_user(exc: BaseException) -> bool:
    """Reports whether a raise statement in the user's code has chosen the exception."""
    import dis

    if (tb := exc.__traceback__) is None:
        return False
    while tb.tb_next is not None:
        tb = tb.tb_next
    code = tb.tb_frame.f_code
    is_raise = dis.opname[code.co_code[tb.tb_lasti]] == "RAISE_VARARGS"
    return is_raise and is_user_code(code.co_filename)


def _was_connecting(exc: BaseException) -> bool:
    codes = (frame.f_code for frame, _ in traceback.walk_tb(exc.__traceback__))
    return any(
        code.co_name in _CONNECTING_FUNCTIONS and not is_user_code(code.co_filename)
        for code in codes
    )
