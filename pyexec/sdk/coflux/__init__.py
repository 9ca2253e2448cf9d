"""Workflows in plain Python: decorate functions with task and workflow and call them."""

from coflux._execution import _context
from coflux._coordination import cancel as cancel
from coflux._coordination import group as group
from coflux._coordination import select as select
from coflux._coordination import suspend as suspend
from coflux._coordination import suspense as suspense
from coflux._decorators import stub as stub
from coflux._decorators import task as task
from coflux._decorators import workflow as workflow
from coflux._errors import ClassChanged as ClassChanged
from coflux._errors import CofluxError as CofluxError
from coflux._errors import EventTypeError as EventTypeError
from coflux._errors import ExecutionAbandoned as ExecutionAbandoned
from coflux._errors import ExecutionCancelled as ExecutionCancelled
from coflux._errors import ExecutionCrashed as ExecutionCrashed
from coflux._errors import ExecutionError as ExecutionError
from coflux._errors import ExecutionTerminated as ExecutionTerminated
from coflux._errors import ExecutionTimeout as ExecutionTimeout
from coflux._errors import InputDismissed as InputDismissed
from coflux._errors import Interrupted as Interrupted
from coflux._errors import EffectRefused as EffectRefused
from coflux._errors import EffectUnknown as EffectUnknown
from coflux._errors import LimitLostError as LimitLostError
from coflux._errors import OnceError as OnceError
from coflux._errors import NondeterminismError as NondeterminismError
from coflux._errors import StateError as StateError
from coflux._errors import StreamSuperseded as StreamSuperseded
from coflux._handles import Execution as Execution
from coflux._handles import Input as Input
from coflux._logs import log_debug as log_debug
from coflux._logs import log_error as log_error
from coflux._logs import log_info as log_info
from coflux._logs import log_warning as log_warning
from coflux._options import Cache as Cache
from coflux._options import Defer as Defer
from coflux._options import Retries as Retries
from coflux._options import Streams as Streams
from coflux._schedules import Schedule as Schedule
from coflux._schedules import scheduled_time as scheduled_time
from coflux._target import Target as Target
from coflux._version import __version__ as __version__

TYPE_CHECKING = False

if TYPE_CHECKING:
    from coflux._assets import Asset as Asset
    from coflux._assets import AssetEntry as AssetEntry
    from coflux._assets import AssetMetadata as AssetMetadata
    from coflux._assets import asset as asset
    from coflux._checkpoints import Checkpoint as Checkpoint
    from coflux._checkpoints import flush as flush
    from coflux._client._client import Client as Client
    from coflux._client._errors import ClientError as ClientError
    from coflux._client._errors import IncompleteSubmission as IncompleteSubmission
    from coflux._client._errors import OutcomeUnknown as OutcomeUnknown
    from coflux._client._runs import Run as Run
    from coflux._client._schedules import ScheduleInfo as ScheduleInfo
    from coflux._connect._connection import Connection as Connection
    from coflux._connect._connection import connect as connect
    from coflux._connect._connection import register_joblib as register_joblib
    from coflux._connect._executor import Executor as Executor
    from coflux._continuation import continue_as_new as continue_as_new
    from coflux._costs import Cost as Cost
    from coflux._current import Call as Call
    from coflux._current import current as current
    from coflux._events._api import next_event as next_event
    from coflux._events._api import send_event as send_event
    from coflux._events._api import wait_for_event as wait_for_event
    from coflux._events._waits import EventHandle as EventHandle
    from coflux._files import File as File
    from coflux._labels import label as label
    from coflux._local._local import Local
    from coflux._mail import Mail as Mail
    from coflux._metrics import Metric as Metric
    from coflux._metrics import MetricGroup as MetricGroup
    from coflux._metrics import MetricScale as MetricScale
    from coflux._metrics import progress as progress
    from coflux._models import ModelSchema as ModelSchema
    from coflux._once import forget_undone as forget_undone
    from coflux._prompt import Prompt as Prompt
    from coflux._retry_after import RetryAfter as RetryAfter
    from coflux._runtime._version_guard import PackagesChanged as PackagesChanged
    from coflux._shield import shield as shield
    from coflux._skipped import Skipped as Skipped
    from coflux._sources._database import new_rows as new_rows
    from coflux._sources._mail import new_mail as new_mail
    from coflux._state import State as State
    from coflux._streams import Stream as Stream
    from coflux._streams import StreamIterator as StreamIterator
    from coflux._streams import stream as stream
    from coflux._tenants import tenant as tenant
    from coflux._testing._errors import ReplayError as ReplayError
    from coflux._testing._errors import StuckError as StuckError
    from coflux._time import asleep as asleep
    from coflux._time import now as now
    from coflux._time import sleep as sleep
    from coflux._triggers import finished as finished
    from coflux._triggers import new_files as new_files
    from coflux._triggers import trigger as trigger
