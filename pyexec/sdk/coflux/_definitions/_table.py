"""The table of the options of task, workflow and stub.

_rows.py describes its columns, and _arguments.py applies it. The decorators declare only the type
and the documentation of each option, which tests/test_options.py compares with this table.
"""

from __future__ import annotations

from coflux._definitions import _parsers
from coflux._definitions._definition import ONCE_WINDOW
from coflux._definitions._rows import (
    CallOption,
    Field,
    Flag,
    Option,
    TargetOption,
    is_given,
    is_off,
)
from coflux._options import max_calls, secret_names, shared_calls

# The options that are sent with each call, in the order of their keys. The manifest has them too.
CALL_OPTIONS = (
    CallOption(
        "wait",
        False,
        _parsers.wait,
        key="wait_for",
        django_refusal="its arguments must be JSON",
    ),
    CallOption("cache", False, _parsers.cache, encode=lambda cache, names: cache.wire(names)),
    CallOption("retries", 0, _parsers.retries, encode=lambda retries, _: retries.wire()),
    CallOption("defer", False, _parsers.defer, encode=lambda defer, names: defer.wire(names)),
    CallOption("memo", None, _parsers.memo),
    CallOption("requires", None, _parsers.requires),
    Flag("durable", needs_own_process=True),
    Flag("recurrent", django_refusal="use every= or schedule="),
    Flag("same_node"),
    CallOption("restart", True, _parsers.boolean, warn=_parsers.misread_flag, is_set=is_off),
    CallOption(
        "delay",
        0,
        _parsers.duration,
        attribute="delay_ms",
        warn=_parsers.misread_duration,
        django_refusal="use task.using(run_after=...)",
    ),
    CallOption(
        "timeout", 0, _parsers.duration, attribute="timeout_ms", warn=_parsers.misread_duration
    ),
    CallOption("lease", 0, _parsers.duration, attribute="lease_ms", warn=_parsers.misread_duration),
    CallOption(
        "priority",
        None,
        _parsers.priority,
        django_refusal="use @task(priority=...) of django.tasks",
    ),
    CallOption("expires", None, _parsers.expires, attribute="expires_ms"),
    CallOption(
        "streams",
        None,
        _parsers.streams,
        encode=lambda streams, _: streams.wire(),
        django_refusal="its result must be JSON",
    ),
)

_MOVE_IT = "Move that part to a task without share_process"
_CRASH = f"a crash of another call would leave its outcome unknown. {_MOVE_IT}"

# The options that need a process for each call, with the reasons and advice.
_UNSHAREABLE = {
    "once": f"once=: {_CRASH}",
    "durable": (
        "durable= or strict=: a replay needs its own event loop. Set share_process on the tasks"
        " that the workflow calls"
    ),
    "restart": f"restart=False: {_CRASH}",
    "cleanup": "cleanup=, which needs its own process. Set share_process on the workflow's tasks",
    "needs": f"needs=: its calls cannot each reserve memory or a GPU in one process. {_MOVE_IT}",
    "limits": f"limits=, which apply to a whole process. {_MOVE_IT}, or use the node's --limit",
    "lease": "lease=: a shared process has the shortest lease of its calls. Use retries= instead",
    "linger": "linger=: the process outlives its calls anyway. Remove linger=",
    "reuse_process": "reuse_process: a shared process is reused anyway. Remove reuse_process",
}

