"""Heading detection and the result type, shared by the CSV and workbook readers."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

# The headings must be within this many rows of the top.
MAX_HEADING_ROW = 50

_TOTAL_WORD = (
    r"(?:sub-?|grand |zwischen|end|gesamt|sous-)?"
    r"(?:totals?|totaal|totale|totalt|totaux|sum|summe|summa|suma|somme|som|gesamt|gesamtbetrag"
    r"|gesamtergebnis|celkem|razem|итого?|всего|合計|合计|小計|小计|総計|总计)"
)
_HAS_TOTAL_WORD = re.compile(rf"\b{_TOTAL_WORD}\b")
_ONLY_TOTAL_WORD = re.compile(rf"\W*{_TOTAL_WORD}\W*")
# Every such word has one of these parts, which are much faster to search for.
_TOTAL_STEM = re.compile("tot|sum|som|gesamt|celkem|razem|итог|всего|計|计")
_LETTER = re.compile(r"[^\W\d_]")


@dataclass
class Table:
    """The requested columns of a file."""

    source: str  # for messages: the name of the file, and of the sheet
    rows: dict[int, dict[str, Any]] = field(default_factory=dict)  # by row number
    warnings: list[str] = field(default_factory=list)
    total_labels: dict[int, str] = field(default_factory=dict)  # by row number

    def record_label(self, number: int, cells: Iterable[object]) -> None:
        """Records a row's first text, in any column, if it has a word such as "Total"."""
        for cell in cells:
            if isinstance(cell, str) and _LETTER.search(cell):
                text = cell.lower()
                if _TOTAL_STEM.search(text) and _HAS_TOTAL_WORD.search(text):
                    self.total_labels[number] = cell
                return


def is_only_total_label(label: str) -> bool:
    """Reports whether a label is like "Grand total:", and not like "Total Energies"."""
    return _ONLY_TOTAL_WORD.fullmatch(label.lower()) is not None


class Headings:
    """Finds the row that has the requested columns, and tracks the closest partial match."""

    def __init__(self, columns: Sequence[str]) -> None:
        self.columns = columns
        self.missing = list(columns)
        self._keys = {column: normalize(column) for column in columns}

    def match(self, cells: Iterable[object]) -> bool:
        """Reports whether a row has all the headings."""
        found = {normalize(cell) for cell in cells}
        absent = [column for column, key in self._keys.items() if key not in found]
        if absent:
            self.missing = min(self.missing, absent, key=len)
        return not absent

    def positions(self, source: str, cells: Iterable[tuple[int, object]]) -> dict[str, int]:
        """Returns the position of each column, given the numbered cells of a row that matches."""
        found: dict[str, list[int]] = {}
        for position, cell in cells:
            found.setdefault(normalize(cell), []).append(position)
        for column, key in self._keys.items():
            if len(found[key]) > 1:
                raise ValueError(
                    f"{source} has several columns with the heading {column}: keep one of them."
                )
        return {column: found[key][0] for column, key in self._keys.items()}

    def not_found(self, source: str) -> ValueError:
        return ValueError(f"{source} has no column with the heading {' or '.join(self.missing)}.")


def normalize(heading: object) -> str:
    """Returns the form in which headings and sheet names are compared."""
    text = "" if heading is None else str(heading)[:1000]
    return unicodedata.normalize("NFC", " ".join(text.replace("_", " ").split()).casefold())


def quote(value: object) -> str:
    """Formats a cell for a message: short, printable and on one line."""
    text = " ".join(str(value).split())
    text = "".join(char if char.isprintable() else "?" for char in text[:41])
    return f'"{text}"' if len(text) <= 40 else f'"{text[:37]}..."'


def format_list(items: Sequence[object]) -> str:
    """Formats items as "1, 2 and 3". Items after the fifth are summarized as a count."""
    names = [str(item) for item in items[:5]] + (
        [f"{len(items) - 5:,} more"] if len(items) > 5 else []
    )
    return " and ".join(filter(None, [", ".join(names[:-1]), names[-1]]))


def row_numbers(numbers: Sequence[int]) -> str:
    return f"{'row' if len(numbers) == 1 else 'rows'} {format_list(numbers)}"
