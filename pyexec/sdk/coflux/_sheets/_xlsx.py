"""Streams the cells of an .xlsx file, Transitional or Strict.

openpyxl turns a cell into a value. Its load_workbook() is not used: the normal mode creates every
cell of a sheet's rectangle and fails on pivot tables and styles that do not matter here, and the
read-only mode hides merged cells, hidden rows and formulas without values.
"""

from __future__ import annotations

import contextlib
import posixpath
import re
import zipfile
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any, NamedTuple
from xml.etree import ElementTree
from xml.etree.ElementTree import Element
from xml.parsers import expat

from openpyxl.styles.numbers import BUILTIN_FORMATS, is_date_format, is_timedelta_format
from openpyxl.utils.cell import range_boundaries
from openpyxl.utils.datetime import CALENDAR_MAC_1904, CALENDAR_WINDOWS_1900
from openpyxl.worksheet._reader import WorkSheetParser
from openpyxl.xml.constants import SHEET_MAIN_NS

# The max unpacked size of the sheets, strings and styles together. zipfile never unpacks more than
# a part declares, so the check needs only the archive's directory.
MAX_UNPACKED = 256 << 20

# Limits that bound memory usage. Files from spreadsheet programs stay far below them.
_MAX_DEPTH, _MAX_CHILDREN = 100, 200_000

_TRUE = ("1", "true")
_ESCAPES = re.compile(r"(?:_x[0-9A-Fa-f]{4}_)+")


class Unreadable(Exception):
    """The file cannot be read. The message completes a sentence that starts with the file name."""


class Sheet(NamedTuple):
    name: str
    part: str
    hidden: bool


class Merge(NamedTuple):
    left: int
    top: int
    right: int
    bottom: int


class ErrorCell(str):
    """A cell with an error value, such as #N/A."""


# The value of a formula whose result is not in the file.
UNCALCULATED = object()


@dataclass
class Cells:
    """The content of a sheet. Rows and columns are 1-based, and empty ones are omitted."""

    rows: dict[int, dict[int, Any]] = field(default_factory=dict)
    hidden_rows: set[int] = field(default_factory=set)
    merges: list[Merge] = field(default_factory=list)
    # Formulas whose 0 may be a placeholder.
    suspect_zeros: set[tuple[int, int]] = field(default_factory=set)


