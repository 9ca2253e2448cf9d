"""Moves the PYTHONPATH that a node has inherited behind the packages of a deployment."""

import os
import sys


def _inherited() -> list[str]:
    """Returns the entries after those of the deployed code."""
    if not (deployed := os.environ.get("COFLUX_DEPLOYED")):
        return []
    root = os.path.realpath(deployed) + os.sep
    entries = os.environ.get("PYTHONPATH", "").split(os.pathsep)
    for i, entry in reversed(list(enumerate(entries))):
        if os.path.isabs(entry) and (os.path.realpath(entry) + os.sep).startswith(root):
            own = set(map(os.path.realpath, entries[: i + 1]))
            rest = set(map(os.path.abspath, entries[i + 1 :]))
            return [p for p in sys.path if p in rest and os.path.realpath(p) not in own]
    return []


class _SiteCustomizeFinder:
    """Finds sitecustomize in the original order, or Debian's would hide a monitoring agent's."""

    def __init__(self) -> None:
        self._path = sys.path[:]

    def find_spec(self, name: str, *_: object) -> object:
        if name != "sitecustomize":
            return None
        from importlib.machinery import PathFinder

        sys.meta_path = [finder for finder in sys.meta_path if id(finder) != id(self)]
        return PathFinder.find_spec(name, self._path)


if _moved := _inherited():
    sys.meta_path.insert(0, _SiteCustomizeFinder())  # type: ignore[arg-type]
    sys.path.sort(key=_moved.__contains__)
