"""Warns if what a client sends contains its own token, because nodes store it in plain text."""

from __future__ import annotations

import io
import zipfile
from collections.abc import Callable, Iterable, Mapping, Sequence
from types import CodeType

MIN_LENGTH = 8  # shorter strings also occur by chance

# The token and the archive of the latest check. Client.submit() creates a TokenCheck for each call.
_checked = ("", "")


class TokenCheck:
    """warn prints a warning, unless it has done so before."""

    def __init__(self, token: str, warn: Callable[[str], None]) -> None:
        self._text, self._warn = token, warn

    def occurs_in(self, data: str | bytes) -> bool:
        if len(self._text) < MIN_LENGTH:
            return False
        if isinstance(data, str):
            return self._text in data
        return self._text.encode(errors="replace") in data

    def report(self, place: str) -> None:
        self._warn(
            f"{place} contains this client's token, which the nodes now store in plain text, also"
            " in their backups. Revoke it with 'coflux tokens revoke', and provide a new one with"
            " COFLUX_TOKEN or 'coflux login'. A task that needs it can use secrets="
        )

    def check_sources(self, sources: Mapping[str, list[str]], code: Sequence[CodeType]) -> None:
        """Checks the lines of cells and scripts, by file name. code is what they define."""
        for filename, lines in sources.items():
            if "ipykernel_" in filename or filename.startswith("<"):
                names = (part.co_name for part in code if part.co_filename == filename)
                filename = f"the cell that defines {next(names)}"
            self._check_lines(filename, lines)

    def check_archive(self, key: str, data: bytes) -> None:
        """Checks the files of the local modules."""
        global _checked
        if self._text and _checked != (self._text, key):
            _checked = self._text, key
            with zipfile.ZipFile(io.BytesIO(data)) as archive:
                for name in archive.namelist():
                    if self.occurs_in(content := archive.read(name)):
                        self._check_lines(name, content.splitlines())

    def _check_lines(self, name: str, lines: Iterable[str | bytes]) -> None:
        for number, line in enumerate(lines, 1):
            if self.occurs_in(line):
                self.report(f"line {number} of {name}")
