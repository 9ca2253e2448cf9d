"""The Kombu transport: it submits each task message as a job, and answers monitoring calls."""

from __future__ import annotations

import asyncio
import contextvars
import difflib
import functools
import os
import sys
import time
import warnings
from collections.abc import Callable
from typing import Any, NoReturn

from amqp.protocol import queue_declare_ok_t
from celery import current_app, current_task, signals
from celery.worker import WorkController
from kombu.serialization import loads
from kombu.transport import memory, virtual

from coflux._client import _django_tests, _jobs
from coflux._client._errors import ClientError, OutcomeUnknown
from coflux._execution import _context
from coflux.celery import (
    _callers,
    _chords,
    _control,
    _groups,
    _internals,
    _messages,
    _reports,
    _schedules,
)
from coflux.celery._errors import Unreachable, UnsupportedAttribute, refuse
from coflux.celery._errors import Unsupported as Unsupported
from coflux.celery._options import NAMES, Options

_NO_CONSUMERS = (
    "nothing can consume messages from the mesh, because its nodes run the tasks. Start"
    " coflux-node instead of 'celery worker', and use its web UI instead of Flower"
)
_OTHER_DATABASE = 'Set "outbox" to "{}", or send the task with transaction.on_commit()'
_DEPLOY_FIRST = 'Deploy it before you send it, with setup = "coflux.celery:setup"'

# Set while a task runs. It reports whether it has taken a message as the task's own retry.
# A poll of beat sets it too, and takes every message.
take_retry: contextvars.ContextVar[Callable[[_messages.Message], bool] | None] = (
    contextvars.ContextVar("coflux_celery_retry", default=None)
)
# Set while a task sends its replacement.
is_replacement = contextvars.ContextVar("coflux_celery_replacement", default=False)


_DELIVERY = "coflux_delivery"  # the message property that holds a _Delivery


class _Delivery:
    """Sends one message at most once, however often Kombu retries.

    Only scheduled tasks and chord callbacks have an idempotency key: every node keeps it for a day.
    """

    key: str | None = None
    retry_key: str | None = None
    key_since_run = False
    attempts = 0

    def wait_for_turn(self, policy: dict[str, Any] | None = None) -> None:
        """Applies the intervals of the retry policy. Kombu waits only if reconnecting fails."""
        if self.attempts:
            policy = _callers.retry_policy() if policy is None else policy
            start, step, limit = (policy.get(f"interval_{n}", 1) for n in ("start", "step", "max"))
            interval = start + step * (self.attempts - 1)
            time.sleep(interval if limit is None else min(interval, max(start, limit)))
        self.attempts += 1

    def send(self, options: Options, job: _jobs.Job) -> None:
        try:
            if self.key_since_run:
                _jobs.start(job, self.key, key_since_run=True)
            elif self.retry_key is None:
                _jobs.send(options.client, job, self.key)
            else:
                _jobs.submit(options.client().with_retry_key(self.retry_key), job, self.key)
        except ClientError as exc:
            if isinstance(exc, OutcomeUnknown):
                self.retry_key = self.retry_key or exc.retry_key
            if exc.code == "overloaded":  # so that Celery's retry policy applies
                raise ConnectionError(str(exc)) from exc
            raise
        except RuntimeError as exc:  # the same refusal, inside a task
            code, _, message = str(exc).partition(": ")
            if code == "overloaded":
                raise ConnectionError(message) from exc
            raise


class _RedisClient:
    """Stands in for the client of Kombu's Redis channel, with which applications measure queues."""

    def __init__(self, channel: Channel) -> None:
        self._channel = channel

    def llen(self, name: str | bytes) -> int:
        return self._channel._size(name.decode() if isinstance(name, bytes) else name)

    def __getattr__(self, name: str) -> NoReturn:
        refuse(f"channel.client.{name}", "llen() or app.control.inspect()", UnsupportedAttribute)


def _refused(name: str, alternative: str) -> Callable[..., NoReturn]:
    return lambda *args, **kwargs: refuse(f"{name}()", alternative)


