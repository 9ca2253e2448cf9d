"""Checkpoints: named values that persist across the attempts of a task or workflow."""

from __future__ import annotations

import os
import sys
from _thread import get_ident

from coflux._base import _package
from coflux._base._generic import Generic, T
from coflux._durable import _history
from coflux._errors import ClassChanged, StateError
from coflux._execution import _context

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any, NoReturn

    from coflux._base._messages import CheckpointUpdate, Value
    from coflux._durable._iterations import Event

_CURSOR_PREFIX = "_cursor/"

_CHECKPOINT_ERROR = (
    "a durable workflow cannot use a Checkpoint, because a replay would skip part of the function,"
    " and lose variables or calls. Use plain variables, which a replay restores. For a very long"
    " loop, pass them to coflux.continue_as_new(*args)"
)
_CURSOR_ERROR = (
    "a durable workflow cannot loop over a stream inside suspense(), because a replay would skip the"
    " finished items, and lose the variables that they have changed. Use the same loop without"
    " suspense()"
)


class _Decoded:
    """A checkpoint value that has already been deserialized."""

    __slots__ = ("value", "digests")

    def __init__(self, value: Any) -> None:
        self.value = value
        self.digests: dict[bool, str] = {}  # computed by position()


class Checkpoint(Generic[T]):
    """A named value that a task or workflow keeps for its next attempt.

    If the function is retried, loses its node, suspends itself or is rerun manually, the new
    attempt sees the value that the previous one set. Each call has its own values. A change is
    stored almost immediately, and always before the attempt ends; if the node is lost, the last
    change may be lost with it. To keep a value from one run to the next, use State.

    Use it in tasks that make no calls. In a durable workflow it raises an error, because a replay
    would skip part of the function: use plain variables there.

    name: identifies the checkpoint within the function.
    default: what get() returns while no value is set.
    """

    def __init__(self, name: str, *, default: T = None) -> None:  # type: ignore[assignment]
        if not isinstance(name, str):
            raise TypeError(f"a checkpoint name must be a string, not {type(name).__name__}")
        if not name or name.startswith("_"):
            raise ValueError(
                f"{name!r} is not a valid checkpoint name: it must not be empty or start with '_'"
            )
        self._name = name
        self._default = default
        _history.uses_checkpoints = True

    @property
    def name(self) -> str:
        """The checkpoint's name."""
        return self._name

    @property
    def default(self) -> T:
        """The value that get() returns when no value is set."""
        return self._default

    def get(self) -> T:
        """Returns the value, or the default if none is set."""
        return _read(self._values_for_read(), self._name, self._default)  # type: ignore[no-any-return]

    def set(self, value: T) -> None:
        """Stores a value. Later changes to the object are not stored.

        value: anything that can be passed to a task. None counts as a value.
        """
        values = _values()
        if _context.active():
            wire_value = _serialize(value, f"the checkpoint {self._name!r} was given")
            _change(values, self._name, wire_value, value, self._default)
        values[self._name] = _Decoded(value)

    def update(self, change: Callable[[T], T]) -> T:
        """Applies a function to the current value, then stores and returns the result.

        change: takes the value, or the default if nothing is set, and returns the new one.
        """
        value = change(self.get())
        self.set(value)
        return value

    def reset(self) -> None:
        """Removes the value, so that get() returns the default again."""
        values = _values()
        if self._name in values:
            if _context.active():
                _change(values, self._name, None, self._default, self._default)
            del values[self._name]

    def is_set(self) -> bool:
        """Returns whether a value is set."""
        return self._name in self._values_for_read()

    def _values_for_read(self) -> dict[str, Any]:
        """Returns _values() and records the read, which may affect what a resumed call skips."""
        values = _values()
        history = _context.history()
        if history is not None:
            _refuse_in_durable_workflow(_CHECKPOINT_ERROR, lambda name: not name.startswith("_"))
            history.read(self._name)
        if _context.active():
            _context.execution().checkpoints.read.add(self._name)
        return values

    def __repr__(self) -> str:
        return f"Checkpoint({self._name!r})"

    def __reduce__(self) -> NoReturn:
        raise TypeError(
            f"{self!r} belongs to the function that uses it and cannot be passed as a value. Pass"
            " the result of its get() instead"
        )


