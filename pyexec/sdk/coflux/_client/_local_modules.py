"""Finds the modules of the user's project that sent code needs, and packs their current source."""

from __future__ import annotations

import ast
import dis
import functools
import hashlib
import importlib.util
import io
import json
import marshal
import os
import sys
import sysconfig
import threading
import time
import zipfile
from collections.abc import Iterable, Iterator
from importlib.machinery import EXTENSION_SUFFIXES
from types import CodeType
from typing import NamedTuple


MAX_BYTES, MAX_FILES = 50 << 20, 10_000

# The other files of a package are sent up to this size, unless they are hidden, are likely to hold
# secrets, or are generated automatically.
MAX_DATA_FILE_BYTES = 1 << 20
_EXCLUDED_SUFFIXES = (".pem", ".key", ".env", ".pyc", ".log", ".ipynb")

# A file that changed within this many nanoseconds may change again without a new timestamp.
TIMESTAMP_RESOLUTION = 50_000_000

Stamp = tuple[int, int] | None  # the modification time and the size


class Archive(NamedTuple):
    """A zip file of modules. Its paths.json maps the names of their files to the local paths.

    editions.json keeps their defaults if they use the packages of a version with the old defaults.
    """

    data: bytes
    key: str  # its SHA-256


class _Module(NamedTuple):
    """A top-level module or package."""

    digest: bytes  # hash of the module's files; empty unless the module is local
    imports: frozenset[str]
    is_deleted: bool


