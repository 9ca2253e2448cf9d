"""Recognizes exceptions that follow the SIGTERM with which a worker's job ends.

The node decides that for the outcome of an execution (node/agent/handover.go). This module covers
the places where the process itself would act on such an exception.
"""

from __future__ import annotations

import _signal  # type: ignore[import-not-found]

TYPE_CHECKING = False
if TYPE_CHECKING:
    from coflux._base._context import Context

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


def is_possible(context: Context, exc: BaseException | None) -> bool:
    """Reports whether the process may have survived SIGTERM. exc is None after a return."""
    # A library that exits may have removed its handler by now.
    may_handle = isinstance(exc, SystemExit) or _signal.getsignal(_signal.SIGTERM)
    return bool(may_handle) and context.channel.refuse is None


def has_arrived(context: Context, exc: BaseException | None) -> bool:
    """Asks the node whether an exception or a return follows the job's SIGTERM."""
    if not is_possible(context, exc):
        return False
    request = context.channel.request(
        "check_sigterm", {"execution_id": context.execution_id, "failed": exc is not None}
    )
    return bool(context.channel.wait(request))
