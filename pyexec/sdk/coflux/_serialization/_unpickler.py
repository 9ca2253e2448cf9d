"""Loads pickles."""

from __future__ import annotations

import pickle
from collections.abc import Callable, Sequence
from typing import Any, BinaryIO

from coflux._package import MOVED


class _Unpickler(pickle.Unpickler):
    """Reads the pickles of all supported versions of Python and of this package."""

    resolve: Callable[[int], Any] | None = None

    def find_class(self, module: str, name: str) -> Any:
        if module == "pathlib._local":  # its name in Python 3.13
            module = "pathlib"
        return super().find_class(MOVED.get((module, name), module), name)

    def persistent_load(self, index: int) -> Any:
        return None if self.resolve is None else self.resolve(index)


def load(
    file: BinaryIO,
    kind: str = "",
    resolve: Callable[[int], Any] | None = None,
    buffers: Sequence[object] | None = None,
) -> Any:
    """Loads the pickle at the current position of a seekable file."""
    reader = _Unpickler(file, buffers=buffers)
    reader.resolve = resolve
    try:
        return reader.load()
    except Exception as exc:
        subject = f"a value of type {kind}" if kind else "a value"
        raise ValueError(f"{subject} cannot be read here: {type(exc).__name__}: {exc}") from exc
