"""Handles: references to executions and inputs that can be awaited, passed and returned."""

from __future__ import annotations

import sys

from coflux import _errors
from coflux._base import _held, _wire
from coflux._base._generic import Generic, T_co
from coflux._base._package import ROOT
from coflux._execution import _context
from coflux._options import milliseconds

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Generator, Sequence
    from typing import Any, NoReturn, TypeVar, overload

    from coflux._base._generic import D
    from coflux._base._messages import Outcome, Value
    from coflux._durable._event_order import Wait
    from coflux._execution._interfaces import Logs, Submission
    from coflux._execution._parts import Pending
    from coflux._options import Duration

    H = TypeVar("H")


class Handle(Generic[T_co]):
    """The base class of Execution and Input.

    A handle can be passed to other calls, returned, and awaited.
    """

    _kind: str
    _is_used = False  # its outcome was requested, or it was cancelled or passed on
    _on_result: Callable[[str], None] | None = None  # gets the id once, for the isolation check

    @property
    def id(self) -> str:
        """The id, as shown by the command line and the HTTP API."""
        raise NotImplementedError

    @property
    def _key(self) -> tuple[str, str]:
        return self._kind, self.id

    def result(self) -> T_co:
        """Waits for the outcome, and returns the value or raises the execution's exception."""
        self._is_used = True
        selected = _context.waits().select([self._key], _context.suspense_timeout_ms.get(), True)
        if selected is None:
            raise TimeoutError("the wait ended without an outcome")
        try:
            return self._value(selected[1])
        except Exception as exc:
            hide_frames(exc)
            raise

    def __await__(self) -> Generator[Any, None, T_co]:
        """Like result(), but does not block the event loop."""
        return self._await_result().__await__()

    async def _await_result(self) -> T_co:
        from asyncio import CancelledError

        from coflux._durable import _event_order

        self._is_used = True
        if (
            self._kind == "execution"
            and _context.active()
            and _context.execution().function.is_workflow
        ):
            from coflux._calls import _abandoned

            _abandoned.watch(_context.execution().pending)
        try:
            with _event_order.waiting() as wait:
                await self._wait_for_id(wait)
                outcome = await _context.waits().outcome(
                    self._key, _context.suspense_timeout_ms.get(), wait
                )
        except CancelledError:
            self._note_timeout()
            _note_abort()
            raise
        if outcome is None:
            raise TimeoutError("the wait ended without an outcome")
        try:
            return self._value(outcome)
        except Exception as exc:
            _note_abort()
            _note_awaited(self, exc)
            hide_frames(exc)
            raise

    async def _wait_for_id(self, wait: Wait | None) -> None:
        """Returns once the id is known."""

    if TYPE_CHECKING:

        @overload
        def poll(self, timeout: Duration | None = None) -> T_co | None: ...
        @overload
        def poll(self, timeout: Duration | None, default: D) -> T_co | D: ...
        @overload
        def poll(self, timeout: Duration | None = None, *, default: D) -> T_co | D: ...

    def poll(self, timeout: Duration | None = None, default: Any = None) -> Any:
        """Returns the value if it is available within the timeout, and otherwise the default.

        Raises the execution's exception if it has failed.

        timeout: how long to wait; None or 0 does not wait. The call continues after the timeout.
        default: what to return if there is no value yet.
        """
        self._is_used = True
        timeout_ms = milliseconds("timeout", timeout)
        if (history := _context.history()) is not None:
            outcome = history.poll(self._key, timeout_ms)
            if outcome is None and timeout_ms:
                self._note_timeout()
            try:
                return default if outcome is None else self._value(outcome)
            except Exception as exc:
                hide_frames(exc)
                raise
        selected = _context.waits().select([self._key], timeout_ms, False)
        if selected is None and timeout_ms:
            self._note_timeout()
        return default if selected is None else self._value(selected[1])

    def _note_timeout(self) -> None:
        from coflux._calls import _timed_out

        _timed_out.note(self)

    def cancel(self) -> None:
        """Cancels the handle and everything it has called. Does nothing if it has finished."""
        self._is_used = True
        cancel([self._key])

    def _value(self, outcome: Outcome, is_read: bool = True) -> T_co:
        """Returns the result or raises the error. is_read: whether the user's code gets that."""
        if outcome["status"] == "ok":
            if self._on_result is not None:
                on_result = self._on_result
                self._on_result = None
                on_result(self.id)
            return (
                outcome["decoded"] if "decoded" in outcome else self._decode(outcome.get("value"))
            )
        allow_retry()
        if (history := _context.history()) is not None:
            history.failed(self.id)
        is_failed_call = self._kind == "execution" and outcome["status"] != "cancelled"
        if is_read and is_failed_call and _context.active():
            _context.execution().pending.waive([self.id])
        raise _exception(outcome)

    def _decode(self, value: Value | None) -> T_co:
        raise NotImplementedError

    @property
    def _condition(self) -> NoReturn:
        """Raises a helpful error when concurrent.futures.wait or as_completed gets a handle."""
        raise TypeError(
            "concurrent.futures can only wait for its own futures: use coflux.select(handles) for"
            " handles, or asyncio.as_completed"
        )

    def add_done_callback(self, fn: object, *, context: object = None) -> NoReturn:
        """Raises a helpful error when asyncio.wait gets a handle."""
        raise TypeError(
            "asyncio.wait takes tasks: pass asyncio.ensure_future(handle) for each handle"
        )

    def __eq__(self, other: object) -> bool:
        if self is other:
            return True
        if type(other) in (bool, int, float, str):
            self._note_test()
        return isinstance(other, Handle) and self._key == other._key

    def __hash__(self) -> int:
        return hash(self._key)

    def __bool__(self) -> bool:
        self._note_test()
        return True

    def _note_test(self) -> None:
        """Records the line that has tested the handle, where it may have meant the result."""
        if not self._is_used and _context.active():
            caller, context = sys._getframe(2), _context.execution()
            if not caller.f_code.co_filename.startswith(ROOT):
                location = f"{caller.f_code.co_filename.rpartition('/')[2]}, line {caller.f_lineno}"
                tested = context.pending.tested_handles = context.pending.tested_handles or {}
                if location not in tested or tested[location]._is_used:
                    tested[location] = self

    if not TYPE_CHECKING:

        def __getattr__(self, name):
            if name.startswith("_"):  # libraries probe for these
                raise AttributeError(name)
            from coflux._base._foreign_names import HANDLE_METHODS

            if name in HANDLE_METHODS:
                raise AttributeError(
                    f"{self!r} is a handle, and has no {name}(): {HANDLE_METHODS[name]}"
                )
            raise AttributeError(
                f"{self!r} is a handle, not the value itself: call its result() and read {name!r}"
                " from that"
            )


