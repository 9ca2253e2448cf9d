"""Protocols that let a module use an object from a higher layer. Only type checkers import this."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Protocol

from coflux._parameters import Parameters


class TargetLike(Protocol):
    """The attributes of a Target that lower layers read."""

    module: str
    name: str
    stub: bool
    wrapped_task: tuple[str, Callable[..., Any], int] | None
    cleanup_ms: int
    process_group: str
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