class LocalModules:
    """The local modules that this process has sent so far, with everything that they import.

    The set only grows, so that different calls get the same archive and can share processes.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._modules: dict[str, _Module] = {}  # by name
        self._search_path: list[str] = []
        self._stamps: dict[str, Stamp] = {}  # by path of archived file or directory
        self._files: dict[str, bytes] = {}  # the archive's content
        self._archive = Archive(b"", "")

    def archive(self, modules: Iterable[str], code: Iterable[CodeType]) -> tuple[Archive, bytes]:
        """Returns an archive that includes these modules, and those that the code imports.

        The second result is a digest of the archived modules that are reachable from those modules.
        """
        roots = {name.partition(".")[0] for name in modules}.union(*map(_imported_by, code))
        search_path = [path or os.getcwd() for path in sys.path]
        with self._lock:
            if (
                not roots | {"cloudpickle"} <= self._modules.keys()
                or search_path != self._search_path
                or any(_stamp(path) != stamp for path, stamp in self._stamps.items())
            ):
                self._pack({"cloudpickle", *self._modules, *roots}, search_path)
            return self._archive, self._digest(roots)

    def _digest(self, roots: set[str]) -> bytes:
        pending, used = list(roots), set(roots)
        while pending:
            module = self._modules[name := pending.pop()]
            if module.is_deleted:
                raise ModuleNotFoundError(
                    f"the module {name} cannot be sent to the mesh, because its file was deleted"
                    " or moved after it was imported. Restore it, or restart this program",
                    name=name,
                )
            pending += module.imports - used
            used |= module.imports
        if "importlib" in used:  # it may import any of them
            used = set(self._modules)
        return b"".join(self._modules[name].digest for name in sorted(used - {"cloudpickle"}))

    def _pack(self, roots: set[str], search_path: list[str]) -> None:
        # A module that cannot be found yet may be created in one of these directories.
        stamps = {path: _stamp(path) for path in search_path if _is_local(path)}
        importlib.invalidate_caches()
        modules: dict[str, _Module] = {}
        files: dict[str, bytes] = {}
        paths: dict[str, str] = {}
        pending, size = set(roots), 0
        while pending:
            found = _find_files(root := pending.pop())
            stamps.update((path, _stamp(path)) for path in found.values())
            sources: dict[str, bytes] = {}
            for name, path in found.items():
                if os.path.isfile(path):
                    size += os.path.getsize(path)
                    if size > MAX_BYTES or len(files) + len(sources) >= MAX_FILES:
                        raise _too_large(root)
                    with open(path, "rb") as file:
                        sources[name] = file.read()
            imports: frozenset[str] = frozenset()
            if root != "cloudpickle":
                code = [name for name in sources if name.endswith(".py")]
                imports = imports.union(*(_imported_in(sources[name]) for name in code))
                paths.update((name, os.path.abspath(found[name])) for name in code)
            is_deleted = bool(found) and not any(stamps[path] for path in found.values())
            modules[root] = _Module(_hash(sources), imports, is_deleted)
            files.update(sources)
            pending |= imports - modules.keys()
        files["paths.json"] = json.dumps(paths, sort_keys=True).encode()
        files["editions.json"] = json.dumps(dict.fromkeys(sorted(paths), "2027")).encode()
        if files != self._files:
            self._archive, self._files = _zip(files), files
        now = time.time_ns()
        self._modules, self._search_path = modules, search_path
        self._stamps = {
            path: (0, -1) if stamp and abs(now - stamp[0]) < TIMESTAMP_RESOLUTION else stamp
            for path, stamp in stamps.items()
        }


def _hash(sources: dict[str, bytes]) -> bytes:
    return hashlib.sha256(marshal.dumps(sorted(sources.items()), 2)).digest() if sources else b""


def _zip(files: dict[str, bytes]) -> Archive:
    out = io.BytesIO()
    with zipfile.ZipFile(out, "w") as archive:
        for name in sorted(files):  # without timestamps, so that equal files give equal bytes
            archive.writestr(zipfile.ZipInfo(name), files[name], zipfile.ZIP_DEFLATED)
    return Archive(out.getvalue(), hashlib.sha256(out.getvalue()).hexdigest())


def _too_large(root: str) -> ValueError:
    return ValueError(
        f"the local modules are too large to send, because of {root}: the limits are"
        f" {MAX_BYTES >> 20} MB and {MAX_FILES:,} files. Install it as a package, here and on the"
        " nodes"
    )


def _stamp(path: str) -> Stamp:
    try:
        info = os.stat(path)
    except OSError:
        return None
    return info.st_mtime_ns, info.st_size


def _find_files(root: str) -> dict[str, str]:
    """Returns the paths of a top-level module's files and directories, by name in the archive.

    It returns none for a module that is installed, has compiled parts, or does not exist.
    """
    if root in ("__main__", "coflux") or not root.isidentifier():
        return {}
    try:
        spec = importlib.util.find_spec(root)
    except (ImportError, ValueError):
        return {}
    if spec is None or hasattr(spec.loader, "archive"):  # zipimport
        return {}
    if spec.submodule_search_locations is None:
        origin = spec.origin or ""
        return {f"{root}.py": origin} if origin.endswith(".py") and _is_local(origin) else {}
    found: dict[str, str] = {}
    for directory in spec.submodule_search_locations:
        if root == "cloudpickle" or _is_local(directory):
            found.setdefault(f"{root}/.", directory)  # even if it has been deleted
            for path in _walk(root, directory):
                if path.endswith(tuple(EXTENSION_SUFFIXES)):
                    return {}
                name = os.path.join(root, os.path.relpath(path, directory)).replace(os.sep, "/")
                found.setdefault(name, path)
    return found


def _walk(root: str, top: str) -> Iterator[str]:
    """Yields the directories of a package, and its modules and small data files."""
    has_data = os.path.isfile(os.path.join(top, "__init__.py"))  # only in a regular package
    for count, (directory, children, files) in enumerate(os.walk(top, followlinks=True)):
        if count > MAX_FILES:
            raise _too_large(root)
        if "pyvenv.cfg" in files:
            children.clear()
            continue
        children[:] = [
            name
            for name in children
            if name != "__pycache__" and (name.isidentifier() or has_data and name[0] != ".")
        ]
        yield directory
        for name in files:
            path = os.path.join(directory, name)
            is_module = name.partition(".")[0].isidentifier()
            if is_module and name.endswith((".py", *EXTENSION_SUFFIXES)):
                yield path
            elif has_data and _is_data_file(path):
                yield path


def _is_data_file(path: str) -> bool:
    if os.path.basename(path).startswith(".") or path.lower().endswith(_EXCLUDED_SUFFIXES):
        return False
    stamp = _stamp(path)
    return stamp is not None and stamp[1] <= MAX_DATA_FILE_BYTES and os.access(path, os.R_OK)


@functools.lru_cache(maxsize=4096)
def _is_local(path: str) -> bool:
    """Reports whether a path is outside the standard library and the installed packages."""
    path = os.path.abspath(path) + os.sep
    if not {"site-packages", "dist-packages"}.isdisjoint(path.split(os.sep)):
        return False
    installed = (sysconfig.get_path(name) for name in ("stdlib", "platstdlib", "purelib"))
    return not any(path.startswith(os.path.abspath(prefix) + os.sep) for prefix in installed)


@functools.lru_cache(maxsize=4096)
def _imported_by(code: CodeType) -> frozenset[str]:
    """Returns the top-level modules that the import statements of a function name."""
    return frozenset(
        instruction.argval.partition(".")[0]
        for instruction in dis.get_instructions(code)
        if instruction.opname == "IMPORT_NAME"
    ).union(*(_imported_by(inner) for inner in code.co_consts if type(inner) is CodeType))


@functools.lru_cache(maxsize=MAX_FILES)
def _imported_in(source: bytes) -> frozenset[str]:
    """Returns the top-level modules that the absolute import statements of a file name."""
    try:
        tree = ast.parse(source)
    except (SyntaxError, ValueError):
        return frozenset()  # the node reports the error if it imports the file
    names: list[str] = []
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom) and node.module and not node.level:
            names.append(node.module)
    return frozenset(name.partition(".")[0] for name in names)
