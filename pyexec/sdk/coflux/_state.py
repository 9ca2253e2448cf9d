"""State: named values that outlive runs. The rules are in scheduler/variables*.go."""

from __future__ import annotations

from coflux._base._generic import Generic, T
from coflux._base._wire import is_exact
from coflux._channel import RequestFailed
from coflux._errors import ClassChanged, StateError
from coflux._execution import _context

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any, NoReturn

    from coflux._execution._interfaces import Parts


class State(Generic[T]):
    """A named value that is kept between runs, and shared by the workflows of a workspace.

        last_id = coflux.State("last_id", default=0)

    The first get() or set() of a run takes a lock, which the run holds until it ends. Other runs
    queue for it without holding a slot. A new value is committed when the workflow function
    has returned and its tasks have finished, so a failed run changes nothing. If one of them has
    failed and nothing has read its error, the run fails with that error. Only the workflow function
    can call get() and set().

    JSON from the command line or the web UI is converted to the type of the default, or to the type
    argument, as in `State[datetime | None]("since")`.

    The wait for the lock counts toward a run's timeout, and blocks the event loop of an async
    workflow. If hundreds may wait, make them durable and use `suspense`.

    A derived workspace reads its base's value until it sets its own. It has its own locks, and
    never changes or blocks its base. Backups contain state. Under plain Python, state lasts until
    the process exits. Under `coflux fix`, it starts with the values that the run read, and changes
    stay local.

    name: identifies the value in the workspace. It consists of letters, digits and `_.:@+=-`.
    default: the value that get() and peek() return if the state is unset.
    """

    def __init__(self, name: str, *, default: T = None) -> None:  # type: ignore[assignment]
        check_name(name)
        self._name = name
        self._default = default

    @property
    def name(self) -> str:
        """The name of the state."""
        return self._name

    @property
    def default(self) -> T:
        """A copy of the value that get() and peek() return if the state is unset."""
        from copy import deepcopy

        return deepcopy(self._default)

    def get(self) -> T:
        """Waits for the lock and returns the value, including any change made by this attempt.

        It returns a copy: to store a change, call set(). A replay, a retry and an attempt after
        suspend() all start from the value that the run first read.

        It raises TypeError if JSON that a user has set does not match the state's type.
        """
        if not _context.active():
            return self._decode(_local_states().get(self._name))
        return self._decode(self._access_with_lock(_context.execution()))

    def set(self, value: T) -> None:
        """Waits for the lock and sets the value. Other runs see it once this run has succeeded.

        value: anything that can be passed to a task, up to 16 MiB, except handles, streams and
            files. None counts as a value. Later changes to the object are not stored.
        """
        if not _context.active():
            _local_states().set(self._name, value)
            return
        context = _context.execution()
        self._access_with_lock(context, value)
        context.function.written_state = self._name

    def peek(self) -> T:
        """Returns the committed value without waiting for the lock. Tasks can call it too.

        Another run may change the value at any time, so never compute a new value from it. When a
        durable run resumes, each call returns the same value again.
        """
        if not _context.active():
            return self._decode(_local_states().peek(self._name))
        context = _context.execution()
        _context.refuse_inline("use a State")
        history = None if context.batch.is_running else context.replay.history
        recorded = history and history.recorded_peek(self._name)
        reply = self._request(context, {"peek": True, "replays": recorded or 0})
        if history is not None and not recorded:
            history.add("peek", self._name, reply["read"])
        return self._decode(reply)

    def _access_with_lock(self, context: Parts, *new_value: T) -> dict[str, Any]:
        """Reads or writes the value once the run holds the lock."""
        while True:
            params: dict[str, object] = {}
            if new_value:  # each request consumes the files of its serialized value
                params["value"] = context.values.serialize(new_value[0], f"{self!r} was given")
            reply = self._request(context, params)
            if "wait" not in reply:
                return reply
            lock = [("lock", reply["wait"])]
            if reply.get("suspend") and not context.function.is_interrupted():
                context.waits.suspend_until(lock)
            elif not context.waits.select(lock, _context.suspense_timeout_ms.get(), True):
                raise TimeoutError("the wait ended without an outcome")

    def _request(self, context: Parts, params: dict[str, object]) -> dict[str, Any]:
        if not context.link.is_connected():
            raise StateError(f"the function has already returned, so it cannot use {self!r}")
        try:
            reply: Any = context.channel.wait(
                context.link.start("state", {"name": self._name, **params})
            )
        except RequestFailed as exc:
            code, _, message = str(exc).partition(": ")
            raise (StateError if code == "state_refused" else RuntimeError)(message) from None
        if "value" in reply:
            reply["from_client"] = reply.get("from_client") and not is_exact(reply["value"])
            try:
                reply["value"] = context.values.deserialize(reply["value"])
            except ClassChanged as exc:
                remedy = f"replace the value with 'coflux state set {self._name} VALUE'"
                raise exc.about(f"state {self._name}", remedy) from None
        return dict(reply)

    def _decode(self, reply: dict[str, Any]) -> T:
        """Returns the value of a reply, converted to the state's type if a client set it."""
        if "value" not in reply:
            return self.default
        value: T = reply["value"]
        if not reply.get("from_client"):
            return value
        from coflux._signatures import _conversion

        alias = getattr(self, "__orig_class__", None)
        kind = alias.__args__[0] if alias else type(self._default)
        if alias is None and (self._default is None or kind is int and type(value) is float):
            return value  # default=0 does not rule out fractions
        try:
            value = _conversion.convert_checked(value, kind)
        except Exception as exc:
            raise TypeError(
                f"state {self._name} was set to {value!r:.200}, which cannot be converted to"
                f" {kind.__name__ if type(kind) is type else kind}: {exc}. Correct it with 'coflux"
                f" state set {self._name} VALUE'"
            ) from exc
        return value

    def __repr__(self) -> str:
        return f"State({self._name!r})"

    def __reduce__(self) -> NoReturn:
        raise TypeError(
            f"{self!r} cannot be passed as a value. Pass the result of its get() instead"
        )


def check_name(name: str) -> None:
    """Raises an error if name is not a valid name for a state."""
    if not isinstance(name, str):
        raise TypeError(f"a state name must be a string, not {type(name).__name__}")
    if (
        not 0 < len(name) <= 200
        or not (name[0].isalnum() or name[0] == "_")
        or not all(char.isalnum() or char in "_.:@+=-" for char in name)
    ):
        raise ValueError(
            f"{name!r:.200} is not a valid state name: use 1 to 200 letters, digits and _.:@+=-,"
            " starting with a letter, a digit or _"
        )


def _local_states() -> Any:
    if _context.entered() is not None:
        raise StateError(
            "state can only be used in the execution's own process, not in a forked child"
        )
    return _context.local().states
