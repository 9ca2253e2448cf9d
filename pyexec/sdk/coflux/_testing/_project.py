"""Reads the working-directory setting of the project that a test's target belongs to."""

from __future__ import annotations

import os
import sys

from coflux._base import _project_file


def copied_project(module: str) -> str:
    """Returns the directory of a module's project if it has working-directory, or else ""."""
    source = getattr(sys.modules.get(module), "__file__", None)
    file, value = _project_file.setting(source, "working-directory") if source else ("", None)
    if value not in (None, "project"):
        raise ValueError(f'{file} has an invalid working-directory {value!r}: use "project"')
    return os.path.dirname(file) if value else ""