class Workbook:
    def __init__(self, archive: zipfile.ZipFile) -> None:
        self._archive = archive
        self._parts = {
            info.filename.replace("\\", "/").lstrip("/").lower(): info
            for info in archive.infolist()
        }
        self._unpacked = 0
        self._epoch = CALENDAR_WINDOWS_1900
        self._recalculate_on_load = False
        self.sheets: list[Sheet] = []
        main = self._main_part()
        related = self._relationships(main)
        self._read_sheet_list(main, related)
        by_kind = dict(related.values())
        strings, styles = (
            by_kind.get("sharedStrings", "xl/sharedstrings.xml"),
            by_kind.get("styles", "xl/styles.xml"),
        )
        self._count_unpacked(strings, styles, *(sheet.part for sheet in self.sheets))
        self._strings = _SharedStrings(self._elements(strings, "si"))
        self._formats = self._number_formats(styles)

    def cells(self, sheet: Sheet, max_row: int | None = None) -> Cells:
        """Reads a sheet. With max_row, it stops at that row and does not read merged ranges."""
        parser = WorkSheetParser(None, self._strings, data_only=True, epoch=self._epoch)
        parser.date_formats, parser.timedelta_formats = self._formats
        cells = Cells()
        zeros, calculated = [], False
        for name, element in self._elements(sheet.part, "c", "mergeCell", opening="row"):
            if name == "row":
                parser.row_counter, parser.col_counter = (
                    int(float(element.get("r", parser.row_counter + 1))),
                    0,
                )
                if max_row is not None and parser.row_counter > max_row:
                    break
                if element.get("hidden") in _TRUE:
                    cells.hidden_rows.add(parser.row_counter)
            elif name == "mergeCell":
                cells.merges.append(Merge(*map(int, range_boundaries(element.attrib["ref"]))))
            else:
                row, column, value, is_formula = _cell(parser, element)
                if value is not None:
                    cells.rows.setdefault(row, {})[column] = value
                if is_formula and type(value) is int and value == 0:
                    zeros.append((row, column))
                elif is_formula:
                    calculated = True
        if self._recalculate_on_load and not calculated:  # XlsxWriter stores 0 for every formula
            for row, column in zeros:
                cells.rows[row][column] = UNCALCULATED
        elif self._recalculate_on_load:
            cells.suspect_zeros.update(zeros)
        return cells

    def _main_part(self) -> str:
        main = dict(self._relationships("").values()).get("officeDocument", "")
        main = main if main in self._parts else "xl/workbook.xml"
        if main.endswith(".bin"):
            raise Unreadable("is a binary workbook (.xlsb): save it as .xlsx or .csv")
        if "content.xml" in self._parts and main not in self._parts:
            raise Unreadable("is an OpenDocument file: save it as .xlsx or .csv")
        if main not in self._parts or main.startswith(("word/", "ppt/")):
            raise Unreadable(
                "is a ZIP archive or a document, not a spreadsheet: send the table itself, as .xlsx"
                " or .csv"
            )
        return main

    def _relationships(self, part: str) -> dict[str, tuple[str, str]]:
        """Returns the kind and the name of each part that a part refers to, by relationship id."""
        directory, name = posixpath.split(part)
        listing = posixpath.join(directory, "_rels", f"{name}.rels")
        self._count_unpacked(listing)
        related = {}
        for _, element in self._elements(listing, "Relationship"):
            target = posixpath.normpath(
                posixpath.join(directory, element.get("Target", "").replace("\\", "/"))
            )
            related[element.get("Id", "")] = (
                element.get("Type", "").rpartition("/")[2],
                target.lstrip("/").lower(),
            )
        return related

    def _read_sheet_list(self, main: str, related: dict[str, tuple[str, str]]) -> None:
        self._count_unpacked(main)
        for name, element in self._elements(main, "workbookPr", "calcPr", "sheet"):
            if element.get("date1904") in _TRUE:
                self._epoch = CALENDAR_MAC_1904
            if element.get("fullCalcOnLoad") in _TRUE:
                self._recalculate_on_load = True
            if name == "sheet":
                link = next((value for key, value in element.items() if key.endswith("}id")), "")
                kind, part = related.get(link, ("", ""))
                if kind != "chartsheet" and part in self._parts:
                    self.sheets.append(
                        Sheet(
                            _unescape(element.get("name", "")),
                            part,
                            element.get("state") in ("hidden", "veryHidden"),
                        )
                    )

    def _number_formats(self, styles: str) -> tuple[set[int], set[int]]:
        """Returns the cell styles that show dates or times, and those that show durations."""
        codes, used, section = dict(BUILTIN_FORMATS), [], ""
        for name, element in self._elements(
            styles, "numFmt", "xf", opening="numFmts cellXfs cellStyleXfs dxfs"
        ):
            if name == "numFmt" and section == "numFmts":
                codes[int(element.attrib["numFmtId"])] = element.get("formatCode")
            elif name == "xf" and section == "cellXfs":
                used.append(int(element.get("numFmtId", 0)))
            elif name not in ("numFmt", "xf"):
                section = name
        dates = {number for number, code in codes.items() if is_date_format(code)}
        durations = {number for number, code in codes.items() if is_timedelta_format(code)}
        return {style for style, number in enumerate(used) if number in dates}, {
            style for style, number in enumerate(used) if number in durations
        }

    def _count_unpacked(self, *parts: str) -> None:
        """Counts parts against the limit, before they are read."""
        self._unpacked += sum(self._parts[part].file_size for part in parts if part in self._parts)
        if self._unpacked > MAX_UNPACKED:
            raise Unreadable(
                f"unpacks to {self._unpacked / 2**20:,.0f} MiB, and the limit is"
                f" {MAX_UNPACKED >> 20} MiB: remove the sheets and rows that are not needed, or"
                " save the table as .csv"
            )

    def _elements(self, part: str, *names: str, opening: str = "") -> Iterator[tuple[str, Element]]:
        """Yields the named elements of a part in any namespace, and keeps nothing in memory.

        Elements named in opening (space-separated) are yielded at the start tag, attributes only.
        """
        if part not in self._parts or not self._parts[part].file_size:
            return
        start_tags, ancestors, current, children = opening.split(), list[Element](), None, 0
        with self._archive.open(self._parts[part]) as file:
            _reject_dtd(file.read(4096))
            file.seek(0)
            for event, element in ElementTree.iterparse(file, ("start", "end")):
                if current is None:
                    if event == "end":
                        ancestors.pop()
                        if ancestors:
                            del ancestors[-1][:]
                    elif (name := element.tag.rpartition("}")[2]) in names and ancestors:
                        current, children = element, 0
                    else:
                        ancestors.append(element)
                        if len(ancestors) > _MAX_DEPTH:
                            raise ValueError("the XML is nested too deeply")
                        if name in start_tags:
                            yield name, element
                elif element is current:
                    yield name, element
                    current = None
                    del ancestors[-1][:]
                elif (children := children + 1) > _MAX_CHILDREN:
                    raise ValueError("an XML element has too many children")


