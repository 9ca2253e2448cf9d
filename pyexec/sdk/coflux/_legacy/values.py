"""Loads values that were stored in the formats of older protocol versions."""

from __future__ import annotations

import base64
import pickle
from typing import TYPE_CHECKING, Any

from coflux._base import _wire
from coflux._serialization import _fragments

if TYPE_CHECKING:
    from coflux._base._messages import Value


def decode(value: Value) -> Any:
    """Returns the Python value of a wire value whose format is not JSON."""
    format = value.get("format")
    metadata = value.get("metadata") or {}
    if format == "pickle" and value["type"] == "inline":
        return pickle.loads(base64.b64decode(value["value"]))
    if format in ("pickle", "parquet") and value["type"] == "file":
        return _fragments.decode(format, value["path"], metadata)
    if format == "pydantic":
        name = f"{metadata.get('model_module')}.{metadata.get('model_class')}"
        return _fragments.resolve_model(name).model_validate(_wire.plain(value))
    raise ValueError(f"Unknown format '{format}'")
