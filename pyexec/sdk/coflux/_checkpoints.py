"""Named values that the next attempt of a task or workflow finds again."""

from __future__ import annotations

from _thread import get_ident

from coflux import _context
from coflux._durable import _history
from coflux._generic import Generic, T

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any, NoReturn

    from coflux._durable._iterations import Event


class _Decoded:
    """The value of a checkpoint as this process has it."""

    __slots__ = ("value",)

    def __init__(self, value: Any) -> None:
        self.value = value


class Checkpoint(Generic[T]):
    """A named value that a task or workflow keeps for its next attempt.

    If the function fails and has retries, loses its node, suspends itself or is run again by hand, the new attempt gets what the last one
    has set. Each call has values of its own. A change is stored within a moment, and before the attempt ends; if the node is lost, the last
    change may be, too.

    name: tells the checkpoints of a function apart.
    default: what get() returns as long as nothing is set.
    """

    def __init__(self, name: str, *, default: T = None) -> None:  # type: ignore[assignment]
        if not isinstance(name, str):
            raise TypeError(f"the name of a checkpoint is a text, not {type(name).__name__}")
        if not name or name.startswith("_"):
            raise ValueError(f"{name!r} cannot be the name of a checkpoint: it needs at least one character and must not begin with '_'")
        self._name = name
        self._default = default
        _history.uses_checkpoints = True

    @property
    def name(self) -> str:
        """The name."""
        return self._name

    @property
    def default(self) -> T:
        """What get() returns as long as nothing is set."""
        return self._default

    def get(self) -> T:
        """The value, or the default if nothing is set."""
        return _read(self._values_for_read(), self._name, self._default)  # type: ignore[no-any-return]

    def set(self, value: T) -> None:
        """Keeps a value. Changes that are made to the object afterwards are not kept.

        value: anything that can be passed to a task. None counts as a value.
        """
        values = _values()
        if _context.active():
            sent = _context.current().serialize(value, f"the checkpoint {self._name!r} was given")
            _change(values, self._name, sent, value, self._default)
        values[self._name] = _Decoded(value)

    def update(self, change: Callable[[T], T]) -> T:
        """Sets and returns what the function makes of the present value.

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
        """Whether there is a value."""
        return self._name in self._values_for_read()

    def _values_for_read(self) -> dict[str, Any]:
        """Returns _values() for a read, which may decide what a resumed function skips."""
        values, history = _values(), _context.current().history
        if history is not None:
            history.read(self._name)
        return values

    def __repr__(self) -> str:
        return f"Checkpoint({self._name!r})"

    def __reduce__(self) -> NoReturn:
        raise TypeError(f"{self!r} belongs to the function that uses it and cannot be passed on. Pass on its get()")


def flush() -> None:
    """Waits until all checkpoints that were set before are stored on enough nodes to survive the loss of this one.

    Call it before something that must not happen twice, such as a payment.
    """
    _values()
    if _context.active():
        for cursor in _active_cursors.get(get_ident(), ()):
            if cursor.belongs():
                cursor.send({})
        _context.current().ask("flush", {})


def read(name: str, default: Any) -> Any:
    """The value of a checkpoint of this package itself."""
    return _read(_values(), name, default)


def store(name: str, value: Any) -> None:
    """Keeps the value of a checkpoint of this package itself. It is committed when this returns, also inside of a loop over a stream."""
    values, context = _values(), _context.current()
    _send({name: context.serialize(value)})
    values[name] = _Decoded(value)
    context.ask("flush", {})


class Cursor:
    """Counts the items that a loop over a stream is done with, in a checkpoint, so that the next attempt goes on there.

    What the loop changes in checkpoints while it works on an item is stored together with the count, or not at all: the next attempt gets an item
    again with which this one was not done.
    """

    def __init__(self, name: str) -> None:
        self._context = _context.current()
        self._name = name
        self._thread = get_ident()
        self._changes: dict[str, dict[str, object] | None] = {}  # since the item began; None for a reset
        self._before: dict[str, Any] = {}  # what was known then
        self._events: list[Event] = []  # the calls and observations of the item
        self.done: int = _read(_values(), name, 0)
        _history.uses_checkpoints = True

    def begin(self) -> None:
        """An item is worked on."""
        _active_cursors.setdefault(self._thread, []).append(self)
        if self._context.history is not None:
            self._events = self._context.history.get_iterations().collect(self)

    def finish(self) -> None:
        """The loop asks for the next item."""
        if self._end():
            self.done += 1
            history = self._context.history
            self.send({self._name: self._context.serialize(self.done)}, None if history is None else history.get_iterations().finish(self._events))
            self._context.checkpoints[self._name] = _Decoded(self.done)

    def drop(self) -> None:
        """The loop has ended with the item."""
        if self._end():
            for name, known in self._before.items():
                self._context.checkpoints.pop(name, None)
                if known is not None:
                    self._context.checkpoints[name] = known

    def _end(self) -> bool:
        cursors = _active_cursors.get(self._thread, [])
        if self not in cursors:
            return False
        cursors.remove(self)
        if self._context.history is not None:
            self._context.history.get_iterations().stop_collecting(self)
        return True

    def belongs(self) -> bool:
        """Whether the loop is one of this execution; a process may run several, one after the other."""
        return self._context is _context.current()

    def hold(self, values: dict[str, Any], name: str, sent: dict[str, object] | None) -> None:
        self._before.setdefault(name, values.get(name))
        self._changes[name] = sent

    def send(self, more: dict[str, dict[str, object] | None], done: list[dict[str, Any]] | None = None) -> None:
        _send({**self._changes, **more}, done)
        self._changes, self._before = {}, {}


_active_cursors: dict[int, list[Cursor]] = {}  # by thread, the innermost loop last


def _change(values: dict[str, Any], name: str, sent: dict[str, object] | None, value: object, default: object) -> None:
    """Sends a change, or has the loop send it in which it is made. sent is None for a reset."""
    cursors, history = _active_cursors.get(get_ident()), _context.current().history
    if cursors and cursors[-1].belongs():
        cursors[-1].hold(values, name, sent)
    elif history is None:
        _send({name: sent})
    elif not history.rewinds(name, lambda: _is_same(value, default)):
        history.write(name, {"reset": [name]} if sent is None else {"set": {name: sent}}, lambda: _is_same(_read(values, name, default), value))


def resend(names: set[str]) -> None:
    """Stores checkpoints that were kept in memory only."""
    context = _context.current()
    _send({name: context.serialize(_read(context.checkpoints, name, None)) for name in names if name in context.checkpoints})


def _is_same(old: object, new: object) -> bool:
    try:
        return bool(old == new)
    except Exception:  # such as arrays
        return False


def _send(changes: dict[str, dict[str, object] | None], done: list[dict[str, Any]] | None = None) -> None:
    """Sends changes. done are the records for the history that have to be committed with them."""
    params: dict[str, object] = {}
    if given := {name: sent for name, sent in changes.items() if sent is not None}:
        params["set"] = given
    if reset := [name for name, sent in changes.items() if sent is None]:
        params["reset"] = reset
    context = _context.current()
    if params and context.history is not None:
        context.history.flush(params, done)
    elif params:
        context.notify("checkpoint_update", params)


def _read(values: dict[str, Any], name: str, default: Any) -> Any:
    found = values.get(name)
    if found is None:
        return default
    if not isinstance(found, _Decoded):
        found = values[name] = _Decoded(_context.current().deserialize(found))
    return found.value


def _values() -> dict[str, Any]:
    """What is known of the checkpoints of the execution, by name: a _Known, or the value as it was received."""
    context = _context.entered()
    if context is not None:
        if not _context.active():
            raise RuntimeError("checkpoints can only be used in the process of the execution, not in one that it has forked")
        if not context.is_connected():
            raise RuntimeError("the execution has its result, so its checkpoints cannot change any more")
        context.require_own_step()
        return context.checkpoints
    found = _context.local().checkpoints.get(None)
    if found is None:
        raise RuntimeError("checkpoints can only be used inside of a task or workflow")
    return found
