"""Hints for the names that users of Celery, Prefect and Airflow type."""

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
    "cache_policy": ("use cache=True, which also invalidates results when the code changes"),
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

_CALL = "call {0}(...) inside a workflow, or {0}.map(items) for a group of calls"
_COLUMNS = "use {0}.map(xs, ys), with one iterable for each parameter"

# {0} is the name of the task or workflow.
_TARGET_METHODS = {
    "s": _CALL,
    "si": _CALL,
    "apply": "call {0}(...), or {0}.fn(...) for the plain function",
    "chunks": "use {0}.map(items), which batches automatically",
    "starmap": _COLUMNS,
    "expand": "use {0}.map(items)",
    "expand_kwargs": _COLUMNS,
    "partial": "use {0}.map(items, itertools.repeat(value))",
    "with_options": "use {0}.with_retries(5), with_timeout(), with_cache() and so on",
    "override": "use {0}.with_retries(5), with_timeout(), with_cache() and so on",
    "retry": "set retries=, and raise an exception. coflux.RetryAfter chooses the delay",
    "serve": "use @workflow(schedule=...), and run 'coflux deploy'",
    "deploy": "run 'coflux deploy'",
    "test": "call {0}(...), or use the pytest fixture coflux_mesh",
}

HANDLE_METHODS = {
    "get": "use result(), which waits and returns the value",
    "wait": "use result(), which waits and returns the value",
    "ready": "use poll(), which returns a default until there is a value",
    "revoke": "use cancel()",
}
RUN_METHODS = {**HANDLE_METHODS, "ready": "use done()", "state": "use status"}

# What Python says about Airflow's a >> b and Prefect's wait_for=.
_ORDERING_ERRORS = (
    "for >>: 'NoneType' and 'NoneType'",
    "for >>: 'Target'",
    "for >>: 'Execution'",
    "keyword argument 'wait_for'",
)


def method_hint(kind: str, name: str, method: str) -> str:
    """Returns the error message for a missing method of a task or workflow, or ""."""
    hint = f"the {kind} {name} has no {method}()"
    if method in _TARGET_METHODS:
        return f"{hint}: {_TARGET_METHODS[method].format(name)}"
    if method not in ("delay", "apply_async"):
        return ""
    hint += ". To start a run, as from a view, "
    if kind == "task":
        hint += "mark it with @workflow and "
    hint += f"write coflux.Client().submit({name}, ...). Inside a run, write {name}.submit(...)"
    if method == "apply_async":
        hint += f". For a countdown, use {name}.with_delay(seconds) in place of {name}"
    return hint


def usage_hint(exc: BaseException) -> str:
    """Returns advice for a misuse of tasks that Python itself has rejected, or ""."""
    if type(exc) is AttributeError:
        if type(exc.obj) is type(usage_hint) and exc.name in ("map", "imap", "submit"):
            return f"{getattr(exc.obj, '__name__', '')} is a plain function. Add @task to it to use {exc.name}()."
        if type(exc.obj) is list and exc.name in ("result", "wait"):
            return (
                "map() waits, and returns a list of values. For a list of handles, use"
                " [handle.result() for handle in handles]."
            )
    if type(exc) is TypeError and str(exc).startswith(
        ("Target.map() got an unexpected keyword", "Target.imap() got an unexpected keyword")
    ):
        return (
            "map() takes one iterable for each parameter, by position. To pass the same value to"
            " each call, use itertools.repeat(value)."
        )
    if type(exc) is TypeError and any(text in str(exc) for text in _ORDERING_ERRORS):
        return "To run one task after another, call them in that order, or use the first handle's result()."
    return ""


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
