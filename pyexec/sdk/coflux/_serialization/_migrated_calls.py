"""Keeps a call with migrated arguments from using the cache entries of their former values.

The canonical key of such an argument describes it as it was stored, so that it matches recorded
calls. Its "migrated" key also covers its new fields.
"""

from __future__ import annotations

from typing import Any

from coflux._base import _wire


def separate_cache_key(call: dict[str, Any], is_recorded: bool, layouts: bool) -> None:
    """Updates the parameters of a submission. is_recorded: it is durable or memoized."""
    arguments = call["arguments"] = [dict(argument) for argument in call["arguments"]]
    keys = {i: value.pop("migrated") for i, value in enumerate(arguments) if "migrated" in value}
    if not is_recorded:
        for index, key in keys.items():
            arguments[index]["canonical"] = key
    elif cache := call.get("cache"):
        # The version is part of the cache key, but not of the keys of recorded calls.
        selected = cache["params"]
        if used := [key for index, key in keys.items() if selected is True or index in selected]:
            version = _wire.sha256(repr((cache.get("version"), used)).encode())
            call["cache"] = {**cache, "version": f"migrated-{version}"}
    elif layouts and call["type"] == "workflow":  # it may be registered with a cache
        for index, key in keys.items():
            recorded = arguments[index]["canonical"].partition(" ")[0]
            arguments[index]["canonical"] = f"{recorded} migrated-{key[:32]}"