def _note_abort() -> None:
    """Records that an await has raised, which may keep other calls from being awaited."""
    if _context.active() and (calls := _context.execution().pending.async_calls) is not None:
        calls.aborts += 1


def _note_awaited(handle: Handle[Any], error: BaseException) -> None:
    """Records the current asyncio task, which may store an error where nothing reads it."""
    from asyncio import current_task

    if _context.active():
        context = _context.execution()
        context.pending.awaited_errors = context.pending.awaited_errors or {}
        context.pending.awaited_errors[current_task()] = handle, error


def _not_a_value(self: Handle[Any], *_: object) -> NoReturn:
    raise TypeError(
        f"{self!r} is a handle, not the value itself: call its result(), for example [handle.result()"
        " for handle in handles]"
    )


# Raise a helpful error when a handle is used as a value. These methods are hidden from type
# checkers, which already reject such use.
for _operation in (
    "add radd sub rsub mul rmul truediv rtruediv floordiv rfloordiv mod rmod pow rpow matmul"
    " rmatmul and rand or ror xor rxor neg abs round int float index lt le gt ge len iter getitem"
    " setitem contains"
).split():
    setattr(Handle, f"__{_operation}__", _not_a_value)


class Execution(Handle[T_co]):
    """A submitted call: the handle returned by a task's or workflow's submit()."""

    _kind = "execution"

    def __init__(
        self,
        execution_id: str | None,
        module: str,
        target: str,
        *,
        _submission: Submission | None = None,
    ) -> None:
        self._id = execution_id
        self._submission = _submission
        self._module = module
        self._target = target

    @property
    def id(self) -> str:
        """The id, as shown by the command line and the HTTP API."""
        if self._id is None:
            assert self._submission is not None
            self._id = self._submission.execution_id()
        return self._id

    @property
    def module(self) -> str:
        """The module of the task or workflow."""
        return self._module

    @property
    def target(self) -> str:
        """The name of the task or workflow."""
        return self._target

    async def _wait_for_id(self, wait: Wait | None) -> None:
        if self._submission is not None:
            await self._submission.wait_for_reply(wait)

    def _decode(self, value: Value | None) -> T_co:
        try:
            return _context.values().deserialize(value)  # type: ignore[no-any-return]
        except _errors.ClassChanged as exc:
            from coflux._calls import _cache_misses

            outcome = _cache_misses.replace(self, exc)
        return self._value(outcome)

    def __reduce__(self) -> tuple[object, ...]:
        self._is_used = True
        _held.record(self.id)
        return Execution, (self.id, self._module, self._target)

    def __repr__(self) -> str:
        return f"<Execution {self._id or '(being submitted)'} {self._module}/{self._target}>"