class Channel(virtual.Channel):  # type: ignore[misc]
    # Kombu would answer these from the memory of one connection.
    queue_delete = _refused("queue_delete", "queue_purge()")
    queue_unbind = _refused("queue_unbind", "the setting task_queues")
    exchange_delete = _refused("exchange_delete", "the setting task_queues")
    get_exchanges = _refused("get_exchanges", "inspect().active_queues()")
    list_bindings = _refused("list_bindings", "inspect().active_queues()")
    basic_recover = _refused("basic_recover", "the setting task_acks_late")

    def prepare_message(
        self,
        body: str | bytes,
        priority: int | None = None,
        content_type: str | None = None,
        content_encoding: str | None = None,
        headers: dict[str, Any] | None = None,
        properties: dict[str, Any] | None = None,
    ) -> dict[str, Any]:
        properties = {} if properties is None else properties
        properties.setdefault(_DELIVERY, _Delivery())  # Kombu retries with the same properties
        return {
            "body": body.encode() if isinstance(body, str) else body,
            "content_type": content_type,
            "content_encoding": content_encoding,
            "headers": headers or {},
            "properties": {**properties, "priority": priority or 0},
        }

    def basic_publish(
        self, message: dict[str, Any], exchange: str, routing_key: str, **_: object
    ) -> None:
        options: Options = self.connection.options
        if exchange.endswith(".pidbox"):
            body = message["body"], message["content_type"], message["content_encoding"]
            return _control.run(options, _senders(), loads(*body, force=True))
        if exchange and exchange == current_app.conf.event_exchange:
            return None  # the setup warns that nothing receives events
        if "task" not in message["headers"] or "id" not in message["headers"]:
            raise Unsupported("the mesh accepts only Celery tasks, with task_protocol = 2")
        properties = {name: v for name, v in message["properties"].items() if v is not None}
        _check_delivery(message["headers"], properties)
        delivery = properties.pop(_DELIVERY)
        delivery.wait_for_turn()
        delivery.key_since_run = properties.pop(_chords.KEY_SINCE_RUN, False)
        if key := properties.pop(_schedules.KEY, None):
            delivery.key = f"celery {key} {_messages.label(message['headers']['id'])}"[:200]
        queue = self._route(exchange, routing_key) if exchange else routing_key
        if exchange:
            properties["delivery_info"] = {"exchange": exchange, "routing_key": routing_key}
        task = _messages.Message(**{**message, "properties": properties}, queue=queue)
        if (take := take_retry.get()) is None or not take(task):
            _publish(options, task, delivery)
        return None

    def _route(self, exchange: str, routing_key: str) -> str:
        """Returns the queue that a broker would choose, after a worker has declared its queues."""
        for app in _senders():
            for queue in list(app.amqp.queues.values()):
                queue(self).declare()
        declared = self.state.exchanges.get(exchange, {})
        if declared.get("type") == "fanout":
            raise Unsupported(
                f"the exchange {exchange!r} is a broadcast, but the mesh runs each task once: route"
                " the task to an ordinary queue"
            )
        table = declared.get("table", [])
        queues = sorted(self.typeof(exchange).lookup(table, exchange, routing_key, None))
        if len(queues) != 1:
            raise Unsupported(
                f"the exchange {exchange!r} routes the key {routing_key!r} to"
                f" {' and '.join(queues) or 'no queue'}: in task_queues, bind exactly one queue to it"
            )
        return str(queues[0])

    def exchange_declare(self, *args: Any, passive: bool = False, **kwargs: Any) -> None:
        if passive:
            refuse("exchange_declare(passive=True)", "inspect().active_queues()")
        super().exchange_declare(*args, **kwargs)

    def queue_declare(self, queue: str | None = None, *args: object, **kwargs: object) -> Any:
        if not queue:
            refuse("a queue without a name", "the setting task_queues")
        if _callers.ignores_length():
            return queue_declare_ok_t(queue, None, None)
        report = _reports.inspect(self.connection.options, "queued", [queue])
        consumers = sum(_messages.label(queue) in w.get("queues", ()) for w in report.workers)
        return queue_declare_ok_t(queue, report.count, consumers)

    def _size(self, queue: str) -> int:
        return _reports.inspect(self.connection.options, "queued", [queue]).count

    def _purge(self, queue: str) -> int:
        return _reports.purge(self.connection.options, queue)

    @property
    def client(self) -> _RedisClient:
        return _RedisClient(self)

    def basic_consume(
        self, queue: str = "", *args: object, callback: Any = None, **kwargs: object
    ) -> None:
        if ".reply." not in queue or not queue.endswith(".pidbox"):
            raise Unsupported(_NO_CONSUMERS)
        self.connection.replies = [(callback, reply) for reply in _control.take_replies()]

    def message_to_python(self, raw_message: Any) -> Any:
        return raw_message

    def after_reply_message_received(self, queue: str) -> None:
        self.connection.replies = None

    def basic_get(self, *args: object, **kwargs: object) -> NoReturn:
        raise Unsupported(_NO_CONSUMERS)


