"""Schedules: @workflow(schedule="0 2 * * *", timezone="Europe/Berlin")."""

from __future__ import annotations

from coflux._execution import _context
from coflux._options import milliseconds

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Mapping
    from datetime import datetime
    from typing import Any, Literal

    from coflux._options import Duration
    from coflux._parameters import Parameters

# Stands in for the execution while 'coflux fix' runs a step.
recorded: Any = None


class Schedule:
    """One of a workflow's schedules, for `@workflow(schedule=[...])` or Client.set_schedule().

        Schedule("0 6 * * *", name="eu", timezone="Europe/Berlin", arguments={"region": "eu"})

    In a decorator, the options that are None default to those of the decorator.

    A decorator takes up to 100 entries. One without a name gets `@` and a hash of its timing and
    arguments. Arguments are JSON values, up to 4 KiB in total. Two entries that are due together
    start two runs, and `overlap` counts only an entry's own runs. To keep all runs apart, use a
    concurrency limit.

    cron: a cron expression, or a phrase such as "last working day at 18:00".
    every: a fixed interval to use instead, such as "15m".
    name: up to 100 letters, digits, underscores, hyphens and dots. In a decorator, it is optional,
        and the schedule's full name is "module/workflow:name".
    arguments: the workflow's arguments by parameter name, as JSON values. They are checked against
        the annotations and converted, as for 'coflux submit'.
    timezone: as for a workflow.
    calendar: as for a workflow.
    free_day: as for a workflow.
    overlap: as for a workflow. Only runs of this schedule count.
    catch_up: as for a workflow.
    jitter: as for a workflow.
    """

    def __init__(
        self,
        cron: str | None = None,
        *,
        every: Duration | None = None,
        name: str | None = None,
        arguments: Mapping[str, object] | None = None,
        timezone: str | None = None,
        calendar: str | None = None,
        free_day: str | None = None,
        overlap: Literal["skip", "queue", "cancel", "allow"] | None = None,
        catch_up: Duration | None = None,
        jitter: Duration | None = None,
    ) -> None:
        if (cron is None) == (every is None):
            raise ValueError("a Schedule needs either a cron expression or every=, but not both")
        _check_strings(cron=cron, name=name)
        if name is not None:
            _check_name(name)
        self.name = name
        self._arguments = {} if arguments is None else _json_arguments(arguments)
        options = {
            "cron": cron,
            "every": every,
            "timezone": timezone,
            "calendar": calendar,
            "free_day": free_day,
            "overlap": overlap,
            "catch_up": catch_up,
            "jitter": jitter,
        }
        self._options = {key: value for key, value in options.items() if value is not None}
        self._wire({"calendar": ""})  # raises on the user's line; a decorator may add the calendar

    def __repr__(self) -> str:
        fields = {**self._options, "name": self.name, "arguments": self._arguments or None}
        return f"Schedule({', '.join(f'{k}={v!r}' for k, v in fields.items() if v is not None)})"

    def _wire(self, defaults: Mapping[str, object]) -> dict[str, Any]:
        """Returns the schedule in manifest format."""
        out = _parse_one(**{**defaults, **self._options}) or {}
        if self.name is not None:
            out["name"] = self.name
        if self._arguments:
            out["arguments"] = self._arguments
        return out


def _check_name(name: str) -> None:
    is_plain = name.isascii() and all(c.isalnum() or c in "_-." for c in name)
    if not (is_plain and 0 < len(name) <= 100 and name[0] not in "-."):
        raise ValueError(
            f"{name!r} is not a valid name for a schedule: use up to 100 letters, digits, _, - and"
            " dots, and start with a letter or digit"
        )


def _json_arguments(arguments: Mapping[str, object]) -> dict[str, object]:
    """Returns a copy of a schedule's arguments. It raises if JSON would change their meaning."""

    def copy(name: str, value: object) -> object:
        if isinstance(value, (list, tuple)):
            return [copy(name, item) for item in value]
        if isinstance(value, dict) and all(isinstance(key, str) for key in value):
            return {key: copy(name, item) for key, item in value.items()}
        is_finite = isinstance(value, float) and abs(value) < float("inf")
        if value is None or is_finite or isinstance(value, (str, int)):
            return value
        raise TypeError(
            f"the schedule's argument {name} contains {value!r}, which is not JSON: use strings,"
            " numbers, booleans, None, lists, and dicts with string keys"
        )

    if not hasattr(arguments, "items") or not all(isinstance(name, str) for name in arguments):
        raise TypeError(f"arguments must be a dict by parameter name, not {arguments!r}")
    return {name: copy(name, value) for name, value in arguments.items()}


def parse(
    schedule: object, every: object, **options: object
) -> dict[str, object] | list[dict[str, Any]] | None:
    """Returns a decorator's schedule, or its list of schedules, in manifest format."""
    if schedule is not None and every is not None:
        raise ValueError("schedule and every are mutually exclusive: pass only one")
    if schedule is None or isinstance(schedule, str):
        return _parse_one(schedule, every, **options)
    listed: list[dict[str, Any]] = []
    for entry in schedule if isinstance(schedule, (list, tuple)) else [schedule]:
        if not isinstance(entry, (str, Schedule)):
            raise TypeError(
                f"schedule must be a string, a coflux.Schedule or a list of them, not {entry!r}"
            )
        wire = (Schedule(entry) if isinstance(entry, str) else entry)._wire(options)
        if any(wire.get("name", wire) == other.get("name", other) for other in listed):
            raise ValueError(
                f"the schedule {wire.get('name', entry)!r} is listed twice: remove one, or give"
                " them different names"
            )
        listed.append(wire)
    return listed


