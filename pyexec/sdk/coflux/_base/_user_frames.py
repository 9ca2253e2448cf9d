"""Removes this package's frames from the tracebacks that pytest and 'coflux fix' show."""

from __future__ import annotations

from types import TracebackType

from coflux._base._package import ROOT

# The packages through which this one calls user code, or waits for it.
_RUNNERS = ("asyncio", "concurrent", "contextlib", "importlib", "threading")


def keep_only(exc: BaseException) -> None:
    """Changes the tracebacks of an exception, its causes and its members in place.

    A traceback without any user code is left intact.
    """
    pending: list[object] = [exc]
    seen: set[int] = set()
    while pending:
        current = pending.pop()
        if not isinstance(current, BaseException) or id(current) in seen:
            continue
        seen.add(id(current))
        if entries := _user_entries(current.__traceback__):
            for entry, following in zip(entries, [*entries[1:], None]):
                if entry.tb_next is not following:
                    entry.tb_next = following
            BaseException.with_traceback(current, entries[0])
        pending += [current.__cause__, current.__context__]
        if any(base.__name__ == "BaseExceptionGroup" for base in type(current).__mro__):
            pending += getattr(current, "exceptions", ())


def _user_entries(entry: TracebackType | None) -> list[TracebackType]:
    entries, is_internal = [], False
    while entry is not None:
        frame = entry.tb_frame
        is_runner = str(frame.f_globals.get("__name__")).partition(".")[0] in _RUNNERS
        is_internal = frame.f_code.co_filename.startswith(ROOT) or is_internal and is_runner
        if not is_internal:
            entries.append(entry)
        entry = entry.tb_next
    return entries
