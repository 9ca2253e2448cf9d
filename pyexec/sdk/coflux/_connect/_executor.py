"""Executor: runs any function on a mesh, through the interface of concurrent.futures."""

from __future__ import annotations

import concurrent.futures
import contextlib
import contextvars
import copy
import functools
import os
import queue
import re
import sys
import threading
import time
import types
import weakref
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, Literal, TypeVar

from coflux import _context, _decorators, _errors, _failures, _target
from coflux._client._client import Client
from coflux._connect import _link
from coflux._connect._caller import Map, RemoteExecution
from coflux._connect._dispatcher import Call, Dispatcher
from coflux._generic import P
from coflux._parallel import _snapshots
from coflux._parallel._map import ParallelMap
from coflux._plain_calls import Function
from coflux._serialization import _shared_objects
from coflux._target import Target

if TYPE_CHECKING:
    from coflux._limits import Limits, Needs
    from coflux._options import Duration, Names, Retries, Tags

T = TypeVar("T")

# Set while a future runs its callbacks.
_in_callback = contextvars.ContextVar("coflux_in_callback", default=False)


class Executor(concurrent.futures.Executor):
    """A concurrent.futures.Executor that runs functions on a mesh.

        with coflux.Executor(needs={"cpu": 2}) as pool:
            results = list(pool.map(simulate, seeds))

    Functions are sent with their code, as after connect(). A call is repeated if its node or its
    process dies.

    max_workers: the max number of calls that run at a time. By default, only the mesh limits them.
    mesh: as for connect(). By default, the mesh and the settings of the current connection.
    deployment: as for connect().
    needs: as in `@task`, for each call.
    requires: as in `@task`.
    retries: as in `@task`.
    timeout: as in `@task`.
    limits: as in `@task`.
    secrets: as in `@task`.
    restart: as in `@task`. With False, a call that was lost fails instead of being repeated.
    progress: whether long maps show a progress bar.
    on_interrupt: as for connect().
    """

    def __init__(
        self,
        max_workers: int | None = None,
        *,
        mesh: str | Sequence[str] | Client | None = None,
        deployment: str | None = None,
        needs: Needs | None = None,
        requires: Tags | None = None,
        retries: int | bool | Retries = 0,
        timeout: Duration = 0,
        limits: Limits | None = None,
        secrets: Names = (),
        restart: bool = True,
        progress: bool = True,
        on_interrupt: Literal["all", "cell"] | None = None,
    ) -> None:
        if max_workers is not None and max_workers <= 0:
            raise ValueError("max_workers must be greater than 0")
        if _link.is_on_node():
            raise RuntimeError(
                "coflux.Executor is for programs outside of the mesh, and so is the joblib backend."
                " In a task or workflow, mark the function with @task, and use its submit() or"
                " map(), or use joblib's default backend"
            )
        decorate: Any = _decorators.task(
            name="function",
            needs=needs,
            requires=requires,
            retries=retries,
            timeout=timeout,
            limits=limits,
            secrets=secrets,
            restart=restart,
        )
        self._template: Target[..., Any] = decorate(Function(print))
        current, tags = _context.connection, None
        if mesh is None and isinstance(current, _link.Link):
            mesh, tags = current.dispatcher.client, current.requires
            deployment = deployment or current.deployment
            on_interrupt = on_interrupt or current.dispatcher.on_interrupt
        client = mesh if isinstance(mesh, Client) else Client(mesh)
        self._link = _link.Link(
            client, deployment, progress, tags, max_workers, on_interrupt or "all"
        )
        self._max_workers = max_workers or self._link.slots  # Dask reads this
        self._lock = threading.RLock()
        self._is_shut_down = False
        self._calls: weakref.WeakSet[Call] = weakref.WeakSet()  # calls started by submit()
        self._maps: weakref.WeakSet[Map] = weakref.WeakSet()
        weakref.finalize(self, self._link.dispatcher.close, 0).atexit = False

    @property
    def run_id(self) -> str | None:
        """The id of the run that has the latest calls, or None before the first call."""
        return self._link.dispatcher.run or None

    def submit(
        self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs
    ) -> concurrent.futures.Future[T]:
        """Starts fn(*args, **kwargs) as a step, and returns its future.

        The function and its arguments are pickled immediately, so later changes do not affect the
        call.

        fn: the function. A task keeps its own options.
        """
        if _shares_state(fn, (*args, *kwargs.values())):  # so it must be sent as an argument
            return self._submit(_call_first(), (fn, *args), kwargs, fn)
        return self._submit(fn, args, kwargs, fn)

    def _submit(
        self, fn: Callable[..., T], args: Any, kwargs: Any, name_source: object
    ) -> concurrent.futures.Future[T]:
        with self._lock:
            self._check_open()
            try:
                handle = self._link.submit(self._as_target(fn, name_source), args, kwargs)
            except (TypeError, ValueError) as exc:  # as in ProcessPoolExecutor
                failed: concurrent.futures.Future[T] = concurrent.futures.Future()
                failed.set_exception(exc)
                return failed
            self._calls.add(handle.call)
        return _Future(self._link.dispatcher, handle)

    def map(
        self,
        fn: Callable[..., T],
        *iterables: Iterable[Any],
        timeout: float | None = None,
        chunksize: int | None = None,
        buffersize: int | None = None,
    ) -> Iterator[T]:
        """Starts a call for each item, and returns an iterator over the results, in order.

        If the iterator raises or is closed, the remaining calls are cancelled. The function is
        pickled immediately, but each item only when its call is submitted.

        fn: the function.
        timeout: the seconds from now after which the iterator raises TimeoutError.
        chunksize: the number of items per step. By default, short calls are batched automatically.
        buffersize: the max number of calls that run ahead of the iterator, in Python 3.14 or newer.
        """
        if buffersize is not None:
            return super().map(fn, *iterables, timeout=timeout, buffersize=buffersize)  # type: ignore[call-arg,unused-ignore]
        deadline = None if timeout is None else time.monotonic() + timeout
        columns = tuple(zip(*_snapshots.zip_as_yielded(iterables)))
        with self._lock:
            self._check_open()
            if not columns:
                return iter(())
            body = fn
            if _shares_state(fn, *columns):
                with contextlib.suppress(TypeError):  # submitting reports what is unpicklable
                    body, columns = copy.deepcopy((fn, columns))  # items are pickled later
                body, columns = _call_first(), ((body,) * len(columns[0]), *columns)
            variables = contextvars.copy_context()
            variables.run(_context.unchanged.set, {})  # a large item is pickled once
            target = self._as_target(body, fn)
            calls = variables.run(self._link.imap, target, columns, chunksize, True, _FullMap)
            self._maps.add(calls)
            results: queue.SimpleQueue[tuple[bool, Any]] = queue.SimpleQueue()
            self._link.dispatcher.start_producer(functools.partial(_collect, calls, results))
        return _iterate(self._link.dispatcher, calls, results, deadline)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Refuses further calls, and ends the run once the outstanding ones have finished.

        wait: whether to wait for that. In a callback of a future, it never waits.
        cancel_futures: whether to cancel the calls that have not started, and all unfinished maps.
        """
        with self._lock:
            self._is_shut_down = True
            maps, calls = list(self._maps), list(self._calls)
        if cancel_futures:
            for results in maps:
                results.cancel()
            self._link.dispatcher.cancel_unstarted(calls)
        if wait and not _in_callback.get():
            self._link.dispatcher.finish(cancel=False)
        else:
            self._link.dispatcher.close(0)

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        if error_type is not None and issubclass(error_type, KeyboardInterrupt):
            self._abort()
        else:
            self.shutdown()

    def _abort(self) -> None:
        """Cancels all calls, including those that are running."""
        self._is_shut_down = True
        self._link.dispatcher.finish(cancel=True)

    def _check_open(self) -> None:
        if self._is_shut_down:
            raise RuntimeError("cannot schedule new futures after shutdown")
        if self._link.pid != os.getpid():
            raise RuntimeError("an Executor cannot be used after a fork: create a new one")

    def _as_target(self, fn: Callable[..., Any], name_source: object) -> Target[..., Any]:
        """Returns a task that calls fn, with the executor's options."""
        if isinstance(fn, Target):
            return fn
        if not callable(fn):
            raise TypeError(f"{fn!r} is not callable")
        while isinstance(name_source, functools.partial):
            name_source = name_source.func
        name = str(getattr(name_source, "__name__", None) or type(name_source).__name__)
        module = str(getattr(name_source, "__module__", None) or "__main__")
        target = _target._blank()
        vars(target).update(vars(self._template))
        target.fn = target.__wrapped__ = Function(fn)
        target.name = target.__name__ = _shorten(re.sub(r"\W", "", name)) or "function"
        target.module, target.refusal = _shorten(module), ""
        if isinstance(getattr(sys.modules.get(module), name, None), Target) or _target.find(
            target.module, target.name
        ):
            target.name += "_fn"  # it may call the task that has its name
        return target


