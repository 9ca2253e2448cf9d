"""Finds what an application expects of a broker or a worker, and would not get from a mesh.

The rule is that everything needs a reason to pass: a setting or a signal that is not known to
work is reported by name, including those of later Celery versions.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from types import ModuleType
from typing import Any

from celery import signals
from celery.app import defaults
from celery.exceptions import ImproperlyConfigured

from coflux.celery import _internals, _options, _schedules
from coflux.celery._transport import Transport, is_selected
from coflux.django._options import declared

# Only the result backend reads these settings, and it is the same class as in Celery's worker.
_BACKEND_PREFIXES = (
    *("result_", "arangodb_", "azureblockblob_", "cache_", "cassandra_", "cosmosdbsql_"),
    *("couchbase_", "database_", "elasticsearch_", "gcs_", "mongodb_", "redis_", "s3_"),
)
# The settings of the programs that a mesh replaces.
_REPLACED_PREFIXES = ("worker_", "broker_", "beat_", "control_", "event_")
# test_oracle.py compares each of these with Celery's own worker, and fails if one has no scenario.
_APPLIED = set(
    """
    accept_content broker_pool_acquire_timeout broker_pool_limit enable_utc imports include
    result_expires result_extended result_serializer task_acks_late task_acks_on_failure
    task_acks_on_failure_or_timeout task_acks_on_timeout task_allow_error_cb_on_chord_header
    task_always_eager task_annotations task_compression task_create_missing_queue_exchange_type
    task_create_missing_queues task_default_exchange task_default_exchange_type
    task_default_priority task_default_queue task_default_rate_limit task_default_routing_key
    task_eager_propagates task_ignore_result task_inherit_parent_priority task_publish_retry
    task_publish_retry_policy task_queues task_reject_on_worker_lost task_remote_tracebacks
    task_repr_maxlevels task_retry_on_worker_lost task_routes task_serializer task_soft_time_limit
    task_store_eager_result task_store_errors_even_if_ignored task_time_limit task_track_started
    timezone worker_deduplicate_successful_tasks worker_disable_rate_limits
    worker_hijack_root_logger worker_max_tasks_per_child
    """.split()
)
# These configure the mesh itself, so a worker has nothing to compare them with.
_MAPPED = {
    *("beat_schedule", "beat_scheduler", "beat_cron_starting_deadline"),
    *("broker_url", "broker_transport", "broker_transport_options", "broker_write_url"),
}
_ADVICE = {
    "worker_concurrency": "use coflux-node --concurrency",
    "worker_pool": "each task has a process to itself while it runs",
    "worker_max_memory_per_child": "a process is replaced when it has doubled and grown by 256 MiB",
    "worker_prefetch_multiplier": "nodes take a task only when they can start it",
    "worker_send_task_events": "the web UI shows the tasks",
    "task_queue_max_priority": 'every queue has priorities, which the option "priorities" maps',
    "task_send_sent_event": "the web UI shows the tasks",
    "task_default_delivery_mode": "the mesh stores every task",
    "task_default_queue_type": "the mesh replicates every queue",
    "task_create_missing_queue_type": "the mesh replicates every queue",
}
_SENT_SIGNALS = {
    *("before_task_publish", "after_task_publish", "task_sent", "task_received", "task_prerun"),
    *("task_postrun", "task_success", "task_retry", "task_failure", "task_internal_error"),
    *("task_revoked", "import_modules", "celeryd_init", "worker_init", "worker_process_init"),
    *("worker_process_shutdown", "setup_logging", "after_setup_logger", "after_setup_task_logger"),
    "celeryd_after_setup",
    "user_preload_options",  # by Celery's command line
    *("task_unknown", "task_rejected"),  # never due: the sender of such a message gets an error
}


def options(app: Any) -> _options.Options:
    """Returns the options of the application's transport. It raises if the mesh cannot run it."""
    for problem in _refusals(app):
        raise ImproperlyConfigured(problem)
    found: _options.Options = app.connection_for_write().transport.options
    for task in app.tasks.values():
        found.priority(task.priority)
    return found