def flush() -> None:
    """Waits until all checkpoint changes so far are replicated and would survive a node failure.

    Call it before something that must not happen twice, such as a payment.
    """
    _values()
    if _context.active():
        for cursor in _active_cursors.get(get_ident(), ()):
            if cursor.is_current():
                cursor.send({})
        _context.link().request("flush", {})


def read(name: str, default: Any) -> Any:
    """Returns the value of an internal checkpoint."""
    return _read(_values(), name, default)


def position(describe: Callable[[Any], str], for_keys: bool = False) -> str:
    """Returns a digest of the values of the checkpoints that the execution has read.

    The digest distinguishes the iterations of a checkpointed loop in a step that has no history.

    describe: returns a string that identifies a value in every process.
    for_keys: selects the cache for the results of describe.
    """
    from coflux._base import _wire

    context, parts = _context.execution(), []
    for name in sorted(context.checkpoints.read & context.checkpoints.values.keys()):
        value = _read(context.checkpoints.values, name, None)
        entry = context.checkpoints.values[name]
        if for_keys not in entry.digests:
            entry.digests[for_keys] = describe(value)
        parts.append((name, entry.digests[for_keys]))
    return _wire.sha256(repr(parts).encode())[:32] if parts else ""


def store(name: str, value: Any, others: dict[str, Any] | None = None, wait: bool = True) -> None:
    """Stores internal checkpoints, even inside a loop over a stream. wait: for the commit."""
    values = _values()
    changes = {name: value, **(others or {})}
    _send({name: _context.values().serialize(value) for name, value in changes.items()})
    values.update({name: _Decoded(value) for name, value in changes.items()})
    if wait:
        _context.link().request("flush", {})


class Cursor:
    """Checkpoints the position of a loop over a stream, so that the next attempt resumes there.

    Checkpoint changes made while an item is processed are committed atomically with the position.
    An unfinished item is delivered again to the next attempt.
    """

    def __init__(self, name: str) -> None:
        self._context = _context.execution()
        self._name = name = _CURSOR_PREFIX + name
        self._thread = get_ident()
        # The changes made since the current item began. None means a reset.
        self._changes: dict[str, Value | None] = {}
        self._before: dict[str, Any] = {}  # the values to restore on drop()
        self._events: list[Event] = []  # the calls and observations of the item
        self.done: int = _read(_values(), name, 0)
        _refuse_in_durable_workflow(_CURSOR_ERROR, lambda name: name.startswith(_CURSOR_PREFIX))
        self._context.checkpoints.read.add(name)
        _history.uses_checkpoints = True

    def begin(self) -> None:
        """Starts processing an item."""
        _active_cursors.setdefault(self._thread, []).append(self)
        if self._context.replay.history is not None:
            self._events = self._context.replay.history.get_iterations().collect(self)

    def finish(self) -> None:
        """Commits the current item when the loop advances to the next one."""
        if self._end():
            self.done += 1
            _require_no_state("a loop over a stream inside suspense() cannot advance")
            history = self._context.replay.history
            self.send(
                {self._name: self._context.values.serialize(self.done)},
                None if history is None else history.get_iterations().finish(self._events),
            )
            self._context.checkpoints.values[self._name] = _Decoded(self.done)

    def drop(self) -> None:
        """Rolls back the current item when the loop exits early."""
        if self._end():
            for name, previous in self._before.items():
                self._context.checkpoints.values.pop(name, None)
                if previous is not None:
                    self._context.checkpoints.values[name] = previous

    def _end(self) -> bool:
        cursors = _active_cursors.get(self._thread, [])
        if self not in cursors:
            return False
        cursors.remove(self)
        if self._context.replay.history is not None:
            self._context.replay.history.get_iterations().stop_collecting(self)
        return True

    def is_current(self) -> bool:
        """Reports whether the loop belongs to the current execution of a reused process."""
        return self._context is _context.running()

    def buffer(self, values: dict[str, Any], name: str, wire_value: Value | None) -> None:
        self._before.setdefault(name, values.get(name))
        self._changes[name] = wire_value

    def send(
        self, extra: dict[str, Value | None], done: list[dict[str, Any]] | None = None
    ) -> None:
        _send({**self._changes, **extra}, done)
        self._changes, self._before = {}, {}


_active_cursors: dict[int, list[Cursor]] = {}  # by thread, the innermost loop last


