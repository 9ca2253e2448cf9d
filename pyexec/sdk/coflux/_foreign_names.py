"""Hints for the names that users of Celery, Prefect and Airflow type.

It is imported only when a name is missing.
"""

from __future__ import annotations

_BACKOFF = "use retries=Retries(8, backoff=(1, 300), exponential=True)"
_DELAY = "use retries=Retries(3, backoff=(10, 10))"

# Each group of options means the same as one of ours.
_EQUIVALENTS = {
    "schedule": "cron schedule_interval timetable rrule",
    "every": "interval",
    "timezone": "tz",
    "catch_up": "catchup",
    "retries": "retry max_retries",
    "timeout": "time_limit soft_time_limit timeout_seconds execution_timeout dagrun_timeout",
    "delay": "countdown",
    "priority": "priority_weight",
    "on_failure": "on_failure_callback link_error",
    "deadline": "sla",
    "overlap": "max_active_runs",
    "name": "task_id dag_id",
}
_OPTIONS = {name: ours for ours, names in _EQUIVALENTS.items() for name in names.split()}

_ADVICE = {
    "retry_delay_seconds": _DELAY,
    "retry_delay": _DELAY,
    "default_retry_delay": _DELAY,
    "retry_backoff": _BACKOFF,
    "retry_exponential_backoff": _BACKOFF,
    "retry_jitter_factor": _BACKOFF,
    "max_retry_delay": _BACKOFF,
    "autoretry_for": "use retries=Retries(5, when=ConnectionError)",
    "rate_limit": 'use rate={"api": "10/m"}',
    "pool": 'use concurrency={"warehouse": 3}',
    "queue": 'use requires={"gpu": True}, and start the nodes with --provides gpu',
    "bind": "omit it, and call coflux.current()",
    "log_prints": "omit it, because all printed output is logged",
    "persist_result": "omit it, because every result is stored",
    "cache_policy": (
        "use cache=True, or cache=Cache(code=True) to invalidate results when the code changes"
    ),
    "cache_expiration": 'use cache="1h"',
    "description": "write a docstring",
}

NAMES = {
    "flow": "use workflow",
    "dag": "use workflow",
    "DAG": "use a function with @workflow",
    "shared_task": "use task, or workflow for whatever your application starts",
    "unmapped": "use itertools.repeat",
    "get_run_logger": "use print or logging, which always go to the run's log",
    "chain": "call the tasks one after another, as in g(f(1))",
    "chord": "pass the result of a map to a task, as in g(f.map(items))",
}


def option_hint(name: str, own: tuple[str, ...], other: tuple[str, ...], other_name: str) -> str:
    """Returns advice for an unknown option of a decorator, or "".

    own holds the decorator's options, and other those of the decorator named other_name.
    """
    import difflib

    if name in _ADVICE:
        return _ADVICE[name]
    # Below this cutoff, the closest option usually means something else.
    similar = difflib.get_close_matches(name, own + other, 1, 0.75)
    meant = _OPTIONS.get(name) or next(iter(similar), None)
    if meant is None:
        return ""
    return f"did you mean {meant}?" if meant in own else f"{meant}= is only for @{other_name}"
