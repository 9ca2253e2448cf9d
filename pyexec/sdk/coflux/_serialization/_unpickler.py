"""Loads pickles. If a class has changed, it starts over with _migration.py, which is slower."""

from __future__ import annotations

import io
import pickle
import sys

from coflux._base._package import MOVED
from coflux._errors import ClassChanged as ClassChanged
from coflux._serialization import _class_fields
from coflux._serialization._class_fields import ENUM, STRUCT

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from typing import Any, BinaryIO

    from coflux._serialization._class_fields import Shape


class _NeedsMigration(Exception):
    pass


class Unpickler(pickle.Unpickler):
    """Reads the pickles of all supported versions of Python and of this package."""

    def __init__(
        self, file: BinaryIO, resolve: Callable[[int], Any] | None, buffers: Sequence[Any] | None
    ) -> None:
        self._header = _class_fields.read_header(file)
        super().__init__(file, buffers=buffers)
        self._resolve = resolve
        self._resolved: dict[int, Any] = {}
        # The classes that have changed or may have, with their recorded shape, if any.
        self.suspects: dict[type, Shape | None] = {}

    def find_class(self, module: str, name: str) -> Any:
        found = self.look_up(module, name)
        if self.suspects and isinstance(found, type) and self.suspects.get(found):
            raise _NeedsMigration
        return found

    def look_up(self, module: str, name: str) -> Any:
        """Imports a class or function, and updates suspects."""
        if (module, name) == ("pickle", "loads"):  # the node has joined a fragment with its parts
            return lambda data, buffers=None: load(io.BytesIO(data), buffers=buffers)
        recorded = self._header.get(f"{module}.{name}")
        if module.startswith("pathlib"):
            from coflux._serialization import _portable

            module, name = _portable.locate(module, name)
        try:
            found = super().find_class(MOVED.get((module, name), module), name)
        except AttributeError as exc:
            if recorded is None or module == "__main__" or module not in sys.modules:
                raise
            raise ClassChanged(
                f"the class {module}.{name} no longer exists",
                f"If it was renamed or moved, keep {name} in {module} as an alias",
            ) from exc
        shape = _class_fields.shape_of(found) if isinstance(found, type) else None
        # Earlier versions stored nothing about a struct or an enum that would reveal a change.
        if shape is not None and shape != recorded and (recorded or shape[0] not in (STRUCT, ENUM)):
            self.suspects[found] = recorded
        return found

    def persistent_load(self, index: int) -> Any:
        if index not in self._resolved:
            self._resolved[index] = None if self._resolve is None else self._resolve(index)
        return self._resolved[index]


def load(
    file: BinaryIO,
    kind: str = "",
    resolve: Callable[[int], Any] | None = None,
    buffers: Sequence[object] | None = None,
    shown: object = None,
) -> Any:
    """Loads the pickle at the current position of a seekable file.

    kind: the name of the value's type, for errors.
    resolve: returns the value of a persistent id.
    shown: the value's JSON, which may have the field names that a pickle without a header lacks.
    """
    try:
        return _load(file, resolve, buffers, shown)
    except (ClassChanged, ConnectionError):  # a client downloads references on demand
        raise
    except Exception as exc:
        subject = f"a value of type {kind}" if kind else "a value"
        raise ValueError(f"{subject} cannot be read here: {type(exc).__name__}: {exc}") from exc


def _load(
    file: BinaryIO,
    resolve: Callable[[int], Any] | None,
    buffers: Sequence[object] | None,
    shown: object,
) -> Any:
    start = file.tell()
    reader = Unpickler(file, resolve, buffers)
    try:
        value = reader.load()
        if not reader.suspects:
            return value
        from coflux._legacy import headerless

        if headerless.is_intact(reader, shown):
            return value
        del value
    except Exception as exc:
        if not reader.suspects or isinstance(exc, (ClassChanged, ConnectionError)):
            raise
    from coflux._serialization import _migration

    reader.memo.clear()  # type: ignore[attr-defined,unused-ignore]
    file.seek(start)
    return _migration.Migrator(file, buffers, reader, shown).load()
