"""Parallel map: map() and imap(), with results in order.

The first calls are individual steps. If they turn out to be short, later calls are batched: one
step processes about a second's worth of items (_runtime/_executing/_batch.py). The caller keeps
a bounded window of steps in flight.

If executors must import the module themselves and that is slow, the first steps are single-item
batches. These share processes, and report how long the calls took without the import. If the calls
are slow, the next steps are regular calls again.

A caller that is restarted after a loss or a suspension must make the same calls to reuse their
results. So batch sizes are stored in a checkpoint before they are used. Everything else follows
deterministically from the items and results.
"""

from __future__ import annotations

import contextlib
import contextvars
import sys
import time
from _queue import Empty, SimpleQueue
from _thread import allocate_lock
from collections import deque
from itertools import count

from coflux import _errors
from coflux._calls import _identity, _progress
from coflux._channel import Disconnected
from coflux._durable import _history
from coflux._execution import _context
from coflux._handles import hide_frames
from coflux._parallel import _batching, _failed_items, _snapshots
from coflux._parallel._batch_sizes import MAX_BATCHED_MAPS, Sizes

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator
    from typing import Any

    from coflux._base._messages import BatchResult, Error, Outcome
    from coflux._handles import Execution
    from coflux._target import Target

INITIAL_WINDOW = 64  # steps in flight at first
SHARED_PROCESSES = 8  # with share_process, the first window fills this many
FULL_WINDOW = 1024  # once call durations are known; more than most meshes have slots
WIDEN_TIMEOUT = 3  # seconds without a result before the window doubles
IMPORT_TIME_FACTOR = 3  # how much longer the import may take on other nodes
MAX_WINDOW = 10_000  # reached if the first step is much slower than the others
STEPS_PER_SIZE = 32  # steps between changes of the batch size
MAX_SIZE_CHANGES = 1000  # after this many, batching stops
MIN_SAMPLES = 8  # results needed before batching starts
SLOW_CALL_SECONDS = 5.0  # seconds above which a call dwarfs the import time
UNBATCHED = -1  # a stored size that means regular calls, not single-item batches
FAST_CALL_SECONDS = 0.1  # seconds below which calls are certainly short
MAX_PENDING_ITEMS = 200_000  # items in flight in batches
MAX_PENDING_BYTES = 128 << 20  # their approximate size
MAX_BATCH_SIZE = 10_000  # items in a step
BATCH_SECONDS = 1.0  # the target duration of a batch
BATCH_OVERRUN_FACTOR = 3.0  # a batch starts no call after this multiple of its target duration
REFILL_TIMEOUT = 30.0  # seconds that a later attempt waits for a generator to refill a batch
# Seconds that a failing map waits for other batches to report their failed items.
GRACE_PERIOD = 2.0
# After this many steps, batches get longer, because each step costs some kB on every node until the
# run ends.
GROW_AFTER_STEPS = 1000

_WARNING = 4  # the log level
_LOSSES = _errors.ExecutionAbandoned, _errors.ExecutionCrashed

_PAUSED = (
    "The items of a map of {} have paused for {:.0f} seconds where they did not in an earlier attempt."
    " The remaining items go into other batches, so those that had finished may run again. Pass a"
    " list, or use chunksize=."
)

_numbers = count()


class _Part:
    """The items of one step."""

    __slots__ = ("first", "items", "seconds", "cost", "handle", "started_at", "error", "unbatched")

    def __init__(
        self,
        first: int,
        items: list[tuple[Any, ...]],
        seconds: float = BATCH_SECONDS,
        cost: int = 0,
    ) -> None:
        self.first, self.items, self.seconds, self.cost = first, items, seconds, cost
        self.handle: Execution[Any] | None = None
        self.started_at = time.monotonic()
        self.error: BaseException | None = None  # raised by the iterable
        self.unbatched = False  # a regular call, not a batch


