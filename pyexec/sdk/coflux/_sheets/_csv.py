"""Reads a table from a CSV file. The requested headings determine the separator."""

from __future__ import annotations

import csv
import io
import re
from collections import Counter
from collections.abc import Iterator
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from coflux._base import _text
from coflux._sheets._table import MAX_HEADING_ROW, Headings, Table, row_numbers

_SEPARATORS = ";,\t|"  # a single column matches the first (;), and may have decimal commas
_LINE_BREAK = re.compile(r"\r\n?|\n")
_NUMERIC = re.compile(r"[-+]?\d[\d.,/:-]*")
# The lines around a pasted table: a Markdown fence, a rule, and a query's count of rows.
_DECORATION = re.compile(
    r"(?:```|~~~)\w*|(?=[-=+|: ]*(?:---|===))[-=+|: ]+|\(\d+ rows?(?: affected)?\)"
)

# Values that an unquoted comma has split into two cells: 1,234.50, 12,50 and Smith, John.
_SPLIT_THOUSANDS = re.compile(r"(?:^|,)[^\w,]{0,2}[1-9]\d{0,2},\d{3}(?:\.\d+)?,")
_SPLIT_CELL = re.compile(r"(?:^|,)[^\w,]{0,2}\d[\d.]*,\d|[^\W\d], [^\W\d]")

# Formats that are often named .xls or .csv but are not delimited text.
_OTHER_FORMATS = {
    r"<\?xml.*urn:schemas-microsoft-com:office:spreadsheet": (
        "an XML spreadsheet: open it in a spreadsheet program and save it as .xlsx or .csv"
    ),
    r"(?:<|MIME-Version:).*?<?\b(?:html|table)\b": (
        "a web page (HTML): open it in a spreadsheet program and save it as .xlsx or .csv"
    ),
    r"%PDF-": "a PDF, not a spreadsheet: send the table as .xlsx or .csv",
    r".*(?:\0\0|[\x01-\x08])": (
        'not a spreadsheet or a text file: send the table as .xlsx or as "CSV UTF-8"'
    ),
}


class _Record(NamedTuple):
    number: int  # the row number that a spreadsheet program would show
    cells: list[str]
    text: str


def read(path: Path, headings: Headings, encoding: str | None) -> Table:
    data = path.read_bytes()
    try:
        text = _text.decode(data, encoding)
    except _text.NotText as error:
        _refuse_other_formats(path.name, data[:4096].decode("latin-1"))
        raise ValueError(
            f"Line {error.line} of {path.name} has a character that cannot be read reliably: open"
            ' the file in your spreadsheet program, choose "Save As" with the type "CSV UTF-8" or'
            " .xlsx, and send the new file. For regular deliveries, the workflow's author can set"
            " encoding= instead."
        ) from None
    table = _parse(path.name, text, headings)
    if table is not None:
        return table
    if not text.strip():
        raise ValueError(
            f"{path.name} is empty, so it has no column with the heading"
            f" {' or '.join(headings.columns)}."
        )
    _refuse_other_formats(path.name, text[:4096])
    raise headings.not_found(path.name)


def _refuse_other_formats(name: str, start: str) -> None:
    for pattern, cause in _OTHER_FORMATS.items():
        if re.match(pattern, start.strip(), re.IGNORECASE | re.DOTALL):
            raise ValueError(f"{name} is {cause}.") from None


def _parse(name: str, text: str, headings: Headings) -> Table | None:
    """Returns None if no separator yields the headings."""
    stray_quote_row = 0
    for separator in _SEPARATORS:
        records = _records(name, text, separator)
        for record in islice(records, MAX_HEADING_ROW):
            if headings.match(record.cells):
                return _table(name, headings, record, records, separator)
            if any(
                headings.match(line.replace('"', "").split(separator))
                for line in _LINE_BREAK.split(record.text, MAX_HEADING_ROW)
            ):
                stray_quote_row = record.number
    if stray_quote_row:
        raise _stray_quote(name, stray_quote_row)
    return None


def _records(name: str, text: str, separator: str) -> Iterator[_Record]:
    consumed: list[str] = []

    def lines() -> Iterator[str]:
        for line in io.StringIO(text, newline=""):
            consumed.append(line)
            yield line

    number = 0
    try:
        for number, cells in enumerate(
            csv.reader(lines(), delimiter=separator, skipinitialspace=True), 1
        ):
            yield _Record(number, cells, "".join(consumed))
            consumed.clear()
    except csv.Error:  # a cell is longer than csv.field_size_limit()
        if len(consumed) > 1:
            raise _stray_quote(name, number + 1) from None
        raise ValueError(
            f"Row {number + 1} of {name} has a value of more than {csv.field_size_limit():,}"
            " characters: send the table as .xlsx or .csv."
        ) from None


