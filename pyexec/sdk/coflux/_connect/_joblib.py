"""The joblib backend. Each batch is a step. Outside of a run, each call of Parallel starts one."""

from __future__ import annotations

import concurrent.futures
import inspect
import pickle
import threading
import warnings
from collections.abc import Callable
from typing import Any

from joblib.parallel import AutoBatchingMixin, ParallelBackendBase

from coflux import _plain_calls
from coflux._base import _wire
from coflux._calls import _passed_generators
from coflux._connect import _futures, _link, _run_pool
from coflux._connect._executor import Executor
from coflux._execution import _context

_OPTIONS = sorted(inspect.signature(Executor).parameters.keys() - {"max_workers"})

# Parallel passes these to every backend.
_JOBLIB_OPTIONS = {
    "context", "max_nbytes", "mmap_mode", "prefer", "require", "temp_folder", "verbose",
}  # fmt: skip


class _Unpicklable(TypeError, pickle.PicklingError):
    """A call cannot be serialized. joblib's own backends raise PicklingError for that."""


class CofluxBackend(AutoBatchingMixin, ParallelBackendBase):  # type: ignore[misc]
    """The joblib backend. It accepts the same options as Executor."""

    default_n_jobs = -1
    supports_return_generator = supports_timeout = supports_inner_max_num_threads = True

    def __init__(
        self,
        nesting_level: int | None = None,
        inner_max_num_threads: int | None = None,
        **options: Any,
    ) -> None:
        super().__init__(nesting_level=nesting_level)
        if unknown := options.keys() - _OPTIONS:
            raise TypeError(_describe_unknown(unknown))
        self._options = options
        if inner_max_num_threads is not None:  # libraries get one thread for each reserved CPU
            options["needs"] = {"cpu": inner_max_num_threads, **(options.get("needs") or {})}
        self._call_options: dict[str, Any] = {}  # options of the current Parallel call
        self._lock = threading.RLock()
        self._executor: Executor | None = None
        self._slots = 0

    @property
    def supports_retrieve_callback(self) -> bool:
        return not _run_pool.is_driven()

    def _new_executor(self) -> Executor:
        # In a run, the caller may hold all CPUs of the only node while it waits for the calls.
        defaults: dict[str, Any] = {} if _link.is_on_node() else {"needs": {"cpu": 1}}
        return Executor(**defaults | self._options | self._call_options)

    def compute_batch_size(self) -> int:
        if _context.active() and _context.execution().replay.durable_run:
            return 1  # a later attempt has to make the same calls, whatever their durations
        return int(super().compute_batch_size())

    def effective_n_jobs(self, n_jobs: int | None) -> int:
        if n_jobs == 0:
            raise ValueError("n_jobs == 0 in Parallel has no meaning")
        if n_jobs is not None and n_jobs > 0:
            return n_jobs
        self._slots = self._slots or self._new_executor()._max_workers
        # With 1, joblib would run the calls in this process.
        return max(self._slots + 1 + (n_jobs or -1), 2)

    def configure(self, n_jobs: int | None = 1, parallel: Any = None, **options: Any) -> int:
        if unknown := options.keys() - _OPTIONS - _JOBLIB_OPTIONS:
            warnings.warn(_describe_unknown(unknown), stacklevel=4)  # joblib itself may add some
        self._call_options = {name: options[name] for name in _OPTIONS if name in options}
        self.parallel, workers = parallel, self.effective_n_jobs(n_jobs)
        self._call_options["max_workers"] = None if n_jobs in (None, -1) else workers
        if parallel is not None and _run_pool.is_driven():
            parallel.return_ordered = True  # joblib needs callbacks for any other order
        return workers

    def submit(
        self, func: Any, callback: Callable[[Any], object] | None = None
    ) -> concurrent.futures.Future[Any]:
        function = func.items[0][0]
        while hasattr(function, "function"):  # scikit-learn wraps each one
            function = function.function
        batch: Any = func.items
        if not _context.active():  # in a run, the key of a call has to cover its items
            batch = _plain_calls.Opaque(f"{len(func)} call{'s' * (len(func) != 1)}")
            batch.value = func.items
        level = (self.nesting_level or 0) + 1
        args = (batch,) if level == 1 else (batch, level)
        future: concurrent.futures.Future[Any]
        try:
            with self._lock:
                self._executor = self._executor or self._new_executor()
                future = self._start(self._executor, args, function)
            if _wire.has_generators:
                for called, call_args, call_kwargs in func.items:
                    _passed_generators.check(called, [(call_args, call_kwargs)])
        except Exception as exc:  # this may be a callback, where joblib would never see it
            future = _futures.failed(exc)
        if callback is not None and _run_pool.is_driven():
            # This callback submits the next batch, even after an error.
            _futures.on_done(future, lambda f: f.cancelled() or f.exception() or callback(f))
        elif callback is not None:
            future.add_done_callback(callback)
        return future

    def _start(
        self, executor: Executor, args: Any, function: object
    ) -> concurrent.futures.Future[Any]:
        try:
            return executor._submit(_plain_calls.call_each, args, {}, function)
        except TypeError as exc:
            raise _Unpicklable(f"cannot pickle the task to send it to the mesh: {exc}") from exc

    apply_async = submit  # its name before joblib 1.5

    def retrieve_result_callback(self, future: concurrent.futures.Future[Any]) -> Any:
        return future.result()

    def retrieve_result(
        self, future: concurrent.futures.Future[Any], timeout: float | None = None
    ) -> Any:
        return future.result(timeout)

    def terminate(self) -> None:
        if executor := self._take_executor():
            executor.shutdown(wait=False)
        self.reset_batch_stats()

    def abort_everything(self, ensure_ready: bool = True) -> None:
        if executor := self._take_executor():
            executor._abort()

    def _take_executor(self) -> Executor | None:
        with self._lock:
            executor, self._executor = self._executor, None
        return executor


def _describe_unknown(names: set[str]) -> str:
    return (
        f'the joblib backend "coflux" has no option {min(names)!r}: its options are'
        f" {', '.join(_OPTIONS)}"
    )
