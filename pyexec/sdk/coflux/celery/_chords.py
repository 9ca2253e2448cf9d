"""Finishes the chords that a crash would leave PENDING.

A part of a chord stores its result, is counted by the result backend, and sends the callback if it
was the last one. After a crash, the next attempt does whatever may be missing. The callback has an
idempotency key, so it may be sent again.
"""

from __future__ import annotations

import contextvars
import functools
import json
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from celery import signals, states
from celery.app.task import Context
from celery.backends.base import BaseBackend, BaseKeyValueStoreBackend
from celery.exceptions import ChordError

from coflux import _checkpoints
from coflux._execution import _context
from coflux.celery import _internals, _schedules

POLLER = "celery.chord_unlock"
KEY_SINCE_RUN = "coflux_key_since_run"  # a message property; see _jobs.start()

_HEADER = "_celery/chord-header"  # a checkpoint: [group ID, the JSON of its results' tuples]
_DJANGO_MODELS = "django_celery_results.models"


class _Callback:
    """The callback that the current attempt may send."""

    def __init__(self, group: object, signature: object, is_original: bool) -> None:
        self.key, self._signature = _key(group), signature
        # The run is older than the callback, so any older key is that of a chord with the same IDs.
        self.is_original = is_original

    @functools.cached_property
    def task_ids(self) -> set[str]:
        return set(_task_ids(self._signature))


_callback: contextvars.ContextVar[_Callback | None] = contextvars.ContextVar(
    "coflux_celery_callback", default=None
)


def install() -> None:
    signals.before_task_publish.connect(_add_key)
    if (models := sys.modules.get(_DJANGO_MODELS)) is not None:
        from django.db.models.signals import pre_delete

        pre_delete.connect(_save_header, models.ChordCounter)


@contextmanager
def sending_once(request: Any, is_rerun: bool = False, is_own_run: bool = True) -> Iterator[None]:
    """Deduplicates the callback of a task's chord, unless a user has asked to repeat it."""
    is_poller = request.task.name == POLLER and len(request.args) > 1
    group, body = request.args[:2] if is_poller else (request.group, request.chord)
    is_original = is_own_run and request.id != _poller_id(group)
    token = _callback.set(None if is_rerun else _Callback(group, body, is_original))
    try:
        yield
    finally:
        _callback.reset(token)


def _poller_id(group: object) -> str:
    return f"unlock-{group}"


def _key(group: object) -> str:
    return f"chord {str(group)[-64:]}"


def _task_ids(signature: Any) -> Iterator[str]:
    """Yields the IDs in a serialized signature, or in a list of them."""
    if isinstance(signature, dict):
        if task_id := signature.get("options", {}).get("task_id"):
            yield task_id
        if signature.get("subtask_type"):
            for name in ("tasks", "header", "body"):
                yield from _task_ids(signature["kwargs"].get(name))
    else:
        for each in signature or ():
            yield from _task_ids(each)


def _add_key(headers: dict[str, Any], properties: dict[str, Any], **_: object) -> None:
    if (callback := _callback.get()) is not None and headers.get("id") in callback.task_ids:
        properties[_schedules.KEY], properties[KEY_SINCE_RUN] = callback.key, callback.is_original


def _save_header(instance: Any, **_: object) -> None:
    """Keeps the list of parts, which django-celery-results deletes before it sends the callback."""
    if _callback.get() is not None and instance.count == 0:
        _checkpoints.store(_HEADER, [instance.group_id, instance.sub_tasks])


def is_part(request: Any) -> bool:
    """Reports whether a task, or a later one of its chain, is in the header of a chord."""
    if request.chord:
        return True
    return _internals.has_chain(request) and bool(_later_parts(_internals.context(request)))


def _later_parts(context: Any) -> list[dict[str, Any]]:
    return [task["options"] for task in context.chain or () if task["options"].get("chord")]