class Input(Handle[T_co]):
    """A submitted question: the handle returned by a prompt's submit().

    Its result is the answer.

    A parameter with the annotation `Input[Model]` receives answers as instances of that model.
    """

    _kind = "input"
    __orig_class__: Any

    def __init__(self, input_id: str) -> None:
        self._id = input_id

    @property
    def id(self) -> str:
        """The id, as shown by the command line and the HTTP API."""
        return self._id

    @property
    def _type_argument(self) -> Any:
        """The type argument, or None."""
        alias = getattr(self, "__orig_class__", None)
        return None if alias is None else alias.__args__[0]

    def _decode(self, value: Value | None) -> T_co:
        answer = _wire.plain(value)
        if hasattr(self._type_argument, "model_validate"):
            return self._type_argument.model_validate(answer)  # type: ignore[no-any-return]
        return _wire.parse_temporal(answer, self._type_argument)  # type: ignore[no-any-return]

    def __reduce__(self) -> tuple[object, ...]:
        self._is_used = True
        _held.record(self._id)
        return getattr(self, "__orig_class__", Input), (self._id,)

    def __repr__(self) -> str:
        return f"<Input {self._id}>"


def cancel(names: list[tuple[str, str]]) -> None:
    """Cancels handles on behalf of user code."""
    if (history := _context.history()) is not None:
        history.cancelled(names)
    _context.waits().cancel(names)
    allow_retry()


def allow_retry() -> None:
    """Lets the caller pass its random generators again, after a call has failed or was cancelled."""
    if passed := sys.modules.get("coflux._calls._passed_generators"):
        passed.forget()


def warn_if_only_tested(pending: Pending, logs: Logs) -> None:
    """Warns about the handles that the function may have mistaken for their results."""
    for location, handle in (pending.tested_handles or {}).items():
        if not handle._is_used:
            logs.warn_once(
                f"{location} tests a handle instead of its result, which was never"
                " requested. A handle is always true: test handle.result(), or write 'handle is not None'"
            )


def as_list(handles: Sequence[H]) -> list[H]:
    if isinstance(handles, Handle):
        raise TypeError("expected a sequence of handles: use [handle] for a single one")
    return list(handles)


def keys(handles: Sequence[Handle[Any]]) -> list[tuple[str, str]]:
    """Returns the keys of the handles. It type-checks them all before waiting for any id."""
    for handle in handles:
        if not isinstance(handle, Handle):
            raise TypeError(f"handles must be executions or inputs, not {type(handle).__name__}")
        handle._is_used = True
    return [handle._key for handle in handles]


def retype(fn: Any, arguments: list[Any]) -> list[Any]:
    """Restores the type arguments of Input handles, which the wire format omits."""
    if Input in map(type, arguments):
        from coflux._signatures import _annotations

        models = _annotations.generic_aliases(fn, Input)
        for index, argument in enumerate(arguments):
            if type(argument) is Input and index in models:
                arguments[index] = models[index](argument.id)
    return arguments


def hide_frames(exc: BaseException | None) -> None:
    """Removes this package's leading frames from a traceback in a durable step.

    A workflow may pass the traceback's text to a call, and these frames vary with the attempt, the
    node and the version. Follow it with a bare raise, which does not add a frame.
    """
    context = _context.entered()
    if context is None or context.replay.history is None:
        return
    seen = set()
    while exc is not None and id(exc) not in seen:
        seen.add(id(exc))
        first = rest = exc.__traceback__
        while rest is not None and rest.tb_frame.f_code.co_filename.startswith(ROOT):
            rest = rest.tb_next
        if first is not None and first is not rest:
            first.tb_next = rest  # in Python 3.10, a bare raise restores the first entry
            BaseException.with_traceback(exc, rest)
        exc = exc.__context__


def _exception(outcome: Outcome) -> BaseException:
    status = outcome["status"]
    if status == "error":
        error = outcome.get("error", {})
        from coflux import _failures

        return _failures.rebuild(
            error.get("type") or "",
            error.get("message") or "",
            error.get("exact"),
            error.get("traceback") or "",
            error.get("where") or "",
        )
    if status in _errors.BY_STATUS:
        return _errors.terminated(status, outcome.get("error", {}).get("message"))
    return RuntimeError(f"unknown select status: {status}")
