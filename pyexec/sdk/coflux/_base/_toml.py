"""Parses the TOML files of a user: coflux.toml and pyproject.toml."""

from __future__ import annotations

import importlib
import sys
from typing import Any

from coflux._base import _text


def parse(path: str, data: bytes) -> dict[str, Any]:
    """Returns the document in the bytes of a file. The path is only for errors."""
    try:
        parser = importlib.import_module("tomllib" if sys.version_info >= (3, 11) else "tomli")
    except ImportError:
        # pip installs it, but nodes and 'coflux sdk install' provide the package without it.
        raise ImportError(
            f"reading {path} on Python 3.10 requires the tomli package: run '{sys.executable} -m"
            " pip install tomli' or, for a task, add it to the project's requirements",
            name="tomli",
        ) from None
    try:
        document: dict[str, Any] = parser.loads(_text.decode(data))
    except _text.NotText as error:
        raise ValueError(f"cannot read {path}: {error}: save the file as UTF-8") from None
    except parser.TOMLDecodeError as error:
        raise ValueError(f"cannot read {path}: {error}") from None
    return document
