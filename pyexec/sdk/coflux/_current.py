"""current(): the identity of the running call, and random values that are derived from it."""

from __future__ import annotations

import os
from _thread import allocate_lock, get_ident

from coflux._calls import _identity
from coflux._execution import _context

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from random import Random
    from uuid import UUID

    from coflux._execution._interfaces import InlineStep, Parts
    from coflux._execution._parts import Keys

_lock = allocate_lock()  # guards the creation of Calls, and their sequences


class Call:
    """The running call of a task or workflow, as returned by current()."""

    _keys: Keys | None = None

    def __init__(self, _id: str, _url: str | None, _key: str, _position: Callable[[], str]) -> None:
        self._id, self._url, self._key, self._position = _id, _url, _key, _position
        self._counts: dict[tuple[str, str], int] = {}
        self._generators: dict[str, Random] = {}
        self._threads: dict[str, int] = {}  # the thread that uses each unnamed sequence

    @property
    def run_id(self) -> str:
        """The ID of the run, or "local" outside of a mesh."""
        return self._id.split(":")[0]

    @property
    def step(self) -> int:
        """The number of the step within its run. The workflow itself is step 1."""
        return int(self._id.split(":")[1])

    @property
    def attempt(self) -> int:
        """The number of the step's attempt, from 1."""
        return int(self._id.split(":")[2])

    @property
    def url(self) -> str | None:
        """The URL of the run in the web UI, or None if it is unknown, as outside of a mesh."""
        return self._url

    @property
    def idempotency_key(self) -> str:
        """32 hex digits that are the same in every attempt of this call, and unique to it.

        Send it with a request, so that the receiver can recognize a repetition. With once=, it
        depends only on that key and its generation.
        """
        key = self._checked_key()
        if self._keys is not None:
            self._keys.note_key_use()
        return key

    @property
    def generation(self) -> int:
        """The generation of the call's once= key, from 1, for forget_undone() in another run.

        It is 1 outside of a mesh. In a run, a function without once= has none.
        """
        if self._keys is None:
            return 1
        if self._keys.claim is None:
            raise RuntimeError(
                "current().generation is only available in a function with once=. Return it from"
                " there"
            )
        return self._keys.claim.generation or 1

    def _checked_key(self) -> str:
        if _identity.unavailable_reason:
            raise RuntimeError(_identity.unavailable_reason)
        if not self._key:
            raise RuntimeError(
                f"step {self.run_id}:{self.step} has no idempotency key, because it or one of its"
                " callers was stored by a version without such keys. Submit a new run"
            )
        return self._key

    def uuid4(self, name: str = "") -> UUID:
        """Returns a new UUID. Every attempt of the call gets the same sequence.

        name: selects a separate sequence. Threads need one each, because their order varies.
        """
        from uuid import UUID

        key, sequence = self._checked_key(), (self._position(), str(name))
        with _lock:
            if name == "":
                self._claim("uuid4()", "Give each thread or item a name: uuid4(name)")
            number = self._counts[sequence] = self._counts.get(sequence, 0) + 1
        return UUID(_identity.derive(key, f"uuid {number} {sequence[0]} {sequence[1]}"), version=4)

    @property
    def random(self) -> Random:
        """A random.Random that yields the same sequence in every attempt. It is not for secrets."""
        from random import Random

        key, position = self._checked_key(), self._position()
        with _lock:
            self._claim("random", "In threads, use random.Random(coflux.current().uuid4(name).int)")
            if position not in self._generators:
                self._generators[position] = Random(_identity.derive(key, f"random {position}"))
            return self._generators[position]

    def _restarted(self) -> Call:
        """Returns the next attempt of a call outside of a mesh."""
        return Call(f"local:1:{self.attempt + 1}", None, self._key, str)

    def _claim(self, sequence: str, advice: str) -> None:
        if self._threads.setdefault(sequence, get_ident()) != get_ident():
            raise RuntimeError(
                f"current().{sequence} is used by several threads, whose order may differ in the"
                f" next attempt. {advice}"
            )

    def __repr__(self) -> str:
        return f"<Call {self._id}>"


class _InlineCall(Call):
    """An inline step, whose start is committed when its number or its key is first needed."""

    def __init__(self, context: Parts, step: InlineStep) -> None:
        super().__init__(context.execution_id, context.job.url or None, "", str)
        self._keys = context.keys
        self._step = step

    @property
    def step(self) -> int:
        return int(self._step.execution_id().split(":")[1])

    @property
    def attempt(self) -> int:
        return int(self._step.execution_id().split(":")[2])

    @property
    def idempotency_key(self) -> str:
        return self._checked_key()

    @property
    def generation(self) -> int:
        raise self._step.refusal("have a generation, which needs once=")

    def _checked_key(self) -> str:
        self._key = self._step.idempotency_key()
        return super()._checked_key()

    def __repr__(self) -> str:
        return f"<Call {self._step.name}, inline in {self._id}>"


class _AmbiguousCall(Call):
    """The call in a thread that may belong to an inline step or to its caller."""

    def _checked_key(self) -> str:
        raise RuntimeError(
            "this thread may belong to an inline task or to its caller, which have different"
            " idempotency keys. Call current() in the function that uses the thread, and pass it on"
        )


def current() -> Call:
    """Returns the running call: its run, step, attempt and idempotency key.

    In a batch of map(), it is the current item. Outside of a mesh, each call has a random key.
    """
    context = _context.entered()
    if context is None:
        slot = _context.local().call.get(None)
        if slot is None:
            raise RuntimeError(
                "current() can only be used inside a task or workflow. Outside of a mesh, a thread"
                " must get it from the function that starts the thread"
            )
        with _lock:
            if not slot:
                slot.append(Call("local:1:1", None, os.urandom(16).hex(), str))
            return slot[0]  # type: ignore[no-any-return]
    if (step := _context.running_inline()) is not None:
        with _lock:
            step.current = step.current or _InlineCall(context, step)
        return step.current  # type: ignore[no-any-return]
    if context.inline.steps and get_ident() != context.process.main_thread:
        return _AmbiguousCall(context.execution_id, context.job.url or None, "", str)
    key = _identity.call_key(context.job, context.batch, context.values)
    with _lock:
        if context.keys.call is None:
            context.keys.call = Call(
                context.execution_id,
                context.job.url or None,
                key,
                lambda: _identity.checkpoint_position(context.checkpoints),
            )
            context.keys.call._keys = context.keys
        return context.keys.call  # type: ignore[no-any-return]
