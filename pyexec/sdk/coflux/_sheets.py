"""The rows of a spreadsheet as people save it. Nothing is guessed: the names of the columns tell the separator and the row of the headings.

What is wrong with a file is a ValueError, which the desk shows to the person who has sent it.
"""

from __future__ import annotations

import codecs
import csv
import io
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from pathlib import Path
from typing import Any

# Among how many rows at the top the headings are looked for.
TOP = 50


def rows(path: Path, columns: Sequence[str]) -> list[dict[str, Any]]:
    if not columns or not all(isinstance(name, str) for name in columns):
        raise TypeError('rows() takes the names of the columns, as in rows("region", "amount")')
    missing = list(columns)
    try:
        for table in _tables(path):
            numbered = enumerate(table, 1)
            for _, row in islice(numbered, TOP):
                headings = [_heading(cell) for cell in row]
                absent = [name for name in columns if _heading(name) not in headings]
                if not absent:
                    return _below(path.name, headings, numbered, columns)
                missing = min(missing, absent, key=len)
    except csv.Error:
        raise ValueError(f"{path.name} cannot be read as a table: it may have a quotation mark too many or too few.") from None
    raise ValueError(f"{path.name} has no column with the heading {' or '.join(missing)}.")


def _heading(cell: object) -> str:
    return " ".join(str("" if cell is None else cell).replace("_", " ").split()).casefold()


def _below(name: str, headings: list[str], numbered: Iterator[tuple[int, Sequence[Any]]], columns: Sequence[str]) -> list[dict[str, Any]]:
    for column in columns:
        if headings.count(_heading(column)) > 1:
            raise ValueError(f"{name} has several columns with the heading {column}. Keep one of them.")
    places = {column: headings.index(_heading(column)) for column in columns}
    found = []
    for number, row in numbered:
        cells = [(cell.strip() or None) if isinstance(cell, str) else cell for cell in row]
        if any(cell is not None for cell in cells[len(headings) :]):  # such as 12,50 without quotation marks
            raise ValueError(f"Row {number} of {name} has more values than there are headings. Saving it again with the spreadsheet program may help.")
        if any(cell is not None for cell in cells):
            found.append({column: cells[place] if place < len(cells) else None for column, place in places.items()})
    return found


def _tables(path: Path) -> Iterator[Iterable[Sequence[Any]]]:
    """The sheets of a workbook, or the ways to read a text."""
    data = path.read_bytes()
    if data.startswith(b"PK\x03\x04"):
        yield from _workbook(path.name, data)
        return
    if data.startswith(b"\xd0\xcf\x11\xe0"):
        raise ValueError(f"{path.name} has the old format of Excel, or a password. Save it as .xlsx without a password, or as .csv.")
    text = _text(data)
    for separator in ";,\t|":  # a single column fits the first one, and may have decimal commas
        yield _records(text, separator)


def _records(text: str, separator: str) -> Iterator[list[str]]:
    unpaired = text.count('"') % 2
    for row in csv.reader(io.StringIO(text, newline=""), delimiter=separator, skipinitialspace=True):
        if unpaired and any("\n" in cell or "\r" in cell for cell in row):  # a cell that has swallowed the following rows
            raise csv.Error
        yield row


def _text(data: bytes) -> str:
    if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return data.decode("utf-16", "replace")
    try:
        return data.decode("utf-8-sig")
    except UnicodeDecodeError:
        return data.decode("cp1252", "replace")  # what Excel writes in Western Europe and America


def _workbook(name: str, data: bytes) -> Iterator[Iterable[Sequence[Any]]]:
    try:
        openpyxl: Any = __import__("openpyxl")
    except ImportError:
        raise ImportError(f"{name} is a workbook, and rows() reads these with the package openpyxl: add it to the project") from None
    try:
        book = openpyxl.load_workbook(io.BytesIO(data), data_only=True)
    except Exception:
        raise ValueError(f"{name} cannot be read as a spreadsheet. Save it as .xlsx or .csv.") from None
    return (sheet.values for sheet in book.worksheets)
