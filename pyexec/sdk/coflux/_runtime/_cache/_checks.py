"""Turns the files that a call has used into the checks that its result is stored with."""

from __future__ import annotations

import os
import time

from coflux._code._import_reads import signature
from coflux._runtime._cache import _digests
from coflux._runtime._cache._digests import CHANGED
from coflux._runtime._filesystem._missing_paths import belongs_to_other_execution

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterable

    from coflux._code._import_reads import Signature
    from coflux._runtime._cache._named_files import NamedFiles
    from coflux._runtime._cache._reads import Reads

# The kinds of checks, as in consensus/state/cacheinputs.go.
PROJECT = "project"
ARGUMENT = "argument"
ENVIRONMENT = "environment"
OWN = "own"

_MAX_PATHS = 50  # more of one kind are checked through their directories

# A change to these files during a call is an edit. A change to others is the call's output.
_SOURCES = (".py", ".sql", ".yml", ".yaml", ".toml", ".sh", ".R", ".r", ".js", ".j2", ".jinja")
_DATABASES = (".db", ".ddb", ".duckdb", ".sqlite", ".sqlite3")


class Checks:
    """found has whether each check can be compared, by its kind, method and absolute path."""

    def __init__(self, reads: Reads, started_ns: int) -> None:
        self.found: dict[tuple[str, str, str], bool] = {}
        self._reads = reads
        self._started_ns = started_ns

    def add_observed(self, imported: dict[str, Signature]) -> None:
        """Adds the project's files that Python has read. imported has those of the import."""
        reads = self._reads
        process = reads.process
        files = {reads.project.resolve(path): before for path, before in imported.items()}
        for path, before in {**files, **process.files}.items():
            if reads.project.contains(path) and not self._is_argument(path):
                self._add(PROJECT, "file", path, signature(path) == before)
        for path in process.missing - reads.written - {*process.files}:
            if signature(path) is None and not self._is_argument(path):
                self._add(PROJECT, "exists", path)
        for path in [*process.listings]:
            if not self._is_argument(path):
                self._add(PROJECT, "list", path)

    def add_named(self, named: NamedFiles) -> None:
        for path in named.files - self._reads.written:
            is_new = self._has_changed(path)
            if not self._is_argument(path) and (not is_new or path.endswith(_SOURCES)):
                self._add(PROJECT, "file", path, not is_new)
        for directory, suffixes in named.trees:
            if not self._is_argument(directory):
                self._add_tree(PROJECT, directory, [*suffixes])

    def add_arguments(self) -> None:
        reads = self._reads
        for path, before in reads.arguments.items():
            kinds = [OWN if belongs_to_other_execution(path) else ARGUMENT]
            if reads.project.contains(path):  # its callers may get it from another version
                kinds = [PROJECT] if reads.project.is_deployed else [PROJECT, OWN]
            for kind in kinds:
                if os.path.isdir(path):
                    self._add_directory_argument(kind, path, before)
                else:
                    self._add_file_argument(kind, path, before)

    def _add_file_argument(self, kind: str, path: str, before: Signature) -> None:
        is_read = path in self._reads.opened
        is_written = path in self._reads.written
        is_same = signature(path) == before
        if is_read and signature(path) is not None:
            self._add(kind, "file", path, is_same or is_written)
        elif is_read or (is_same and not is_written):
            self._add(kind, "file", path)
        elif not is_written and before is not None and not path.endswith(_DATABASES):
            self._add(kind, "file", path)  # native code has replaced it, and may have read it

    def _add_directory_argument(self, kind: str, directory: str, before: Signature) -> None:
        reads = self._reads
        opened = [path for path in reads.opened if path.startswith(f"{directory}/")]
        is_written = any(path.startswith(f"{directory}/") for path in reads.written)
        for path in opened:
            is_same = signature(path) == reads.opened[path]
            self._add(kind, "file", path, is_same or path in reads.written)
        if before is None or (is_written and not opened):
            return
        if not opened:  # native code may have read it
            self._add_tree(kind, directory, [])
            return
        for method, path in reads.probes:
            if f"{path}/".startswith(f"{directory}/") and path not in reads.written:
                self._add(kind, method, path)

    def add_result(self, paths: Iterable[str]) -> None:
        """Adds the paths that the call has returned, which must still exist."""
        existing = {path for path in paths if os.path.isabs(path) and signature(path) is not None}
        for path in existing:
            self._add(OWN, "exists", path, not self._reads.project.is_temporary(path))

    def _add_tree(self, kind: str, directory: str, suffixes: list[str]) -> None:
        """Adds a directory, without the kinds of files that the call has written to it."""
        try:
            changed = [*filter(self._has_changed, _digests.walk(directory, suffixes))]
        except _digests.TooLarge:
            self._add(kind, "list", directory, False)
            return
        edited = {path for path in changed if path.endswith(_SOURCES)} - self._reads.written
        outputs = {os.path.splitext(path)[1] or os.path.basename(path) for path in changed}
        read = {os.path.splitext(path)[1] for path in self._reads.opened}
        excluded = sorted(f"-{suffix}" for suffix in outputs - read if " " not in suffix)
        self._add(kind, " ".join(["tree", *suffixes, *excluded]), directory, not edited)

    def _has_changed(self, path: str) -> bool:
        found = signature(path)
        return found is not None and self._started_ns <= found[2] <= time.time_ns()

    def _is_argument(self, path: str) -> bool:
        return any(f"{path}/".startswith(f"{argument}/") for argument in self._reads.arguments)

    def _add(self, kind: str, method: str, path: str, is_comparable: bool = True) -> None:
        key = kind, method, path
        self.found[key] = self.found.get(key, True) and is_comparable

    def describe(self, digests: _digests.Digests) -> list[dict[str, str]]:
        """Returns the checks in their wire format."""
        for kind in (PROJECT, ARGUMENT, OWN):
            self._merge(kind, "file", "tree")
            self._merge(kind, "exists", "list")
        root = self._reads.project.root
        return [
            {
                "kind": kind,
                "method": method,
                "name": printable(os.path.relpath(path, root) if kind == PROJECT else path),
                "digest": digests.of_path(method, path) if is_comparable else CHANGED,
            }
            for (kind, method, path), is_comparable in sorted(self.found.items())
        ]

    def _merge(self, kind: str, method: str, directory_method: str) -> None:
        keys = [key for key in self.found if key[:2] == (kind, method)]
        if len(keys) <= _MAX_PATHS:
            return
        directories = {os.path.dirname(path) for _, _, path in keys}
        if len(directories) > _MAX_PATHS:
            directories = {os.path.commonpath([*directories])}
            directory_method = "tree"
        are_comparable = [self.found.pop(key) for key in keys]
        for directory in directories:
            self._add(kind, directory_method, directory, all(are_comparable))


def printable(path: str) -> str:
    """Escapes a path that is not UTF-8. Its check then fails."""
    return path.encode("utf-8", "backslashreplace").decode()
