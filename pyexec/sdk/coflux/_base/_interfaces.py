"""What the public API needs from the context that it runs in. Only type checkers import this.

An execution's Context implements both protocols. Outside of a run, Local is the Runtime, and the
calls of a connected program have a Submitter of their own (_connect/_caller.py). The other
protocols let a module use an object from a higher layer.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NoReturn, Protocol

from coflux._base._messages import Key, Outcome, Value

if TYPE_CHECKING:
    from coflux._durable._event_order import Wait
    from coflux._durable._history import History
    from coflux._handles import Execution
    from coflux._parameters import Parameters
    from coflux._runtime._isolation._check import Check
    from coflux._target import Target


class _Common(Protocol):
    @property
    def history(self) -> History | None:
        """The history, in a step of a durable run."""

    def log(self, level: int, template: str | None, values: dict[str, object]) -> None: ...


class Runtime(_Common, Protocol):
    """Handles everything that a function does, except submitting calls."""

    @property
    def metrics(self) -> Any: ...

    def serialize(
        self,
        value: object,
        source: str = "",
        keyed: bool = False,
        display_only: bool = False,
        canonical: bool = False,
    ) -> Value: ...

    def deserialize(self, value: Value | None) -> Any: ...

    def select(
        self, keys: list[Key], timeout_ms: int | None, suspend: bool, cancel_remaining: bool = False
    ) -> tuple[int, Outcome] | None:
        """Returns the index and outcome of the first handle that finishes, or None on timeout."""

    async def outcome(
        self, key: Key, timeout_ms: int | None, wait: Wait | None = None
    ) -> Outcome | None: ...

    def cancel(self, keys: list[Key]) -> None: ...

    def suspend(self, execute_after: int | None, delay: int | None) -> NoReturn: ...

    def open_group(self, name: str | None) -> int: ...

    def notify(self, method: str, params: Mapping[str, object]) -> None: ...

    def request(self, method: str, params: Mapping[str, object]) -> Any: ...

    def start(self, method: str, params: Mapping[str, object]) -> int:
        """Sends a request. finish() returns its reply or raises its error."""

    def finish(self, number: int) -> Any: ...


class Submitter(_Common, Protocol):
    """Sends the calls of Target.submit() and of maps to a mesh."""

    execution_id: str
    no_history_reason: str
    maps: int
    map_slots: set[int] | None
    checkpoints: dict[str, Any]

    @property
    def durable_run(self) -> bool: ...

    @property
    def memo(self) -> bool: ...

    @property
    def isolation(self) -> Check | None: ...

    @property
    def send(self) -> Callable[[Target[..., Any], dict[str, Any]], Execution[Any]] | None:
        """Submits a call with its code. If it is None, the execution submits the call by name."""

    @property
    def serialize_for_stub(self) -> Callable[[Sequence[object], str, bool], list[Any]] | None: ...

    def serialize(self, value: object) -> Any: ...

    def serialize_call(
        self, arguments: Sequence[object], source: str, canonical: bool
    ) -> list[Any]:
        """Returns the arguments in the form that this context sends."""

    def select(self, keys: list[Key], timeout_ms: int, suspend: bool) -> object:
        """Returns None if no handle finishes in time."""

    def cached_outcome(self, key: Key) -> Outcome | None: ...

    def evict_outcome(self, key: Key) -> None: ...

    def map_items(
        self, target: Target[..., Any], items: Iterator[tuple[Any, ...]]
    ) -> Iterator[tuple[Any, ...]]: ...

    def start_thread(self, function: Callable[..., object], *args: object) -> None: ...

    def import_seconds(self) -> float: ...

    def require_own_step(self) -> None: ...


class TargetLike(Protocol):
    """The attributes of a Target that lower layers read."""

    module: str
    name: str
    stub: bool
    wrapped_task: tuple[str, Callable[..., Any], int] | None
    cleanup_ms: int
    needs: dict[str, int | float]
    shared: list[tuple[str, dict[str, object]]]

    @property
    def fn(self) -> Callable[..., Any]: ...

    @property
    def parameters(self) -> Parameters: ...


class AssetSource(Protocol):
    """A client's connection to the mesh that has an asset."""

    def request(self, method: str, path: str, *, output: str = "") -> Any: ...


class IsolationReports(Protocol):
    """Passes the changes that a step has made to its arguments on to its caller."""

    def write(self, execution_id: str, report: list[list[Any]]) -> None: ...

    def read(self, execution_id: str) -> list[list[Any]]: ...
