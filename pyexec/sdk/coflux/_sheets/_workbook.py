"""Reads a table from a workbook: chooses the sheet, and handles hidden rows and merged cells."""

from __future__ import annotations

import bisect
import contextlib
import heapq
import io
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from coflux._sheets._table import (
    MAX_HEADING_ROW,
    Headings,
    Table,
    format_list,
    normalize,
    quote,
    row_numbers,
)
from coflux._sheets._xlsx import UNCALCULATED, Cells, ErrorCell, Merge, Sheet, Unreadable, Workbook

_RECALCULATE = "open the file in a spreadsheet program, recalculate it and save it"


# The max size of an archive's directory, which is enough for about 100,000 parts.
_MAX_DIRECTORY_BYTES = 8 << 20


class _ArchiveFile(io.BufferedReader):
    """Limits the directory, which zipfile reads in one call and keeps at ten times its size."""

    def read(self, size: int | None = -1, /) -> bytes:
        if size is not None and size > _MAX_DIRECTORY_BYTES:
            raise Unreadable("contains too many files: save the table by itself, as .xlsx or .csv")
        return super().read(size)


def read(path: Path, headings: Headings, sheet: str | None, hidden: bool | None) -> Table:
    with _ArchiveFile(io.FileIO(path)) as file:
        with _parsing(path.name):
            book = Workbook(zipfile.ZipFile(file))
        chosen, *others = _matching_sheets(path.name, book, headings, sheet, hidden)
        with _parsing(path.name):
            cells = book.cells(chosen, len(headings.columns))
    table = Table(
        path.name if len(book.sheets) == 1 else f"{path.name} (sheet {quote(chosen.name)})"
    )
    if others:
        table.warnings.append(
            f"Only sheet {quote(chosen.name)} of {path.name} was read, not"
            f" {format_list([quote(other.name) for other in others])} with the same columns."
        )
    _fill(table, cells, headings, hidden)
    return table


@contextlib.contextmanager
def _parsing(name: str) -> Iterator[None]:
    try:
        yield
    except Unreadable as error:
        raise ValueError(f"{name} {error}.") from None
    except MemoryError:
        raise
    except Exception as error:  # zipfile, zlib, expat and openpyxl have no common base class
        raise ValueError(
            f"{name} is damaged or incomplete: open it in a spreadsheet program and save it again"
            " as .xlsx or .csv."
        ) from error


def _matching_sheets(
    name: str, book: Workbook, headings: Headings, sheet_name: str | None, hidden: bool | None
) -> list[Sheet]:
    """Returns the sheets that may be read and have the headings, or raises if there are none."""
    uncalculated = []

    def matches(sheet: Sheet) -> bool:
        with _parsing(name):
            top = book.top_rows(sheet, MAX_HEADING_ROW)
        number, first = next(iter(top), (0, {}))
        if UNCALCULATED in first.values():
            uncalculated.append(number)
        return any(headings.match(row.values()) for _, row in top)

    visible = [sheet for sheet in book.sheets if not sheet.hidden]
    if sheet_name is not None:
        named = [sheet for sheet in book.sheets if sheet.name == sheet_name] or [
            sheet for sheet in book.sheets if normalize(sheet.name) == normalize(sheet_name)
        ]
        if not named:
            raise ValueError(
                f"{name} has no sheet {quote(sheet_name)}"
                + (
                    f", only {format_list([quote(sheet.name) for sheet in visible])}."
                    if visible
                    else "."
                )
            )
        if not matches(named[0]):
            raise headings.not_found(f"{name} (sheet {quote(named[0].name)})")
        return named[:1]
    if found := [sheet for sheet in visible if matches(sheet)]:
        return found
    error = headings.not_found(name)
    if uncalculated:
        error = ValueError(
            f"{str(error)[:-1]}, and row {uncalculated[0]} has a formula without a stored result:"
            f" {_RECALCULATE}."
        )
    found = [sheet for sheet in book.sheets if sheet.hidden and matches(sheet)]
    if found and not hidden:
        error = ValueError(
            f"{name} has the columns {format_list(headings.columns)} only on the hidden sheet"
            f" {quote(found[0].name)}: unhide it if it is the right one."
        )
    if not (found and hidden):
        raise error
    return found