def _reject_dtd(start: bytes) -> None:
    """Raises unless the root element comes first. A DTD's entities could exceed MAX_UNPACKED."""
    seen: list[str] = []
    parser = expat.ParserCreate()
    parser.StartDoctypeDeclHandler = lambda *_: seen.append("DTD")
    parser.StartElementHandler = lambda *_: seen.append("element")
    parser.Parse(start)
    if seen[:1] != ["element"]:
        raise ValueError("the XML does not start with its root element")


class _SharedStrings:
    """The shared string table, read lazily up to the highest index that a cell refers to."""

    def __init__(self, elements: Iterator[tuple[str, Element]]) -> None:
        self._elements = elements
        self._strings: list[str] = []

    def __getitem__(self, index: int) -> str:
        with contextlib.suppress(StopIteration):
            while index >= len(self._strings):
                self._strings.append(_text(next(self._elements)[1]))
        return self._strings[index]


def _cell(parser: Any, element: Element) -> tuple[int, int, Any, bool]:
    """Returns the row, the column and the value of a cell, and whether it has a formula."""
    kind, stored, is_formula, inline = element.get("t"), False, False, None
    for child in element:
        name = child.tag.rpartition("}")[2]
        if name == "v":
            child.tag = f"{{{SHEET_MAIN_NS}}}v"  # openpyxl does not support the Strict namespace
            stored = bool(child.text) or kind == "str"
        elif name == "f":
            is_formula = True
        elif name == "is":
            child.tag, inline = "", _text(child)  # openpyxl's reader is slow, and checks the fonts
    cell = parser.parse_cell(element)
    value = cell["value"]
    if kind == "inlineStr" and inline is not None:
        value = inline
    elif is_formula and not stored:
        value = UNCALCULATED
    elif cell["data_type"] == "e" and value:
        value = ErrorCell(value)
    elif kind != "s" and isinstance(value, str):
        value = _unescape(value).strip()
    return cell["row"], cell["column"], None if value == "" else value, is_formula


def _text(element: Element) -> str:
    """Returns a plain or rich string, without its phonetic guide."""
    pieces = []
    for child in element:
        for piece in child if child.tag.rpartition("}")[2] == "r" else [child]:
            if piece.tag.rpartition("}")[2] == "t":
                pieces.append(_unescape(piece.text or ""))
    return "".join(pieces).strip()


def _unescape(text: str) -> str:
    """Replaces the _xHHHH_ escapes, which are UTF-16 code units (ECMA-376 part 1, 22.9.2.19)."""
    return _ESCAPES.sub(
        lambda match: bytes.fromhex(match[0].replace("_x", "").replace("_", "")).decode(
            "utf-16-be", "replace"
        ),
        text,
    )