def check_arguments(listed: list[dict[str, Any]], workflow: str, parameters: Parameters) -> None:
    """Raises unless each schedule's arguments match the parameters. The node checks their types."""
    for position, entry in enumerate(listed, 1):
        subject = f"schedule {entry.get('name', position)!r} of {workflow}()"
        arguments = entry.get("arguments", {})
        for name in arguments:
            if name not in parameters.kinds:
                names = ", ".join(parameters.kinds) or "no arguments"
                raise TypeError(f"{subject} passes {name!r}, but the workflow takes {names}")
        for name in parameters.kinds:
            if name not in arguments and name not in parameters.defaults:
                raise TypeError(
                    f"{subject} is missing the argument {name!r}: use Schedule(...,"
                    f" arguments={{{name!r}: ...}}), or give the parameter a default"
                )


def _parse_one(
    cron: object = None,
    every: object = None,
    timezone: object = None,
    overlap: object = None,
    catch_up: object = None,
    jitter: object = None,
    calendar: object = None,
    free_day: object = None,
) -> dict[str, object] | None:
    """Returns the schedule in manifest format, or None. The node validates the cron expression."""
    schedule_options = {
        "timezone": timezone,
        "overlap": overlap,
        "catch_up": catch_up,
        "jitter": jitter,
        "calendar": calendar,
        "free_day": free_day,
    }
    if cron is None and every is None:
        for name, value in schedule_options.items():
            if value is not None:
                raise ValueError(f"{name} requires a schedule: also pass schedule= or every=")
        return None
    _check_strings(overlap=overlap)
    if overlap not in (None, "skip", "queue", "cancel", "allow"):
        raise ValueError(f"overlap must be 'skip', 'queue', 'cancel' or 'allow', not {overlap!r}")
    out = {
        "cron": cron,
        "every": None if every is None else milliseconds("every", every),
        **calendar_settings(timezone, calendar, free_day),
        "overlap": overlap,
        "catchUp": catch_up if catch_up in (None, "all") else milliseconds("catch_up", catch_up),
        "jitter": None if jitter is None else milliseconds("jitter", jitter),
    }
    return {name: value for name, value in out.items() if value is not None}


def calendar_settings(timezone: object, calendar: object, free_day: object) -> dict[str, object]:
    """Returns the time zone and calendar options in manifest format."""
    _check_strings(timezone=timezone, calendar=calendar)
    if free_day not in (None, "skip", "before", "after"):
        raise ValueError(f"free_day must be 'skip', 'before' or 'after', not {free_day!r}")
    if free_day is not None and calendar is None:
        raise ValueError(
            "free_day applies to the non-working days of a calendar: also pass calendar="
        )
    return {"timezone": timezone, "calendar": calendar, "freeDay": free_day}


def _check_strings(**options: object) -> None:
    for name, value in options.items():
        if value is not None and not isinstance(value, str):
            raise TypeError(f"{name} must be a string, not {value!r}")


def _time_of_day(text: str) -> str:
    hour, _, minute = text.partition(":")
    is_digits = text.isascii() and hour.isdigit() and minute.isdigit()
    if not is_digits or len(minute) != 2 or int(hour) > 23 or int(minute) > 59:
        raise ValueError(
            "deadline must be a duration such as '2h', or a time of day from '00:00' to '23:59', not"
            f" {text!r}"
        )
    return f"{int(hour):02}:{minute}"


def alert_settings(
    late_after: object, deadline: object, on_failure: object, module: str
) -> dict[str, object] | None:
    """Returns the alerting options in manifest format, or None."""
    out: dict[str, object] = {}
    if late_after is not None:
        out["lateAfter"] = milliseconds("late_after", late_after)
    if isinstance(deadline, str) and ":" in deadline:
        out["deadlineAt"] = _time_of_day(deadline)
    elif deadline is not None:
        out["deadline"] = milliseconds("deadline", deadline)
    if on_failure is not None:
        if not isinstance(on_failure, str):
            raise TypeError(
                "on_failure must be the name of a workflow, 'page' or 'shop.ops/page', not"
                f" {on_failure!r}"
            )
        out["onFailure"] = on_failure if "/" in on_failure else f"{module}/{on_failure}"
    return out or None


def scheduled_time() -> datetime | None:
    """Returns the run's scheduled time in its schedule's time zone, or None if it is unscheduled.

    So `scheduled_time().date()` is the day that the run was scheduled for. Without `timezone=`, and
    with 'coflux submit --at', it is in UTC.

    It stays the same if the run starts late, for example after an outage.

    Once a run has called it, each time of its schedule is separate work: only the same time resolves
    a failure, and a skipped time is listed as missing.
    """
    context = _context.entered()
    if context is not None and context.job.reports_time_read and _context.active():
        context.link.notify("read_time", {})
        context.job.reports_time_read = False
    return peek_scheduled_time()


def peek_scheduled_time() -> datetime | None:
    """Like scheduled_time(), but does not make each time of the schedule separate work."""
    context = _context.entered()
    job = recorded if context is None else context.job
    if job is None or job.scheduled_at is None:
        return None
    from datetime import datetime, timedelta, timezone

    scheduled = datetime.fromtimestamp(job.scheduled_at / 1000, timezone.utc)
    if not job.zone:
        return scheduled
    from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

    offset = timedelta(seconds=job.zone_offset or 0)
    try:
        local = scheduled.astimezone(ZoneInfo(job.zone))
        if job.zone_offset is None or local.utcoffset() == offset:
            return local
    except ZoneInfoNotFoundError:
        pass
    # Python has no time zone database, as in many containers, or an older one than the node.
    return scheduled.astimezone(timezone(offset, job.zone))