def _refusals(app: Any) -> Iterator[str]:
    connection = app.connection_for_write()
    if not is_selected(app):
        yield (
            "the tasks that a task sends would go to the former broker: set broker_transport ="
            ' "coflux.celery:Transport" (CELERY_BROKER_TRANSPORT in the settings of Django)'
        )
    if str(connection.hostname).startswith("memory://"):
        yield "broker_url is memory://, which keeps tasks in their sender: use it only in tests"
    elif connection.transport_cls != app.conf.broker_transport or not isinstance(
        connection.transport, Transport
    ):
        yield f"broker_url ({connection.as_uri()}) overrides broker_transport: remove it"
    if _internals.backend_class(app).__name__ == "RPCBackend":
        yield "result_backend is rpc://, which needs a broker: use a database or Redis, or remove it"
    if app.conf.task_protocol != 2:
        yield f"task_protocol is {app.conf.task_protocol}, but the mesh supports only 2: remove it"
    for name, queue in app.amqp.queues.items():
        if getattr(queue.exchange, "type", "") == "fanout":
            yield (
                f"task_queues has the broadcast queue {queue.alias or name!r}, but the mesh runs each"
                " task once: use an ordinary queue"
            )
    for task in app.tasks.values():
        if _internals.has_own_strategy(task):
            yield f"the task {task.name} has its own Strategy, which only Celery's worker can run"


def warnings(app: Any) -> Iterator[str]:
    conf, for_beat = app.conf, _schedules.applied(app)
    for name, default in defaults.DEFAULTS.items():
        is_applied = name in _MAPPED or name in _APPLIED or name.startswith(_BACKEND_PREFIXES)
        if not is_applied and name not in for_beat and conf.get(name, default) != default:
            yield f"Celery's setting {name} {_verdict(name)}"
    for name in conf.broker_transport_options or ():
        if name not in _options.NAMES:
            yield (
                f"broker_transport_options has {name!r}, which has no effect. The mesh's options are"
                f" {', '.join(_options.NAMES)}"
            )
    yield from _schedules.warnings(app)
    if conf.task_always_eager:
        yield "task_always_eager is set, so tasks run where they are sent, and not in the mesh"
    for name, queue in app.amqp.queues.items():
        arguments = {*(queue.queue_arguments or ())} - {"x-max-priority", "x-queue-type"}
        limits = ("message_ttl", "expires", "max_length", "max_length_bytes")
        for argument in sorted(arguments | {n for n in limits if getattr(queue, n) is not None}):
            yield f"{argument} of the queue {name!r} has no effect: remove it from task_queues"
    for name, signal in _internals.all_signals().items():
        for receiver in () if name in _SENT_SIGNALS | for_beat else _internals.receivers(signal):
            if (function := _describe(receiver)).partition(".")[0] not in ("celery", "coflux"):
                yield f"nodes do not send Celery's signal {name}, so they never call {function}"
    for signal in signals.celeryd_init, signals.celeryd_after_setup:
        for sender in _internals.named_senders(signal):
            if not sender.startswith("celery@"):
                yield (
                    f"nodes send {signal.name} as celery@NODE, so they never call its receiver for"
                    f" {sender!r}: remove sender="
                )
    for name, command in _internals.control_commands().items():
        if (function := _describe(command)).partition(".")[0] != "celery":
            yield (
                f"nodes do not run the remote control command {name!r} ({function}), so sending it"
                " fails: do its work in a task, or let tasks check a shared store for changes"
            )
    yield from sorted(_other_applications(app))
    for task in app.tasks.values():
        if declared(task.run) or declared(task):
            yield f"@options has no effect on the Celery task {task.name}: use Celery's own options"
    backend = str(app.backend_cls or conf.result_backend)
    if backend.startswith(("file:", "db+sqlite:", "cache+memory:")):
        yield (
            f"result_backend is {backend.partition(':')[0]}, so results reach only programs on the"
            " same machine. With several machines, use a database server or Redis"
        )


def _verdict(setting: str) -> str:
    if setting in _ADVICE or setting.startswith(_REPLACED_PREFIXES):
        return f"has no effect: {_ADVICE.get(setting, 'remove it')}"
    return "is untested on a mesh: check that it has the effect that you expect"


def _other_applications(app: Any) -> Iterator[str]:
    for other in _internals.applications():
        # Shared tasks are sent through whichever application has last made itself the current one.
        may_send = other.set_as_current or _internals.has_tasks(other)
        if other is not app and may_send and not is_selected(other):
            yield (
                f"the second Celery application {_variable(other)} still sends its tasks to its"
                " broker, where no node receives them: set its broker_transport to"
                ' "coflux.celery:Transport"'
            )


def _variable(app: Any) -> str:
    """Returns a global variable that holds an application, or else its name."""
    for module_name, module in list(sys.modules.items()):
        for name, value in list(vars(module).items()) if type(module) is ModuleType else ():
            if value is app:
                return f"{module_name}.{name}"
    return repr(app.main)


def _describe(function: Any) -> str:
    if not hasattr(function, "__qualname__"):
        return repr(function)
    return f"{function.__module__}.{function.__qualname__}"
