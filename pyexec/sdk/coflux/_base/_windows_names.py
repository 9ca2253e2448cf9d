"""Chooses the names under which Windows can store the files of an asset.

The CLI has the same rules in cmd/internal/download.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

# Windows refuses these characters or gives them a meaning, and drops a final dot or space.
_INVALID = re.compile(r'[\x00-\x1f<>:"\\|?*]|[. ]\Z')
_DEVICE = re.compile(r"(?i)(con|prn|aux|nul|conin\$|conout\$|(com|lpt)[0-9¹²³]) *(\.|\Z)")


def local_paths(paths: Iterable[str]) -> list[str]:
    """Returns a valid path for each path in an asset. Raises ValueError if two would collide."""
    found = []
    originals: dict[str, str] = {}
    for path in paths:
        local = "/".join(map(_local_name, path.split("/")))
        other = originals.setdefault(local.lower(), path)
        if other != path:
            raise ValueError(
                f"{other!r} and {path!r} would be the same file on Windows. Restore them into"
                " different directories, with asset[path].restore(at=...)"
            )
        found.append(local)
    return found


def _local_name(name: str) -> str:
    name = _INVALID.sub("_", name)
    return f"_{name}" if _DEVICE.match(name) else name
