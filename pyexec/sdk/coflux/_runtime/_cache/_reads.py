"""What one call has been seen to read and write."""

from __future__ import annotations

import os

from coflux._base._package import is_user_code
from coflux._code._import_reads import ALL, signature

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping
    from typing import Any

    from coflux._code._import_reads import Signature
    from coflux._runtime._cache._project import Project


class ProcessReads:
    """The reads whose results a later call of the same process may use, as through functools.cache."""

    def __init__(self) -> None:
        self.variables: set[str] = set()
        self.own_variables: set[str] = set()  # those that the user's code has looked up by name
        self.files: dict[str, Signature] = {}  # in the project, as they were when they were opened
        self.missing: set[str] = set()
        self.listings: set[str] = set()
        self.names: set[str] = set()  # the paths that native code has opened
        self.words: set[str] = set()  # of command lines, and the values of their own variables
        self.directories: set[str] = set()  # in which programs have run


class Reads:
    """arguments has the resolved paths among the call's arguments."""

    def __init__(self, project: Project, process: ProcessReads, arguments: Iterable[str]) -> None:
        self.project = project
        self.process = process
        self.arguments = {path: signature(path) for path in arguments}
        self._real_arguments = {os.path.realpath(path): path for path in self.arguments}
        self.opened: dict[str, Signature] = {}  # for reading, before the call has written to them
        self.written: set[str] = set()
        self.probes: set[tuple[str, str]] = set()  # listings and missing paths, with their methods
        self.is_incomplete = False  # it may have read what was not observed

    def add_variable(self, name: str, reader: str) -> None:
        process = self.process
        if name != ALL and ALL not in process.variables and is_user_code(reader):
            process.own_variables.add(name)
        process.variables.add(name)

    def add_open(self, file: Any, flags: int) -> None:
        if (path := self._watched(file)) is None:
            return
        is_readable = not flags & (os.O_WRONLY | os.O_TRUNC | os.O_APPEND)
        if is_readable and path not in self.written and path not in self.opened:
            self.opened[path] = signature(path)
            if self.project.contains(path):
                self.process.files[path] = self.opened[path]
        if flags & (os.O_WRONLY | os.O_RDWR):
            self.written.add(path)

    def add_probe(self, method: str, file: Any) -> None:
        """Records that a directory was listed ("list"), or that a path was missing ("exists")."""
        if (path := self._watched(file)) is not None:
            self.probes.add((method, path))
            if self.project.contains(path):
                (self.process.listings if method == "list" else self.process.missing).add(path)

    def add_name(self, file: str) -> None:
        if (path := self._watched(file)) is not None and self.project.contains(path):
            self.process.names.add(path)

    def add_program(self, command: Any, directory: Any, env: Mapping[Any, Any] | None) -> None:
        process = self.process
        process.variables.add(ALL)
        words = [command] if isinstance(command, (str, bytes, os.PathLike)) else [*command]
        for name, value in (env or {}).items():
            if os.environ.get(os.fsdecode(name)) != os.fsdecode(value):
                words.append(value)
        process.words.update(map(os.fsdecode, words))
        process.directories.add(self.project.resolve(os.fsdecode(directory or ".")))

    def _watched(self, file: Any) -> str | None:
        """Returns the resolved path if it is in the project, or is or is below an argument."""
        if not isinstance(file, (str, bytes, os.PathLike)):
            return None
        try:
            path = self.project.resolve(os.fsdecode(file))
        except OSError:  # the working directory has been removed
            return None
        if self.project.contains(path):
            return path
        parent = path
        while self.arguments and parent != os.path.dirname(parent):
            if parent in self.arguments:
                return path
            if parent in self._real_arguments:
                return self._real_arguments[parent] + path[len(parent) :]
            parent = os.path.dirname(parent)
        return None