def _call_first() -> Callable[..., Any]:
    """Returns a function that calls its first argument. It is sent by value, for older nodes."""
    return lambda fn, /, *args, **kwargs: fn(*args, **kwargs)


def _shares_state(fn: object, *columns: tuple[object, ...]) -> bool:
    """Reports whether a method, partial or callable object refers to an argument's objects."""
    return (
        not isinstance(fn, (types.FunctionType, type, Target))
        and not all(isinstance(value, (str, int, float)) for column in columns for value in column)
        and _shared_objects.share_objects(fn, columns)
    )


def _shorten(name: str) -> str:
    """Returns a name within the mesh's limit of 100 bytes, with room for a suffix."""
    return name.encode()[:90].decode(errors="ignore")


class _Future(concurrent.futures.Future[T]):
    """A future that stays pending until its call finishes, as only the mesh has the state."""

    def __init__(self, dispatcher: Dispatcher, handle: RemoteExecution[T]) -> None:
        super().__init__()
        self._dispatcher = dispatcher
        self._handle: RemoteExecution[T] | None = handle  # None once it is done
        self._follow(handle)

    def _follow(self, handle: RemoteExecution[T]) -> None:
        self._handle = handle
        unsettled = [self]  # a future keeps its callbacks, and must not keep this result
        handle.future.add_done_callback(lambda _: unsettled.pop()._settle())

    def _settle(self) -> None:
        assert self._handle is not None
        token, replacement = _in_callback.set(True), None
        try:
            if _is_cancellation(self._handle):
                super().cancel()
                self.set_running_or_notify_cancel()
                return
            try:
                value = self._handle.read(self._handle.future.result())
            except _errors.ClassChanged as exc:
                if (replacement := self._handle.replacement(exc)) is None:
                    self.set_exception(_failures.unwrap(exc))
            except BaseException as exc:
                self.set_exception(_failures.unwrap(exc))
            else:
                self.set_result(value)
        finally:
            self._handle = None  # frees the encoded result
            _in_callback.reset(token)
        if replacement is not None:
            self._follow(replacement)

    def cancel(self) -> bool:
        if (handle := self._handle) is not None and not self.done():
            self._dispatcher.cancel_unstarted([handle.call])
            if _is_cancellation(handle):
                super().cancel()  # the delivery thread may not have called _settle yet
        return self.cancelled()

    def running(self) -> bool:
        handle = self._handle
        return handle is not None and handle.call.started and not self.done()

    def result(self, timeout: float | None = None) -> T:
        with self._dispatcher.cancelling_on_interrupt():
            return super().result(timeout)


