"""Lets the mesh add the hash of a workflow's code to the cache of a stub, which lacks that code.

CompleteOptions in node/code/definition is the other half.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from coflux._target import Target


def request_fields(target: Target[..., Any], sent: Mapping[str, object]) -> dict[str, list[str]]:
    """Returns the request fields that accompany the options to send."""
    cache = target.options.cache
    is_open = target.stub and cache is not None and cache.code is None
    if is_open and sent.get("cache") and target.kind == "workflow":
        return {"editionDefaults": ["code"]}
    return {}
