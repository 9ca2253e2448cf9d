"""Finds the rows that total the rows above them, which a sum would count twice.

It runs before types= converts the cells, because the label of a total may be in a column of dates.
"""

from __future__ import annotations

import math
import re
from collections.abc import Collection
from typing import Any

from coflux._sheets import _column_types
from coflux._sheets._table import Table, is_only_total_label, row_numbers

# A number whose decimal separator is clear. Most cells match, and need no full parse.
_PLAIN_NUMBER = re.compile(r"-?[0-9]{1,15}(?:[.,][0-9]{1,2})?")


def apply(table: Table, choice: str | None, typed_columns: Collection[str]) -> None:
    """Removes the totals, keeps them or raises an error, according to totals=."""
    if choice == "keep" or len(table.rows) < 2:
        return
    last_number = next(reversed(table.rows))
    candidates = {*table.total_labels}
    if None in table.rows[last_number].values() and typed_columns:
        candidates.add(last_number)  # it may be a total without a label
    columns = {
        column
        for number in candidates
        for column, cell in table.rows[number].items()
        if any(_amounts(cell)) and (number in table.total_labels or column in typed_columns)
    }
    if not columns:
        return
    scan = _Scan(table, columns, candidates, accepts_single_rows=True)
    if scan.totals and scan.totals == scan.single_row_totals:
        # "Total Energies" may have the same amount as the row above. Only other totals rule that out.
        scan = _Scan(table, columns, candidates, accepts_single_rows=False)
    if scan.totals and choice is None:
        verb = "is a total" if len(scan.totals) == 1 else "are totals"
        raise ValueError(
            f"In {table.source}, {row_numbers(scan.totals)} {verb} of the rows above, which would"
            " then count twice: delete the totals from the file, or have the workflow's author pass"
            ' totals="skip" or totals="keep" to rows().'
        )
    for number in scan.totals:
        del table.rows[number]
    if scan.doubtful:
        table.warnings.append(
            f"An apparent total in {table.source} was read as a regular row"
            f" ({row_numbers(scan.doubtful)}): check that it is not counted twice."
        )


def _amounts(cell: Any) -> tuple[float, float]:
    """Returns a cell's number with a decimal point and with a decimal comma, or else zeros."""
    if type(cell) is str and _PLAIN_NUMBER.fullmatch(cell):
        amount = float(cell.replace(",", "."))
        return amount, amount
    return _column_types.amounts(cell)


class _Sums:
    """The sums of a column since the top, the last total, and the last total of several sections."""

    def __init__(self) -> None:
        self.rows = 0
        self._with_point = 0.0
        self._with_comma = 0.0
        self._starts = [(0, 0.0, 0.0)] * 3  # the innermost first

    def add(self, cell: Any) -> None:
        with_point, with_comma = _amounts(cell)
        if with_point or with_comma:
            self.rows += 1
            self._with_point += with_point
            self._with_comma += with_comma

    def match(self, cell: Any) -> tuple[int, int] | None:
        """Returns the level of the sum that equals the cell, and the number of rows in it."""
        for level, (start, with_point, with_comma) in enumerate(self._starts):
            rows = self.rows - start
            sums = self._with_point - with_point, self._with_comma - with_comma
            # An export rounds each amount to cents, but not before it adds them up.
            tolerance = 0.01 * math.sqrt(rows) if rows > 1 else 1e-9
            for amount, total in zip(_amounts(cell), sums):
                if amount and abs(amount - total) <= min(tolerance, abs(amount) / 1000):
                    return level, rows
        return None

    def close(self, level: int) -> None:
        """Starts a new section after a total."""
        for i in range(min(level, 1) + 1):
            self._starts[i] = self.rows, self._with_point, self._with_comma


class _Scan:
    """Compares each candidate row with the sums above it."""

    def __init__(
        self, table: Table, columns: set[str], candidates: set[int], accepts_single_rows: bool
    ) -> None:
        self.totals: list[int] = []
        self.single_row_totals: list[int] = []  # with more in their label than the word "Total"
        self.doubtful: list[int] = []
        self._accepts_single_rows = accepts_single_rows
        self._sums = {column: _Sums() for column in columns}
        for number, row in table.rows.items():
            if number in candidates and self._check(number, row, table.total_labels.get(number)):
                continue
            for column, sums in self._sums.items():
                sums.add(row[column])

    def _check(self, number: int, row: dict[str, Any], label: str | None) -> bool:
        """Records a row that is or may be a total, and reports whether to leave it out of sums."""
        filled = [column for column in self._sums if any(_amounts(row[column]))]
        matches = [match for column in filled if (match := self._sums[column].match(row[column]))]
        is_bare = label is not None and is_only_total_label(label)
        if not matches:
            if is_bare and filled:  # such as a total that includes hidden rows
                self.doubtful.append(number)
            return is_bare
        level, rows = max(matches)
        if label is None:
            if rows > 1:
                self.doubtful.append(number)
            return False
        is_single_row = rows == 1 and not is_bare
        is_partial = len(matches) < len(filled) and not is_bare
        if is_partial or (is_single_row and not self._accepts_single_rows):
            self.doubtful.append(number)
            return False
        self.totals.append(number)
        if is_single_row:
            self.single_row_totals.append(number)
        for sums in self._sums.values():
            sums.close(level)
        return True
