"""The items that the first poll of new_rows or new_mail has found, and that wait for a choice.

Such a trigger passes over them as with existing=False, and keeps a record from which it can read
them later. While it has a record, its state is {"position": ..., "existing": record}.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from coflux._triggers import Trigger

# Polls a source, given its position, its record and the choice. It updates the first two in place.
# A record is empty, or has the number of existing items in "count".
Poll = Callable[[dict[str, Any], dict[str, Any], bool | None], list[Any]]


class SourceTrigger(Trigger):
    """The trigger of new_rows or new_mail."""

    def __init__(self, label: str, poll: Poll, existing: bool | None, **settings: object) -> None:
        direct_choice = existing is None or existing  # nobody can choose for a call in a test

        def call(state: dict[str, Any], choice: bool | None = direct_choice) -> list[Any]:
            position = dict(state["position"] if _has_record(state) else state)
            record = dict(state["existing"]) if _has_record(state) else {}
            found = poll(position, record, choice)
            state.clear()
            state.update({"position": position, "existing": record} if record else position)
            return found

        call.__name__ = label
        super().__init__(call, **settings)
        self.existing = None if existing is None else bool(existing)

    def poll(self, state: dict[str, Any], status: int | bool) -> tuple[Any, int | bool]:
        choice = status if isinstance(status, bool) else self.existing
        had_record = _has_record(state)
        found = self.fn(state, choice)
        if choice is None:
            return found, state["existing"]["count"] if _has_record(state) else 0
        return found, choice if had_record else status


def _has_record(state: dict[str, Any]) -> bool:
    return state.keys() == {"position", "existing"}
