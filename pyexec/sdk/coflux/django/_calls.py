"""How a call of a Django task is stored in the arguments of a run.

The workflow has the task's parameters, so that the web UI shows them and limits can refer to them.
A last parameter holds the envelope, which has the rest of the task's result. The envelope describes
the other arguments, so a call stays readable after the signature has changed. A run that is started
by a schedule or by hand has no envelope.
"""

from __future__ import annotations

import dataclasses
import inspect
from collections.abc import Mapping, Sequence
from datetime import datetime, timezone
from typing import Any

from django.conf import settings

from coflux._client import _jobs
from coflux._parameters import _POSITIONAL_OR_KEYWORD, _VAR_KEYWORD, _VAR_POSITIONAL, Parameters
from coflux.django import _api

# The member of an envelope that says how each argument was passed: "" by position, by its name,
# as "*" or "**", or None if it was omitted.
_LAYOUT = "task_arguments"
# The member with the arguments of a call that matches only the signature of the task's decorator.
_UNMATCHED = "unmatched_arguments"
_STARS = {_VAR_POSITIONAL: "*", _VAR_KEYWORD: "**"}


@dataclasses.dataclass(frozen=True)
class Call:
    """Its envelope may have: id, enqueued_at, database, and the members of overrides()."""

    args: list[Any]
    kwargs: dict[str, Any]
    envelope: dict[str, Any]


class Signature:
    """The parameters of a task, without its context."""

    needs_names = False  # an option of the workflow depends on the values of its parameters

    def __init__(self, task: Any) -> None:
        self._name, self._task = task.name, task
        self._parameters = parameters = Parameters(task.func)
        if task.takes_context:
            del parameters.kinds["context"]
        self.names = list(parameters.kinds)
        self._envelope = "enqueued"
        while self._envelope in self.names:
            self._envelope += "_"

    def of_workflow(self) -> inspect.Signature:
        """Returns the signature of the workflow.

        It has no annotations, because Django neither checks nor converts arguments.
        """
        kind, empty = inspect.Parameter.KEYWORD_ONLY, inspect.Parameter.empty
        defaults = {**self._parameters.defaults, self._envelope: None}
        return inspect.Signature(
            [
                inspect.Parameter(name, kind, default=defaults.get(name, empty))
                for name in [*self.names, self._envelope]
            ]
        )

    def pack(self, call: Call) -> list[Any]:
        """Returns the arguments of the run. It raises TypeError if the call does not match."""
        try:
            packed = self._parameters.pack(self._name, call.args, call.kwargs)
        except TypeError as exc:
            if not self._matches_wrapper(call):
                raise
            if self.needs_names:
                raise TypeError(
                    f"{exc}. If its decorator supplies arguments, cache=, defer=, once= and limits"
                    " cannot refer to them: give the wrapper an explicit __signature__"
                ) from None
            unmatched = {_LAYOUT: [], _UNMATCHED: [call.args, call.kwargs]}
            return [*(None for _ in self.names), {**call.envelope, **unmatched}]
        values: list[Any] = []
        layout: list[str | None] = []
        for index, (name, kind) in enumerate(self._parameters.kinds.items()):
            if kind <= _POSITIONAL_OR_KEYWORD and index < len(call.args):
                layout.append("")
            elif kind in _STARS:
                layout.append(_STARS[kind])
            else:
                layout.append(
                    name if kind >= _POSITIONAL_OR_KEYWORD and name in call.kwargs else None
                )
            value = packed[index] if index < len(packed) else self._parameters.defaults[name]
            values.append(value if layout[-1] is not None else self._shown_default(value))
        return [*values, {**call.envelope, _LAYOUT: layout}]

    def _matches_wrapper(self, call: Call) -> bool:
        """Reports whether a decorator accepts the call. It may supply or remove arguments."""
        context = [None] if self._task.takes_context else []
        try:
            signature = inspect.signature(self._task.func, follow_wrapped=False)
            signature.bind(*context, *call.args, **call.kwargs)
        except TypeError:
            return False
        return True

    def _shown_default(self, value: object) -> object:
        try:
            return _jobs.as_json(self._name, value)
        except TypeError:
            return None

    def unpack(self, packed: Sequence[Any]) -> Call:
        """Returns the call that the arguments of a run describe."""
        if not packed or not isinstance(packed[-1], dict) or _LAYOUT not in packed[-1]:
            given, named = self._parameters.unpack(self._name, packed[: len(self.names)])
            return Call(list(given), named, {})
        if unmatched := packed[-1].get(_UNMATCHED):
            return Call(list(unmatched[0]), dict(unmatched[1]), packed[-1])
        args: list[Any] = []
        kwargs: dict[str, Any] = {}
        for how, value in zip(packed[-1][_LAYOUT], packed):
            if how == "":
                args.append(value)
            elif how == "*":
                args += value
            elif how == "**":
                kwargs.update(value)
            elif how is not None:
                kwargs[how] = value
        return Call(args, kwargs, packed[-1])


def overrides(task: Any, declared: Any) -> dict[str, Any]:
    """Returns what task.using() has changed, as JSON."""
    changes = {
        name: getattr(task, name)
        for name in ("priority", "queue_name", "backend")
        if getattr(task, name) != getattr(declared, name)
    }
    if task.run_after is not None:
        changes["run_after"] = task.run_after.isoformat()
    return changes


def with_overrides(declared: Any, envelope: Mapping[str, Any]) -> Any:
    """Returns the task as it was enqueued.

    It is not validated again: a queue may have been removed from the settings since then.
    """
    changes = {
        name: envelope[name] for name in ("priority", "queue_name", "backend") if name in envelope
    }
    if "run_after" in envelope:
        changes["run_after"] = datetime.fromisoformat(envelope["run_after"])
    if not changes:
        return declared
    task = object.__new__(type(declared))
    for field in dataclasses.fields(declared):
        object.__setattr__(task, field.name, changes.get(field.name, getattr(declared, field.name)))
    return task


def new_result(task: Any, result_id: str, call: Call) -> Any:
    """Returns the TaskResult of a call that has not started."""
    return _api.base.TaskResult(
        task=task,
        id=result_id,
        status=_api.base.TaskResultStatus.READY,
        enqueued_at=to_datetime(call.envelope.get("enqueued_at")),
        started_at=None,
        last_attempted_at=None,
        finished_at=None,
        args=call.args,
        kwargs=call.kwargs,
        backend=task.backend,
        errors=[],
        worker_ids=[],
    )


def update(result: Any, **fields: Any) -> None:
    """Changes a TaskResult, which is frozen for users."""
    for name, value in fields.items():
        object.__setattr__(result, name, value)


def to_datetime(milliseconds: int | None) -> datetime | None:
    if milliseconds is None:
        return None
    return datetime.fromtimestamp(milliseconds / 1000, timezone.utc if settings.USE_TZ else None)
