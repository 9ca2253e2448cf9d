"""The methods of Client that manage schedules."""

from __future__ import annotations

import dataclasses
import functools
import json
import urllib.parse
import warnings
from collections.abc import Callable
from datetime import datetime, timedelta, timezone
from typing import TYPE_CHECKING, Any, Literal

from coflux._client import _threads, _values
from coflux._client._transport import Mesh
from coflux._schedules import Schedule
from coflux._target import Target


@dataclasses.dataclass(frozen=True)
class ScheduleInfo:
    """A schedule, as the mesh reports it.

    name: its full name.
    workflow: the workflow that it starts, as "module/name".
    arguments: the arguments by parameter name, or by index if the name is unknown.
    cron: its cron expression, or None if it has an interval.
    every: its interval, or None if it has a cron expression.
    timezone: its time zone.
    labels: the labels of its runs.
    declared: whether it is defined in code, so that only a deploy can change or delete it.
    paused: whether it is paused.
    problem: why the mesh has paused it, or cannot start its runs; otherwise None.
    next_run_at: when its next run starts, in UTC, or None if none is planned.
    last_run_id: the latest run for one of its last 20 scheduled times, or None.
    """

    name: str
    workflow: str
    arguments: dict[str, Any]
    cron: str | None
    every: timedelta | None
    timezone: str
    labels: dict[str, str]
    declared: bool
    paused: bool
    problem: str | None
    next_run_at: datetime | None
    last_run_id: str | None


class ScheduleMethods:
    if TYPE_CHECKING:  # Client provides these
        _mesh: Mesh
        _labels: dict[str, str]
        _priority: int | None
        _refresh: list[str] | None

        def _find_workspace(self, create: bool = False) -> str: ...
        def _post_once(self, path: str, body: dict[str, Any]) -> Any: ...
        def _request(self, method: str, path: str) -> Any: ...
        def _schemas(self, workspace: str, module: str, name: str) -> dict[str, dict[str, Any]]: ...

    def set_schedule(
        self, workflow: Target[..., Any] | str, /, schedule: Schedule, *, paused: bool = False
    ) -> Literal["created", "updated", "unchanged"]:
        """Creates a schedule or replaces its settings, atomically, and returns what happened.

        An existing schedule keeps its history, and stays paused or active. Its next run moves only
        if the timing changes. with_labels() and with_priority() apply to its runs. It raises
        LookupError if the workflow is not registered, and TypeError if the arguments do not match.

        workflow: "module/name", or the workflow itself.
        schedule: the settings. Its name is required, and identifies it within the workspace.
        paused: whether a new schedule starts out paused.
        """
        module, target = _workflow_name(workflow)
        if not isinstance(schedule, Schedule):
            raise TypeError(f"schedule must be a coflux.Schedule with a name, not {schedule!r}")
        if schedule.name is None:
            raise ValueError(f"{schedule!r} needs a name, such as name='customer-7'")
        if self._refresh is not None:
            raise ValueError("with_refresh() does not apply to schedules: use the original client")
        body = schedule._wire({})
        named = {k: ["json", json.dumps(v)] for k, v in body.get("arguments", {}).items()}
        body.update(
            workspaceId=self._find_workspace(),
            module=module,
            target=target,
            arguments=[],
            namedArguments=named,
            labels=self._labels,
            priority=self._priority,
            paused=paused,
        )
        reply = self._post_once("/api/set_schedule", body)
        if warning := reply.get("warning"):
            warnings.warn(f"schedule {schedule.name}: {warning}", stacklevel=2)
        return reply["change"]  # type: ignore[no-any-return]

    def list_schedules(self, prefix: str = "") -> list[ScheduleInfo]:
        """Returns the workspace's schedules, sorted by name. It omits backfills.

        prefix: only schedules whose name starts with this.
        """
        return self._read_schedules("", lambda name: name.startswith(prefix))

    def get_schedule(self, name: str) -> ScheduleInfo | None:
        """Returns a schedule, or None if it does not exist.

        name: its full name.
        """
        query = "?" + urllib.parse.urlencode({"name": name})
        return next(iter(self._read_schedules(query, lambda other: other == name)), None)

    def pause_schedule(self, name: str) -> None:
        """Pauses a schedule, so that its times are skipped. It raises LookupError if there is none.

        name: its full name.
        """
        self._change_schedule("/api/pause_schedule", name)

    def resume_schedule(self, name: str) -> None:
        """Resumes a schedule, if it is paused. It raises LookupError if there is none.

        name: its full name.
        """
        self._change_schedule("/api/resume_schedule", name)

    def delete_schedule(self, name: str, *, missing_ok: bool = False) -> None:
        """Deletes a schedule that is not defined in code. Its runs continue.

        name: its name.
        missing_ok: do not raise LookupError if it does not exist.
        """
        self._find_workspace()  # a wrong workspace is an error in either case
        try:
            self._change_schedule("/api/delete_schedule", name)
        except LookupError:
            if not missing_ok:
                raise

    async def aset_schedule(
        self, workflow: Target[..., Any] | str, /, schedule: Schedule, *, paused: bool = False
    ) -> Literal["created", "updated", "unchanged"]:
        """Like set_schedule(), but does not block the event loop.

        workflow: as for set_schedule().
        schedule: as for set_schedule().
        paused: as for set_schedule().
        """
        return await _threads.to_thread(self.set_schedule, workflow, schedule, paused=paused)

    async def alist_schedules(self, prefix: str = "") -> list[ScheduleInfo]:
        """Like list_schedules(), but does not block the event loop.

        prefix: as for list_schedules().
        """
        return await _threads.to_thread(self.list_schedules, prefix)

    async def aget_schedule(self, name: str) -> ScheduleInfo | None:
        """Like get_schedule(), but does not block the event loop.

        name: its full name.
        """
        return await _threads.to_thread(self.get_schedule, name)

    async def apause_schedule(self, name: str) -> None:
        """Like pause_schedule(), but does not block the event loop.

        name: its full name.
        """
        await _threads.to_thread(self.pause_schedule, name)

    async def aresume_schedule(self, name: str) -> None:
        """Like resume_schedule(), but does not block the event loop.

        name: its full name.
        """
        await _threads.to_thread(self.resume_schedule, name)

    async def adelete_schedule(self, name: str, *, missing_ok: bool = False) -> None:
        """Like delete_schedule(), but does not block the event loop.

        name: its name.
        missing_ok: as for delete_schedule().
        """
        await _threads.to_thread(self.delete_schedule, name, missing_ok=missing_ok)

    def _change_schedule(self, path: str, name: str) -> None:
        self._post_once(path, {"workspaceId": self._find_workspace(), "name": name})

    def _read_schedules(self, query: str, matches: Callable[[str], bool]) -> list[ScheduleInfo]:
        workspace = self._find_workspace()
        documents = self._request("GET", f"/topics/workspaces/{workspace}/schedules{query}")

        @functools.cache
        def parameter_names(module: str, target: str) -> dict[int, str]:
            return dict(enumerate(self._schemas(workspace, module, target)))

        def arguments(document: dict[str, Any]) -> dict[str, Any]:
            named = {}
            recorded = dict(enumerate(document.get("argumentNames", ())))
            for index, value in enumerate(document["arguments"]):
                if value.get("data") != {"type": "default"}:
                    names = recorded or parameter_names(document["module"], document["target"])
                    named[names.get(index, str(index))] = _values._value(self._mesh, value, None)
            return named

        return [
            _info(name, document, arguments(document))
            for name, document in sorted(documents.items())
            if matches(name) and not document.get("each")
        ]


