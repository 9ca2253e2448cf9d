"""Schedules: @workflow(schedule="0 2 * * *", timezone="Europe/Berlin")."""

from __future__ import annotations

from coflux import _context
from coflux._options import milliseconds

TYPE_CHECKING = False

if TYPE_CHECKING:
    from datetime import datetime
    from typing import Any

# Stands in for the execution while 'coflux fix' runs a step.
recorded: Any = None


def parse(
    schedule: object,
    every: object,
    timezone: object,
    overlap: object,
    catch_up: object,
    jitter: object,
    *,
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
    if schedule is None and every is None:
        for name, value in schedule_options.items():
            if value is not None:
                raise ValueError(f"{name} requires a schedule: also pass schedule= or every=")
        return None
    if schedule is not None and every is not None:
        raise ValueError("schedule and every are mutually exclusive: pass only one")
    _check_strings(schedule=schedule, overlap=overlap)
    if overlap not in (None, "skip", "queue", "cancel", "allow"):
        raise ValueError(f"overlap must be 'skip', 'queue', 'cancel' or 'allow', not {overlap!r}")
    out = {
        "cron": schedule,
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


def alert_settings(
    late_after: object, deadline: object, on_failure: object, module: str
) -> dict[str, object] | None:
    """Returns the alerting options in manifest format, or None."""
    out: dict[str, object] = {}
    if late_after is not None:
        out["lateAfter"] = milliseconds("late_after", late_after)
    if deadline is not None:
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
    """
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
