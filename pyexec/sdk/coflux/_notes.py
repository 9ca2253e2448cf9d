"""What Annotated says beside a type: limits, a description and examples, as keywords of JSON Schema."""

from __future__ import annotations

import json
import math
from collections.abc import Sequence
from typing import Any

# By the names that they have in Field of pydantic, and in annotated_types.
_BOUNDS = {"ge": "minimum", "gt": "exclusiveMinimum", "le": "maximum", "lt": "exclusiveMaximum"}
_LENGTHS = {"string": {"min_length": "minLength", "max_length": "maxLength"}, "array": {"min_length": "minItems", "max_length": "maxItems"}}


def keywords(schema: dict[str, Any], notes: Sequence[Any]) -> dict[str, Any]:
    """What the notes add to the schema of a type. Notes that are not known say nothing."""
    types = [each.get("type") for each in schema.get("anyOf", [schema]) if each.get("type") != "null"]
    kind = str(types[0]) if len(types) == 1 else ""
    names = _BOUNDS if kind in ("integer", "number") else _LENGTHS.get(kind, {})
    found: dict[str, Any] = {}
    for note in notes:
        if isinstance(note, str) and not note.startswith("."):
            found["description"] = note
        elif isinstance(note, range) and note.step == 1 and kind == "integer":
            found.update(minimum=note.start, maximum=note.stop - 1)
        elif type(note).__module__.partition(".")[0] in ("pydantic", "annotated_types"):
            found.update(_of_library(note, names))
    return found


def _of_library(note: Any, names: dict[str, str]) -> dict[str, Any]:
    found: dict[str, Any] = {}
    for part in (note, *getattr(note, "metadata", ())):
        for name, keyword in names.items():
            limit: Any = getattr(part, name, None)
            if type(limit) in (int, float) and math.isfinite(limit):
                found[keyword] = limit
    if isinstance(getattr(note, "description", None), str):
        found["description"] = note.description
    if isinstance(getattr(note, "examples", None), list):
        found["examples"] = [example if isinstance(example, str) else json.dumps(example, default=str).strip('"') for example in note.examples[:3]]
    return found
