"""The calls of an Executor inside a task or workflow, which are steps of that run.

A background thread normally completes their futures. In a step that is replayed or cleans up, the
waiting thread does instead, one future at a time and through select(). That records their order,
and lets an interruption reach the function.
"""

from __future__ import annotations

import collections
import concurrent.futures
import contextlib
import contextvars
import functools
import itertools
import logging
import queue
import threading
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, NoReturn, TypeVar

from coflux import _coordination, _handles
from coflux._base import _wire
from coflux._calls import _passed_generators
from coflux._connect import _futures
from coflux._execution import _context

if TYPE_CHECKING:
    from coflux._execution._interfaces import Parts
    from coflux._handles import Execution
    from coflux._target import Target

T = TypeVar("T")

MAX_STARTED = 1000  # unfinished calls of one pool on the mesh; further ones wait in this process

_log = logging.getLogger("coflux")
_creating = threading.Lock()


def is_driven() -> bool:
    """Reports whether the futures of the current execution complete only while it waits for one."""
    if not _context.active():
        return False
    context = _context.execution()
    history = context.replay.history
    is_replayed = history is not None and (context.function.is_workflow or history.strict)
    return is_replayed or context.function.cleanup is not None


def pool_of(executor: object, max_workers: int | None, health: _futures.Health) -> Pool:
    """Returns an executor's calls in the current execution. The executor may outlive that."""
    context = _context.execution()
    with _creating:
        calls = context.pending.futures
        if not isinstance(calls, Calls):
            calls = context.pending.futures = Calls(context)
        if executor not in calls.pools:
            calls.pools[executor] = Pool(calls, max_workers or MAX_STARTED, health)
        return calls.pools[executor]


class Pool:
    """Limits the calls of one executor. The lock of its Calls guards it."""

    def __init__(self, calls: Calls, max_workers: int, health: _futures.Health) -> None:
        self.calls, self.health = calls, health
        self._free = max_workers
        self._ready: collections.deque[_Future[Any]] = collections.deque()
        health.cancel_calls = self.abort

    def submit(
        self, target: Callable[[Any], tuple[Target[..., Any], Any]], fn: Any, args: Any, kwargs: Any
    ) -> concurrent.futures.Future[Any]:
        """Submits a call. target returns the task that calls fn, and its leading arguments."""
        future: _Future[Any] = (_DrivenFuture if self.calls.is_driven else _Future)(self)
        variables, context = contextvars.copy_context(), self.calls.context

        def serialize(fn: Any, args: Any, kwargs: Any) -> None:
            task, first = target(fn)
            if problem := task.problem():
                raise TypeError(problem)
            packed = task.parameters.pack(task.name, (*first, *args), kwargs)
            if context.isolation is not None:
                context.isolation.before_call(task, packed)
            for_stub = task.stub and context.calls.serialize_for_stub
            encode = for_stub or context.values.serialize_call
            label = f"{getattr(fn, '__name__', task.name)}() was given"
            arguments = encode(packed, label, task._needs_canonical_key(context))
            if _wire.has_generators:
                _passed_generators.check(fn, [(args, kwargs)])
            future.send = functools.partial(variables.run, task._send, context, arguments)

        def start(fn: Any, args: Any, kwargs: Any) -> None:
            serialize(fn, args, kwargs)
            self._enqueue(future)

        try:
            serialize(fn, args, kwargs)
        except TypeError:
            if (deferred := _futures.defer(fn, args, kwargs)) is None:
                raise
            self.calls.add(future)
            deferred.when_ready(start, functools.partial(self.calls.reject, future))
        else:
            self.calls.add(future)
            self._enqueue(future)
        return future

    def _enqueue(self, future: _Future[Any]) -> None:
        with self.calls.lock:
            self._ready.append(future)
            self._start_ready()

    def release(self) -> None:
        """Frees the place of a finished call."""
        with self.calls.lock:
            self._free += 1
            self._start_ready()

    def _start_ready(self) -> None:
        while self._free and self._ready:
            future = self._ready.popleft()
            send, future.send = future.send, None
            if send is None or future.is_claimed:
                continue
            try:
                future.handle = send()
            except BaseException as exc:
                self.calls.reject(future, exc)
                if not isinstance(exc, Exception):
                    raise
            else:
                self._free -= 1
                self.calls.watch(future)

    def _unfinished(self) -> list[_Future[Any]]:
        with self.calls.lock:
            return [future for future in self.calls.unfinished if future.pool is self]

    def cancel_unstarted(self) -> None:
        for future in reversed(self._unfinished()):
            future.cancel()

    def abort(self) -> None:
        """Cancels all calls, including those that are running."""
        self.cancel_unstarted()
        handles = [future.handle for future in self._unfinished() if future.handle is not None]
        # If the execution itself is ending, the node cancels them.
        if handles and self.calls.context.channel.refuse is None:
            with contextlib.suppress(RuntimeError):
                _coordination.cancel(handles)

    def join(self) -> None:
        self.calls.wait_until(lambda: not any(f.pool is self for f in self.calls.unfinished))


