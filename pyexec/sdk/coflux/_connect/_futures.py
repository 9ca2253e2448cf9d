"""What the futures of all executors share: use as arguments, and the errors of a broken pool."""

from __future__ import annotations

import concurrent.futures
import functools
import io
import logging
import pickle
import threading
from collections.abc import Callable
from concurrent.futures.process import BrokenProcessPool
from types import CodeType, ModuleType
from typing import Any, NoReturn, TypeVar

from coflux import _failures, _initializers, _plain_calls
from coflux._handles import Handle
from coflux._target import Target

T = TypeVar("T")

_MISPLACED = (
    "a future stands for its result only in the arguments of Executor.submit(), as an item of"
    " Executor.map(), or in the arguments of a task's call after connect(). Elsewhere, use its"
    " result()"
)

# The types of this package that contain the user's code or values.
_WRAPPERS = Target, _plain_calls.Function, _plain_calls.Opaque, _initializers.Initialized


class Health:
    """Records whether the initializer of a pool has failed."""

    def __init__(self) -> None:
        self.reason = ""
        self.cancel_calls: Callable[[], object] = lambda: None
        self._cause: BaseException | None = None

    def check(self) -> None:
        if self.reason:
            raise self.error()

    def error(self) -> BrokenProcessPool:
        error = BrokenProcessPool(self.reason)
        error.__cause__ = self._cause
        return error

    def translate(self, exc: BaseException) -> BaseException:
        """Returns the exception to report for a call's error, and breaks the pool if necessary."""
        if not isinstance(exc, _initializers.InitializerFailed):
            return _failures.unwrap(exc)
        if not self.reason:
            logger = logging.getLogger("concurrent.futures")  # as in the standard library
            logger.critical("Exception in initializer: %s", exc, exc_info=exc.__cause__)
            self._cause = exc.__cause__
            self.reason = f"the pool is not usable anymore, because its initializer raised {exc}"
            self.cancel_calls()
        return self.error()


class Future(concurrent.futures.Future[T]):
    """A future that stays pending until its call finishes, as only the mesh has the state."""

    def __init__(self, health: Health) -> None:
        super().__init__()
        self._health = health
        # Called with the result before the user's code can get it, and modify it.
        self.dependents: list[Callable[[T], None]] = []

    def set_result(self, result: T) -> None:
        while self.dependents:
            self.dependents.pop(0)(result)
        super().set_result(result)

    def set_error(self, exc: BaseException) -> None:
        self.dependents.clear()
        self.set_exception(self._health.translate(exc))

    def set_cancelled(self) -> None:
        self.dependents.clear()
        if self._health.reason and not self.cancelled():
            self.set_exception(self._health.error())
        else:
            concurrent.futures.Future.cancel(self)
            self.set_running_or_notify_cancel()

    def __reduce__(self) -> NoReturn:
        raise TypeError(_MISPLACED)


def failed(error: BaseException) -> concurrent.futures.Future[Any]:
    future: concurrent.futures.Future[Any] = concurrent.futures.Future()
    future.set_exception(error)
    return future


def on_done(future: concurrent.futures.Future[Any], callback: Callable[[Any], object]) -> None:
    """Adds a callback of this package, even if the future refuses those of users."""
    concurrent.futures.Future.add_done_callback(future, callback)


class _Snapshot:
    """Values that are pickled for this process. Classes, modules, handles and futures are kept."""

    def __init__(self, *values: Any) -> None:
        self._file = io.BytesIO()
        self.kept: list[Any] = []
        self.kept_counts: list[int] = []  # after each value
        pickler = _Pickler(self._file, 5)
        pickler.kept = self.kept
        for value in values:
            pickler.dump(value)
            self.kept_counts.append(len(self.kept))

    def load(self, results: dict[int, Any]) -> list[Any]:
        """Returns copies of the values. results replace kept objects, by id."""
        self._file.seek(0)
        unpickler = _Unpickler(self._file)
        unpickler.kept = [results.get(id(obj), obj) for obj in self.kept]
        return [unpickler.load() for _ in self.kept_counts]


