"""Copies the project into an execution's working directory: working-directory = "project".

Links would be faster, but a write through one would change the files of every other run.
"""

from __future__ import annotations

import os

from coflux._base import _platform
from coflux._errors import CofluxError

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable

# The modification time of the copies, by which the node tells them from the files that an
# execution has written (copiedAt in pyexec/workdir/leftovers.go).
_COPIED_AT_NS = 946_684_800 * 10**9

# Limits for a directory that is not deployed, which may hold any amount of data.
MAX_BYTES, MAX_FILES = 10**9, 50_000

_SKIPPED = (".git", ".venv", "node_modules", "coflux-data", "coflux.toml", "admin-token")
# The files that identify virtual environments, caches and the directories of nodes.
_MARKERS = {"pyvenv.cfg", "conda-meta", "CACHEDIR.TAG", "mesh-secret"}


def library_defaults(getenv: Callable[[str], str | None] = os.getenv) -> dict[str, str]:
    """Returns the unset variables with which libraries treat the copy as a script's directory."""
    # Hydra resolves config_path against the file only in a script.
    defaults = {"HYDRA_MAIN_MODULE": "__main__"}
    if getenv("DLT_PROJECT_DIR") is None and _platform.WORKING_DIRECTORY_LINK:
        # dlt stores this path in a pipeline's first run, and writes there in all later ones.
        defaults["DLT_LOCAL_DIR"] = _platform.WORKING_DIRECTORY_LINK
    return {name: value for name, value in defaults.items() if getenv(name) is None}


class ProjectCopy:
    """A copy of the project in the empty directory given to the constructor."""

    def __init__(self, project: str, directory: str) -> None:
        self._project = project
        self._is_deployed = project == os.environ.get("COFLUX_DEPLOYED")
        self._directory = os.path.realpath(directory)
        self._listings: dict[str, set[str]] = {}  # by relative path, like the next two
        self._links: dict[str, str] = {}
        self._stamps: dict[str, tuple[int, ...]] = {}
        self._size = 0
        self._scan("")
        self._fill(self._directory)

    def is_original(self, path: str) -> bool:
        """Reports whether a path is an unchanged file of the project."""
        name = path.removeprefix(self._directory + os.sep)
        return bool(self._stamps.get(name)) and self._stamps[name] == self._stamp(name)

    def is_unchanged(self) -> bool:
        try:
            return all(map(self.is_original, self._stamps)) and all(
                {*os.listdir(f"{self._directory}/{name}")} - {"__pycache__"} == entries
                for name, entries in self._listings.items()
            )
        except OSError:
            return False

    def move(self, directory: str) -> None:
        """Restores the project in another empty directory. Only written files stay behind."""
        previous = self._directory
        self._fill(directory)
        for name in reversed(self._listings):
            try:
                os.rmdir(f"{previous}/{name or '.'}")
            except OSError:
                pass  # it is the top directory, or has written files

    def _scan(self, relative: str) -> bool:
        """Lists the files to copy from a directory. Returns False if it is skipped."""
        with os.scandir(os.path.join(self._project, relative)) as iterator:
            entries = [entry for entry in iterator if entry.name != "__pycache__"]
        if not self._is_deployed:
            if relative and any(entry.name in _MARKERS for entry in entries):
                return False
            entries = [entry for entry in entries if self._belongs_to_project(entry)]
        listing = self._listings[relative] = set()
        for entry in entries:
            name = os.path.join(relative, entry.name)
            if entry.is_symlink():
                self._links[name], self._stamps[name] = self._link_target(entry.path), ()
            elif entry.is_file():
                self._stamps[name] = ()
            elif not entry.is_dir() or not self._scan(name):
                continue
            listing.add(entry.name)
        return True

    def _belongs_to_project(self, entry: os.DirEntry[str]) -> bool:
        if entry.name in _SKIPPED or entry.name in _MARKERS or not os.access(entry, os.R_OK):
            return False
        self._size += entry.stat(follow_symlinks=False).st_size
        if self._size > MAX_BYTES or len(self._stamps) > MAX_FILES:
            raise CofluxError(
                f'working-directory = "project" copies {self._project} for each execution, but it'
                f" has more than {MAX_BYTES // 10**9} GB or {MAX_FILES} files. Move data such as"
                f" {entry.path} out of the project, and leave a symbolic link to it"
            )
        # The node's scratch directory may be inside of the project.
        return not (
            entry.is_dir(follow_symlinks=False)
            and os.path.samefile(entry, os.path.dirname(self._directory))
        )

    def _link_target(self, path: str) -> str:
        """Returns a target that stays inside of the copy, if the link stays inside the project."""
        target = os.path.realpath(path)
        if (target + os.sep).startswith(os.path.realpath(self._project) + os.sep):
            return os.path.relpath(target, os.path.realpath(os.path.dirname(path)))
        return target

    def _fill(self, directory: str) -> None:
        for name in filter(None, self._listings):
            os.mkdir(f"{directory}/{name}")
        for name in self._stamps:
            if self.is_original(name):
                os.rename(f"{self._directory}/{name}", f"{directory}/{name}")
            elif name in self._links:
                os.symlink(self._links[name], f"{directory}/{name}")
            else:
                _copy(f"{self._project}/{name}", f"{directory}/{name}")
        self._directory = directory
        self._stamps = {name: self._stamp(name) for name in self._stamps}

    def _stamp(self, name: str) -> tuple[int, ...]:
        try:
            info = os.lstat(f"{self._directory}/{name}")
        except OSError:
            return ()
        return info.st_ino, info.st_mode, info.st_size, info.st_mtime_ns


def _copy(source: str, target: str) -> None:
    """Copies a file without shutil, which is slow to import."""
    try:
        reader = os.open(source, os.O_RDONLY)
    except FileNotFoundError:  # removed since the scan, as by an editor
        return
    try:
        mode = os.fstat(reader).st_mode & 0o777 | 0o600
        writer = os.open(target, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
        try:
            _platform.copy_content(reader, writer)
            os.utime(writer, ns=(_COPIED_AT_NS, _COPIED_AT_NS))
        finally:
            os.close(writer)
    finally:
        os.close(reader)
