"""Client.submit_many: encodes items as submit() does, and sends them in batches."""

from __future__ import annotations

import copy
import functools
import logging
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any

from coflux._client import _as_data, _errors, _outcome, _runs, _submissions
from coflux._client._submissions import Submission
from coflux._client._uploads import Uploads
from coflux._execution import _trace_context
from coflux._parameters import is_placeholder

if TYPE_CHECKING:
    from coflux._client._client import Client

Keys = Iterable[str | None] | Callable[..., str | None] | None

# In seconds: the age at which a batch is sent with its next item, even if it is not full, and the
# age at which the retry key is replaced, so that every item can be retried for five minutes.
MAX_BATCH_AGE, MAX_KEY_AGE = 1.0, 300.0

_log = logging.getLogger("coflux")


class SubmitMany:
    """One call of submit_many(). Another thread may set is_cancelled."""

    def __init__(
        self, client: Client, workflow: Any, iterables: Sequence[Iterable[Any]], keys: Keys
    ) -> None:
        if not iterables:
            raise TypeError("submit_many() needs at least one iterable of items")
        if isinstance(keys, str):
            raise TypeError("keys must have a key for each item, or be a function that returns it")
        if client._key is not None:
            raise ValueError("with_key() would give all items the same run: pass keys= instead")
        if client._retry is not None:
            client._retry.check_unused()
        self.is_cancelled = False
        self._client, self._workflow = client, workflow
        self._items = _with_keys(iterables, keys)
        self._encoder = copy.copy(client)
        self._encoder._uploads, self._encoder._known_parameters = Uploads(client), {}
        self._first_key = client._retry.key if client._retry else _new_key()
        self._key, self._key_created_at = self._first_key, time.monotonic()
        self._can_repeat = True  # all request IDs derive from _first_key
        self._all_have_keys = True
        self._sends_objects = False  # the mesh has accepted an item that may need a pickle
        self._run_ids: list[str] = []  # for each item that was taken; "" if it has none
        self._errors: dict[int, Exception] = {}
        self._failure: Exception | None = None  # why no more items are taken
        self._batch: dict[int, Submission] = {}  # by index
        self._batch_bytes, self._batch_started_at = 0, 0.0

    def run(self) -> list[_runs.Run[Any]]:
        try:
            self._submit_items()
        except BaseException:
            self.is_cancelled = True
            raise
        finally:
            if self.is_cancelled:
                _log.warning("submit_many() was interrupted: %s", self._progress())
        started = _runs.lazy_runs(self._client, [*filter(None, self._run_ids)])
        if not self._errors and self._failure is None:
            if self._client._retry is not None:
                self._client._retry.succeeded = True
            return started
        if (cause := self._failure) is None:
            cause = self._errors[first := min(self._errors)]
            problem = f"failed for {len(self._errors)} of its items, first at index {first}"
        else:
            problem = "has stopped"
        error = _errors.IncompleteSubmission(
            f"submit_many() {problem} ({_describe(cause)}): {self._progress()}"
        )
        runs = iter(started)
        error.runs = [next(runs) if run_id else None for run_id in self._run_ids]
        error.errors = dict(sorted(self._errors.items()))
        error.stopped = self._failure is not None
        error.retry_key = self._first_key if self._can_repeat else None
        raise error from cause

    def _progress(self) -> str:
        text = f"{sum(map(bool, self._run_ids))} of the first {len(self._run_ids)} items have a run"
        unknown = sum(isinstance(e, _errors.OutcomeUnknown) for e in self._errors.values())
        if unknown := unknown + len(self._batch):
            text += f", and {unknown} more may have one"
        if not self._run_ids:
            return "nothing was submitted"
        if self._all_have_keys:
            text += ". To start only the missing runs, repeat the call, and keep these keys"
        elif self._can_repeat:
            text += (
                ". To start only the missing runs, repeat the call with all items, within ten"
                f" minutes of its start, on client.with_retry_key({self._first_key!r})"
            )
        return text

    def _submit_items(self) -> None:
        while self._failure is None and not self.is_cancelled:
            try:
                item, self._encoder._key = next(self._items)
                self._client._find_workspace(create=True)
            except StopIteration:
                break
            except Exception as exc:
                self._failure = exc
                break
            self._all_have_keys &= self._encoder._key is not None
            index = len(self._run_ids)
            self._run_ids.append("")
            try:  # the item is encoded at once, because the iterable may change it
                self._encoder._submit(self._workflow, item, {}, functools.partial(self._add, index))
            except Exception as exc:
                self._errors[index] = exc
                if _submissions.affects_all(exc):
                    self._failure = exc
        self._flush()

    def _add(self, index: int, path: str, body: dict[str, Any], values: Sequence[object]) -> str:
        """Adds a submission to the batch. It implements the Post of Client._submit."""
        now, is_retry = time.monotonic(), self._client._retry is not None
        if now - self._key_created_at > MAX_KEY_AGE and not is_retry:
            self._key, self._key_created_at, self._can_repeat = _new_key(), now, False
        key = _outcome.item_key(self._key, index)
        submission = Submission(body, key, _trace_context.current(), is_retry, path)
        if not self._batch:
            self._batch_bytes, self._batch_started_at = 0, now
        self._batch[index] = submission
        self._batch_bytes += submission.size
        if path != _submissions.PATH or not self._sends_objects and any(map(_may_convert, values)):
            self._flush()
            if submission.error is not None:
                raise self._errors.pop(index)  # for Client._submit to handle
            self._sends_objects = True
        elif (
            len(self._batch) == _submissions.MAX_COUNT
            or self._batch_bytes + submission.size > _submissions.MAX_BYTES
            or now - self._batch_started_at > MAX_BATCH_AGE
        ):
            self._flush()
        return submission.run_id

    def _flush(self) -> None:
        batch = [*self._batch.values()]
        failure = _submissions.send(self._client, batch)
        for index, submission in self._batch.items():
            self._run_ids[index] = submission.run_id
            if submission.has_new_key:
                self._can_repeat = False
            if (error := submission.error) is not None:
                self._errors[index] = error
                if error.code == "expired":
                    failure, self._can_repeat = error, False
        if batch and all(isinstance(s.error, LookupError) for s in batch):  # no such workflow
            failure = batch[0].error
        self._batch, self._failure = {}, self._failure or failure


def _may_convert(value: object) -> bool:
    """Reports whether the client would send a value as data if the mesh refused its pickle."""
    if type(value) in (str, int, float, bool):
        return False
    return _as_data.record_class(value) is not None or is_placeholder(value)


def _new_key() -> str:
    return _outcome.new_key(int(time.time() * 1000))


def _describe(exc: Exception) -> str:
    # The retry key of an OutcomeUnknown applies to one item.
    return f"{type(exc).__name__}: {exc.args[0] if isinstance(exc, _errors.ClientError) else exc}"


def _with_keys(
    iterables: Sequence[Iterable[Any]], keys: Keys
) -> Iterator[tuple[tuple[Any, ...], str | None]]:
    remaining = iter(() if keys is None or callable(keys) else keys)
    for item in zip(*iterables):
        try:
            key = None if keys is None else keys(*item) if callable(keys) else next(remaining)
        except StopIteration:
            raise ValueError("there are fewer keys than items") from None
        if key is not None and not (isinstance(key, str) and key):
            raise TypeError(f"a key must be a non-empty string or None, not {key!r}")
        yield item, key
