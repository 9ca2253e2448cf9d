"""Passes the changes that a step has made to its arguments on to its caller.

Only the pytest fixture and `coflux dev` need that. Their executions share a process or a machine, so
no node has to store or forward anything.
"""

from __future__ import annotations

import os

from coflux._base import _json

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import TypeAlias

    from coflux._runtime._isolation._arguments import Change

    Report: TypeAlias = list[list[Change]]  # an entry for each checked item of a batch


class Reports:
    """The reports of the steps that run in this process."""

    def __init__(self) -> None:
        self._by_step: dict[str, Report] = {}

    def write(self, execution_id: str, report: Report) -> None:
        """Replaces the report of an execution's step."""
        self._by_step[_step(execution_id)] = report

    def read(self, execution_id: str) -> Report:
        return self._by_step.get(_step(execution_id), [])


class Directory(Reports):
    """The reports of the steps that run on this machine."""

    def __init__(self, path: str) -> None:
        self._path = path

    def write(self, execution_id: str, report: Report) -> None:
        path = os.path.join(self._path, _step(execution_id))
        if any(report):
            os.makedirs(self._path, exist_ok=True)
            with open(path, "wb") as file:
                file.write(_json.dumps(report))
        elif os.path.exists(path):  # from an earlier attempt
            os.unlink(path)

    def read(self, execution_id: str) -> Report:
        try:
            with open(os.path.join(self._path, _step(execution_id)), "rb") as file:
                return _json.loads(file.read())  # type: ignore[no-any-return]
        except FileNotFoundError:
            return []


def _step(execution_id: str) -> str:
    return execution_id.rpartition(":")[0]
