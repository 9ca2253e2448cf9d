"""Finds the project's directory, and decides which paths belong to it."""

from __future__ import annotations

import os
import sys

from coflux._base import _package

TYPE_CHECKING = False

if TYPE_CHECKING:
    from coflux._base._job import Job
    from coflux._execution._interfaces import Process

_NOT_SOURCE = ("/site-packages/", "/dist-packages/", "/__pycache__/", "/.git/")


class Project:
    """The code of an execution, with its data files. root is "" for code from a notebook."""

    def __init__(self, job: Job, process: Process, module: str) -> None:
        job = job
        deployed = os.environ.get("COFLUX_DEPLOYED", "")
        root = deployed or ("" if job.program is not None else _local_root(module))
        self.is_deployed = bool(deployed)
        self.root = os.path.realpath(root) if root else ""
        self._aliases = _prefixes(root)
        self._copy = _prefixes(job.working_dir) if process.project_copy is not None else ()
        self._temporary = _prefixes(job.working_dir, job.temp_dir)
        # A node's data directory and a virtual environment may be inside of the project.
        inner = _prefixes(_package.ROOT, sys.prefix, os.path.dirname(job.working_dir))
        self._foreign = tuple(prefix for prefix in inner if not f"{self.root}/".startswith(prefix))

    def resolve(self, path: str) -> str:
        """Returns the absolute path. A path in a copy of the project becomes that of the original."""
        path = os.path.abspath(path)
        if self.root:
            for prefix in (*self._copy, *self._aliases):
                if f"{path}/".startswith(prefix):
                    return os.path.normpath(os.path.join(self.root, path[len(prefix) :]))
        return path

    def contains(self, path: str) -> bool:
        """Reports whether a resolved path is in the project."""
        path += "/"
        if not self.root or not path.startswith(os.path.join(self.root, "")):
            return False
        inner = path[len(self.root) :]
        return not path.startswith(self._foreign) and not any(part in inner for part in _NOT_SOURCE)

    def is_temporary(self, path: str) -> bool:
        """Reports whether a resolved path is removed when the execution ends."""
        return f"{path}/".startswith(self._temporary)


def _prefixes(*directories: str) -> tuple[str, ...]:
    forms = (os.path.abspath, os.path.realpath)
    return tuple({os.path.join(form(one), "") for one in directories if one for form in forms})


def _local_root(module: str) -> str:
    """Returns the directory with pyproject.toml, or else the one from which the module was imported."""
    file = getattr(sys.modules.get(module), "__file__", None) or ""
    project = os.environ.get("COFLUX_PROJECT_DIR", "")
    if not _package.is_user_code(file):
        return project
    file = os.path.abspath(file)
    if project and file.startswith(_prefixes(project)):
        return project
    root = os.path.dirname(file)
    for _ in range(module.count(".") + file.endswith("__init__.py")):
        root = os.path.dirname(root)
    return root
