"""The protocol of the model classes that prompts accept."""

from __future__ import annotations

from typing import Any, Protocol, runtime_checkable


@runtime_checkable
class ModelSchema(Protocol):
    """The interface of a prompt's model. Pydantic models implement it."""

    @classmethod
    def model_json_schema(cls) -> dict[str, Any]:
        """Returns the JSON Schema that answers must match."""

    @classmethod
    def model_validate(cls, obj: Any) -> Any:
        """Converts an answer to an instance.

        obj: the answer as plain JSON.
        """
