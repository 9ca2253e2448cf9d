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
from typing import TYPE_CHECKING, Any, TypeVar

from coflux import _decorators, _errors, _initializers, _plain_calls, _target
from coflux._base import _wire
from coflux._base._generic import P
from coflux._client._client import Client
from coflux._connect import _futures, _link, _run_pool
from coflux._connect._caller import Map, RemoteExecution
from coflux._connect._dispatcher import Call, Dispatcher
from coflux._definitions import _registry
from coflux._execution import _context
from coflux._parallel import _snapshots
from coflux._parallel._map import ParallelMap
from coflux._plain_calls import Function
from coflux._serialization import _shared_objects
from coflux._target import Target

if TYPE_CHECKING:
    from coflux._definitions._limits import Limits, Needs
    from coflux._options import Duration, Names, Retries, Tags

T = TypeVar("T")

# Inside a run, what joblib and Dask take for the size of the mesh. It is the same in each replay.
RUN_WORKERS = 32

_NO_CPU_LIMIT = 1 << 30  # seconds

# Set while a future runs its callbacks.
_in_callback = contextvars.ContextVar("coflux_in_callback", default=False)


class Executor(concurrent.futures.Executor):
    """A concurrent.futures.Executor that runs functions on a mesh.

        with coflux.Executor(needs={"cpu": 2}) as pool:
            results = list(pool.map(simulate, seeds))

    Functions are sent with their code, as after connect(). A call is repeated if its node or its
    process dies. Inside a task or workflow, the calls are steps of its run, and mesh, deployment
    and progress do not apply.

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
    initializer: a function that each process calls once, before its first call. These processes
        serve no other executor. If it raises, the unfinished calls and all later ones raise
        BrokenProcessPool.
    initargs: the arguments of the initializer.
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
        initializer: Callable[..., object] | None = None,
        initargs: Iterable[Any] = (),
    ) -> None:
        if max_workers is not None and max_workers <= 0:
            raise ValueError("max_workers must be greater than 0")
        if initializer is not None and not callable(initializer):
            raise TypeError("initializer must be a callable")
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
        self._initializer, self._initargs = initializer, tuple(initargs)
        self._health = _futures.Health()
        self._lock = threading.RLock()
        self._is_shut_down = False
        self._calls: weakref.WeakSet[Call] = weakref.WeakSet()  # calls started by submit()
        self._maps: weakref.WeakSet[Map] = weakref.WeakSet()
        self._limit = max_workers
        self._link: _link.Link | None = None
        if _link.is_on_node() or _link.is_under_test():
            self._max_workers = max_workers or RUN_WORKERS
            return
        current, tags = _context.connection, None
        if mesh is None and isinstance(current, _link.Link):
            mesh, tags = current.dispatcher.client, current.requires
            deployment = deployment or current.deployment
        client = mesh if isinstance(mesh, Client) else Client(mesh)
        self._link = _link.Link(client, deployment, progress, tags, max_workers)
        self._max_workers = max_workers or self._link.slots  # Dask reads this
        self._id = os.urandom(8).hex()
        if initializer is not None:
            self._health.cancel_calls = self._link.dispatcher.cancel_all
        weakref.finalize(self, self._link.dispatcher.close, 0).atexit = False

    @property
    def run_id(self) -> str | None:
        """The id of the run that has the latest calls, or None before the first call."""
        if _context.active():
            return _context.execution().execution_id.partition(":")[0]
        return self._link.dispatcher.run or None if self._link else None

    @property
    def _broken(self) -> str:
        """Why the executor is unusable, as in the standard library's executors."""
        return self._health.reason

    def submit(
        self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs
    ) -> concurrent.futures.Future[T]:
        """Starts fn(*args, **kwargs) as a step, and returns its future.

        The function and its arguments are pickled immediately, so later changes do not affect the
        call. A future in the arguments is replaced with its result, and the call starts when that
        is available. If that future fails or is cancelled, so does the new one.

        fn: the function. A task keeps its own options.
        """
        try:
            if not _context.active() and _shares_state(fn, (*args, *kwargs.values())):
                return self._submit(_call_first(), (fn, *args), kwargs, fn)  # as an argument
            return self._submit(fn, args, kwargs, fn)
        except (TypeError, ValueError) as exc:  # as in ProcessPoolExecutor
            return _futures.failed(exc)

    def _submit(
        self, fn: Callable[..., T], args: Any, kwargs: Any, name_source: object
    ) -> concurrent.futures.Future[T]:
        if _context.active():
            self._check_open()
            return self._run_pool().submit(self._as_run_task, fn, args, kwargs)
        with self._lock:
            link = self._open_link()
            handle = link.submit(self._as_target(fn, name_source), args, kwargs)
            self._calls.add(handle.call)
        return _Future(link.dispatcher, handle, self._health)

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
        pickled immediately, but each item only when its call is submitted. Items may be futures.

        fn: the function.
        timeout: the seconds from now after which the iterator raises TimeoutError.
        chunksize: the number of items per step. By default, short calls are batched automatically,
            except inside a run.
        buffersize: the max number of calls that run ahead of the iterator, in Python 3.14 or newer.
        """
        if buffersize is not None:
            return super().map(fn, *iterables, timeout=timeout, buffersize=buffersize)  # type: ignore[call-arg,unused-ignore]
        deadline = None if timeout is None else time.monotonic() + timeout
        columns = tuple(zip(*_snapshots.zip_as_yielded(iterables)))
        if _context.active():
            return self._map_in_run(fn, columns, timeout, chunksize)
        kinds = {kind for column in columns for kind in set(map(type, column))}
        if any(issubclass(kind, concurrent.futures.Future) for kind in kinds):
            return super().map(fn, *columns, timeout=timeout)
        with self._lock:
            link = self._open_link()
            if not columns:
                return iter(())
            body = fn
            if _shares_state(fn, *columns):
                with contextlib.suppress(TypeError):  # submitting reports what is unpicklable
                    body, columns = copy.deepcopy((fn, columns))  # items are pickled later
                body, columns = _call_first(), ((body,) * len(columns[0]), *columns)
            variables = contextvars.copy_context()
            variables.run(_wire.unchanged.set, {})  # a large item is pickled once
            target = self._as_target(body, fn)
            calls = variables.run(link.imap, target, columns, chunksize, True, _FullMap)
            self._maps.add(calls)
            results: queue.SimpleQueue[_Result | None] = queue.SimpleQueue()
            link.dispatcher.start_producer(
                functools.partial(_collect, calls, results, self._health)
            )
        return _iterate(link.dispatcher, calls, results, deadline)

    def _map_in_run(
        self,
        fn: Callable[..., T],
        columns: tuple[tuple[Any, ...], ...],
        timeout: float | None,
        chunksize: int | None,
    ) -> Iterator[T]:
        self._check_open()
        if chunksize is not None and chunksize < 1:
            raise ValueError("chunksize must be at least 1")
        # A retry would repeat the items of a chunk that have succeeded.
        if (chunksize or 1) == 1 or isinstance(fn, Target) or self._template.options.retries:
            return super().map(fn, *columns, timeout=timeout)
        items, size = list(zip(*columns)), chunksize or 1
        chunks = [items[start : start + size] for start in range(0, len(items), size)]
        results = super().map(_plain_calls.call_chunk, [fn] * len(chunks), chunks, timeout=timeout)
        return (value for chunk in results for value in chunk)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Refuses further calls, and ends the run once the outstanding ones have finished.

        wait: whether to wait for that. In a callback of a future, it never waits.
        cancel_futures: whether to cancel the calls that have not started, including those of maps.
        """
        with self._lock:
            self._is_shut_down = True
            maps, calls = list(self._maps), list(self._calls)
        if _context.active():
            if cancel_futures:
                self._run_pool().cancel_unstarted()
            if wait:
                self._run_pool().join()
        elif self._link is not None:
            dispatcher = self._link.dispatcher
            if cancel_futures:
                dispatcher.cancel_unstarted(calls + [call for each in maps for call in each.stop()])
            if wait and not _in_callback.get():
                dispatcher.finish(cancel=False)
            else:
                dispatcher.close(0)

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        if error_type is not None and issubclass(error_type, KeyboardInterrupt):
            self._abort()
        else:
            self.shutdown()

    def _abort(self) -> None:
        """Cancels all calls, including those that are running."""
        self._is_shut_down = True
        if _context.active():
            self._run_pool().abort()
        elif self._link is not None:
            self._link.dispatcher.finish(cancel=True)

    def _check_open(self) -> None:
        self._health.check()
        if self._is_shut_down:
            raise RuntimeError("cannot schedule new futures after shutdown")

    def _open_link(self) -> _link.Link:
        """Returns the link for a new call from outside of a run."""
        self._check_open()
        if self._link is None:
            raise RuntimeError(
                "on a node and under coflux_mesh, an Executor takes calls only from a running task"
                " or workflow: move this call into one"
            )
        if self._link.pid != os.getpid():
            raise RuntimeError("an Executor cannot be used after a fork: create a new one")
        if self._link.dispatcher.has_exited:
            raise RuntimeError("cannot schedule new futures after interpreter shutdown")
        if self._initializer is not None:  # a process keeps the values that it was initialized with
            setup = self._link.dispatcher.packer.digest((self._initializer, self._initargs))
            self._link.process_group = self._id + setup
        return self._link

    def _run_pool(self) -> _run_pool.Pool:
        return _run_pool.pool_of(self, self._limit, self._health)

    def _initialized(self, fn: Callable[..., Any]) -> Callable[..., Any]:
        """Returns a function that calls fn in an initialized process."""
        if not callable(fn):
            raise TypeError(f"{fn!r} is not callable")
        if self._initializer is None:
            return fn
        if isinstance(fn, Target):
            raise TypeError(
                f"the {fn.kind} {fn.name} has its own processes, so it cannot use the executor's"
                " initializer: submit a plain function"
            )
        return _initializers.Initialized(fn, self._initializer, self._initargs)

    def _as_run_task(self, fn: Callable[..., Any]) -> tuple[Target[..., Any], tuple[Any, ...]]:
        """Returns the task that calls fn inside a run, and its leading arguments."""
        fn, context, template = self._initialized(fn), _context.execution(), self._template
        if isinstance(fn, Target):
            return fn, ()
        is_sent = context.calls.send is not None
        retries = template.options.retries
        for option, is_unsupported in {
            "needs=": template.needs and not is_sent,
            "secrets=": template.secrets and not is_sent,
            "limits=": template.limits,
            "Retries(when=)": retries and retries.when,
        }.items():
            if is_unsupported:
                raise ValueError(
                    f"{option} is not available to an Executor or the joblib backend inside a run,"
                    " because nodes take it from the definition of a task. Remove it, or mark the"
                    " function with @task and that option, and submit the task"
                )
        original = _plain_calls.executor_task(context.job.module)
        task = _target._changed(original, template.options, ())
        task.needs, task.secrets = template.needs, template.secrets
        if is_sent and (self._initializer is not None or _initializers.has_run()):
            # These calls inherit the caller's process group. A CPU limit gives each a new process.
            task.limits = {"cpu": _NO_CPU_LIMIT}
        return task, (fn,)

    def _as_target(self, fn: Callable[..., Any], name_source: object) -> Target[..., Any]:
        """Returns a task that calls fn, with the executor's options."""
        if isinstance(fn := self._initialized(fn), Target):
            return fn
        while isinstance(name_source, functools.partial):
            name_source = name_source.func
        name = str(getattr(name_source, "__name__", None) or type(name_source).__name__)
        module = str(getattr(name_source, "__module__", None) or "__main__")
        target = _target._blank()
        vars(target).update(vars(self._template))
        target.fn = target.__wrapped__ = Function(fn)
        target.name = target.__name__ = _shorten(re.sub(r"\W", "", name)) or "function"
        target.module, target.refusal = _shorten(module), ""
        if isinstance(getattr(sys.modules.get(module), name, None), Target) or _registry.find(
            target.module, target.name
        ):
            target.name += "_fn"  # it may call the task that has its name
        return target


