"""Reads the working-directory setting of the project that a test's target belongs to."""

from __future__ import annotations

import importlib
import sys
from pathlib import Path


def copied_project(module: str) -> str:
    """Returns the directory of a module's project if it has working-directory, or else ""."""
    source = getattr(sys.modules.get(module), "__file__", None)
    for directory in Path(source).absolute().parents if source else ():
        file = directory / "pyproject.toml"
        if not file.is_file() or b"tool.coflux" not in (content := file.read_bytes()):
            continue  # it may be a member of a workspace
        if b"working-directory" not in content:
            break
        # pytest depends on tomli where tomllib is missing.
        toml = importlib.import_module("tomllib" if sys.version_info >= (3, 11) else "tomli")
        settings = toml.loads(content.decode("utf-8-sig")).get("tool", {}).get("coflux", {})
        if (value := settings.get("working-directory")) not in (None, "project"):
            raise ValueError(f'{file} has an invalid working-directory {value!r}: use "project"')
        return str(directory) if value else ""
    return ""
