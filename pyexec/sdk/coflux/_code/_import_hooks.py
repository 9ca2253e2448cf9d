"""Post-import hooks: callbacks that run when certain modules are imported."""

from __future__ import annotations

import sys

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence
    from types import ModuleType
    from typing import Any


class Watcher:
    """A meta path finder that calls on_import(name, module) once for each of the named modules."""

    def __init__(self, names: Iterable[str], on_import: Callable[[str, ModuleType], None]) -> None:
        self._pending = {*names}
        self._on_import = on_import
        for name in [name for name in self._pending if name in sys.modules]:
            self._notify(name, sys.modules[name])
        sys.meta_path.insert(0, self)

    def find_spec(
        self, name: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> Any:
        if name not in self._pending:
            return None
        from _frozen_importlib_external import PathFinder

        spec = PathFinder.find_spec(name, path, target)
        if spec is not None and spec.loader is not None:
            original_exec = spec.loader.exec_module

            def exec_module(module: ModuleType) -> None:
                original_exec(module)
                self._notify(name, module)

            spec.loader.exec_module = exec_module  # type: ignore[method-assign]
        return spec

    def _notify(self, name: str, module: ModuleType) -> None:
        self._pending.discard(name)
        self._on_import(name, module)

    def stop(self) -> None:
        sys.meta_path.remove(self)
