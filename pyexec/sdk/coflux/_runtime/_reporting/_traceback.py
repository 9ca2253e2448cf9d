"""Describes errors, with tracebacks that omit this package and the import machinery."""

from __future__ import annotations

import sys
import traceback

from coflux import _errors, _failures
from coflux._base._package import ROOT
from coflux._code import _snapshot

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from coflux._base._messages import Error
    from coflux._target import Target


def text(exc: BaseException) -> str:
    """Formats a traceback.

    A remote error's traceback continues with its frames in the other execution.
    """
    _snapshot.prime_lines(_files(exc, set()))
    formatted = "".join(_lines(exc, set()))
    if '  File "' in formatted:
        return formatted
    last = traceback.extract_tb(exc.__traceback__)[-1:]
    if last and last[0].filename.startswith(ROOT) and (last[0].line or "").startswith("raise "):
        # This package raised it, for example for a bad return value, so the message suffices.
        return ""
    return "".join(traceback.format_exception(exc))


def _lines(exc: BaseException, seen: set[int]) -> list[str]:
    seen.add(id(exc))
    remote = _failures.remote_traceback(exc)
    lines: list[str] = []
    if remote is None:
        if exc.__cause__ is not None and id(exc.__cause__) not in seen:
            lines = [
                *_lines(exc.__cause__, seen),
                "\nThe above exception was the direct cause of the following exception:\n\n",
            ]
        elif (
            exc.__context__ is not None
            and not exc.__suppress_context__
            and id(exc.__context__) not in seen
        ):
            lines = [
                *_lines(exc.__context__, seen),
                "\nDuring handling of the above exception, another exception occurred:\n\n",
            ]
    frames = [
        frame
        for frame in traceback.extract_tb(exc.__traceback__)
        if not _is_internal(frame.filename)
    ]
    lines += ["Traceback (most recent call last):\n", *traceback.format_list(frames)]
    if not frames and isinstance(exc, SyntaxError) and exc.filename and exc.lineno:
        lines.append(
            f'  File "{exc.filename}", line {exc.lineno}, in <module>\n   '
            f" {(exc.text or '').strip()}\n"
        )
    if remote is not None:
        lines.append(remote.text)
    for number, part in enumerate(getattr(exc, "exceptions", None) or (), 1):
        if isinstance(part, BaseException) and id(part) not in seen:
            lines += [f"Exception {number} of the group:\n", *_lines(part, seen)]
    return lines + traceback.format_exception_only(exc)


def _is_internal(filename: str) -> bool:
    return filename.startswith((ROOT, "<frozen importlib", "<frozen runpy"))


def _files(exc: BaseException | None, seen: set[int]) -> set[str]:
    """Returns the files in the tracebacks of an exception, its causes and its contexts."""
    files: set[str] = set()
    while exc is not None and id(exc) not in seen:
        seen.add(id(exc))
        tb = exc.__traceback__
        while tb is not None:
            files.add(tb.tb_frame.f_code.co_filename)
            tb = tb.tb_next
        files |= _files(exc.__cause__, seen)
        exc = exc.__context__
    return files


def _is_refusal(exc: BaseException) -> bool:
    """Reports whether once= has kept a function from running."""
    return isinstance(exc, _errors.CofluxError) and "_coflux_refused" in vars(exc)


def _kind(exc: BaseException) -> str:
    """Returns the state.ErrorKind of an exception."""
    if isinstance(exc, _errors.EffectUnknown) and not _is_refusal(exc):
        return "unknown"
    if isinstance(exc, _errors.EffectRefused):
        return "refused"
    if isinstance(exc, _errors.ExecutionTerminated):
        return "cancelled" if isinstance(exc, _errors.ExecutionCancelled) else "other"
    modules = map(
        sys.modules.get, ("builtins", "asyncio", "concurrent.futures")
    )  # one class from 3.11
    timeouts = tuple(getattr(module, "TimeoutError", TimeoutError) for module in modules)
    return "timeout" if isinstance(exc, timeouts) else "other"


def describe(
    exc: BaseException, target: Target[..., Any] | None, has_returned: bool = False
) -> Error:
    """Describes an exception. has_returned: it followed the function, so its effect must not repeat."""
    retryable = None
    if sent := sys.modules.get("coflux._runtime._sent_code._sent"):
        exc = sent.explain(exc)
    module = sys.modules.get("coflux._retry_after")
    retry_after = None if module is None or target is None else module.read(exc, target)
    if target is not None and target.options.retries is not None and retry_after is None:
        try:
            # exc may be a BaseException.
            retryable = target.options.retries.accepts(exc)  # type: ignore[arg-type]
        except Exception as predicate_error:
            exc = predicate_error
        if type(exc) is _errors.StateError:
            retryable = False  # a retry keeps the run's locks, and would be refused again
    kind = "unknown" if has_returned else _kind(exc)
    is_guarded = (
        target is not None and target.kind == "task" and (target.once or not target.options.restart)
    )
    if kind == "unknown" and is_guarded or type(exc) is _errors.OnceError or _is_refusal(exc):
        retryable = False
    if kind == "refused" or (type(exc) is RuntimeError and "_coflux_final" in vars(exc)):
        retryable = False
    if retry_after is not None:
        exc = vars(exc).get("_coflux_reason", exc)  # the error that a Celery task retries
    description: Error = {
        "type": _errors.type_name(exc),
        "message": _failures.text(exc),
        "traceback": text(exc),
        "kind": kind,
    }
    try:
        if files := sys.modules.get("coflux._files"):
            with files.attaching():
                description["exact"] = _failures.pack(exc)
        else:
            description["exact"] = _failures.pack(exc)  # the serialized exception
    except Exception:
        pass  # the message is enough
    if retry_after is not None:
        description["retry_after"] = retry_after
    if retryable is not None:
        description["retryable"] = retryable
    return description