class Calls:
    """The unfinished futures of one execution, of all its executors."""

    def __init__(self, context: Parts) -> None:
        self.context, self.is_driven = context, is_driven()
        self.pools: weakref.WeakKeyDictionary[object, Pool] = weakref.WeakKeyDictionary()
        self.numbers = itertools.count()
        self.lock = threading.RLock()
        self._changed = threading.Condition(self.lock)
        self.unfinished: dict[_Future[Any], None] = {}
        self._started: dict[_Future[Any], None] = {}  # if it is driven
        self._work: queue.SimpleQueue[Callable[[], object]] = queue.SimpleQueue()
        self._worker = threading.local()  # is_busy is set while a thread completes futures
        self._has_thread = False
        self._driving = threading.RLock()

    def add(self, future: _Future[Any]) -> None:
        with self.lock:
            self.unfinished[future] = None
            if not self.is_driven and not self._has_thread:
                self.context.process.start_thread(self._deliver)
                self._has_thread = True

    def remove(self, future: _Future[Any]) -> None:
        with self.lock:
            self.unfinished.pop(future, None)
            self._changed.notify_all()
        if not self.is_driven:
            self._work.put(lambda: None)  # the thread may have to exit

    def reject(self, future: _Future[Any], error: BaseException | None) -> None:
        """Fails or cancels an unstarted call later, because long chains would overflow the stack."""
        with self.lock:
            if not future.is_claimed:
                future.is_claimed = True
                self._work.put(functools.partial(future.finish, None, error, error is None))

    def watch(self, future: _Future[Any]) -> None:
        if self.is_driven:
            self._started[future] = None
            self._work.put(lambda: None)  # another thread may be waiting for work
        else:
            self._work.put(functools.partial(self._request_outcome, future))

    def wait_until(self, condition: Callable[[], bool]) -> None:
        """Waits for futures. In their callbacks, it returns immediately."""
        if getattr(self._worker, "is_busy", False):
            return
        if self.is_driven:
            self.drive(condition)
        else:
            with self.lock:
                self._changed.wait_for(condition)

    def settle(self) -> None:
        """Waits for all calls, because some may not have been submitted yet."""
        self.wait_until(lambda: not self.unfinished)

    def abandon(self) -> None:
        """Cancels the calls that have not started."""
        for future in reversed(list(self.unfinished)):
            future.cancel()

    # The background thread.

    def _deliver(self) -> None:
        self._worker.is_busy = True
        while True:
            try:
                self._work.get()()
            except BaseException:  # a future itself catches only Exception
                if self.context.channel.refuse is None:
                    _log.exception("a callback of a future has failed")
            with self.lock:
                if not self.unfinished:
                    self._has_thread = False
                    return

    def _request_outcome(self, future: _Future[Any]) -> None:
        """Starts a wait, during which the execution does not occupy a slot."""
        assert future.handle is not None
        try:
            number = self.context.waits.start_select([future.handle._key], None, False, False)
        except BaseException as exc:
            future.finish(None, exc)
            return
        finish = functools.partial(
            future.read, lambda: self.context.link.finish(number), BaseException
        )
        self.context.channel.on_reply(number, lambda: self._work.put(finish))

    # The waiting thread.

    def drive(self, condition: Callable[[], bool], awaited: _Future[Any] | None = None) -> None:
        """Completes futures until the condition is true, or none is left."""
        while not condition() and self.unfinished:
            with self._driving:
                if not condition():
                    self._complete_next(awaited)

    def _complete_next(self, awaited: _Future[Any] | None) -> None:
        with self.lock:
            started = list(self._started)
            # The order matters only if an outcome can start another call.
            is_ordered = len(started) < len(self.unfinished) or any(f.is_observed for f in started)
        if not started or not self._work.empty():
            with contextlib.suppress(queue.Empty):  # a call may depend on another kind of future
                self._work.get(timeout=1)()
            return
        if awaited is not None and awaited.handle is not None and not is_ordered:
            started = [awaited]
        handles = []
        for future in started:
            assert future.handle is not None
            try:
                future.handle.id  # noqa: B018
            except RuntimeError as exc:  # the mesh has refused it
                del self._started[future]
                future.finish(None, exc)
                return
            handles.append(future.handle)
        winner, _ = _coordination.select(handles)
        self._complete(next(future for future in started if future.handle is winner))

    def poll(self, future: _Future[Any]) -> None:
        """Completes a future if its call has finished, or else the calls that it may wait for."""
        with self._driving:
            while not self._work.empty():
                self._work.get()()
            for polled in [future] if future.handle is not None else list(self._started):
                if polled.handle is None:
                    continue
                key = polled.handle._key
                history = self.context.replay.history
                if history.poll(key, 0) if history else self.context.waits.select([key], 0, False):
                    self._complete(polled)

    def _complete(self, future: _Future[Any]) -> None:
        assert future.handle is not None
        del self._started[future]
        key = future.handle._key
        outcome = self.context.waits.cached_outcome(key)
        self.context.waits.evict_outcome(key)
        future.read(lambda: outcome, Exception)


