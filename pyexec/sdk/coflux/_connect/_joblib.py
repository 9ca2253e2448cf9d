"""The joblib backend. Each call of Parallel is one run, and each of its batches is a step."""

from __future__ import annotations

import concurrent.futures
import inspect
import threading
import warnings
from collections.abc import Callable
from typing import Any

from joblib.parallel import AutoBatchingMixin, ParallelBackendBase

from coflux import _plain_calls
from coflux._connect._executor import Executor

_OPTIONS = sorted(inspect.signature(Executor).parameters.keys() - {"max_workers"})

# Parallel passes these to every backend.
_JOBLIB_OPTIONS = {
    "context", "max_nbytes", "mmap_mode", "prefer", "require", "temp_folder", "verbose",
}  # fmt: skip


class Backend(AutoBatchingMixin, ParallelBackendBase):  # type: ignore[misc]
    """The joblib backend. It accepts the same options as Executor."""

    default_n_jobs = -1
    supports_retrieve_callback = True

    def __init__(self, nesting_level: int | None = None, **options: Any) -> None:
        super().__init__(nesting_level=nesting_level)
        if unknown := options.keys() - _OPTIONS:
            raise TypeError(_describe_unknown(unknown))
        self._options = {"needs": {"cpu": 1}, **options}
        self._call_options: dict[str, Any] = {}  # options of the current Parallel call
        self._lock = threading.RLock()
        self._executor: Executor | None = None
        self._slots = 0

    def effective_n_jobs(self, n_jobs: int | None) -> int:
        if n_jobs == 0:
            raise ValueError("n_jobs must not be 0")
        if n_jobs is not None and n_jobs > 0:
            return n_jobs
        self._slots = self._slots or Executor(**self._options | self._call_options)._max_workers
        # With 1, joblib would run the calls in this process.
        return max(self._slots + 1 + (n_jobs or -1), 2)

    def configure(self, n_jobs: int | None = 1, parallel: Any = None, **options: Any) -> int:
        if unknown := options.keys() - _OPTIONS - _JOBLIB_OPTIONS:
            warnings.warn(_describe_unknown(unknown), stacklevel=4)  # joblib itself may add some
        self._call_options = {name: options[name] for name in _OPTIONS if name in options}
        self.parallel, workers = parallel, self.effective_n_jobs(n_jobs)
        self._call_options["max_workers"] = None if n_jobs in (None, -1) else workers
        return workers

    def submit(
        self, func: Any, callback: Callable[[Any], object] | None = None
    ) -> concurrent.futures.Future[Any]:
        function = func.items[0][0]
        while hasattr(function, "function"):  # scikit-learn wraps each one
            function = function.function
        batch = _plain_calls.Opaque(f"{len(func)} call{'s' * (len(func) != 1)}")
        batch.value = func.items
        future: concurrent.futures.Future[Any]
        try:
            with self._lock:
                self._executor = self._executor or Executor(**self._options | self._call_options)
                future = self._executor._submit(_plain_calls.call_each, (batch,), {}, function)
        except Exception as exc:  # this may be a callback, where joblib would never see it
            future = concurrent.futures.Future()
            future.set_exception(exc)
        if callback is not None:
            future.add_done_callback(callback)
        return future

    apply_async = submit  # its name before joblib 1.5

    def retrieve_result_callback(self, future: concurrent.futures.Future[Any]) -> Any:
        return future.result()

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
