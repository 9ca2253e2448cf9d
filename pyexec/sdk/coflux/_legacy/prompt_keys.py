"""The original keys of prompts, which find the questions that the oldest runs have asked."""

from __future__ import annotations

import enum
import hashlib
import pickle
import sys
from typing import TYPE_CHECKING, Any

from coflux._base import _json, _wire
from coflux._values import _codec

if TYPE_CHECKING:
    from coflux._base._messages import Value


def content(placeholder: object, value: Value, references: list[list[Any]]) -> dict[str, Any]:
    """Returns what a placeholder contributes to the key. value is its wire value."""
    return _legacy_object(placeholder) or _legacy_content(value, references)


def _legacy_content(value: Value, references: list[list[Any]]) -> dict[str, Any]:
    """Returns the identity of a wire value in the original format."""
    content = {"type": value["type"], "format": "json", "references": references}
    plain = _legacy_json(_wire.plain(value))
    if "path" in value:
        content["path"] = hashlib.sha256(_json.dumps(plain)).hexdigest()
    else:
        content["value"] = plain
    return content


def _legacy_object(value: object) -> dict[str, Any] | None:
    """Like _legacy_content for models, dataclasses and enums, which were stored as fragments.

    Returns None for other values.
    """
    model = getattr(sys.modules.get("pydantic"), "BaseModel", None)
    kind = type(value)
    if model is not None and isinstance(value, model) and hasattr(value, "model_dump_json"):
        format = "json"
        data = value.model_dump_json().encode()
        metadata = {"model": f"{kind.__module__}.{kind.__qualname__}"}
    elif hasattr(kind, "__dataclass_fields__") or (
        isinstance(value, enum.Enum) and not isinstance(value, (str, int, float))
    ):
        format = "pickle"
        metadata = {"type": kind.__name__}
        try:
            data = pickle.dumps(value)
        except Exception:  # older versions also fell back to its repr
            return None
    else:
        return None
    reference = ["fragment", format, hashlib.sha256(data).hexdigest(), len(data), metadata]
    return {
        "type": "inline",
        "format": "json",
        "value": {"type": "ref", "index": 0},
        "references": [reference],
    }


def _legacy_json(plain: Any) -> Any:
    """Returns JSON in the original format: dicts and sets sorted by repr, and no extra fields."""
    if isinstance(plain, list):
        return [_legacy_json(item) for item in plain]
    if not isinstance(plain, dict):
        return plain
    items: Any = plain.get("items")
    if plain["type"] == "dict":
        pairs = sorted(
            zip(items[::2], items[1::2]), key=lambda pair: repr(_codec.decode(pair[0], []))
        )
        return {"type": "dict", "items": [_legacy_json(part) for pair in pairs for part in pair]}
    if plain["type"] == "set":
        return {
            "type": "set",
            "items": _legacy_json(sorted(items, key=lambda item: repr(_codec.decode(item, [])))),
        }
    return {
        name: _legacy_json(part)
        for name, part in plain.items()
        if name in ("type", "items", "value", "index")
    }