def _workflow_name(workflow: Target[..., Any] | str) -> tuple[str, str]:
    if isinstance(workflow, Target):
        if workflow.module == "__main__":
            raise ValueError(
                f"{workflow.name} is defined in this program, but a schedule needs code that nodes"
                ' serve: deploy it, and pass "module/name"'
            )
        if workflow.changed:
            raise ValueError(
                f"a schedule cannot override {', '.join(workflow.changed)} of {workflow.name}:"
                " set the option in @workflow"
            )
        return workflow.module, workflow.name
    if not isinstance(workflow, str) or "/" not in workflow:
        raise ValueError(f'{workflow!r} is not a valid workflow name: use "module/name"')
    module, _, name = workflow.rpartition("/")
    return module, name


def _info(name: str, document: dict[str, Any], arguments: dict[str, Any]) -> ScheduleInfo:
    every, next_at = document["every"], document["next"]
    unschedulable = document.get("stranded") or {}
    return ScheduleInfo(
        name=name,
        workflow=f"{document['module']}/{document['target']}",
        arguments=arguments,
        cron=document["cron"],
        every=timedelta(milliseconds=every) if every else None,
        timezone=document["timezone"],
        labels=document.get("labels") or {},
        declared=document["declared"],
        paused=document["paused"],
        problem=document["reason"] or document.get("blocked") or unschedulable.get("reason"),
        next_run_at=datetime.fromtimestamp(next_at / 1000, timezone.utc) if next_at else None,
        last_run_id=next((o["runId"] for o in reversed(document["past"]) if o["runId"]), None),
    )