class ParallelMap:
    def __init__(
        self,
        target: Target[..., Any],
        iterables: tuple[Iterable[Any], ...],
        chunksize: int | None,
        return_exceptions: bool,
    ) -> None:
        check(target, chunksize)
        if problem := target.problem():
            raise TypeError(problem)
        # Inside suspense, a stream loop resumes after the items it has taken, but their results may
        # not have been yielded yet. So disable suspense for the iterables.
        context = contextvars.copy_context()
        context.run(_context.suspense_timeout_ms.set, None)
        self._target, self._context = target, _context.submitter()
        self._items = self._context.calls.map_items(target, context.run(lambda: zip(*iterables)))
        self._generated = _snapshots.generated_positions(iterables)
        self._snapshots = _snapshots.Snapshots(self._generated)
        self._return_exceptions = return_exceptions
        self._location: dict[str, object] = {"map": next(_numbers)}
        if _context.active() and (name := _identity.map_name(_context.execution(), target)):
            self._location["name"] = name
        self._chunksize = chunksize
        self._unbatched = (
            chunksize == 1
            or bool(_batching.unbatchable_reason(target))
            or not chunksize
            and self._context.maps.count >= MAX_BATCHED_MAPS
        )
        self._strict = (
            self._context.replay.history is not None and self._context.replay.history.strict
        )
        self._blocking = (
            None if self._context.replay.history is None else self._context.replay.history.blocking
        )
        # A lost batch would leave the outcome of all its items unknown. Stored sizes still apply.
        self._avoids_batches = self._strict and not target.options.restart
        self._batch_target, self._retry_target = target, target
        if not self._unbatched:
            self._batch_target = target._with(retries=0)
            self._retry_target = _batching.with_one_fewer_retry(target)
        self._failed = _failed_items.FailedItems(target)
        self._unread: dict[int, _failed_items.FailedItem] = {}  # in the current batch, by position
        self._repaired = _failed_items.repaired_indexes(target)
        # Items submitted; steps submitted; steps finished.
        self._submitted_items = self._submitted = self._finished_steps = 0
        self._size, self._item_seconds = 1 if self._unbatched else chunksize or 1, 0.0
        self._parts: deque[_Part] = deque()
        self._queue: SimpleQueue[_Part | None] = SimpleQueue()
        self._credits: SimpleQueue[None] = SimpleQueue()
        self._item_bytes = 0.0  # bytes per item
        self._pending: list[tuple[Any, ...]] = []  # the items taken for the next step
        self._lock = allocate_lock()  # guards _pending and its submission
        self._item_wait_seconds = 0.0  # seconds spent waiting for the last item
        self._window_size = 0  # the size of the window
        self._acquired = 0  # credits acquired for the next step
        self._open: set[_Part] = set()
        self._sizes = None if self._unbatched or chunksize else Sizes()
        # Whether a batch has reported its duration; whether a trial batch was sent.
        self._measured = self._trial_sent = False
        self._next_resize_step = 0  # the step from which the size may change
        self._batch_single_items = False  # single-item steps are batches, too
        self._regular_calls = False  # overrides _batch_single_items for the next steps
        self._ended = False  # no more steps are submitted
        self._abandoned = False  # the consumer stopped early, so the remaining results are unwanted
        self._submit_inline = all(hasattr(iterable, "__len__") for iterable in iterables)
        if self._submit_inline and min(map(len, iterables), default=0) <= INITIAL_WINDOW:  # type: ignore[arg-type]
            self._sizes = None
        if self._sizes is not None:
            self._context.batch.require_own_step()  # the sizes need a checkpoint
        self._widen(min(max(INITIAL_WINDOW, SHARED_PROCESSES * target.shared_calls), MAX_WINDOW))
        if not self._submit_inline:
            # The iterable may block while results are already available.
            self._context.process.start_thread(context.run, self._submit_in_thread)

    def results(self, total: int | None = None) -> Iterator[Any]:
        try:
            counter = _progress.count_map(self._target.name, total)
            while (part := self._next()) is not None:
                end = part.first + len(part.items)
                for number, result in enumerate(self._results_of(part), part.first + 1):
                    if counter is not None and number == end == total:
                        counter.record(end)  # zip() does not ask for another item
                    yield result
                if counter is not None:
                    # The items that a batch did not reach are in the next parts.
                    counter.record(self._parts[0].first if self._parts else end)
        except GeneratorExit:
            self._abandoned = self._ended = True
            self._cancel()
            raise
        except Exception as exc:
            hide_frames(exc)
            self._ended = True
            self._log_unstarted(total)
            raise
        finally:
            self._ended = True
            self._credits.put(None)  # wake the submitting thread

    def _log_unstarted(self, total: int | None) -> None:
        if total is None or self._submitted_items >= total or not _context.active():
            return
        _context.execution().logs.log(
            _WARNING,
            f"The map of {self._target.name} has stopped at an error, so"
            f" {total - self._submitted_items:,} of its {total:,} items never started.",
            {},
        )

    # Submission. It runs in its own thread if the items come from a generator or a stream.

    def _submit_in_thread(self) -> None:
        _history.reads_generator.set(True)
        self._submit(True)
        if self._blocking is not None:
            self._blocking.leave()

    def _take_credit(self, wait: bool) -> None:
        if wait and self._blocking is not None and self._credits.empty():
            with self._blocking.waiting():
                self._credits.get()
        else:
            self._credits.get(wait)

    def _submit(self, wait: bool) -> None:
        """Submits steps while the window has room.

        With wait, it continues until the items run out.
        """
        while not self._ended:
            try:
                while not self._acquired or self._acquired < self._cost():
                    try:
                        self._take_credit(wait)
                    except Empty:
                        return
                    if (
                        self._ended
                        or (_context.caller.get() or _context.entered()) is not self._context
                    ):
                        # A reused process may have moved on to another execution.
                        return
                    if not self._acquired:
                        self._resize()
                    self._acquired += 1
                self._fill_step()
            except BaseException as exc:
                if not wait and isinstance(exc, KeyboardInterrupt):
                    raise  # an interrupt must not wait for the earlier results
                with self._lock:
                    self._submit_pending()  # the items from before the failure
                    self._end(exc)

    def _fill_step(self) -> None:
        """Reads items until there are enough for a step."""
        size = 0
        while True:
            started = time.monotonic()
            item = next(self._items, None)
            self._item_wait_seconds = time.monotonic() - started
            with self._lock:
                if item is not None:
                    size = sum(map(_batching.estimate_size, item)) + (size if self._pending else 0)
                    if self._generated and not self._unbatched:
                        item, size = self._with_snapshot(item, size)
                    self._pending.append(item)
                if (
                    item is None
                    or len(self._pending) >= self._size
                    or size > _batching.MAX_BATCH_BYTES
                ):
                    self._item_bytes = size / max(1, len(self._pending))
                    self._submit_pending()
                    if item is None:
                        self._end(None)
                    return

    def _with_snapshot(self, item: tuple[Any, ...], size: int) -> tuple[tuple[Any, ...], int]:
        """Protects an item from its generator. size is that of the step, including the item."""
        if not self._pending:
            self._snapshots.start_batch()
            is_alone = self._size == 1 or size > _batching.MAX_BATCH_BYTES
            is_decided = self._submitted or self._sizes is None
            if is_alone and is_decided and not self._batch_single_items:
                return item, size  # it is serialized immediately, and only once
        elif len(self._pending).bit_count() == 1:  # checking every item would be slow
            if _snapshots.needs_large_copy(self._pending[0]):
                size += _batching.MAX_BATCH_BYTES
        return self._snapshots.take(item), size

    def _submit_pending(self) -> None:
        """Submits the pending items as a step."""
        items, self._pending = self._pending, []
        if not items or self._ended:
            return
        part = _Part(self._submitted_items, items, self._target_seconds(), self._acquired)
        self._acquired = 0
        self._submitted += 1
        self._submitted_items += len(items)
        token = _history.continues_map.set(part.first > 0)
        try:
            if part.first == 0 and self._sizes is not None:
                self._batch_single_items = self._decide_initial_batching(self._sizes, items[0])
            self._start(part, self._target if self._regular_calls else None)
            if self._context.replay.history is not None and part.first == 0:
                self._context.replay.history.maps.append(self._target.name)
                self._context.replay.history.generated_maps += not self._submit_inline
            if self._abandoned:
                self._cancel()
        except BaseException as exc:
            if self._submit_inline and isinstance(exc, KeyboardInterrupt):
                raise
            self._end(exc)
        else:
            self._queue.put(part)
        finally:
            _history.continues_map.reset(token)

    def _end(self, error: BaseException | None) -> None:
        """Stops submitting. error is raised after the earlier results."""
        if not self._ended:
            self._ended = True
            if error is None and self._context.replay.history is not None and self._submitted:
                self._context.replay.history.maps.remove(self._target.name)
                self._context.replay.history.generated_maps -= not self._submit_inline
            part = _Part(self._submitted_items, [])
            part.error = error
            self._queue.put(None if error is None else part)

    def _flush_partial(self, waited: float) -> None:
        """Submits a partial batch because the iterable is slow, and drops the batch size to 1."""
        with self._lock:
            if self._sizes is None or not self._pending or not self._queue.empty():
                return
            if self._submitted < self._sizes.inherited:
                if waited < REFILL_TIMEOUT:
                    return  # a smaller batch would not match the earlier attempt's batch
                if self._context.replay.history is not None:
                    self._context.replay.history.warn_once(
                        _PAUSED.format(self._target.name, REFILL_TIMEOUT)
                    )
            self._sizes.inherited = 0
            schedule = [entry for entry in self._sizes.get()[:-1] if entry[0] < self._submitted]
            self._next_resize_step = self._submitted + 1 + MIN_SAMPLES
            self._sizes.set(
                (
                    *schedule,
                    (self._submitted, len(self._pending)),
                    (self._submitted + 1, 1),
                    self._next_resize_step,
                )
            )
            self._size, self._regular_calls = 1, False
            self._submit_pending()

    def _target_seconds(self) -> float:
        """Returns the target duration of the next batch."""
        return max(BATCH_SECONDS, self._submitted / GROW_AFTER_STEPS)

    def _cost(self) -> int:
        """Returns the credits that a step takes: large batches count as several steps."""
        if self._size == 1:
            return 1
        return min(
            max(
                1,
                self._size * self._window_size // MAX_PENDING_ITEMS,
                int(self._size * self._item_bytes) * self._window_size // MAX_PENDING_BYTES,
            ),
            INITIAL_WINDOW,
        )

    def _resize(self) -> None:
        if self._sizes is None or self._submitted < max(self._next_resize_step, INITIAL_WINDOW):
            return
        schedule = self._sizes.get()  # (first step, size) pairs, then the step where the last ends
        if self._submitted >= schedule[-1]:
            size, steps = (
                self._next_size() if len(schedule) < MAX_SIZE_CHANGES else (1, STEPS_PER_SIZE)
            )
            similar = len(schedule) > 1 and (
                size == schedule[-2][1] or schedule[-2][1] / 2 < size < schedule[-2][1] * 2
            )
            schedule = (
                *schedule[:-1],
                *(() if similar else ((self._submitted, size),)),
                self._submitted + steps,
            )
            self._sizes.set(schedule)
        size = next(size for start, size in reversed(schedule[:-1]) if start <= self._submitted)
        self._size, self._regular_calls = abs(size), size == UNBATCHED
        self._next_resize_step = next(
            (start for start, _ in schedule[:-1] if start > self._submitted), schedule[-1]
        )

    def _decide_initial_batching(self, sizes: Sizes, first: tuple[Any, ...]) -> bool:
        """Decides whether the first steps are batches, and stores the decision with the sizes."""
        sizes.load(f"{self._target.module}/{self._target.name}", first)
        schedule = sizes.get()
        # Only a decision to batch is stored, so a resumed durable step must not decide
        # again.
        resumed = (
            self._context.replay.history is not None or self._context.replay.no_history_reason
        ) and not self._context.execution_id.endswith(":1")
        if (
            len(schedule) == 1
            and not self._avoids_batches
            and (
                (self._context.process.import_seconds() > FAST_CALL_SECONDS and not resumed)
                or "gpu" in self._target.needs
            )
        ):
            # GPUs are chosen before the import.
            schedule = ((0, 1), INITIAL_WINDOW)
            sizes.set(schedule)
        return bool(schedule[0] == (0, 1))

    def _next_size(self) -> tuple[int, int]:
        """Returns the size of the next batches, and for how many steps it applies.

        Only batches report the duration of their calls. Individual steps may have waited for a
        slot, so if they seem slow, a trial batch of two is sent.
        """
        if self._avoids_batches:
            return 1, FULL_WINDOW
        if self._finished_steps >= MIN_SAMPLES and (
            self._measured or self._item_seconds < FAST_CALL_SECONDS
        ):
            if self._batch_single_items and self._item_seconds > SLOW_CALL_SECONDS:
                return UNBATCHED, STEPS_PER_SIZE
            return (
                min(
                    max(
                        1,
                        int(
                            self._target_seconds()
                            / max(self._item_seconds, self._item_wait_seconds)
                        ),
                    ),
                    MAX_BATCH_SIZE,
                ),
                STEPS_PER_SIZE,
            )
        if self._finished_steps >= MIN_SAMPLES and not self._trial_sent:
            self._trial_sent = True
            return 2, 1
        return 1, MIN_SAMPLES

    def _start(self, part: _Part, target: Target[..., Any] | None = None) -> _Part:
        self._open.add(part)
        location = {**self._location, "index": part.first}
        items = [*map(_snapshots.restore, part.items)] if self._generated else part.items
        if len(part.items) == 1 and (target is not None or not self._batch_single_items):
            part.unbatched = True
            part.handle = (target or self._target)._submit(items[0], {}, part=location)
            part.items = [()]  # free the arguments
            return part
        options = self._target.options
        settings: dict[str, object] = {"first": part.first}
        if len(part.items[0]) == 1 and self._target.parameters.simple:
            settings["single"] = True
        if repaired := [
            index - part.first
            for index in self._repaired
            if 0 <= index - part.first < len(part.items)
        ]:
            settings["alone"] = repaired
        if not self._chunksize:
            settings["seconds"] = BATCH_OVERRUN_FACTOR * part.seconds
        target = self._batch_target
        if options.timeout_ms:
            settings["timeout"] = limit = options.timeout_ms / 1000
            # The executor enforces each call's timeout. The step's timeout catches a stuck process.
            target = target._with(
                timeout=10
                + (
                    limit * self._chunksize
                    if self._chunksize
                    else limit + BATCH_OVERRUN_FACTOR * part.seconds
                )
            )
        part.handle = target._submit_batch(items, settings, location)
        return part

    # Results. These methods run in the consumer's thread.

    def _next(self) -> _Part | None:
        if self._submit_inline:
            self._submit(wait=False)
        waited = 0.0
        while not self._parts:
            try:
                part = self._queue.get(
                    timeout=None if self._submit_inline or self._sizes is None else BATCH_SECONDS
                )
            except Empty:
                waited += BATCH_SECONDS
                self._flush_partial(waited)
                continue
            if part is None:
                self._queue.put(None)  # put the sentinel back for the next consumer thread
                return None
            self._parts.append(part)
        return self._parts.popleft()

    def _results_of(self, part: _Part) -> Iterator[Any]:
        """Yields the results of a step's items."""
        if part.error is not None:
            raise part.error
        try:
            outcome = self._outcome(part)
        except Disconnected:
            raise
        except Exception as exc:
            if type(exc) is _errors.ClassChanged:
                raise  # the items have succeeded, so they must not be retried or reported as failed
            retried = self._is_retried(part, exc)
            self._close(part)
            if retried:
                from coflux import _failures

                error: Error = {"type": _errors.type_name(exc), "message": _failures.text(exc)}
                failure: Outcome = {"status": "error", "error": error}
                parts = [self._resubmit(part, i, failure) for i in range(len(part.items))]
                for retry in parts:
                    yield from self._results_of(retry)
                return
            for _ in part.items:
                yield self._raise_or_return(_batch_error(exc, part))
            return
        self._close(part)
        if part.unbatched:
            yield outcome
            return
        yield from self._results_of_batch(part, outcome)

    def _is_retried(self, part: _Part, exc: Exception) -> bool:
        """Reports whether all items are retried, after their batch has failed as a whole."""
        if part.unbatched or self._target.options.retries is None:
            return False
        recorded = self._strict and not self._chunksize  # some items may have finished
        if isinstance(exc, _LOSSES) and (recorded or not self._target.options.restart):
            return False
        if recorded and part.handle is not None:
            outcome = self._context.waits.cached_outcome(part.handle._key)
            if outcome and outcome.get("error", {}).get("retryable") is False:
                return False
        return not isinstance(exc, _errors.ExecutionCancelled)

    def _results_of_batch(self, part: _Part, outcome: BatchResult) -> Iterator[Any]:
        results, failures = outcome["results"], outcome["failures"]
        done = len(results)
        item_seconds = max(outcome["seconds"] / done, 1e-9)
        if len(part.items) == 1 and self._measured:
            # The first call in a process may take longer than others.
            item_seconds = min(item_seconds, self._item_seconds)
        self._item_seconds, self._measured = item_seconds, True
        if self._window_size < FULL_WINDOW and self._finished_steps >= MIN_SAMPLES:
            # The batch size is now known, so the full window is safe.
            self._widen(FULL_WINDOW)
        self._resubmit_remaining(part, done, failures.get(done - 1))
        if not failures:
            yield from results
            return
        resubmitted = {
            position: self._resubmit(part, position, failure)
            for position, failure in failures.items()
            if not self._is_final(failure)
        }
        failed = self._unread = self._report(part, failures)
        for position, value in enumerate(results):
            if position in resubmitted:
                yield from self._results_of(resubmitted[position])
                continue
            if position in failed:
                try:
                    value = failed.pop(position).result()
                except Disconnected:
                    raise
                except Exception as exc:
                    value = self._raise_or_return(exc)
            yield value

    def _is_final(self, failure: Outcome) -> bool:
        """Reports whether an item has failed in its batch, and is not retried."""
        retried = (
            self._target.options.retries is not None
            and failure.get("error", {}).get("retryable") is not False
        )
        return failure["status"] != "alone" and not retried and not _has_free_retry(failure)

    def _resubmit(self, batch: _Part, position: int, failure: Outcome) -> _Part:
        """Submits a batch item that needs its own step or is being retried."""
        assert batch.handle is not None
        part = _Part(batch.first + position, [()])
        part.unbatched = True
        retried = failure["status"] != "alone"
        target = self._retry_target if retried and not _has_free_retry(failure) else self._target
        if (delay := failure.get("error", {}).get("retry_after", {}).get("delay_ms")) is not None:
            target = target._with(delay=delay / 1000)
        item: dict[str, object] = {
            "batch": batch.handle.id,
            "index": part.first,
            "retried": retried,
        }
        if retried and "error" in failure:  # so that users see why, before the retry has run
            item["retries"] = {**failure, "error": {**failure["error"], "exact": None}}
        part.handle = _failed_items.submit(target, batch.items[position], item=item)
        self._open.add(part)
        return part

    def _report(
        self, batch: _Part, failures: dict[int, Outcome]
    ) -> dict[int, _failed_items.FailedItem]:
        """Creates steps for permanently failed items, and returns them by position."""
        assert batch.handle is not None
        failed = {
            position: self._failed.submit(
                batch.handle.id, batch.first + position, batch.items[position], failure
            )
            for position, failure in failures.items()
            if self._is_final(failure)
        }
        self._failed.settle(failed.values())
        return failed

    def _report_remaining_failures(self) -> None:
        """Reports the failed items of unread batches, before the map raises."""
        with self._lock:
            self._ended = True
        deadline = time.monotonic() + GRACE_PERIOD
        for part in sorted(self._open, key=lambda part: part.first):
            if part.unbatched or part.handle is None or self._failed.full:
                continue
            try:
                if _has_ended(part.handle, deadline - time.monotonic(), interruptible=False):
                    self._report(part, _peek(part.handle)["failures"])
            except Disconnected:
                raise
            except Exception:  # the whole batch failed, and its own step reports that
                pass

    def _resubmit_remaining(self, part: _Part, done: int, last_failure: Outcome | None) -> None:
        """Resubmits the items that a batch did not reach: in smaller batches, if it took too long."""
        size = min(max(1, int(part.seconds / self._item_seconds)), MAX_BATCH_SIZE)
        if self._chunksize and (last_failure is None or last_failure["status"] != "timeout"):
            size = self._chunksize  # the items of a chunk run in sequence
        rest = [
            _Part(part.first + i, part.items[i : i + size], part.seconds)
            for i in range(done, len(part.items), size)
        ]
        for batch in rest:
            self._start(batch)
        self._parts.extendleft(reversed(rest))

    def _raise_or_return(self, exc: BaseException) -> BaseException:
        if not self._return_exceptions:
            self._report_remaining_failures()
            self._waive_remaining()
            raise exc
        hide_frames(exc)
        return exc

    def _waive_remaining(self) -> None:
        """Lets the error that the map raises stand for the failures of its other steps."""
        names = []
        for part in list(self._open):
            with contextlib.suppress(RuntimeError):  # the mesh has refused the call
                if part.handle is not None:
                    names.append(part.handle.id)
        if _context.active():
            _context.execution().pending.waive(names)

    def _outcome(self, part: _Part) -> Any:
        assert part.handle is not None
        if _context.suspense_timeout_ms.get() is not None:
            # Inside suspense, the caller is suspended if the wait times out.
            return part.handle.result()
        timeout = WIDEN_TIMEOUT + (
            IMPORT_TIME_FACTOR * self._context.process.import_seconds()
            if self._batch_single_items and not self._measured
            else 0
        )
        while not self._ended and self._window_size < MAX_WINDOW:
            if _has_ended(part.handle, timeout):
                break
            if self._size == 1 and (
                self._window_size < FULL_WINDOW
                or self._target.shared_calls
                or self._is_first_step_lagging()
            ):
                self._widen(min(2 * self._window_size, MAX_WINDOW))
            elif self._submit_inline and _context.active() and _context.execution().replay.releaser:
                self._await_progress(part.handle)
        return part.handle.result()

    def _await_progress(self, first: Execution[Any]) -> None:
        """Waits until a full window can move or grow. Unlike polling, it can release the process."""
        keys = [first._key]
        if self._size == 1 and (middle := self._parts[len(self._parts) // 2].handle) is not None:
            try:
                keys.append(middle._key)
            except RuntimeError:  # the refusal is raised when its item is read
                return
        _context.execution().waits.select(keys, None, False)

    def _is_first_step_lagging(self) -> bool:
        """Reports whether half of the steps in flight have finished before the first one."""
        while True:
            try:
                part = self._queue.get(False)
            except Empty:
                break
            if part is None:
                self._queue.put(None)
                break
            self._parts.append(part)
        middle = self._parts[len(self._parts) // 2].handle if self._parts else None
        try:
            return middle is None or _has_ended(middle, 0)
        except Exception:
            return True

    def _widen(self, steps: int) -> None:
        """Grows the window to this many steps."""
        added, self._window_size = steps - self._window_size, steps
        for _ in range(added):
            self._credits.put(None)
        if self._submit_inline:
            self._submit(wait=False)

    def _close(self, part: _Part) -> None:
        self._open.discard(part)
        self._finished_steps += 1
        if part.unbatched:
            elapsed = time.monotonic() - part.started_at + 1e-9
            self._item_seconds = min(self._item_seconds or elapsed, elapsed)
            if (
                self._window_size < FULL_WINDOW
                and self._finished_steps >= MIN_SAMPLES
                and (
                    self._unbatched
                    or self._avoids_batches
                    or self._measured
                    and self._item_seconds > BATCH_SECONDS / 2
                )
            ):
                # No calls will be batched.
                self._widen(FULL_WINDOW)
        if _context.active() and part.handle is not None:
            _context.submitter().waits.evict_outcome(part.handle._key)
        for _ in range(part.cost):
            self._credits.put(None)

    def _cancel(self) -> None:
        handles = [part.handle for part in list(self._open) if part.handle is not None]
        handles += [item.handle for item in self._unread.values() if item.handle is not None]
        if not _context.active():
            for handle in handles:
                handle.cancel()
        elif _context.execution().link.is_connected():
            _context.execution().waits.cancel([handle._key for handle in handles])


def _has_free_retry(failure: Outcome) -> bool:
    """Reports whether an item has raised a RetryAfter that uses none of its retries."""
    return bool(failure.get("error", {}).get("retry_after", {}).get("free"))


def _has_ended(handle: Execution[Any], seconds: float, interruptible: bool = True) -> bool:
    """Waits for a step. Unlike with poll(), a durable run does not record the outcome."""
    is_plain = not interruptible and _context.active()
    select = (
        _context.execution().waits.plain_select if is_plain else _context.submitter().waits.select
    )
    return select([handle._key], max(0, int(seconds * 1000)), False) is not None


def _peek(handle: Execution[Any]) -> Any:
    """Returns the result of a finished step, without recording that it was read."""
    context = _context.submitter()
    outcome = context.waits.cached_outcome(handle._key)
    context.waits.evict_outcome(handle._key)
    assert outcome is not None
    return handle._value(outcome)


def check(target: Target[..., Any], chunksize: int | None) -> None:
    if chunksize is not None and (
        not isinstance(chunksize, int) or isinstance(chunksize, bool) or chunksize < 1
    ):
        raise ValueError(f"chunksize must be a positive integer or None, not {chunksize!r}")
    problem = "" if chunksize in (None, 1) else _batching.unbatchable_reason(target)
    if problem:
        raise ValueError(
            f"{target.name} cannot be called in batches, because {problem}. Omit chunksize"
        )


_suggested_connect = False


def suggest_connect(name: str) -> None:
    """Suggests connect() the first time that a map runs in a notebook's own process."""
    global _suggested_connect
    if "ipykernel" in sys.modules and not _suggested_connect:
        _suggested_connect = True
        print(
            f"{name}.map() is running in this kernel, one item at a time. To run it on your mesh,"
            " call coflux.connect() first.",
            file=sys.stderr,
        )


def runs_no_user_code(iterables: tuple[Iterable[Any], ...]) -> bool:
    """Reports whether map() runs nothing in this process that could change an item."""
    is_remote = _context.active() or _context.remote() is not None
    return is_remote and not _snapshots.generated_positions(iterables)


def _batch_error(exc: Exception, part: _Part) -> Exception:
    """Adds the item range to an error that ended a whole batch, such as a crash."""
    if len(part.items) == 1 or isinstance(exc, ImportError):  # no item has started
        return exc
    text = f"{exc}, while processing items {part.first} to {part.first + len(part.items) - 1}"
    if isinstance(exc, _errors.ExecutionTerminated):
        return type(exc)(text)
    return _errors.execution_error(getattr(exc, "error_type", _errors.type_name(exc)), text)