class Transport(virtual.Transport):  # type: ignore[misc]
    """Sends Celery's tasks to a mesh."""

    Channel = Channel
    driver_type = driver_name = "coflux"
    can_parse_url = True  # keeps broker_url whole
    # Without the second name, Kombu retries only once, whatever the retry policy says.
    connection_errors = recoverable_connection_errors = (ConnectionError,)
    get_manager = _refused("get_manager", "inspect().active_queues()")
    # The undelivered replies with their callbacks, while Celery collects those of a command.
    replies: list[tuple[Callable[[Any], object], _control.Reply]] | None = None
    _is_broken = False  # opening a channel has failed, so Kombu must connect again

    def __new__(cls, client: Any, **kwargs: Any) -> Any:
        if str(client.hostname).startswith("memory://"):  # the application's tests
            return memory.Transport(client, **kwargs)
        return super().__new__(cls)

    def __init__(self, client: Any, **kwargs: Any) -> None:
        super().__init__(client, **kwargs)
        self.options = Options(client.hostname, client.transport_options)
        for name in client.transport_options.keys() - NAMES:  # the deploy reports all of them
            for meant in difflib.get_close_matches(str(name), NAMES, 1, 0.8):
                message = f"broker_transport_options has {name!r}: did you mean {meant!r}?"
                warnings.warn(message, stacklevel=1)
        if len(client.alt) > 1:
            raise self.options.error(
                "broker_url lists several brokers, to which Celery would fail over: keep only one"
            )

    def establish_connection(self) -> Any:
        if _callers.checks_connection():
            _reports.check_connection(self.options)
        self._is_broken = False
        return super().establish_connection()

    def create_channel(self, connection: object) -> Any:
        if _callers.opens_channel():
            try:
                _reports.check_connection(self.options)
            except ConnectionError as exc:
                self._is_broken = True
                raise Unreachable(str(exc)) from exc
        return super().create_channel(connection)

    def verify_connection(self, connection: object) -> bool:
        if _callers.checks_connection():  # a pooled connection may never have reached a node
            try:
                _reports.check_connection(self.options)
            except ConnectionError:
                return False
        return not self._is_broken

    def drain_events(self, connection: object, timeout: float | None = None) -> None:
        if self.replies is None:
            raise Unsupported(_NO_CONSUMERS)
        if not self.replies:
            raise TimeoutError  # no more will arrive, so there is no need to wait
        callback, reply = self.replies.pop(0)
        callback(reply)


def _senders() -> list[Any]:
    """Returns the applications that use this transport. current_app differs between threads."""
    return [app for app in _internals.applications() if is_selected(app)]


def is_selected(app: Any) -> bool:
    return str(app.conf.broker_transport).replace(":", ".") == "coflux.celery.Transport"


