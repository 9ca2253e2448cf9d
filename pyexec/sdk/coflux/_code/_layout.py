"""Imports the modules that the search path cannot provide: see Layout in node/code/bundle.

`import common` in scripts/nightly.py yields the module scripts.common. A second copy named common
would have its own classes and schedules.
"""

from __future__ import annotations

import os
import sys
from _frozen_importlib import ModuleSpec
from _frozen_importlib_external import PathFinder, spec_from_file_location

from coflux._base import _json
from coflux._code import _snapshot

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Sequence
    from types import ModuleType
    from typing import Any

left_out: dict[str, str] = {}  # the files of modules that were not deployed
built: dict[str, Any] = {}  # describes the output of the project's own build
warnings: list[str] = []
_finder: _Finder | None = None


def install(path: str) -> None:
    """Applies a layout file. Its finder must be installed after that of the snapshot."""
    global _finder
    with open(path, "rb") as file:
        layout = _json.loads(file.read())
    left_out.update(layout.get("leftOut", {}))
    built.update(layout.get("built", {}))
    if _finder is None and ("neighbors" in layout or "packages" in layout):
        _finder = _Finder(os.path.dirname(path), layout)
        sys.meta_path.insert(0, _finder)


def full_name(name: str) -> str:
    """Returns the name of the module that an import of name yields."""
    package = _finder and _finder.package_of(name.partition(".")[0])
    return f"{package}.{name}" if package else name


class _Finder:
    def __init__(self, directory: str, layout: dict[str, Any]) -> None:
        self._root = directory
        self._packages: dict[str, str] = layout.get("packages", {})
        self._neighbors: dict[str, list[str]] = layout.get("neighbors", {})
        self._entries: dict[str, str] = {}  # what imported scripts have added to sys.path
        self._aliases: dict[str, str] = {}  # the package of each neighbor that was found

    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if name in self._packages and not _snapshot.file(name):
            return self._renamed_package(name)
        for package in self._neighbors.keys() - self._entries.keys():
            is_used = name.startswith(f"{package}.") or name in self._neighbors[package]
            if is_used and package in sys.modules:
                self._add_scripts(package)
        top = name.partition(".")[0]
        if not (owner := self.package_of(top)):
            return None
        if (real := PathFinder.find_spec(name, path or [self._entries[owner]])) is None:
            return None
        for other in self._entries:
            self._check_unambiguous(top, owner, other)
        self._aliases[top] = owner
        real.loader = _AliasLoader(f"{owner}.{name}")  # type: ignore[assignment]
        return real

    def package_of(self, name: str) -> str:
        """Returns the package whose module a top-level name refers to, or ""."""
        if name in self._aliases or name in sys.modules or name in sys.builtin_module_names:
            return self._aliases.get(name, "")
        for package in sorted(self._entries, key=lambda key: name not in self._neighbors[key]):
            if (neighbor := PathFinder.find_spec(name, [self._entries[package]])) is None:
                continue
            path = [entry for entry in sys.path if entry not in self._entries.values()]
            other = PathFinder.find_spec(name, path)
            if other is None or neighbor.origin and not other.origin:
                return package
            is_script = not getattr(sys.modules.get(package), "__file__", None)
            if is_script and name in self._neighbors[package] and neighbor.origin and other.origin:
                if not os.path.samefile(neighbor.origin, other.origin):
                    warnings.append(
                        f"'import {name}' finds the installed package, but a script would import"
                        f" its neighbor {package}.{name}. If it needs that file, rename the file"
                    )
        return ""

    def _add_scripts(self, package: str) -> None:
        for name, owner in self._aliases.items():
            self._check_unambiguous(name, owner, package)
        # The entry is for the children of multiprocessing, which lack this finder. Its trailing
        # slash distinguishes it from one that the script adds itself.
        self._entries[package] = os.path.join([*sys.modules[package].__path__][0], "")
        sys.path.append(self._entries[package])

    def _check_unambiguous(self, name: str, owner: str, other: str) -> None:
        if other != owner and name in self._neighbors[other]:
            raise RuntimeError(
                f"'import {name}' means both {owner}.{name} and {other}.{name}, because scripts"
                " of both directories are imported together. Import them by these full names"
            )

    def _renamed_package(self, name: str) -> ModuleSpec | None:
        directory = os.path.normpath(os.path.join(self._root, self._packages[name]))
        if os.path.exists(file := os.path.join(directory, "__init__.py")):
            return _snapshot.track(spec_from_file_location(name, file))
        spec = ModuleSpec(name, None, is_package=True)
        spec.submodule_search_locations = [directory]
        return spec


class _AliasLoader:
    def __init__(self, name: str) -> None:
        self._name = name

    def create_module(self, spec: ModuleSpec) -> None:
        __import__(self._name)  # here, so that a circular import never sees the placeholder

    def exec_module(self, placeholder: ModuleType) -> None:
        sys.modules[placeholder.__name__] = sys.modules[self._name]
