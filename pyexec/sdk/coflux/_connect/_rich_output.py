"""Shows the progress bars and figures of remote calls in a notebook.

Both arrive as log lines with a value that marks them (_runtime/_monitoring).
"""

from __future__ import annotations

import base64
import json
import pathlib
import sys
import tempfile
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

if TYPE_CHECKING:
    from coflux._client._transport import Mesh

MAX_BARS = 16  # in one cell
DOWNLOAD_TIMEOUT = 5.0  # seconds for which a failed download is retried


class Cell(Protocol):
    number: int

    def run(self, function: Callable[..., object], *args: object) -> None: ...


def _display(content: dict[str, Any], **options: Any) -> Any:
    return sys.modules["IPython.display"].display(content, raw=True, **options)


def show(mesh: Mesh, value: dict[str, Any], cell: Cell) -> None:
    """Shows an object, given the value of its log line."""

    def download(key: str) -> bytes:
        with tempfile.TemporaryDirectory() as directory:
            path = pathlib.Path(directory, "blob")
            mesh.request("GET", f"/blobs/{key}", output=str(path), retry_timeout=DOWNLOAD_TIMEOUT)
            return path.read_bytes()

    shown = json.loads(value["data"] if "data" in value else json.loads(download(value["key"])))
    for media_type, key in shown["blobs"].items():
        data = download(key)
        is_text = media_type.endswith("xml")
        shown["data"][media_type] = (data if is_text else base64.b64encode(data)).decode()
    cell.run(_display, shown["data"])


class _Bar(NamedTuple):
    cell: Cell
    text: str


class Bars:
    """The bars that are in progress. Those of one cell share one output, which is updated in place.

    The last state of a bar is a regular line, which replaces it.
    """

    def __init__(self) -> None:
        self._bars: dict[tuple[str, int], _Bar] = {}  # by execution and stream
        self._changed: dict[int, Cell] = {}  # by cell number
        self._outputs: dict[int, Any] = {}

    def set(self, execution: str, stream: int, cell: Cell, text: str) -> None:
        if (bar := self._bars.get((execution, stream))) is not None:
            cell = bar.cell  # the cell of a nested call is only a guess, which may change
        self._bars[execution, stream], self._changed[cell.number] = _Bar(cell, text), cell

    def remove(self, execution: str, stream: int) -> None:
        if (bar := self._bars.pop((execution, stream), None)) is not None:
            self._changed[bar.cell.number] = bar.cell

    def remove_all(self, has_ended: Callable[[Cell], bool]) -> None:
        for key, bar in list(self._bars.items()):
            if has_ended(bar.cell):
                self.remove(*key)

    def draw(self) -> None:
        while self._changed:
            number, cell = self._changed.popitem()
            cell.run(self._draw, number)

    def _draw(self, number: int) -> None:
        texts = [bar.text for bar in self._bars.values() if bar.cell.number == number]
        if len(texts) > MAX_BARS:
            texts[MAX_BARS:] = [f"and {len(texts) - MAX_BARS} more"]
        content = {"text/plain": "\n".join(texts)}
        if number in self._outputs:
            self._outputs[number].update(content, raw=True)
        elif texts:
            self._outputs[number] = _display(content, display_id=True)
