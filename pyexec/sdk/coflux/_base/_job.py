"""The job that the node sends to an executor. pyexec/job.go describes its fields."""

from __future__ import annotations

import os

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from typing import Any

    from coflux._base._interfaces import IsolationReports
    from coflux._base._messages import Value


class Job:
    """The fields of the execute message, under their wire names, with defaults for omitted ones."""

    execution_id: str
    module: str
    target: str
    arguments: Sequence[Any] | None = None
    signature = ""  # the one for which the arguments were given, if it is known
    outside = False  # a client has supplied the arguments
    items = 0  # the number of calls in a batch
    look = False  # a trigger poll, to which the target's options do not apply
    program: Value | None = None  # sent code
    seed_item: Callable[[], None] | None = None  # set by _sent.py, and called before each item
    snapshot = ""
    key = ""
    keys_by_index = False
    item_progress = ""
    recovery: dict[str, Any] | None = None  # a pyexec.batchRecovery
    url = ""
    layouts = False
    inline = False
    has_secrets = False
    follows = ""
    revoked = False
    starts_unmarked = False
    received_at = 0
    trace = ""  # see _trace_context.py
    awaited = ""
    releases = 0
    released_at = 0
    resumed_at = 0
    lost_attempt: dict[str, Any] | None = None
    cache: dict[str, Any] | None = None  # a call.Cache

    working_dir = ""
    values_dir = os.environ.get("TMPDIR") or "/tmp"
    temp_dir = ""
    process_index = 0
    environment: dict[str, str] | None = None
    secrets: dict[str, str] | None = None
    processors = 0.0
    reuse = False
    check_isolation = False
    isolation_dir = os.environ.get("COFLUX_ISOLATION_DIR", "")  # set by 'coflux dev'
    isolation_reports: IsolationReports | None = None  # set by the pytest fixture
    shared_calls = 0  # the size of the shared process that it runs in
    linger_ms = 0
    timeout_ms = 0
    grace_ms = 0
    cleanup_ms = 0
    keeps_process = False  # release-waiting = false
    old_run = False  # it began with the defaults of version 0.6.0

    scheduled_at: int | None = None
    reports_time_read = False
    zone: str | None = None
    zone_offset: int | None = 0
    memo = False
    streams: dict[str, Any] | None = None
    checkpoints: dict[str, Any] | None = None
    history: dict[str, Any] | None = None

    def __init__(self, fields: dict[str, Any]) -> None:
        self.__dict__ = fields
