"""Previews of DataFrames, for display with a result."""

from __future__ import annotations

import sys
from typing import Any

from coflux._base import _json

# A preview is small, because it is replicated with the value.
MAX_ROWS, MAX_COLUMNS, MAX_CELL_LENGTH, MAX_BYTES = 20, 20, 60, 4096


def preview(value: Any) -> dict[str, object] | None:
    """Returns the first rows of a DataFrame (pandas, polars, pyarrow) or pandas Series, or None."""
    for module, read in (("pandas", _pandas), ("polars", _polars), ("pyarrow", _arrow)):
        if type(value).__module__.partition(".")[0] == module and module in sys.modules:
            try:
                head = read(value, sys.modules[module])
                return head and _truncate(len(value), *head)
            except Exception:  # cells may hold anything; skip the preview on error
                return None
    return None


def _truncate(total: int, names: list[object], width: int, rows: list[Any]) -> dict[str, object]:
    columns, kept_rows = [_cell(name) for name in names], []
    remaining = MAX_BYTES - len(_json.dumps(columns))
    for row in rows:
        cells = [_cell(cell) for cell in row]
        remaining -= len(_json.dumps(cells))
        if remaining < 0:
            break
        kept_rows.append(cells)
    return {"columns": columns, "rows": kept_rows, "total": total, "width": width}


def _pandas(value: Any, pandas: Any) -> tuple[list[object], int, list[Any]] | None:
    if isinstance(value, pandas.Series):
        value = value.to_frame("" if value.name is None else value.name)
    if not isinstance(value, pandas.DataFrame):
        return None
    head = value.head(MAX_ROWS)
    if len(value.columns) > MAX_COLUMNS:
        head = head.iloc[:, :MAX_COLUMNS]
    names, rows, index = (
        list(head.columns),
        list(head.itertuples(index=False, name=None)),
        head.index,
    )
    if isinstance(index, pandas.RangeIndex):
        return names, len(value.columns), rows
    labels = index if index.nlevels > 1 else zip(index)
    return (
        [*(name or "" for name in index.names), *names],
        len(value.columns) + index.nlevels,
        [(*label, *row) for label, row in zip(labels, rows)],
    )


def _polars(value: Any, polars: Any) -> tuple[list[object], int, list[Any]] | None:
    if not isinstance(value, polars.DataFrame):
        return None
    return value.columns[:MAX_COLUMNS], len(value.columns), value[:MAX_ROWS, :MAX_COLUMNS].rows()


def _arrow(value: Any, pyarrow: Any) -> tuple[list[object], int, list[Any]] | None:
    if not isinstance(value, pyarrow.Table):
        return None
    head = value.slice(0, MAX_ROWS).select(range(min(MAX_COLUMNS, value.num_columns)))
    return (
        head.column_names,
        value.num_columns,
        list(zip(*(column.to_pylist() for column in head.columns))),
    )


def _cell(value: Any) -> Any:
    """Converts a cell to a number, string, bool or None."""
    if hasattr(value, "item") and getattr(value, "ndim", 1) == 0:
        value = value.item()  # a numpy scalar
    if value is None or (value != value) is True or type(value).__name__ == "NAType":
        # Comparing an array returns an array, and NA returns NA.
        return None
    if (
        type(value) is bool
        or type(value) is int
        and abs(value) < 1 << 53
        or type(value) is float
        and abs(value) != float("inf")
    ):
        return value
    text = str(value)
    return text if len(text) <= MAX_CELL_LENGTH else f"{text[: MAX_CELL_LENGTH - 1]}…"
