"""Snapshots of the user's modules: the last version of the code that imported successfully.

discover records what it imports from the search path into a directory; execute imports the
recorded modules from there, and everything else as usual. Modules keep their real file names, so
__file__ and tracebacks are unaffected.

    <n>.code    marshalled code object
    <n>.py      source text
    <n>.hooked.code  the code that executions run instead, if any (_import_values.py)
    index.json  {"version": string, "modules": {name: [file, is_package, n, time]},
                 "places": {search path entry: directory},
                 "entries": {module: [entry module, [RNG module, ...]]},
                 "rewritten": [module with hooked code, ...], "has_plan": bool,
                 "locks": [[module, line that keeps a file lock], ...]}
    plan.json   {"volatile": [module, ...], "steps": {module: [step, ...]}}

time is the file's mtime before it was read, so a touched file counts as changed, and a change
during the import goes into the next snapshot. places maps symlinked search path entries to
their targets, because a deployment may switch a link while an execution is importing.
entries has the modules with targets that were found through another module. The RNGs are those that
the entry module seeds, and that the module would leave unseeded if it were imported alone.
_import_plan.py explains the plan. A step is ["import", module], ["set", variable, value],
["effect"], or ["stop"], after which nothing can be imported in advance.
"""

from __future__ import annotations

import marshal
import os
import sys

# What importlib.machinery re-exports; importing that would cost every process half a millisecond.
from _frozen_importlib import ModuleSpec
from _frozen_importlib_external import PathFinder, SourceFileLoader

from coflux._base import _json, _package

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Sequence
    from types import CodeType, ModuleType
    from typing import Any

_VERSION = f"{sys.implementation.cache_tag} {sys.hexversion:x}"

SETUP = "<setup>"  # stands for the project's setup function among the modules of the plan
VALUE_HOOK = "__coflux_import_value__"  # the built-in name that rewritten code calls

_installed: "Finder | None" = None
_recording: "Recorder | None" = None


