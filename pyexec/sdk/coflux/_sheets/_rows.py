"""File.rows(): chooses a reader, applies the types, and logs the warnings.

A problem in the file raises a plain one-sentence ValueError, because the desk shows only that class
to the sender. A problem in the call raises a TypeError or a LookupError, which the desk hides.
"""

from __future__ import annotations

import codecs
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from coflux._execution import _context
from coflux._sheets import _column_types, _csv, _totals
from coflux._sheets._table import Headings

_ZIP = b"PK\x03\x04"
_COMPOUND_FILE = b"\xd0\xcf\x11\xe0"
_WARNING = 4


def rows(
    path: Path,
    columns: Sequence[str],
    sheet: str | None,
    hidden: bool | None,
    encoding: str | None,
    types: Mapping[str, Callable[..., Any]],
    totals: str | None,
) -> list[dict[str, Any]]:
    _check_arguments(columns, sheet, encoding, types)
    if totals not in (None, "skip", "keep"):
        raise TypeError(f'totals= takes "skip" or "keep", not {totals!r}')
    with path.open("rb") as file:
        magic = file.read(4)
    if magic == _COMPOUND_FILE:
        raise ValueError(
            f"{path.name} is in the old Excel format or is password-protected: save it as .xlsx"
            " without a password, or as .csv."
        )
    if magic == _ZIP:
        _require_openpyxl(path.name)
        from coflux._sheets import _workbook

        table = _workbook.read(path, Headings(columns), sheet, hidden)
    else:
        table = _csv.read(path, Headings(columns), encoding)
    _totals.apply(table, totals, types)
    for column, kind in types.items():
        _column_types.convert(table, column, kind)
    for warning in table.warnings:
        # node/api/access/deskwarnings.go uses this value to find the warnings in the log.
        _context.logger().log(_WARNING, warning, {"shown_to": "sender"})
    return [*table.rows.values()]


def _check_arguments(
    columns: Sequence[str], sheet: object, encoding: str | None, types: Mapping[str, object]
) -> None:
    if not columns or not all(isinstance(name, str) for name in columns):
        raise TypeError('rows() takes the names of the columns, as in rows("region", "amount")')
    if sheet is not None and not isinstance(sheet, str):
        raise TypeError(f'sheet= takes the name of a sheet, as in sheet="March", not {sheet!r}')
    if encoding is not None:
        codecs.lookup(encoding)
    for column, kind in types.items():
        if column not in columns:
            raise TypeError(
                f"types= has {column!r}, which is not among the columns passed to rows()"
            )
        if not callable(kind):
            raise TypeError(
                f'types= takes types or functions, as in types={{"amount": Decimal}}, not {kind!r}'
            )


def _require_openpyxl(name: str) -> None:
    try:
        __import__("openpyxl")
    except ImportError:
        # Names the package, not the extra: nodes provide their own coflux, which pip cannot see.
        raise ImportError(
            f"{name} is a workbook, and rows() needs the openpyxl package to read it: add it to"
            " the project's requirements and deploy again, or run 'pip install openpyxl' in the"
            " Python environment that runs the tasks"
        ) from None
