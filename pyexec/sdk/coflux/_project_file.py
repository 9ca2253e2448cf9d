"""Reads the [tool.coflux] table of the project that a source file belongs to.

Nodes pass these settings to their processes in variables. This is for all other programs.
"""

from __future__ import annotations

import os
import sys


def setting(source: str, key: str) -> tuple[str, object]:
    """Returns the path of the project's pyproject.toml and a setting, or else "" and None."""
    directory = os.path.abspath(source)
    while directory != (directory := os.path.dirname(directory)):
        file = os.path.join(directory, "pyproject.toml")
        try:
            with open(file, encoding="utf-8-sig", errors="replace") as opened:
                text = opened.read()
        except OSError:
            continue
        if "tool.coflux" in text:  # otherwise it may be a member of a workspace
            return (file, _parse(file, text, key)) if key in text else ("", None)
    return "", None


def _parse(file: str, text: str, key: str) -> object:
    try:
        toml = __import__("tomllib" if sys.version_info >= (3, 11) else "tomli")
    except ImportError:
        return _search(text, key)
    try:
        return toml.loads(text).get("tool", {}).get("coflux", {}).get(key)
    except toml.TOMLDecodeError as error:
        raise ValueError(f"cannot read {file}: {error}") from None


def _search(text: str, key: str) -> str | None:
    """Finds a simple value without a TOML parser, which Python 3.10 lacks."""
    import re

    table = re.search(r"(?ms)^\s*\[tool\.coflux\](.*?)(?:^\s*\[|\Z)", text)
    found = table and re.search(rf"""(?m)^\s*{key}\s*=\s*["']?([\w-]*)""", table[1])
    return found[1] if found else None
