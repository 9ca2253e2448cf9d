"""Reaches the function from a signal handler that runs in another greenlet.

gevent, Playwright and SQLAlchemy switch to greenlets, each of which has its own stack. The function
runs in the thread's first one.
"""

from __future__ import annotations

import sys

TYPE_CHECKING = False

if TYPE_CHECKING:
    from types import FrameType
    from typing import Any


def main_frame(frame: FrameType | None) -> FrameType | None:
    """Returns the innermost frame of the first greenlet, given that of the running one."""
    main = _suspended_main()
    return frame if main is None else main.gr_frame


def throw(exc: BaseException) -> None:
    """Raises in the first greenlet. It returns if the clean-up switches back to the caller."""
    if (main := _suspended_main()) is None:
        raise exc
    main.throw(exc)


def _suspended_main() -> Any:
    get_current = getattr(sys.modules.get("greenlet"), "getcurrent", None)
    main = get_current and get_current().parent
    while main is not None and main.parent is not None:
        main = main.parent
    return main
