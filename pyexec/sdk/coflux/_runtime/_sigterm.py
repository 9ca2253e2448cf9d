"""Recognizes exceptions that follow the SIGTERM with which a worker's job ends.

The node decides that for the outcome of an execution (node/agent/handover.go). This module covers
the places where the process itself would act on such an exception.
"""

from __future__ import annotations

import _signal  # type: ignore[import-not-found]

TYPE_CHECKING = False
if TYPE_CHECKING:
    from coflux._runtime._execution import Context

# The requests with which a workflow may compensate.
EFFECTS = frozenset(
    ("submit_execution", "submit_input", "send_event", "start_run", "cancel", "revoke_tasks")
)


def is_from_handler(exc: BaseException) -> bool:
    """Reports whether the SIGTERM handler has raised an exception."""
    code = getattr(_signal.getsignal(_signal.SIGTERM), "__code__", None)
    entry = exc.__traceback__
    while entry is not None and entry.tb_frame.f_code is not code:
        entry = entry.tb_next
    return entry is not None


def is_interruption(context: Context, exc: BaseException) -> bool:
    """Reports whether an exception follows the job's SIGTERM."""
    # Without a handler the process would be dead, but a library may have removed its handler since.
    may_handle = isinstance(exc, SystemExit) or _signal.getsignal(_signal.SIGTERM)
    if not may_handle or context.channel.refuse is not None:
        return False
    return bool(context.channel.wait(context.channel.request("check_sigterm", {})))
