"""Reads the [tool.coflux] table of the project that a source file belongs to.

Nodes pass these settings to their processes in variables. This is for all other programs.
"""

from __future__ import annotations

import functools
import os
from typing import Any

from coflux._base import _toml


def setting(source: str, key: str) -> tuple[str, object]:
    """Returns the path of the project's pyproject.toml and a setting, or else "" and None."""
    directory = os.path.abspath(source)
    while directory != (directory := os.path.dirname(directory)):
        file = os.path.join(directory, "pyproject.toml")
        try:
            with open(file, "rb") as opened:
                data = opened.read()
        except OSError:
            continue
        if (table := _table(file, data)) is not None:  # otherwise it may be a member of a workspace
            return file, table.get(key)
    return "", None


@functools.lru_cache(16)
def _table(file: str, data: bytes) -> Any:
    if b"coflux" not in data.replace(b"\0", b""):  # an unrelated file need not be valid
        return None
    return _toml.parse(file, data).get("tool", {}).get("coflux")