def _is_cancellation(handle: RemoteExecution[Any]) -> bool:
    """Reports whether the call itself was cancelled, rather than something that it called."""
    future = handle.future
    if not future.done() or future.exception() is not None:
        return False
    return bool((future.result()["result"] or {}).get("type") == "cancelled")


class _Failure(BaseException):
    """An item's error, as opposed to an exception that the function has returned."""


class _FullMap(ParallelMap):
    """A map that continues after an error, because only its consumer may cancel it."""

    def _raise_or_return(self, exc: BaseException) -> BaseException:
        return _Failure(exc)


def _collect(calls: Map, results: queue.SimpleQueue[tuple[bool, Any]]) -> None:
    """Drives a map, whether or not its results are read.

    Each entry is (True, a value), (False, an error), or (False, None) at the end.
    """
    try:
        for value in calls:
            results.put((False, value.args[0]) if type(value) is _Failure else (True, value))
    except BaseException as exc:
        results.put((False, exc))
    results.put((False, None))


def _iterate(
    dispatcher: Dispatcher,
    calls: Map,
    results: queue.SimpleQueue[tuple[bool, Any]],
    deadline: float | None,
) -> Iterator[Any]:
    try:
        while True:
            timeout = None if deadline is None else max(deadline - time.monotonic(), 0)
            try:
                with dispatcher.cancelling_on_interrupt():
                    is_value, item = results.get(timeout=timeout)
            except queue.Empty:
                raise concurrent.futures.TimeoutError from None
            if is_value:
                yield item
            elif item is None:
                return
            elif isinstance(item, _errors.ExecutionCancelled):
                raise concurrent.futures.CancelledError from None
            else:
                raise _failures.unwrap(item)
    finally:
        calls.cancel()
