"""Stable names, for use in keys, of the directories that the engine creates for an execution."""

from __future__ import annotations

import os

from coflux._base import _json

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import TypeAlias

    # The asset id, the path, and a function that reports whether the file is unmodified.
    ReceivedFile: TypeAlias = tuple[str, str, Callable[[], bool]]

# The directory of a received File is named FILE_PREFIX followed by _RANDOM_LENGTH random
# characters.
FILE_PREFIX, _RANDOM_LENGTH = "coflux-file-", 8

# The characters that may follow a path in a sentence, a command line or a repr.
_AFTER_PATH = " \t\r\n\"'`,;:)]}>"


class EnginePaths:
    """The directories of one execution. Their names differ between attempts and nodes."""

    def __init__(self, cwd: str = "", temp: str = "", code: str | None = None) -> None:
        self.directories = cwd, temp, code
        self._files: dict[str, ReceivedFile] = {}  # by the random part of the directory name
        self._roots: list[tuple[str, str]] | None = None
        self._needles: list[bytes] = []

    def add_file(self, path: str, asset_id: str, unmodified: Callable[[], bool]) -> None:
        """Registers a received File."""
        self._files[os.path.dirname(path)[-_RANDOM_LENGTH:]] = asset_id, path, unmodified

    def is_temporary(self, path: str) -> bool:
        """Reports whether a file is removed when the execution ends."""
        roots = (os.path.join(os.path.realpath(root), "") for root in self.directories[:2] if root)
        return os.path.realpath(path).startswith(tuple(roots))

    def occur_in(self, data: bytes) -> bool:
        """Reports whether JSON or UTF-8 text may contain one of the directories."""
        self._resolve()
        for needle in self._needles:
            if needle in data:
                return True
        return False

    def replace(self, text: str) -> tuple[str, bool]:
        """Returns the text with a placeholder for each directory, and whether the result is local.

        A local result is meaningful only within the step, because another step's working directory
        holds different files. The path of an unmodified File is not local, because its placeholder
        is derived from the file's content and name.
        """
        text, local = text.replace("\0", "\0\0"), False  # escape, to avoid false placeholders
        if FILE_PREFIX in text:
            text, local = self._replace_files(text)
        for root, name in self._resolve():
            first, *pieces = text.split(root)
            for piece in pieces:
                is_longer_name = piece[:1].isalnum() or piece[:1] in (
                    "-",
                    "_",
                )  # x1 is a prefix of x12
                first += (root if is_longer_name else f"\0<{name}>") + piece
                local = local or not is_longer_name
            text = first
        return text, local

    def _replace_files(self, text: str) -> tuple[str, bool]:
        result, *pieces = text.split(FILE_PREFIX)
        local = False
        for piece in pieces:
            received, rest = self._files.get(piece[:_RANDOM_LENGTH]), piece[_RANDOM_LENGTH:]
            if received is None:
                result += FILE_PREFIX + piece
                continue
            asset_id, path, unmodified = received
            parent, name = os.path.dirname(os.path.dirname(path)), os.sep + os.path.basename(path)
            for prefix in (os.path.realpath(parent) + os.sep, parent + os.sep):
                if result.endswith(prefix):
                    result = result[: -len(prefix)] + "\0<files>"
                    break
            result += f"\0<{asset_id}>{rest}"
            is_file = (
                rest.startswith(name) and rest[len(name) :].removeprefix(".")[:1] in _AFTER_PATH
            )
            local = local or not (is_file and unmodified())
        return result, local

    def _resolve(self) -> list[tuple[str, str]]:
        """Returns each spelling of each directory with its name, longest first."""
        if self._roots is None:
            names = {
                spelling: name
                for name, path in zip(("cwd", "temp", "code"), self.directories)
                if path
                for spelling in (path, os.path.realpath(path))
            }
            patterns = [FILE_PREFIX, *names]
            self._needles = [
                *{
                    needle
                    for pattern in patterns
                    for needle in (os.fsencode(pattern), _json.dumps(pattern)[1:-1])
                }
            ]
            self._roots = sorted(names.items(), key=lambda pair: -len(pair[0]))
        return self._roots