def _table(
    name: str, headings: Headings, first: _Record, records: Iterator[_Record], separator: str
) -> Table:
    table = Table(name)
    positions, width = headings.positions(name, enumerate(first.cells)), len(first.cells)
    field = re.compile(
        rf' *(?:"(?P<quoted>[^"]*(?:""[^"]*)*)(?P<closed>"?))?(?P<rest>[^{separator}\r\n]*)[{separator}]?'
    )
    if _has_stray_quote(first, field, separator, width):
        raise _stray_quote(name, first.number)
    lengths: Counter[int] = Counter()
    longer_rows, joined = [], []
    for record in records:
        if record.text[0] in "`~-=+|: (" and _DECORATION.fullmatch(record.text.rstrip(",;\t\r\n ")):
            continue
        has_quotes = '"' in record.text
        if has_quotes and _has_stray_quote(record, field, separator, width):
            raise _stray_quote(name, record.number)
        if has_quotes and (lines := _lines_as_rows(record, separator, width)):
            if any(all(map(_NUMERIC.fullmatch, column)) for column in zip(*lines)):
                raise _stray_quote(name, record.number)
            joined.append(record.number)
        cells = [cell.strip() or None for cell in record.cells]
        if any(cells[width:]):
            raise _too_many_values(name, record.number, separator)
        if any(cells):
            table.record_label(record.number, cells)
            table.rows[record.number] = {
                column: cells[position] if position < len(cells) else None
                for column, position in positions.items()
            }
            lengths[max(len(cells), width)] += 1
            if len(cells) > width:
                longer_rows.append(record)
    if joined:
        table.warnings.append(
            f"Quotation marks join several lines of {name} into one row ({row_numbers(joined)}):"
            " remove them if these are separate rows."
        )
    if longer_rows:
        _check_longer_rows(
            table,
            longer_rows,
            min(lengths, key=lambda length: (-lengths[length], length)),
            separator,
        )
    return table


def _spans_lines(record: _Record) -> bool:
    text = record.text.rstrip("\r\n")
    return "\n" in text or "\r" in text


def _has_stray_quote(record: _Record, field: re.Pattern[str], separator: str, width: int) -> bool:
    """Reports whether a quotation mark that is not closed properly has swallowed other cells."""
    quotes = record.text.count('"')
    if not quotes or quotes % 2 == 0 and len(record.cells) >= width and not _spans_lines(record):
        return False
    for match in field.finditer(record.text):
        quoted = match["quoted"]
        if quoted is None or match["closed"] and not match["rest"].strip():
            continue
        if (
            not match["closed"]
            or _LINE_BREAK.search(quoted)
            or separator in quoted
            and len(record.cells) < width
        ):
            return True
    return False


def _lines_as_rows(record: _Record, separator: str, width: int) -> list[list[str]]:
    """Returns the lines of a multi-line record, if each of them could be a complete row.

    Two stray quotation marks can form a valid cell, as in `"Big box,1` above `Screen 24",2`.
    """
    if width == 1 or len(record.cells) > width or not _spans_lines(record):
        return []
    lines = [line.split(separator) for line in _LINE_BREAK.split(record.text) if line]
    return lines if len(lines) > 1 and all(len(line) == width for line in lines) else []


def _check_longer_rows(
    table: Table, longer_rows: list[_Record], common_length: int, separator: str
) -> None:
    """Distinguishes trailing separators from values that were shifted into an empty last column."""
    unquoted = {
        record.number: re.sub(r'"[^"]*"', '""', record.text) if separator == "," else ""
        for record in longer_rows
    }
    if all(map(_SPLIT_THOUSANDS.search, unquoted.values())):
        raise _too_many_values(table.source, longer_rows[0].number, separator)
    unusual = [record.number for record in longer_rows if len(record.cells) > common_length]
    for number in unusual:
        if _SPLIT_CELL.search(unquoted[number]):
            raise _too_many_values(table.source, number, separator)
    if unusual:
        table.warnings.append(
            f"{table.source} has more cells than headings in {row_numbers(unusual)}: check that the"
            " values are in the right columns."
        )


def _stray_quote(name: str, row: int) -> ValueError:
    return ValueError(
        f'Row {row} of {name} has a stray quotation mark (") that swallows the values after it:'
        " remove it, or send the table as .xlsx."
    )


def _too_many_values(name: str, row: int, separator: str) -> ValueError:
    separator_name = "a tab" if separator == "\t" else f'"{separator}"'
    return ValueError(
        f"Row {row} of {name} has more values than there are headings: put quotation marks around"
        f" values that contain {separator_name}, or send the table as .xlsx."
    )