def _change(
    values: dict[str, Any],
    name: str,
    wire_value: Value | None,
    value: object,
    default: object,
) -> None:
    """Sends a change, or buffers it in the enclosing stream loop. A None value is a reset."""
    _require_no_state(f"the checkpoint {name!r} cannot change")
    if not name.startswith("_"):
        _refuse_in_durable_workflow(_CHECKPOINT_ERROR, lambda name: not name.startswith("_"))
    cursors = _active_cursors.get(get_ident())
    history = _context.history()
    if cursors and cursors[-1].is_current():
        cursors[-1].buffer(values, name, wire_value)
    elif history is None:
        _send({name: wire_value})
    elif not history.try_rewind(name, lambda: _is_same(value, default)):
        history.write(
            name,
            {"reset": [name]} if wire_value is None else {"set": {name: wire_value}},
            lambda: _is_same(_read(values, name, default), value),
        )


def _refuse_in_durable_workflow(problem: str, is_same_kind: Callable[[str], bool]) -> None:
    """Raises an error in a durable workflow, unless its run or its code is from before that rule."""
    context = _context.execution()
    if (
        context.replay.history is None
        or not context.function.is_workflow
        or _package.OLD_DEFAULTS in os.environ
    ):
        return
    if not any(map(is_same_kind, list(context.checkpoints.values))):
        raise RuntimeError(problem)


def _require_no_state(message_prefix: str) -> None:
    """Refuses a checkpoint that could make the next attempt skip an uncommitted write."""
    if name := _context.execution().function.written_state:
        raise StateError(
            f"{message_prefix} after state {name} was set: a resumed workflow could skip the set(),"
            " and lose the update. Set the state last"
        )


def resend(names: set[str]) -> None:
    """Stores checkpoints that were kept in memory only."""
    context = _context.execution()
    _send(
        {
            name: _serialize(_read(context.checkpoints.values, name, None))
            for name in names
            if name in context.checkpoints.values
        }
    )


def _serialize(value: object, source: str = "") -> Value:
    if "coflux._serialization._origins" in sys.modules:  # an object has been migrated
        from coflux._serialization import _fragments, _origins

        value = _origins.attach(value, _fragments.Pickler)
    return _context.values().serialize(value, source)


def _with_origins(stored: tuple[Any, Any], index: int) -> Any:
    """Loads the result of _origins.attach(). Stored checkpoints refer to this function by name."""
    from coflux._serialization import _origins

    _origins.restore(stored[1])
    return stored[index]


def _is_same(old: object, new: object) -> bool:
    try:
        return bool(old == new)
    except Exception:  # such as arrays
        return False


def _send(changes: dict[str, Value | None], done: list[dict[str, Any]] | None = None) -> None:
    """Sends changes. done contains the history records that must be committed with them."""
    params: CheckpointUpdate = {}
    if updates := {
        name: wire_value for name, wire_value in changes.items() if wire_value is not None
    }:
        params["set"] = updates
    if reset := [name for name, wire_value in changes.items() if wire_value is None]:
        params["reset"] = reset
    history = _context.history()
    if params and history is not None:
        history.flush(params, done)
    elif params:
        _context.link().notify("checkpoint_update", params)


def _read(values: dict[str, Any], name: str, default: Any) -> Any:
    stored = values.get(name)
    if stored is None:
        return default
    if not isinstance(stored, _Decoded):
        try:
            stored = values[name] = _Decoded(_context.values().deserialize(stored))
        except ClassChanged as exc:
            raise exc.about(f"the checkpoint {name!r}", "start a new run") from None
    return stored.value


def _values() -> dict[str, Any]:
    """Returns the execution's checkpoints by name, each a _Decoded or still a wire value."""
    context = _context.entered()
    if context is not None:
        if not _context.active():
            raise RuntimeError(
                "checkpoints can only be used in the execution's own process, not in a forked child"
            )
        _context.refuse_inline("use a Checkpoint")
        context.batch.require_own_step()
        if not context.link.is_connected():
            raise RuntimeError(
                "the execution has already returned, so its checkpoints can no longer change"
            )
        return context.checkpoints.values
    values = _context.local().checkpoints.get(None)
    if values is None:
        raise RuntimeError("checkpoints can only be used inside a task or workflow")
    return values