def _check_delivery(headers: dict[str, Any], properties: dict[str, Any]) -> None:
    """Refuses a message that asks its broker for something, or that the mesh sends itself."""
    if "expiration" in properties and not headers.get("expires"):
        refuse("the option expiration", "expires")
    if "x-delay" in headers:
        refuse("the header x-delay", "countdown")
    if headers.get("celery_beat_task") and not _context.active() and take_retry.get() is None:
        for reason in filter(None, map(_schedules.second_beat, _senders())):
            raise Unsupported(reason)


def _publish(options: Options, message: _messages.Message, delivery: _Delivery) -> None:
    name, job = message.headers["task"], options.job(message)
    _jobs.check_not_forked(name)
    if _context.has_test_mesh:
        raise Unsupported(
            f"coflux_mesh cannot run the Celery task {name}: set task_always_eager in this test"
        )
    if _django_tests.lack_mesh():
        return  # as with a broker that has no worker; Celery's signals report the task
    context = _context.execution() if _context.active() else None
    if context is not None and context.replay.durable_run and context.function.is_workflow:
        raise Unsupported(
            f"a durable workflow cannot send {name} itself, because a replay would send it again."
            " Send it from a @coflux.task"
        )
    # A retry or a replacement is followed by an exception, which would roll it back.
    running = current_task.request.id if context is not None and current_task else None
    continues_task = context is not None and (
        is_replacement.get() or message.headers["id"] == running
    )
    is_ordered = options.concurrency.get(message.queue) == 1
    if options.outbox is not None and not continues_task and not _is_async():
        from coflux.django import _transactions

        _transactions.check_database(options)
        if _transactions.in_transaction(options, _OTHER_DATABASE) or context is None:
            if not job.is_json():
                raise options.error(
                    f"the outbox cannot hold {name}, because it is serialized as"
                    f" {message.content_type}, which can run code. Use JSON"
                )
            _groups.flush()
            return _transactions.enqueue(
                options, job, _jobs.ordered_id(), lambda _: None, is_ordered
            )
    send = functools.partial(_send, options, message, job, delivery)
    # In a task's batch, a full mesh may refuse one job and accept the next.
    if message.headers.get("group") and delivery.key is None and not (is_ordered and context):
        return _groups.publish(options, job, delivery, send)
    _groups.flush()
    return send()


def _send(
    options: Options, message: _messages.Message, job: _jobs.Job, delivery: _Delivery
) -> None:
    name = message.headers["task"]
    try:
        delivery.send(options, job)
    except LookupError as exc:
        exc.args = (f"the mesh has no Celery task {name}. {_DEPLOY_FIRST} ({exc})",)
        raise
    except ClientError as exc:
        if exc.code == "forbidden" and not job.is_json():
            exc.args = (f"{name} is serialized as {message.content_type}: {exc}",)
        raise


def _is_async() -> bool:
    """Reports whether an event loop runs in this thread. Django has no transactions there."""
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    from django.db import connections

    return not any(c.in_atomic_block for c in connections.all(initialized_only=True))


@signals.worker_init.connect  # type: ignore[untyped-decorator]
def _stop_worker(sender: Any, **_: object) -> None:
    if isinstance(sender, WorkController):
        if isinstance(sender.app.connection_for_read().transport, Transport):
            raise SystemExit(_NO_CONSUMERS)


@signals.beat_init.connect  # type: ignore[untyped-decorator]
def _stop_second_beat(sender: Any, **_: object) -> None:
    if not isinstance(sender, _schedules.MeshService):
        is_mesh = isinstance(sender.app.connection_for_write().transport, Transport)
        if is_mesh and (reason := _schedules.second_beat(sender.app)):
            raise SystemExit(reason)  # Celery would only log an Exception


# 'celery --quiet beat' imports its transport only after beat_init.
if (_service := _schedules.calling_service()) is not None:
    try:
        _stop_second_beat(_service)
    except SystemExit as refusal:
        print(refusal, file=sys.__stderr__, flush=True)
        os._exit(1)  # an exception would make beat save its current entry as sent
