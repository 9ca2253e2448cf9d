"""Leaves a file lock that an import keeps to the workflow with which a run has started.

A script holds such a lock once for all of its functions. Its tasks would otherwise wait for their
own caller, or exit as if another copy were running.
"""

from __future__ import annotations

import fcntl
import sys

from coflux._code import _snapshot
from coflux._definitions import _registry

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import FrameType
    from typing import Any

    from coflux._base._job import Job


def install(job: Job) -> None:
    """Prepares a new process for its import."""
    for name in ("flock", "lockf"):
        setattr(fcntl, name, _wrap(getattr(fcntl, name), job))


def _wrap(original: Callable[..., None], job: Job) -> Callable[..., None]:
    def lock(*args: Any) -> None:
        if not _is_kept(sys._getframe()):
            original(*args)
        elif job.outside and not job.look and job.execution_id.split(":")[1:2] == ["1"]:
            original(*args)
            job.keeps_process = True  # or the lock would end during a long wait

    return lock


def _is_kept(frame: FrameType | None) -> bool:
    """Reports whether the innermost top-level line is one whose lock outlasts the import."""
    while frame is not None:
        name = frame.f_globals.get("__name__")
        if frame.f_code.co_name == "<module>" and name != "__main__":
            return [name, frame.f_lineno] in _snapshot.locks()
        frame = frame.f_back
    return _registry.setting_up and [_snapshot.SETUP, 0] in _snapshot.locks()
