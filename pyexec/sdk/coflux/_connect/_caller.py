"""The stand-ins for the parts of an execution in a connected program, and the handles of its calls."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import contextvars
import itertools
import logging
import os
import threading
import warnings
import weakref
from collections.abc import Callable, Iterable, Iterator, Sequence, Sized
from typing import TYPE_CHECKING, Any

from coflux import _errors
from coflux._base._generic import T_co
from coflux._client import _packer, _values
from coflux._client._errors import not_found
from coflux._connect import _futures, _interrupts
from coflux._connect._console import Progress
from coflux._connect._dispatcher import Call, Dispatcher, Outcome
from coflux._execution import _context, _trace_context
from coflux._execution._parts import Batch, Maps, Replay
from coflux._handles import Execution, allow_retry
from coflux._local import _local
from coflux._parallel._map import ParallelMap
from coflux._serialization import _by_value, _package_versions

if TYPE_CHECKING:
    from coflux._base._messages import Outcome as WireOutcome
    from coflux._target import Target

_keys = itertools.count(1)
_log = logging.getLogger("coflux")
_replacing = threading.Lock()

# The HTTP API reports a crash as an error that has this text, and no Python class.
_CRASHED = "EOF: the process ended without a result"


class RemoteExecution(_local.FutureExecution[T_co]):
    """A call that this process has sent to a mesh. Its value is downloaded when it is read."""

    _is_deferred = False

    def __init__(self, dispatcher: Dispatcher, call: Call, target: Target[..., Any]) -> None:
        super().__init__(None, target.module, target.name)
        self.call, self.future, self._dispatcher = call, call.future, dispatcher
        self._name = f"call:{next(_keys)}"  # unlike the id, it is known immediately
        # What it takes to repeat a cached call.
        self._cached = (call.packed, target) if target.options.cache else None
        self._replacement: RemoteExecution[T_co] | None = None

    @property
    def _deferred(self) -> concurrent.futures.Future[Outcome] | None:
        """The future of the call, while that waits for its arguments."""
        return self.future if self._is_deferred and not self.future.done() else None

    def release(self, packed: _packer.Call, target: Target[..., Any]) -> None:
        """Submits a call whose arguments have become available."""
        self._cached = (packed, target) if target.options.cache else None
        self._is_deferred = False
        self._dispatcher.release(self.call, packed)

    @property
    def id(self) -> str:
        if self._deferred and getattr(_context.caller.get(), "may_defer", False):
            raise TypeError("the call of a handle is waiting for its arguments")
        self.call.submitted.wait()
        if not self.call.id:
            self.result()  # raises the submission error
        return self.call.id

    @property
    def _key(self) -> tuple[str, str]:
        return self._kind, self._name

    def result(self) -> T_co:
        with self._dispatcher.cancelling_on_interrupt():
            return self._read_or_repeat(self.future.result())

    def _read_or_repeat(self, outcome: Outcome) -> T_co:
        try:
            return self.read(outcome)
        except _errors.ClassChanged as exc:
            if (replacement := self.replacement(exc)) is None:
                raise
        return replacement.result()

    def replacement(self, error: _errors.ClassChanged) -> RemoteExecution[T_co] | None:
        """Repeats a cached call whose value cannot be loaded, only once and without the cache."""
        with _replacing:
            (packed, target), self._cached = self._cached or (None, None), None
            if packed and target and self.future.result()["result"]["type"] == "value":
                _log.warning("A cached result of %s was not used: %s.", self.target, error.problem)
                options = {**packed.options, "cache": {**packed.options["cache"], "max_age_ms": 0}}
                call = Call(packed._replace(options=options))
                self._replacement = RemoteExecution(self._dispatcher, call, target)
                self._replacement._cached = None
                self._dispatcher.submit(call)
        return self._replacement

    def read(self, outcome: Outcome) -> T_co:
        if outcome["result"] is None:
            raise not_found(*outcome["reasons"])
        client = self._dispatcher.client
        if (error := _values.failure(client._mesh, outcome)) is not None:
            allow_retry()
            if "." not in getattr(error, "error_type", ".") and _CRASHED in str(error):
                raise _errors.ExecutionCrashed(str(error).replace("EOF: ", ""))
            raise error
        value: T_co = _values.receive(client._mesh, outcome, client._find_workspace())
        for difference in _package_versions.pop_mismatches(failed=False):
            warnings.warn(f"{difference}, which may misread it", RuntimeWarning, stacklevel=1)
        return value

    async def _await_result(self) -> T_co:
        outcome = await asyncio.shield(asyncio.wrap_future(self.future))
        return await asyncio.to_thread(self._read_or_repeat, outcome)

    def cancel(self) -> None:
        self._dispatcher.cancel([(self._replacement or self).call])

    def __repr__(self) -> str:
        return f"<Execution {self.call.id or '(being submitted)'} {self.module}/{self.target}>"


class Caller:
    """Submits calls through a dispatcher."""

    def __init__(self, dispatcher: Dispatcher, deployment: str | None, progress: bool) -> None:
        self.dispatcher, self.deployment, self.pid = dispatcher, deployment, os.getpid()
        self._shows_progress = progress
        self.process_group = ""  # if set, no other caller's calls share processes with these

    def submit(self, target: Target[..., Any], args: Any, kwargs: Any) -> RemoteExecution[Any]:
        with self.dispatcher.cancelling_on_interrupt():
            try:
                return _Group(self).submit_once(target, args, kwargs)
            except TypeError:
                with _by_value.Dependencies().collecting():
                    deferred = _futures.defer(target, args, kwargs)
                if deferred is None:
                    raise
            return self._submit_later(target, args, kwargs, deferred)

    def _submit_later(
        self, target: Target[..., Any], args: Any, kwargs: Any, deferred: _futures.Deferred
    ) -> RemoteExecution[Any]:
        """Returns the handle of a call that is sent once the futures in its arguments are done."""
        target.parameters.pack(target.name, args, kwargs)  # a bad call raises immediately
        call = Call(_packer.Call({"target": target.name}, [], None, set()))
        handle = RemoteExecution[Any](self.dispatcher, call, target)
        handle._is_deferred, handle._cached = True, None
        group = _Group(self, deferred=handle)

        def fail(error: BaseException | None) -> None:
            is_cancelled = isinstance(error, _errors.ExecutionCancelled)
            self.dispatcher.drop(call, None if is_cancelled else error)

        self.dispatcher.hold(call)
        deferred.when_ready(group.submit_once, fail)
        return handle

    def imap(
        self,
        target: Target[..., Any],
        iterables: tuple[Iterable[Any], ...],
        chunksize: int | None,
        return_exceptions: bool,
        kind: type[ParallelMap] = ParallelMap,
    ) -> Map:
        sizes = [len(items) for items in iterables if isinstance(items, Sized)]
        total = min(sizes) if sizes and len(sizes) == len(iterables) else None
        url = self.dispatcher.client._run_url
        progress = Progress(
            target.name, total, lambda: url(self.dispatcher.run), self._shows_progress
        )
        self.dispatcher.add_map(progress)
        group = _Group(self, progress)
        return Map(group, lambda: kind(target, iterables, chunksize, return_exceptions))


class Map(Iterator[Any]):
    """The results of a map. Its unfinished calls are cancelled when it ends or is dropped."""

    def __init__(self, group: _Group, start: Callable[[], ParallelMap]) -> None:
        self._group = group
        self.cancel = weakref.finalize(self, group.close)
        self.cancel.atexit = False
        with self._ending_on_error():
            self._results = group.variables.run(start).results()

    def __next__(self) -> Any:
        with self._ending_on_error():
            value = self._group.variables.run(next, self._results)
        self._group.delivered += 1
        return value

    def close(self) -> None:
        if not self._group.is_stopped:
            self.cancel()

    def free(self) -> None:
        """Drops the function and the large items of a map that has ended."""
        self._group.free()

    def stop(self) -> list[Call]:
        """Starts no more calls, and returns the unfinished ones. Those that run may finish."""
        self._group.is_stopped = True
        return [call for call in list(self._group._unfinished) if call.items]

    @contextlib.contextmanager
    def _ending_on_error(self) -> Iterator[None]:
        try:
            with self._group.dispatcher.cancelling_on_interrupt():
                yield
        except BaseException:
            self.cancel()
            raise


class _Arguments:
    """Serializes the arguments of a connected program's calls."""

    def __init__(self, dispatcher: Dispatcher) -> None:
        self._dispatcher = dispatcher

    def serialize(self, value: object) -> _packer.Argument:
        return self.serialize_call([value], "", False)[0]

    def serialize_call(
        self, arguments: Sequence[object], source: str, canonical: bool
    ) -> list[_packer.Argument]:
        return self._dispatcher.packer.arguments(arguments, source, canonical)