else:
    # These are slow to import, so they are loaded on first use.
    _LAZY = {
        "Asset": "_assets",
        "AssetEntry": "_assets",
        "AssetMetadata": "_assets",
        "asset": "_assets",
        "File": "_files",
        "Checkpoint": "_checkpoints",
        "flush": "_checkpoints",
        "State": "_state",
        "Client": "_client._client",
        "ClientError": "_client._errors",
        "OutcomeUnknown": "_client._errors",
        "IncompleteSubmission": "_client._errors",
        "PackagesChanged": "_runtime._version_guard",
        "ReplayError": "_testing._errors",
        "StuckError": "_testing._errors",
        "Connection": "_connect._connection",
        "connect": "_connect._connection",
        "register_joblib": "_connect._connection",
        "Executor": "_connect._executor",
        "continue_as_new": "_continuation",
        "Cost": "_costs",
        "Call": "_current",
        "current": "_current",
        "ScheduleInfo": "_client._schedules",
        "Run": "_client._runs",
        "EventHandle": "_events._waits",
        "next_event": "_events._api",
        "send_event": "_events._api",
        "wait_for_event": "_events._api",
        "label": "_labels",
        "Metric": "_metrics",
        "MetricGroup": "_metrics",
        "MetricScale": "_metrics",
        "progress": "_metrics",
        "ModelSchema": "_models",
        "forget_undone": "_once",
        "Prompt": "_prompt",
        "Stream": "_streams",
        "StreamIterator": "_streams",
        "stream": "_streams",
        "asleep": "_time",
        "now": "_time",
        "sleep": "_time",
        "finished": "_triggers",
        "new_files": "_triggers",
        "trigger": "_triggers",
        "Mail": "_mail",
        "new_mail": "_sources._mail",
        "new_rows": "_sources._database",
        "shield": "_shield",
        "RetryAfter": "_retry_after",
        "tenant": "_tenants",
        "Skipped": "_skipped",
    }

    def __getattr__(name):
        if name not in _LAZY:
            raise _unknown_name(name)
        value = getattr(__import__(f"coflux.{_LAZY[name]}", fromlist=["_"]), name)
        globals()[name] = value
        return value

    def _unknown_name(name):
        import sys

        message = f"module 'coflux' has no attribute '{name}'"
        if name.startswith("_"):  # a probe, or a submodule that is about to be imported
            return AttributeError(message)
        from coflux._base._foreign_names import NAMES

        if name not in NAMES:
            return AttributeError(message)
        # An import statement would replace an AttributeError with its own message.
        if sys._getframe(2).f_code.co_name == "_handle_fromlist":
            return ImportError(f"cannot import name '{name}' from 'coflux': {NAMES[name]}")
        return AttributeError(f"{message}: {NAMES[name]}")

    def __dir__():
        return sorted(set(globals()) | set(_LAZY))


def _local_context() -> "Local":
    from coflux._local import _local

    return _local.context


def _joblib_backend() -> "type[object]":
    from coflux._connect import _joblib

    return _joblib.CofluxBackend


_context.set_local_loader(_local_context)
_context.load_joblib_backend = _joblib_backend

__all__ = [
    "__version__",
    "task",
    "workflow",
    "stub",
    "Execution",
    "ExecutionError",
    "ExecutionTerminated",
    "ExecutionCancelled",
    "ExecutionTimeout",
    "ExecutionAbandoned",
    "ExecutionCrashed",
    "InputDismissed",
    "Input",
    "ModelSchema",
    "Metric",
    "MetricGroup",
    "MetricScale",
    "Prompt",
    "Cache",
    "Defer",
    "Retries",
    "Client",
    "Cost",
    "Run",
    "connect",
    "Connection",
    "Executor",
    "register_joblib",
    "Asset",
    "AssetEntry",
    "AssetMetadata",
    "File",
    "Stream",
    "StreamIterator",
    "Streams",
    "StreamSuperseded",
    "stream",
    "Checkpoint",
    "flush",
    "State",
    "StateError",
    "group",
    "suspense",
    "suspend",
    "sleep",
    "asleep",
    "now",
    "select",
    "cancel",
    "wait_for_event",
    "next_event",
    "send_event",
    "EventHandle",
    "EventTypeError",
    "log_debug",
    "log_info",
    "log_warning",
    "log_error",
    "progress",
    "label",
    "asset",
    "scheduled_time",
    "new_files",
    "new_mail",
    "Mail",
    "new_rows",
    "Skipped",
    "finished",
    "trigger",
    "Call",
    "ClassChanged",
    "ClientError",
    "CofluxError",
    "EffectRefused",
    "EffectUnknown",
    "IncompleteSubmission",
    "Interrupted",
    "LimitLostError",
    "NondeterminismError",
    "OnceError",
    "OutcomeUnknown",
    "PackagesChanged",
    "ReplayError",
    "RetryAfter",
    "Schedule",
    "ScheduleInfo",
    "StuckError",
    "Target",
    "continue_as_new",
    "current",
    "forget_undone",
    "shield",
    "tenant",
]