class Recorder:
    """A meta path finder that records the modules imported from the roots."""

    def __init__(self, directory: str, roots: list[str]) -> None:
        # Executors do not need it. Importing it in record() could record its own import.
        from coflux._code import _bytecode

        self._read_imports = _bytecode.imports
        self.directory = directory
        real_paths = {root: os.path.realpath(root) for root in roots}
        self.places = {root: real for root, real in real_paths.items() if root != real}
        _resolve(self.places)
        self.roots = tuple(os.path.join(real, "") for real in real_paths.values())
        self.modules: dict[str, list[Any]] = {}
        self.entries: dict[str, list[Any]] = {}
        self.imports: set[str] = set()  # the names in their import statements
        self._rewritten: list[str] = []
        self._has_plan = False
        self._locks: list[list[Any]] = []

    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        return self.track(PathFinder.find_spec(name, path, target))

    def track(self, spec: ModuleSpec | None) -> ModuleSpec | None:
        if spec is None or spec.origin is None or type(spec.loader) is not SourceFileLoader:
            return spec
        if self.covers(spec.origin):
            loader = _RecordingLoader(spec.name, spec.origin)
            loader.recorder = self
            spec.loader = loader
        return spec

    def covers(self, file: str) -> bool:
        # This package is in the data directory, which by default is in the working directory.
        inside = file.startswith(self.roots) and not file.startswith(_package.ROOT)
        return (
            inside
            and os.sep + "site-packages" + os.sep not in file
            and os.sep + "dist-packages" + os.sep not in file
        )

    def record(
        self, name: str, file: str, package: bool, source: bytes, code: CodeType, time: int
    ) -> None:
        number = self.modules[name][2] if name in self.modules else len(self.modules)
        for suffix, data in ((".code", marshal.dumps(code)), (".py", source)):
            with open(os.path.join(self.directory, f"{number}{suffix}"), "wb") as out:
                out.write(data)
        self.modules[name] = [file, package, number, time]
        for imported, _ in self._read_imports(code):
            self.imports.update(imported.split("."))

    def add_plan(
        self, plan: dict[str, Any], rewritten: dict[str, CodeType], locks: list[tuple[str, int]]
    ) -> None:
        files = {"plan.json": _json.dumps(plan)}
        for name, code in rewritten.items():
            files[f"{self.modules[name][2]}.hooked.code"] = marshal.dumps(code)
        for name, data in files.items():
            with open(os.path.join(self.directory, name), "wb") as out:
                out.write(data)
        self._rewritten = [*rewritten]
        self._has_plan = True
        self._locks = [[*lock] for lock in locks]
        self.finish()

    def finish(self) -> None:
        while self._record_deferred():
            pass
        index = {
            "version": _VERSION,
            "modules": self.modules,
            "places": self.places,
            "entries": self.entries,
            "rewritten": self._rewritten,
            "has_plan": self._has_plan,
            "locks": self._locks,
        }
        with open(os.path.join(self.directory, "index.json"), "wb") as out:
            out.write(_json.dumps(index))

    def _record_deferred(self) -> bool:
        """Records modules that functions may import later. Returns False if there were no new ones.

        These are the siblings of imported modules in packages, and the top-level modules that
        import statements name.
        """
        package_dirs = {"": [root[:-1] for root in self.roots]}
        for name, (file, package, *_) in self.modules.items():
            prefix = name if package else name.rpartition(".")[0]
            if prefix:
                package_dirs[prefix] = [os.path.dirname(file)]
        count_before = len(self.modules)
        for prefix, directories in package_dirs.items():
            for directory in directories:
                self._record_siblings(prefix, directory)
        return len(self.modules) > count_before

    def _record_siblings(self, prefix: str, directory: str) -> None:
        try:
            entries = sorted(os.listdir(directory))
        except OSError:
            return
        for entry in entries:
            stem, suffix = os.path.splitext(entry)
            name = f"{prefix}.{stem}" if prefix else stem
            if (
                name in self.modules
                or name in sys.modules
                or not stem.isidentifier()
                or stem == "__init__"
            ):
                continue  # never shadow a module imported from elsewhere
            is_imported = stem in self.imports
            if suffix == ".py" and (prefix or is_imported):
                self._record_file(name, os.path.join(directory, entry), False)
            elif not suffix and is_imported:
                self._record_file(name, os.path.join(directory, entry, "__init__.py"), True)
                if name not in self.modules:  # a namespace package
                    self._record_siblings(name, os.path.join(directory, entry))

    def _record_file(self, name: str, file: str, package: bool) -> None:
        try:
            with open(file, "rb") as data:
                time = os.fstat(data.fileno()).st_mtime_ns
                source = data.read()
            self.record(
                name, file, package, source, compile(source, file, "exec", dont_inherit=True), time
            )
        except (OSError, SyntaxError, ValueError):
            pass  # it will be imported from disk


class _RecordingLoader(SourceFileLoader):
    recorder: Recorder

    def get_code(self, fullname: str) -> CodeType:
        time = os.stat(self.path).st_mtime_ns
        source = self.get_data(self.path)
        code = self.source_to_code(source, self.path)
        self.recorder.record(fullname, self.path, self.is_package(fullname), source, code, time)
        return code


class Finder:
    def __init__(self, directory: str) -> None:
        self.directory = directory
        with open(os.path.join(directory, "index.json"), "rb") as file:
            index = _json.loads(file.read())
        self.modules = index["modules"] if index["version"] == _VERSION else {}
        self.entries: dict[str, list[Any]] = index["entries"]
        self.rewritten: list[str] = index["rewritten"]
        self.has_plan: bool = index["has_plan"]
        self.locks: list[list[Any]] = index["locks"]
        if self.rewritten:
            setattr(sys.modules["builtins"], VALUE_HOOK, lambda site, function: function)
        _resolve(index["places"])

    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        entry = self.modules.get(name)
        if entry is None:
            return None
        file, package, number, _ = entry
        loader = _SnapshotLoader(name, file)
        loader.stem = os.path.join(self.directory, str(number))
        if name in self.rewritten:
            loader.suffix = ".hooked.code"
        spec = ModuleSpec(name, loader, origin=file, is_package=package)
        spec.has_location = True
        if package:
            spec.submodule_search_locations = [os.path.dirname(file)]
        return spec

    def source(self, file: str) -> str | None:
        for path, _, number, _ in self.modules.values():
            if path == file:
                return _read_source(os.path.join(self.directory, f"{number}.py"))
        return None


