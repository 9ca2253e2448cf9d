"""Finds pathlib's classes for a pickle from another operating system or version of Python."""

from __future__ import annotations

import pickle
import sys

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

_PATHLIB = ("pathlib", "pathlib._local")  # the second is its name in Python 3.13
_FOREIGN_PATH = "PosixPath" if sys.platform == "win32" else "WindowsPath"


def locate(module: str, name: str) -> tuple[str, str]:
    """Returns the module and name under which this system loads a class or function."""
    if module not in _PATHLIB:
        return module, name
    if name == _FOREIGN_PATH:
        return "coflux._serialization._foreign_paths", "ForeignPath"
    return "pathlib", name


class Unpickler(pickle.Unpickler):
    """Reads a pickle that needs neither references nor migration."""

    def find_class(self, module: str, name: str) -> Any:
        return super().find_class(*locate(module, name))