class _Merges:
    """Finds the merged range, of any size, that covers a cell as rows are visited in order."""

    def __init__(self, merges: list[Merge]) -> None:
        self._upcoming = sorted(merges, key=lambda merge: -merge.top)
        self._ends: list[tuple[int, Merge]] = []
        self.current: list[Merge] = []  # the ranges that cross the row, from left to right

    def advance(self, row: int) -> None:
        while self._ends and self._ends[0][0] < row:
            del self.current[bisect.bisect_left(self.current, heapq.heappop(self._ends)[1])]
        while self._upcoming and self._upcoming[-1].top <= row:
            if (merge := self._upcoming.pop()).bottom >= row:
                bisect.insort(self.current, merge)
                heapq.heappush(self._ends, (merge.bottom, merge))

    def covering(self, row: int, column: int) -> Merge | None:
        """Returns the range that covers the cell, unless the cell is its top left corner."""
        index = bisect.bisect_right(self.current, column, key=lambda merge: merge.left)
        merge = self.current[index - 1] if index else None
        return (
            merge
            if merge and column <= merge.right and (row, column) != (merge.top, merge.left)
            else None
        )


def _visible_cells(cells: Cells, merges: _Merges) -> Iterator[tuple[int, dict[int, Any]]]:
    """Yields the rows without the values that some programs leave under merged cells."""
    for number, row in cells.rows:
        merges.advance(number)
        yield (
            number,
            (
                {
                    column: value
                    for column, value in row.items()
                    if not merges.covering(number, column)
                }
                if merges.current
                else row
            ),
        )


def _fill(table: Table, cells: Cells, headings: Headings, hidden: bool | None) -> None:
    merges = _Merges(cells.merges)
    rows = _visible_cells(cells, merges)
    heading_row, heading_cells = next(
        ((number, row) for number, row in rows if headings.match(row.values())), (0, {})
    )
    if not heading_row:
        raise headings.not_found(table.source)
    positions = headings.positions(table.source, heading_cells.items())
    # Rows with a string merged in from the left.
    labels: dict[str, list[int]] = {column: [] for column in positions}
    # Rows with a number merged in from above.
    repeated: dict[str, list[int]] = {column: [] for column in positions}
    for number, row in rows:
        # Skip rows without a value of their own, or a record merged over two rows counts twice.
        is_empty = all(
            value is UNCALCULATED and position not in positions.values()
            for position, value in row.items()
        )
        if is_empty or hidden is False and number in cells.hidden_rows:
            continue
        table.record_label(number, row.values())
        values = table.rows[number] = {}
        for column, position in positions.items():
            value = row.get(position)
            if (
                value is None
                and (merge := merges.covering(number, position))
                and merge.top > heading_row
            ):
                value = cells.rows.get(merge.top, merge.left)
                if merge.left < position and isinstance(value, str):
                    labels[column].append(number)
                elif merge.top < number and type(value) in (int, float):
                    repeated[column].append(number)
            if value is UNCALCULATED:
                raise ValueError(
                    f"Row {number} of {table.source} has a formula without a stored result in the"
                    f" column {column}: {_RECALCULATE}."
                )
            if isinstance(value, ErrorCell):
                raise ValueError(
                    f"Row {number} of {table.source} has the error {quote(value)} in the column"
                    f" {column}: correct or clear that cell."
                )
            values[column] = value
    for column in positions:
        # "Total" or a footnote that is merged across a column of amounts is not an amount.
        if labels[column] and any(
            not isinstance(values[column], str | None) for values in table.rows.values()
        ):
            for number in labels[column]:
                table.rows[number][column] = None
        if repeated[column]:
            table.warnings.append(
                f"The column {column} of {table.source} has merged cells, so the number above was"
                f" repeated in {row_numbers(repeated[column])}."
            )
        if zeros := [
            number for number in table.rows if (number, positions[column]) in cells.suspect_zeros
        ]:
            table.warnings.append(
                f"The column {column} of {table.source} has formulas that show 0 but may not have"
                f" been calculated ({row_numbers(zeros)}): {_RECALCULATE}."
            )
    if hidden is None and (
        hidden_numbers := [number for number in table.rows if number in cells.hidden_rows]
    ):
        table.warnings.append(
            f"Hidden or filtered rows of {table.source} were read too ({row_numbers(hidden_numbers)}):"
            " delete them if they should not count."
        )