class _Pickler(_failures.Pickler):
    kept: list[Any]

    def persistent_id(self, obj: Any) -> int | None:
        is_ours = str(type(obj).__module__).startswith("coflux.") and not isinstance(obj, _WRAPPERS)
        if is_ours or isinstance(obj, (type, ModuleType, CodeType, concurrent.futures.Future)):
            self.kept.append(obj)
            return len(self.kept) - 1
        return None


class _Unpickler(pickle.Unpickler):
    kept: list[Any]

    def persistent_load(self, index: int) -> Any:
        return self.kept[index]


def _copy(value: Any) -> Any:
    try:
        return _Snapshot(value).load({})[0]
    except Exception:  # submitting the call reports that
        return value


def defer(function: Any, args: Any, kwargs: Any) -> Deferred | None:
    """Returns a copy of a call that could not be serialized, if futures were the only reason."""
    try:
        snapshot = _Snapshot(function, (args, kwargs))
    except Exception:
        return None
    in_function = snapshot.kept[: snapshot.kept_counts[0]]
    if any(isinstance(obj, concurrent.futures.Future) for obj in in_function):
        raise TypeError(f"the function refers to a future, but {_MISPLACED}") from None
    inputs = {id(obj): (obj, future) for obj in snapshot.kept if (future := _awaited(obj))}
    return Deferred(snapshot, list(inputs.values())) if inputs else None


def _awaited(obj: Any) -> concurrent.futures.Future[Any] | None:
    """Returns the future that must finish before an object can be sent, if any."""
    if isinstance(obj, Handle):
        return getattr(obj, "_deferred", None)
    return obj if isinstance(obj, concurrent.futures.Future) else None


class Deferred:
    """A call that waits for the futures in its arguments."""

    def __init__(
        self, snapshot: _Snapshot, inputs: list[tuple[Any, concurrent.futures.Future[Any]]]
    ) -> None:
        self._snapshot, self._inputs = snapshot, inputs
        self._lock = threading.RLock()
        self._results: dict[int, Any] = {}  # by the id of the argument
        self._missing = len(inputs)
        self._callbacks: tuple[Callable[..., object], Callable[..., object]] | None = None

    def when_ready(
        self,
        start: Callable[[Any, Any, Any], object],
        fail: Callable[[BaseException | None], object],
    ) -> None:
        """Calls start(function, args, kwargs) once all results are available.

        fail is called if start raises, with the error of a future, or with None if one is cancelled.
        """
        self._callbacks = start, fail
        for argument, future in list(self._inputs):
            if isinstance(future, Future):
                future.dependents.append(functools.partial(self._provide, id(argument)))
            handle = None if argument is future else argument
            on_done(future, functools.partial(self._on_done, handle))

    def _on_done(self, handle: Any, future: concurrent.futures.Future[Any]) -> None:
        if future.cancelled():
            self._fail(None)
        elif (error := future.exception()) is not None:
            self._fail(error)
        elif handle is None:
            self._provide(id(future), future.result())
        else:
            self._provide(id(handle), handle)

    def _provide(self, key: int, value: Any) -> None:
        with self._lock:
            if self._callbacks is None or key in self._results:
                return
            self._missing -= 1
            self._results[key] = _copy(value) if self._missing else value
            if self._missing:
                return
            (start, fail), snapshot, results = self._callbacks, self._snapshot, self._results
            self._release()
        try:
            function, (args, kwargs) = snapshot.load(results)
            start(function, args, kwargs)
        except Exception as exc:
            fail(exc)

    def _fail(self, error: BaseException | None) -> None:
        with self._lock:
            callbacks = self._callbacks
            self._release()
        if callbacks is not None:
            callbacks[1](error)

    def _release(self) -> None:
        """Frees the call, because futures keep their callbacks."""
        self._callbacks, self._snapshot, self._inputs, self._results = None, _Snapshot(), [], {}