class _Waits:
    """Waits for the calls of one map."""

    def __init__(self) -> None:
        self.handles: weakref.WeakValueDictionary[str, RemoteExecution[Any]] = (
            weakref.WeakValueDictionary()
        )

    def select(self, keys: list[tuple[str, str]], timeout_ms: int, suspend: bool) -> object:
        future = self.handles[keys[0][1]].future
        done, _ = concurrent.futures.wait([future], timeout_ms / 1000)
        return done or None

    def cached_outcome(self, key: tuple[str, str]) -> WireOutcome:
        return {"status": "ok", "decoded": self.handles[key[1]].result()}

    def evict_outcome(self, key: tuple[str, str]) -> None:
        pass  # an outcome lives only as long as its handle


class _Process:
    """The process of a connected program, as a map sees it."""

    def start_thread(self, function: Callable[..., object], *args: object) -> None:
        threading.Thread(target=function, args=args, name="coflux-map", daemon=True).start()

    def import_seconds(self) -> float:
        return 0.0


class _Group(Caller):
    """One call, or the calls of one map.

    It is the Submitter while they are submitted, and is its own part for calls.
    """

    memo = False
    isolation = None  # each call is sent with the current variables
    execution_id = "client:1"
    process = _Process()
    logs = _local.context

    def __init__(
        self,
        caller: Caller,
        progress: Progress | None = None,
        deferred: RemoteExecution[Any] | None = None,
    ) -> None:
        super().__init__(caller.dispatcher, caller.deployment, False)
        self.process_group = caller.process_group
        self._progress, self._deferred = progress, deferred
        self.may_defer = progress is None and deferred is None
        self.is_stopped = False
        self.delivered = 0
        self.replay = Replay()
        self.batch = Batch()
        self.maps = Maps()
        self.values = _Arguments(self.dispatcher)
        self.waits = _Waits()
        self._code: dict[object, _packer.Code] = {}  # all calls use the first call's globals
        self._unfinished: set[Call] = set()
        self._cell = _interrupts.current_cell()
        self._aborts, self._closed = self.dispatcher.aborts_of(self._cell), False
        self._trace = _trace_context.current()
        self._outer = contextvars.copy_context()
        self.variables = contextvars.copy_context()
        self.variables.run(_context.caller.set, self)
        self.variables.run(_context.group_id.set, None)  # only executions can name groups

    @property
    def calls(self) -> _Group:
        return self

    def submit(self, target: Target[..., Any], args: Any, kwargs: Any) -> RemoteExecution[Any]:
        return target._submit(args, kwargs)  # type: ignore[return-value]

    def submit_once(self, target: Target[..., Any], args: Any, kwargs: Any) -> RemoteExecution[Any]:
        """Submits the group's only call."""
        try:
            return self.variables.run(self.submit, target, args, kwargs)
        finally:
            self.free()

    def free(self) -> None:
        """Drops the references to the user's objects, which the group's own cycle would keep."""
        self._code.clear()
        self.variables = self._outer = contextvars.Context()

    def serialize_for_stub(
        self, arguments: Sequence[object], source: str, canonical: bool
    ) -> list[_packer.Argument]:
        return self.dispatcher.packer.arguments(arguments, source, stub=True)

    def send(self, target: Target[..., Any], params: dict[str, Any]) -> Execution[Any]:
        if self._closed or self._aborts != self.dispatcher.aborts_of(self._cell):
            raise _errors.ExecutionCancelled()
        arguments = params.pop("arguments")
        part = params.pop("part", None)  # a client is never replayed
        index = None if part is None or "items" in params else part["index"]
        if self._trace:
            params["trace"] = self._trace
        packer = self.dispatcher.packer
        packed = packer.call(target, params, arguments, self.deployment, self._code, index)
        if self.process_group and packed.code is not None:
            group = _packer._digest(
                packed.code["processGroup"].encode(), self.process_group.encode()
            )
            packed.code["processGroup"] = group[:16]
        if self._deferred is not None:
            self._deferred.release(packed, target)
            return self._deferred
        call = Call(packed)
        call.cell_number = self._cell
        handle = RemoteExecution[Any](self.dispatcher, call, target)
        if (progress := self._progress) is not None:
            items = 0 if "item" in params else params.get("items", 1)
            self.waits.handles[handle._name] = handle
            self._unfinished.add(call)
            call.future.add_done_callback(lambda _: self._count(call, progress, items))
        if self.is_stopped and call.items:
            self.dispatcher.hold(call)
            handle.cancel()
            return handle
        self.dispatcher.submit(call)
        if self._closed:  # closed concurrently by another thread
            handle.cancel()
        elif self.is_stopped and call.items:
            self.dispatcher.cancel_unstarted([call])
        return handle

    def _count(self, call: Call, progress: Progress, items: int) -> None:
        self._unfinished.discard(call)
        progress.done += items

    def close(self) -> None:
        self._closed = True
        if self._progress is not None:
            self.dispatcher.remove_map(self._progress)
            self._progress.close(self.delivered)
        self.dispatcher.cancel(list(self._unfinished))

    def map_items(
        self, target: Target[..., Any], items: Iterator[tuple[Any, ...]]
    ) -> Iterator[tuple[Any, ...]]:
        """Iterates in the outer context, because a generator may make other calls."""

        def take() -> tuple[Any, ...] | None:
            item = self._outer.run(next, items, None)
            if item is not None and self.is_stopped:
                raise _errors.ExecutionCancelled()
            return item

        return iter(take, None)
