"""Records how imports seed the global RNGs of random and numpy.

Executors are forked after the import. After `random.seed(42)` in a module, all of them must draw
the same numbers, as they would if each imported the module itself. Without a seed, or after
`random.seed(time.time())`, they must draw different numbers. A seed is therefore kept only if
discovery, which imports the same code separately, saw the same seed.
"""

from __future__ import annotations

import os
import sys

from coflux._base import _json
from coflux._code import _import_hooks

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import FrameType, ModuleType
    from typing import Any

_SETTERS = {"random": ("seed", "setstate"), "numpy.random": ("seed", "set_state")}
_FILE = "seeds.json"


class Seeds:
    """Wraps the seed functions of the RNG modules as soon as they are imported."""

    def __init__(self) -> None:
        self.checksums: dict[str, list[str]] = {}  # the CRC-32 of each seed, by module
        self.call_sites: dict[str, str] = {}  # the call site of the last seed
        # The modules whose import has set a seed; "" stands for the project's setup.
        self.importers: dict[str, set[str]] = {}
        self._undo: list[tuple[ModuleType, str, Any, Any]] = []
        self._watcher = _import_hooks.Watcher(_SETTERS, self._watch)

    def _watch(self, name: str, module: ModuleType) -> None:
        self.checksums[name] = []
        for setter in _SETTERS[name]:
            real = getattr(module, setter, None)
            if real is not None:
                wrapper = self._wrap(name, real)
                setattr(module, setter, wrapper)
                self._undo.append((module, setter, real, wrapper))

    def _wrap(self, name: str, real: Callable[..., Any]) -> Callable[..., Any]:
        def seed(*args: Any, **kwargs: Any) -> Any:
            from binascii import crc32

            values = [value for value in (*args, *kwargs.values()) if value is not None]
            self.checksums[name].append(str(crc32(repr(values).encode())) if values else "")
            caller = sys._getframe(1)
            self.call_sites[name] = f"{caller.f_code.co_filename}, line {caller.f_lineno}"
            self.importers.setdefault(name, set()).add(_importing_module(caller))
            return real(*args, **kwargs)

        return seed

    def stop(self) -> None:
        self._watcher.stop()
        for module, setter, real, wrapper in self._undo:
            if getattr(module, setter) is wrapper:
                setattr(module, setter, real)

    def write(self, snapshot: str) -> None:
        with open(os.path.join(snapshot, _FILE), "wb") as file:
            file.write(_json.dumps(self.checksums))

    def deterministic_modules(self, snapshot: str) -> list[str]:
        """Returns the RNG modules that every import of the snapshot seeds identically."""
        with open(os.path.join(snapshot, _FILE), "rb") as file:
            seen = _json.loads(file.read())
        return [
            name
            for name, checksums in self.checksums.items()
            if checksums and checksums[-1] and checksums[-1] in seen.get(name, ())
        ]


def _importing_module(frame: FrameType | None) -> str:
    while frame is not None and frame.f_code.co_name != "<module>":
        frame = frame.f_back
    name = frame.f_globals.get("__name__", "") if frame else ""
    return "" if name == "__main__" else name
