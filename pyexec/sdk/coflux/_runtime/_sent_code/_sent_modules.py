"""Imports the local modules that a client has sent (_client/_local_modules.py).

They take precedence over the node's modules. Tracebacks show the file names that they have in the
client's project. __file__ is the unpacked copy, so that every node finds the same files next to it.
"""

from __future__ import annotations

import importlib.util
import linecache
import os
import sys
import zipfile
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import CodeType, ModuleType

from coflux._base import _json, _package

# The top-level modules that were sent. Calls share a process only if they have the same modules.
names: set[str] = set()


def install(archive: str, directory: str) -> None:
    """Unpacks the modules into directory, and makes them importable."""
    with zipfile.ZipFile(archive) as files:
        files.extractall(directory)
        names.update(name.partition("/")[0].removesuffix(".py") for name in files.namelist())
        paths = _json.loads(files.read("paths.json"))
        if _package.OLD_DEFAULTS in os.environ and "editions.json" in files.namelist():
            from coflux._legacy import defaults

            defaults.add_sent_modules(directory, _json.loads(files.read("editions.json")))
    for name in list(sys.modules):
        if name.partition(".")[0] in names:
            del sys.modules[name]
    sys.path.insert(0, directory)  # multiprocessing passes it on
    sys.meta_path.insert(0, _Finder(directory, paths))


def add_source(filename: str, lines: list[str]) -> None:
    """Provides the lines of a file that this machine may not have."""
    linecache.cache[filename] = (sum(map(len, lines)), None, lines, filename)


class _Finder:
    """paths holds the client's path for each name in the archive."""

    def __init__(self, directory: str, paths: dict[str, str]) -> None:
        self._directory = directory
        self._paths = {os.path.join(directory, name): path for name, path in paths.items()}

    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if name.partition(".")[0] not in names:
            return None
        spec = PathFinder.find_spec(name, path)
        if path is None and spec and spec.origin and not spec.origin.startswith(self._directory):
            # A regular package of the node shadows a namespace package.
            spec = PathFinder.find_spec(name, [self._directory])
        if spec and spec.origin in self._paths:
            spec.loader = loader = _Loader(name, spec.origin)
            loader.filename = self._paths[spec.origin]
        return spec


class _Loader(SourceFileLoader):
    filename: str

    def get_code(self, fullname: str) -> CodeType:
        source = self.get_data(self.path)
        code = compile(source, self.filename, "exec", dont_inherit=True)
        lines = importlib.util.decode_source(source).split("\n")
        add_source(self.filename, [f"{line}\n" for line in lines])
        return code