class _SnapshotLoader(SourceFileLoader):
    stem: str
    suffix = ".code"

    def get_code(self, fullname: str) -> CodeType:
        with open(self.stem + self.suffix, "rb") as file:
            code: CodeType = marshal.loads(file.read())
            return code

    def get_source(self, fullname: str) -> str:
        return _read_source(self.stem + ".py")


def _read_source(path: str) -> str:
    from importlib.util import decode_source  # slow to import

    with open(path, "rb") as file:
        return decode_source(file.read())


def _resolve(symlinks: dict[str, str]) -> None:
    """Replaces symbolic links in sys.path and PYTHONPATH with their recorded targets."""
    if symlinks:
        sys.path[:] = [symlinks.get(entry, entry) for entry in sys.path]
        entries = os.environ.get("PYTHONPATH", "").split(os.pathsep)
        os.environ["PYTHONPATH"] = os.pathsep.join(
            [symlinks.get(entry, entry) for entry in entries]
        )


def record(directory: str, roots: list[str]) -> Recorder:
    global _recording
    _recording = Recorder(directory, roots)
    sys.meta_path.insert(0, _recording)
    return _recording


def track(spec: ModuleSpec | None) -> ModuleSpec | None:
    """Has the snapshot that is being recorded include a module that another finder has found."""
    return spec if _recording is None else _recording.track(spec)


def install(directory: str) -> None:
    global _installed
    _installed = Finder(directory)
    sys.meta_path.insert(0, _installed)


def file(name: str) -> str:
    """Returns the file of a module in the snapshot, or ""."""
    return (
        _installed.modules[name][0] if _installed is not None and name in _installed.modules else ""
    )


def module_names() -> list[str]:
    """Returns the modules in the snapshot, or [] if there is none."""
    return list(_installed.modules) if _installed is not None else []


def entry(name: str) -> list[Any] | None:
    """Returns the item of a module in the snapshot's entries, if it has one."""
    return _installed.entries.get(name) if _installed is not None else None


def plan() -> Any:
    """Returns the snapshot's plan, or None if it has no volatile module."""
    if _installed is None or not _installed.has_plan or not _installed.modules:
        return None
    with open(os.path.join(_installed.directory, "plan.json"), "rb") as file:
        return _json.loads(file.read())


def locks() -> list[list[Any]]:
    return _installed.locks if _installed is not None else []


def has_rewritten() -> bool:
    return _installed is not None and bool(_installed.rewritten)


def serves(directory: str) -> bool:
    return _installed is not None and _installed.directory == directory


def recorded(name: str) -> tuple[CodeType, str] | None:
    """Returns the code of a module in the snapshot, imported or not, and its package."""
    snapshot = _installed or _recording
    if snapshot is None or name not in snapshot.modules:
        return None
    _, package, number, _ = snapshot.modules[name]
    with open(os.path.join(snapshot.directory, f"{number}.code"), "rb") as file:
        return marshal.loads(file.read()), name if package else name.rpartition(".")[0]


def source(file: str) -> str:
    """Returns the source of a file as it was imported, or "" if it has none."""
    try:
        return _installed is not None and _installed.source(file) or _read_source(file)
    except OSError:
        return ""


def prime_lines(files: set[str]) -> None:
    """Makes tracebacks quote the recorded source: the file may have changed since."""
    if _installed is None:
        return
    import linecache

    for file in files:
        text = _installed.source(file)
        if text is not None:
            # Without a modification time the entry is never compared with the file.
            linecache.cache[file] = (len(text), None, text.splitlines(True), file)
