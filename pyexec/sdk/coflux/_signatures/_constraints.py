"""Converts Annotated metadata (limits, description, examples) to JSON Schema keywords.

Limits are kept separately under "limits", where schema validation ignores them. A node enforces
them only at the desk and for webhooks.
"""

from __future__ import annotations

import json
import math
from collections.abc import Sequence
from typing import Any

# Keyed by the names used in pydantic's Field and in annotated_types.
_BOUNDS = {"ge": "minimum", "gt": "exclusiveMinimum", "le": "maximum", "lt": "exclusiveMaximum"}
_LENGTHS = {
    "string": {"min_length": "minLength", "max_length": "maxLength"},
    "array": {"min_length": "minItems", "max_length": "maxItems"},
}


def keywords(schema: dict[str, Any], metadata: Sequence[Any]) -> dict[str, Any]:
    """Returns the keywords that the metadata adds to a schema. Unknown metadata is ignored."""
    types = [
        option.get("type")
        for option in schema.get("anyOf", [schema])
        if option.get("type") != "null"
    ]
    kind = str(types[0]) if len(types) == 1 else ""
    decimal = kind == str(["number", "string"])
    names = _BOUNDS if decimal or kind in ("integer", "number") else _LENGTHS.get(kind, {})
    result: dict[str, Any] = {}
    for item in metadata:
        if isinstance(item, str) and not item.startswith("."):
            result["description"] = item
        elif isinstance(item, range) and item.step == 1 and kind == "integer":
            result.update(minimum=item.start, maximum=item.stop - 1)
        elif type(item).__module__.partition(".")[0] in ("pydantic", "annotated_types"):
            result.update(_library_keywords(item, names))
    limits = {keyword: result.pop(keyword) for keyword in names.values() if keyword in result}
    if limits:
        result["limits"] = {
            **schema.get("limits", {}),
            **limits,
            **({"numberInText": True} if decimal else {}),
        }
    return result


def _number(limit: Any) -> float | None:
    """Converts a limit, which may be a Decimal or a string, to a JSON number."""
    if type(limit) is int:
        return limit
    try:
        number = float(limit)
    except (TypeError, ValueError):
        return None
    if not math.isfinite(number):
        return None
    return int(number) if number.is_integer() and type(limit) is not float else number


def _library_keywords(item: Any, names: dict[str, str]) -> dict[str, Any]:
    result: dict[str, Any] = {}
    for part in (item, *getattr(item, "metadata", ())):
        for name, keyword in names.items():
            if (limit := _number(getattr(part, name, None))) is not None:
                result[keyword] = limit
    if isinstance(getattr(item, "description", None), str):
        result["description"] = item.description
    if isinstance(getattr(item, "examples", None), list):
        result["examples"] = [
            example if isinstance(example, str) else json.dumps(example, default=str).strip('"')
            for example in item.examples[:3]
        ]
    return result