# The options that are stored on the target, in the order in which they are checked and stored.
# Sent code contains the attributes in that order, so add new rows at the end.
TARGET_OPTIONS = (
    TargetOption("name", None, django_refusal="it is named after its function"),
    TargetOption(
        "strict",
        None,
        bool,
        attribute="strict",
        warn=_parsers.misread_flag,
        needs_own_process=True,
    ),
    TargetOption(
        "on_unknown",
        None,
        _parsers.stops_callers,
        requires={"once": 'on_unknown="stop" requires once='},
        bind=_parsers.bind_on_unknown,
    ),
    TargetOption(
        "keep_limits",
        None,
        _parsers.keep_limits,
        is_set=is_given,
        requires={
            "concurrency": 'keep_limits applies to concurrency limits: add concurrency={"name": 1}'
        },
        attribute="keep_limits",
    ),
    TargetOption(
        "cleanup",
        None,
        _parsers.cleanup,
        conflicts={
            "reuse_process": "a workflow with cleanup= needs its own process: remove reuse_process"
        },
        bind=_parsers.bind_cleanup,
        needs_own_process=True,
    ),
    TargetOption(
        "share",
        (),
        _parsers.groups,
        attribute="share",
        manifest=Field("share", "share", position=12),
        django_refusal="write a @workflow for the form, which enqueues the task",
    ),
    TargetOption(
        "reuse_process",
        False,
        max_calls,
        attribute="reuse",
        manifest=Field("reuse_process", "reuse", position=4, is_declared=True),
    ),
    TargetOption(
        "limits",
        None,
        _parsers.limits,
        attribute="limits",
        manifest=Field("limits", "limits", position=1, is_declared=True),
        needs_own_process=True,
    ),
    TargetOption(
        "needs",
        None,
        _parsers.needs,
        attribute="needs",
        manifest=Field("needs", "needs", position=3, is_declared=True),
        needs_own_process=True,
    ),
    TargetOption(
        "secrets",
        (),
        secret_names,
        attribute="secrets",
        manifest=Field("secrets", "secrets", position=7, is_declared=True),
    ),
    TargetOption(
        "linger",
        None,
        _parsers.linger,
        is_set=is_given,
        attribute="linger",
        warn=_parsers.misread_duration,
        needs_own_process=True,
    ),
    TargetOption(
        "share_process",
        0,
        shared_calls,
        conflicts={
            name: f"share_process cannot be combined with {reason}"
            for name, reason in _UNSHAREABLE.items()
        },
        bind=_parsers.bind_share_process,
        manifest=Field("share_process", "shared_calls", position=6, is_declared=True),
        needs_own_process=True,
    ),
    TargetOption("once_compare", None, bind=_parsers.bind_once),
    TargetOption("once_window", ONCE_WINDOW, bind=_parsers.bind_once),
    TargetOption(
        "once",
        None,
        is_set=is_given,
        bind=_parsers.bind_once,
        manifest=Field("once", "once", position=13),
        needs_own_process=True,
    ),
    # workflow() combines these into one parsed schedule, or a list of them.
    TargetOption(
        "schedule",
        None,
        bind=_parsers.bind_schedule,
        manifest=Field("schedule", "schedule", position=8),
    ),
    TargetOption("every", None, warn=_parsers.misread_duration),
    TargetOption("timezone", None),
    TargetOption("calendar", None),
    TargetOption("free_day", None),
    TargetOption("overlap", None),
    TargetOption("catch_up", None),
    TargetOption("jitter", None),
    # _triggers.with_trigger() checks and stores it.
    TargetOption(
        "on",
        None,
        manifest=Field("trigger", "on", position=10),
        django_refusal="write a @workflow with this trigger, which enqueues the task",
    ),
    # These three share a field of the manifest.
    TargetOption(
        "late_after",
        None,
        bind=_parsers.bind_alerts,
        manifest=Field("watch", "watch", position=11),
        warn=_parsers.misread_duration,
    ),
    TargetOption("deadline", None, bind=_parsers.bind_alerts, warn=_parsers.misread_duration),
    TargetOption("on_failure", None, bind=_parsers.bind_alerts),
    # So do these two.
    TargetOption(
        "concurrency",
        None,
        bind=_parsers.bind_named_limits,
        manifest=Field("concurrency", "shared", position=2, is_declared=True),
    ),
    TargetOption("rate", None, bind=_parsers.bind_named_limits),
    TargetOption(
        "inline",
        False,
        bind=_parsers.bind_inline,
        warn=_parsers.misread_flag,
        django_refusal="it runs as a workflow, without a caller",
    ),
)

OPTIONS: dict[str, Option] = {option.name: option for option in (*CALL_OPTIONS, *TARGET_OPTIONS)}

# The fields of a manifest that follow the call options. Two of them have no row.
MANIFEST_FIELDS = sorted(
    (
        *(option.manifest for option in TARGET_OPTIONS if option.manifest),
        Field("process_group", "process_group", position=5, is_declared=True),  # Celery sets it
        Field("schedules", "schedules", position=9),  # a list in schedule=
    ),
    key=lambda field: field.position,
)