def _call_first() -> Callable[..., Any]:
    """Returns a function that calls its first argument. It is sent by value."""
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


class _Future(_futures.Future[T]):
    """The future of a call from outside of a run."""

    def __init__(
        self, dispatcher: Dispatcher, handle: RemoteExecution[T], health: _futures.Health
    ) -> None:
        super().__init__(health)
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
                self.set_cancelled()
                return
            try:
                value = self._handle.read(self._handle.future.result())
            except _errors.ClassChanged as exc:
                if (replacement := self._handle.replacement(exc)) is None:
                    self.set_error(exc)
            except BaseException as exc:
                self.set_error(exc)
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
            if _is_cancellation(handle) and not self._health.reason:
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


class _Result:
    """An item's value or error. The iterator removes the value, so that nothing else keeps it."""

    __slots__ = ("values", "error")

    def __init__(self, value: object = None, error: BaseException | None = None) -> None:
        self.values, self.error = [value], error


class _FullMap(ParallelMap):
    """A map that continues after an error, because only its consumer may cancel it."""

    def _outcome(self, part: Any) -> Any:
        outcome = super()._outcome(part)
        if part.unbatched:
            return _Result(outcome)
        return {**outcome, "results": [*map(_Result, outcome["results"])]}

    def _raise_or_return(self, exc: BaseException) -> Any:
        return _Result(error=exc)


def _collect(
    calls: Map, results: queue.SimpleQueue[_Result | None], health: _futures.Health
) -> None:
    """Drives a map, whether or not its results are read. The last entry is None."""

    def put(result: _Result) -> None:
        if isinstance(result.error, _errors.ExecutionCancelled):
            result.error = health.error() if health.reason else concurrent.futures.CancelledError()
        elif result.error is not None:
            result.error = health.translate(result.error)
        results.put(result)

    try:
        for result in calls:
            put(result if type(result) is _Result else _Result(result))
    except BaseException as exc:
        put(_Result(error=exc))
    calls.free()
    results.put(None)


def _iterate(
    dispatcher: Dispatcher,
    calls: Map,
    results: queue.SimpleQueue[_Result | None],
    deadline: float | None,
) -> Iterator[Any]:
    try:
        while True:
            timeout = None if deadline is None else max(deadline - time.monotonic(), 0)
            try:
                with dispatcher.cancelling_on_interrupt():
                    result = results.get(timeout=timeout)
            except queue.Empty:
                raise concurrent.futures.TimeoutError from None
            if result is None:
                return
            if result.error is not None:
                raise result.error
            yield result.values.pop()
    finally:
        calls.close()
