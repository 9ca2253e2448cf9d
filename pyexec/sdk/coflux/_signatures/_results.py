"""The return type of a function, for a result that a user provides as JSON."""

from __future__ import annotations

import inspect
import json
from typing import Any

from coflux._parameters import unwrapped
from coflux._signatures import _resolution, _schemas
from coflux._signatures._annotations import _eval_annotation, _raw_annotations


def annotation(fn: Any) -> Any:
    """Returns the return type, or None if there is none that JSON can be converted to."""
    fn = unwrapped(fn)
    if inspect.isgeneratorfunction(fn) or inspect.isasyncgenfunction(fn):
        return None
    try:
        found = _eval_annotation(_raw_annotations(fn).get("return"), fn)
        return None if _is_opaque(_schemas._without_none(found)) else found
    except Exception:  # an annotation must not keep its module from being served
        return None


def _is_opaque(kind: Any) -> bool:
    if kind is type(None):
        return True
    if not isinstance(kind, type) or _schemas._is_model(kind) or _resolution.is_record(kind):
        return False
    return not _schemas._schema(kind)


def schema(fn: Any) -> dict[str, Any]:
    """Returns the schema of the return type. It is empty for files, which cannot be provided."""
    return form_schema(annotation(fn))


def form_schema(found: Any) -> dict[str, Any]:
    """Returns the schema from which a form derives the fields for a type, or an empty one."""
    try:
        described = _schemas._with_form_fields(_schemas._schema(found), found)
        text = json.dumps(described)
    except Exception:  # an annotation must not fail the code that it describes
        return {}
    return {} if len(text) > _schemas._MAX_SCHEMA_LENGTH or '"a file"' in text else described