class _Future(_futures.Future[T]):
    def __init__(self, pool: Pool) -> None:
        self._number = next(pool.calls.numbers)
        super().__init__(pool.health)
        self.pool = pool
        self.send: Callable[[], Execution[T]] | None = None  # set while it waits for a place
        self.handle: Execution[T] | None = None  # set while it is on the mesh
        self.is_claimed = False  # its outcome is decided
        self._unread_call = ""  # its call, from its failure until the user's code has seen that
        self._is_dismissed = False  # the user's code has tried to cancel it

    def __hash__(self) -> int:
        return self._number  # wait() and as_completed() iterate over sets

    @property
    def is_observed(self) -> bool:
        return bool(vars(self)["_done_callbacks"])

    def read(self, get_outcome: Callable[[], Any], errors: type[BaseException]) -> None:
        """Completes the future with the outcome of its call, or with an error from reading it."""
        assert self.handle is not None
        try:
            outcome = get_outcome()
            is_cancelled = outcome["status"] == "cancelled"
            value = None if is_cancelled else self.handle._value(outcome, is_read=False)
        except errors as exc:
            self._note_failure(self.handle, exc)
            self.finish(None, exc.with_traceback(None))
        else:
            self.finish(value, None, is_cancelled)

    def _note_failure(self, handle: Execution[T], error: BaseException) -> None:
        try:
            call = handle.id
        except RuntimeError:  # the mesh has refused the call
            return
        if losers := self.pool.calls.context.pending.losers:
            losers.discard(call)  # it has lost only a select() of this module
        self._unread_call = call
        self.pool.calls.context.pending.note_stored_error(handle, error)
        if self._is_dismissed:
            self._waive()

    def _waive(self) -> None:
        """Lets the run commit a state although the call has failed."""
        call = self._unread_call
        self._unread_call = ""
        if call:
            self.pool.calls.context.pending.waive([call])

    def result(self, timeout: float | None = None) -> T:
        try:
            return super().result(timeout)
        except Exception as exc:
            if super().done():
                self._waive()
            _handles.hide_frames(exc)
            raise

    def exception(self, timeout: float | None = None) -> BaseException | None:
        error = super().exception(timeout)
        self._waive()
        return error

    def finish(self, value: Any, error: BaseException | None, is_cancelled: bool = False) -> None:
        with self.pool.calls.lock:
            self.is_claimed = True
            handle, self.handle, self.send = self.handle, None, None
        try:
            if is_cancelled:
                self.set_cancelled()
            elif error is not None:
                self.set_error(error)
            else:
                self.set_result(value)
        finally:
            self.pool.calls.remove(self)
            if handle is not None:
                self.pool.release()

    def cancel(self) -> bool:
        self._is_dismissed = True
        self._waive()
        with self.pool.calls.lock:
            if self.is_claimed or self.handle is not None:
                return self.cancelled()
            self.is_claimed = True
        self.finish(None, None, is_cancelled=True)
        return self.cancelled()

    def running(self) -> bool:
        return self.handle is not None


class _DrivenFuture(_Future[T]):
    """A future that completes only while its execution waits for some future."""

    def __init__(self, pool: Pool) -> None:
        super().__init__(pool)
        self._waiters = _Waiters(pool.calls)

    def _wait(self, timeout: float | None) -> None:
        is_done = super().done
        if timeout is not None and not is_done():
            _refuse_timeout()
        self.pool.calls.drive(is_done, self)

    def result(self, timeout: float | None = None) -> T:
        self._wait(timeout)
        try:
            return super().result()
        except Exception as exc:
            _handles.hide_frames(exc)
            raise

    get = result  # its name before joblib 1.5

    def exception(self, timeout: float | None = None) -> BaseException | None:
        self._wait(timeout)
        return super().exception()

    def done(self) -> bool:
        if not super().done():
            self.pool.calls.poll(self)
        return super().done()

    def running(self) -> bool:
        return not self.done() and super().running()

    def add_done_callback(self, fn: object) -> NoReturn:
        raise RuntimeError(
            "the futures of an Executor cannot have callbacks in a durable run, or in a workflow with"
            " cleanup=, and asyncio and Dask need them. Use result(), wait() or as_completed(), or"
            " move this code into a child workflow without those options"
        )


class _Waiters(list[Any]):
    """Makes wait() and as_completed(), which add a waiter to each future, complete futures."""

    def __init__(self, calls: Calls) -> None:
        self._calls = calls

    def append(self, waiter: Any) -> None:
        if type(waiter.event) is not _DrivingEvent:
            waiter.event = _DrivingEvent(self._calls)
        super().append(waiter)


class _DrivingEvent(threading.Event):
    def __init__(self, calls: Calls) -> None:
        super().__init__()
        self._calls = calls

    def wait(self, timeout: float | None = None) -> bool:
        if timeout is not None:
            _refuse_timeout()
        self._calls.drive(self.is_set)
        return super().wait()


def _refuse_timeout() -> NoReturn:
    raise RuntimeError(
        "a wait for the futures of an Executor cannot have a timeout in a durable run, or in a"
        " workflow with cleanup=. Limit the calls with Executor(timeout=...), or move this code into"
        " a child workflow without those options"
    )
