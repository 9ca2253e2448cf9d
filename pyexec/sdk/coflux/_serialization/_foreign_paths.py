"""Loads a path that was pickled on Windows as a POSIX path, and the reverse."""

from __future__ import annotations

import pathlib
import sys
from typing import Any

if sys.platform == "win32":
    from pathlib import PosixPath as _Foreign
    from pathlib import PurePosixPath as _PureForeign
else:
    from pathlib import PureWindowsPath as _PureForeign
    from pathlib import WindowsPath as _Foreign


class ForeignPath(_Foreign):
    """Replaces the class that this system cannot instantiate.

    It is not a function, because sent code may also pass the class to isinstance().
    """

    def __new__(cls, *parts: Any) -> Any:
        if cls is not ForeignPath:
            return super().__new__(cls, *parts)  # refuses, as for any other subclass
        return convert(_PureForeign(*parts), pathlib.Path)


def convert(path: pathlib.PurePath, kind: type[pathlib.PurePath]) -> pathlib.PurePath:
    """Returns the path with the same components in another system's class."""
    converted = kind(path.as_posix())
    if path.drive:
        problem = "has a Windows drive, which the nodes do not have"
    elif converted.drive or converted.as_posix() != path.as_posix():
        problem = "would name a different file on Windows"
    else:
        return converted
    raise ValueError(
        f"the path {path} {problem}. To send the file, use coflux.File(path). To send only its"
        " name, use str(path)"
    )
