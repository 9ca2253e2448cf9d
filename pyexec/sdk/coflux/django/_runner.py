"""Runs a Django task as the function of a workflow."""

from __future__ import annotations

import inspect
import os
import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from django.db import connections
from django.utils import timezone

from coflux._current import current
from coflux._execution import _context
from coflux.django import _api, _calls, _databases


class Runner:
    """task: the task as it was declared. sender: the class of its backend, for signals."""

    def __init__(self, task: Any, sender: type) -> None:
        self.task, self._sender = task, sender
        self.signature = _calls.Signature(task)
        self.__signature__ = self.signature.of_workflow()
        for name in ("__module__", "__name__", "__qualname__", "__doc__", "__code__"):
            setattr(self, name, getattr(task.func, name))

    def __call__(self, /, **arguments: Any) -> Any:
        call = self.signature.unpack(list(arguments.values()))
        _databases.check_same_vendor(call.envelope.get("database"))
        task = _calls.with_overrides(self.task, call.envelope)
        # Defaults may be any object, and a run without an envelope has them among its arguments.
        shown = call if call.envelope else _without_objects(call)
        result = _calls.new_result(task, call.envelope.get("id") or current().run_id, shown)
        context = [_api.base.TaskContext(task_result=result)] if task.takes_context else []
        args = [*context, *call.args]
        if _context.active() and inspect.iscoroutinefunction(task.func):
            # task.call() would run it in another thread, which no cancellation or replay reaches.
            job = _context.execution().job
            is_reused = job.reuse and not job.shared_calls and job.history is None
            return (self._await_in_own_thread if is_reused else self._await)(
                result, args, call.kwargs
            )
        with self._running(result):
            value = task.call(*args, **call.kwargs)
            _calls.update(result, _return_value=_api.normalize_json(value))
        return result.return_value

    async def _await_in_own_thread(
        self, result: Any, args: list[Any], kwargs: dict[str, Any]
    ) -> Any:
        """Gives the queries a thread that ends with the call, so that the process can be reused."""
        from asgiref.sync import ThreadSensitiveContext, sync_to_async

        async with ThreadSensitiveContext():
            try:
                return await self._await(result, args, kwargs)
            finally:
                await sync_to_async(connections.close_all)()

    async def _await(self, result: Any, args: list[Any], kwargs: dict[str, Any]) -> Any:
        from asgiref.sync import sync_to_async

        running = self._running(result)
        await sync_to_async(running.__enter__)()  # receivers of signals may use the ORM
        try:
            value = await result.task.func(*args, **kwargs)
            _calls.update(result, _return_value=_api.normalize_json(value))
        except BaseException as exc:
            await sync_to_async(running.__exit__)(type(exc), exc, exc.__traceback__)
            raise
        await sync_to_async(running.__exit__)(None, None, None)
        return result.return_value

    @contextmanager
    def _running(self, result: Any) -> Iterator[None]:
        """Updates the result around an attempt, and sends the signals."""
        status, now = _api.base.TaskResultStatus, timezone.now()
        # An execution does not know the nodes of earlier attempts.
        workers = [""] * (current().attempt - 1) + [os.environ.get("COFLUX_NODE", "")]
        _calls.update(
            result, status=status.RUNNING, started_at=now, last_attempted_at=now, worker_ids=workers
        )
        _api.signals.task_started.send(self._sender, task_result=result)
        try:
            yield
        except BaseException as exc:
            if _context.active():
                _context.execution().link.exit_if_interrupted()
            if _is_return(exc):
                self._succeed(result)
                raise
            error = _api.base.TaskError(
                exception_class_path=f"{type(exc).__module__}.{type(exc).__qualname__}",
                traceback="".join(traceback.format_exception(exc)),
            )
            _calls.update(result, status=status.FAILED, finished_at=timezone.now(), errors=[error])
            _api.signals.task_finished.send_robust(self._sender, task_result=result)
            raise
        self._succeed(result)

    def _succeed(self, result: Any) -> None:
        status = _api.base.TaskResultStatus.SUCCESSFUL
        _calls.update(result, status=status, finished_at=timezone.now())
        # A receiver's error must not make the task run again.
        _api.signals.task_finished.send_robust(self._sender, task_result=result)


def _is_return(exc: BaseException) -> bool:
    """Reports whether the run succeeds despite an exception: sys.exit(), or continue_as_new()."""
    if isinstance(exc, SystemExit):
        return not exc.code
    return _context.active() and _context.execution().function.next_arguments is not None


def _without_objects(call: _calls.Call) -> _calls.Call:
    def shown(value: object) -> object:
        try:
            return _api.normalize_json(value)
        except (TypeError, ValueError):
            return repr(value)

    kwargs = {name: shown(value) for name, value in call.kwargs.items()}
    return _calls.Call([*map(shown, call.args)], kwargs, {})