def recover(request: Any, meta: dict[str, Any]) -> dict[str, Any]:
    """Ensures that the chord of an interrupted task gets its outcome, if it has one.

    meta is what the task has stored, or {}. Returns the outcome in the same form, or {} if the
    chord has nothing to count yet. Once counted, the request no longer refers to the chord.
    """
    backend, context = request.task.backend, _internals.context(request)
    meta = meta if meta.get("status") in states.READY_STATES else {}
    outcome = {}
    if context.chord and (outcome := _recover_part(backend, context, meta)):
        context.chord = None
    if meta.get("status") == states.FAILURE:  # it also fails the rest of its chain
        for options in _later_parts(context):
            part = Context(options, id=options.get("task_id"), group=options.get("group_id"))
            outcome = _recover_part(backend, part, meta) and meta
            del options["chord"]
    return outcome


def _recover_part(backend: Any, part: Any, meta: dict[str, Any]) -> dict[str, Any]:
    if _is_instance(backend, "celery.backends.redis", "RedisBackend"):
        return _recover_in_redis(backend, part, meta)
    if not meta or _is_polled(backend):
        return meta
    # A counter does not show whether it includes this part, so a poller takes over.
    if _is_instance(backend, "django_celery_results.backends.database", "DatabaseBackend"):
        counters = sys.modules[_DJANGO_MODELS].ChordCounter.objects.filter(group_id=part.group)
        saved = counters.values_list("group_id", "sub_tasks").first()
        group, header = saved or _checkpoints.read(_HEADER, [None, None])
        if group == part.group:  # otherwise another part was the last one
            _poll(backend.app, part, json.loads(header))
            counters.delete()
    elif (header := backend.restore_group(part.group, cache=False)) is not None:
        _poll(backend.app, part, [result.as_tuple() for result in header])
    elif not isinstance(backend, BaseKeyValueStoreBackend):  # those delete it after the callback
        message = (
            "The task was interrupted after it had stored its result, so its chord may not have"
            " counted it. If the chord does not finish, rerun the task."
        )
        _context.execution().logs.log(4, message, {})
    return meta


def _recover_in_redis(backend: Any, part: Any, meta: dict[str, Any]) -> dict[str, Any]:
    counted, is_complete = _internals.redis_chord(backend, part.group)
    own = [{"status": state, "result": value} for id, state, value in counted if id == part.id]
    if not own:
        if meta:
            backend.on_chord_part_return(part, meta["status"], meta["result"])
        return meta
    if is_complete and not has_result(callback := backend.app.signature(part.chord)):
        failures = [(id, value) for id, state, value in counted if state != states.SUCCESS]
        if failures:
            id, value = failures[0]
            fail(callback, f"Dependency {id} raised {backend.exception_to_python(value)!r}")
        elif (header := backend.restore_group(part.group, cache=False)) is not None:  # it is nested
            _poll(backend.app, part, [result.as_tuple() for result in header])
        else:
            callback.delay([value for _, _, value in counted])
    return meta or dict(backend.meta_from_decoded(own[0]))


def _is_instance(backend: object, module: str, name: str) -> bool:
    return isinstance(backend, getattr(sys.modules.get(module), name, ()))


def _is_polled(backend: Any) -> bool:
    return not getattr(backend, "implements_incr", False) and (
        type(backend).apply_chord is BaseBackend.apply_chord
    )


def _poll(app: Any, part: Any, results: list[Any]) -> None:
    """Starts Celery's own poller, once for each chord."""
    if not has_result(app.signature(part.chord)):
        options = {"task_id": _poller_id(part.group), _schedules.KEY: _key(part.group)}
        app.tasks[POLLER].apply_async((part.group, part.chord), {"result": results}, **options)


def has_result(callback: Any) -> bool:
    """Reports whether a chord's callback has finished, or the chord has failed."""
    return bool(callback.id and callback.app.AsyncResult(callback.id).ready())


def fail(callback: Any, reason: str) -> Exception:
    """Fails a chord and calls its errbacks. Returns the error."""
    error: Exception = ChordError(reason)
    try:
        raise error
    except ChordError:
        callback.app.backend.chord_error_from_stack(callback, error)
    return error
