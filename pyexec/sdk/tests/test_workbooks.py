"""File.rows() on workbooks."""

from __future__ import annotations

import importlib.util
import io
import struct
import tracemalloc
import unittest
import zipfile
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any
from unittest import mock

import test_sheets

TRANSITIONAL = (
    "http://schemas.openxmlformats.org/spreadsheetml/2006/main",
    "http://schemas.openxmlformats.org/officeDocument/2006/relationships",
)
STRICT = (
    "http://purl.oclc.org/ooxml/spreadsheetml/main",
    "http://purl.oclc.org/ooxml/officeDocument/relationships",
)


def row(number: int, *cells: str | float | None, hidden: bool = False) -> str:
    """Returns the XML of a row. A string containing > is used as the rest of the cell's XML."""
    xml = ""
    for letter, cell in zip("ABCD", cells):
        if cell is not None:
            rest = (
                f"><v>{cell}</v>"
                if not isinstance(cell, str)
                else cell
                if ">" in cell
                else f't="inlineStr"><is><t>{cell}</t></is>'
            )
            xml += f'<c r="{letter}{number}" {rest}</c>'
    return f'<row r="{number}" hidden="{int(hidden)}">{xml}</row>'


HEADINGS = row(1, "name", "amount")


def archive(parts: dict[str, str], method: int = zipfile.ZIP_DEFLATED) -> bytes:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", method) as file:
        for name, text in parts.items():
            file.writestr(name, text)
    return buffer.getvalue()


def book(
    sheets: str | dict[str, str],
    merged: str = "",
    strings: str = "",
    extra: str = "",
    prolog: str = "",
    dialect: tuple[str, str] = TRANSITIONAL,
) -> bytes:
    """Returns a workbook. Sheets whose names start with "old" are hidden."""
    sheets = {"Sheet1": sheets} if isinstance(sheets, str) else sheets
    main, relationships = dialect
    entries = "".join(
        f'<sheet name="{name}" state="{"hidden" if name.startswith("old") else "visible"}" r:id="{name}"/>'
        for name in sheets
    )
    links = "".join(
        f'<Relationship Id="{name}" Type="{relationships}/worksheet" Target="{name}.xml"/>'
        for name in sheets
    )
    merges = "".join(f'<mergeCell ref="{cells}"/>' for cells in merged.split())
    return archive(
        {
            "xl/workbook.xml": f'<workbook xmlns="{main}" xmlns:r="{relationships}"><sheets>{entries}</sheets>{extra}</workbook>',
            "xl/_rels/workbook.xml.rels": f"<Relationships>{links}</Relationships>",
            "xl/sharedStrings.xml": f'{prolog}<sst xmlns="{main}">{strings}</sst>',
            **{
                f"xl/{name}.xml": f'<worksheet xmlns="{main}"><sheetData>{rows}</sheetData><mergeCells>{merges}</mergeCells></worksheet>'
                for name, rows in sheets.items()
            },
        }
    )


@unittest.skipUnless(importlib.util.find_spec("openpyxl"), "needs openpyxl")
class WorkbookTest(test_sheets.RowsTestCase):
    name = "sales.xlsx"

    def test_total(self) -> None:
        total = row(4, "Total", "><f>SUM(B2:B3)</f><v>3.5</v>")
        content = book(HEADINGS + row(2, "Ann", 1) + row(3, "Joe", 2.5) + total)
        self.assert_rejected(content, "row 4 is a total", "amount")
        self.assertEqual(self.values(content, totals="skip"), [("Ann", 1), ("Joe", 2.5)])

    def test_values_match_openpyxl(self) -> None:
        openpyxl: Any = importlib.import_module("openpyxl")
        values = [
            2,
            2.5,
            True,
            "007",
            datetime(2026, 12, 31),
            datetime(2026, 12, 31, 14, 30),
            time(14, 30),
            timedelta(hours=30),
            None,
        ]
        for epoch in (datetime(1899, 12, 30), datetime(1904, 1, 1)):
            workbook, buffer = openpyxl.Workbook(), io.BytesIO()
            workbook.epoch, sheet = epoch, workbook.create_sheet("March")
            for cells in [
                ["Sales"],
                [],
                [None, "Name", "Amount"],
                *([None, " Süd ", value] for value in values),
            ]:
                sheet.append(cells)
            workbook.save(buffer)
            self.assertEqual(
                repr(self.values(buffer.getvalue())), repr([("Süd", value) for value in values])
            )

    def test_sheet_selection(self) -> None:
        content = book(
            {name: HEADINGS + row(2, name, 1) for name in ["old", "January", "February"]}
        )
        self.assertEqual(
            self.values(content, warns='Only sheet "January" .* not "February" with'),
            [("January", 1)],
        )
        self.assertEqual(self.values(content, sheet="february"), [("February", 1)])
        self.assertEqual(self.values(content, sheet="old"), [("old", 1)])
        self.assert_rejected(
            content, 'no sheet "March", only "January" and "February"', sheet="March"
        )
        self.assertEqual(
            self.values(
                book({"old": HEADINGS + row(2, "old", 1), "new": HEADINGS + row(2, "new", 2)})
            ),
            [("new", 2)],
        )
        content = book({"old": HEADINGS + row(2, "a", 1), "Notes": row(1, "name")})
        self.assert_rejected(content, 'only on the hidden sheet "old"')
        self.assert_rejected(
            content, r'\(sheet "Notes"\) has no column with the heading amount', sheet="Notes"
        )
        self.assertEqual(self.values(content, hidden=True), [("a", 1)])

    def test_hidden_rows(self) -> None:
        content = book(
            HEADINGS + row(2, "a", 1) + row(3, "b", 2, hidden=True) + row(4, hidden=True)
        )
        self.assertEqual(
            self.values(content, warns=r"Hidden or filtered rows .*\(row 3\)"), [("a", 1), ("b", 2)]
        )
        self.assertEqual(self.values(content, hidden=True), [("a", 1), ("b", 2)])
        self.assertEqual(self.values(content, hidden=False), [("a", 1)])

    def test_formulas_and_errors(self) -> None:
        for cell, pattern in [
            ("><f>2*3</f><v/>", "formula without"),
            ('t="str"><f>A1</f>', "formula without"),
            ('t="e"><f>NA()</f><v>#N/A</v>', 'error "#N/A"'),
        ]:
            self.assert_rejected(
                book(HEADINGS + row(7, None, cell)),
                f"Row 7 of sales.xlsx has .*{pattern}.* in the column amount",
            )
            self.assertEqual(
                self.values(
                    book(HEADINGS + row(2, "a", 1, cell) + row(3, "b", cell, hidden=True)),
                    hidden=False,
                ),
                [("a", 1)],
            )
        self.assertEqual(
            self.values(
                book(
                    HEADINGS
                    + row(2, 't="str"><f>""</f><v></v>', "><f>2*3</f><v>6</v>")
                    + row(3, "#N/A", 1)
                )
            ),
            [(None, 6), ("#N/A", 1)],
        )
        self.assert_rejected(
            book(row(1, "name", "><f>Z1</f>")), "heading amount, and row 1 has a formula"
        )
        zero = HEADINGS + row(2, "a", "><f>2*3</f><v>0</v>")
        self.assertEqual(self.values(book(zero)), [("a", 0)])
        self.assert_rejected(book(zero, extra='<calcPr fullCalcOnLoad="1"/>'), "formula without")
        partly_calculated = book(
            zero + row(3, "b", "><f>2*3</f><v>6</v>"), extra='<calcPr fullCalcOnLoad="1"/>'
        )
        self.assertEqual(
            self.values(partly_calculated, warns=r"may not have been calculated \(row 2\)"),
            [("a", 0), ("b", 6)],
        )

    def test_merged_cells(self) -> None:
        for rows, merged, expected in [
            (
                row(2, "Ann", 1) + row(3, None, 2) + row(4, "left over", 3) + row(5, None, 4),
                "A2:A4",
                [("Ann", 1), ("Ann", 2), ("Ann", 3), (None, 4)],
            ),
            (row(2, "Ann", 1) + row(4, "Joe", 2), "A2:A3 B2:B3", [("Ann", 1), ("Joe", 2)]),
            (row(2, "Ann", 1) + row(3, "Total", None, 9), "A3:B3", [("Ann", 1), ("Total", None)]),
            (row(2, "same"), "A2:B2", [("same", "same")]),
            (row(2, None, "EUR") + row(3, "Ann", 1), "A1:A2 B1:C1", [(None, "EUR"), ("Ann", 1)]),
        ]:
            with self.subTest(merged):
                self.assertEqual(self.values(book(HEADINGS + rows, merged)), expected)
        self.assertEqual(
            self.values(
                book(HEADINGS + row(2, "a", 5) + row(3, "b"), "B2:B3"), warns="repeated in row 3"
            ),
            [("a", 5), ("b", 5)],
        )

    def test_escapes_and_rich_text_in_both_dialects(self) -> None:
        strings = "<si><r><t>a_x000D_\n</t></r><r><t>_x005F_x0041_ x005F_</t></r><rPh><t>reading</t></rPh></si>"
        rows = (
            HEADINGS
            + row(2, 't="s"><v>0</v>', 1)
            + row(3, "_xD83D__xDE00_", 't="str"><f>A1</f><v>a_x0009_b</v>')
        )
        for dialect in (TRANSITIONAL, STRICT):
            self.assertEqual(
                self.values(book(rows, strings=strings, dialect=dialect)),
                [("a\r\n_x0041_ x005F_", 1), ("😀", "a\tb")],
            )

    def test_types(self) -> None:
        content = book(
            row(1, "name", "amount", "due")
            + row(2, 4711, 0.1 + 0.2, 't="d"><v>2026-12-31T10:00:00</v>')
            + row(3, "b", "2,50", "1.2.2026")
        )
        self.assertEqual(
            self.values(
                content,
                "name",
                "amount",
                "due",
                types={"name": str, "amount": Decimal, "due": date},
            ),
            [
                ("4711", Decimal("0.3"), date(2026, 12, 31)),
                ("b", Decimal("2.50"), date(2026, 2, 1)),
            ],
        )
        self.assertEqual(
            self.values(book(HEADINGS + row(2, "a", 1.234)), types={"amount": Decimal}),
            [("a", Decimal("1.234"))],
        )
        self.assert_rejected(
            book(HEADINGS + row(2, "a", 1.5) + row(3, "b", "1.200")),
            "Row 3 .* can mean",
            types={"amount": float},
        )

    def test_memory_is_proportional_to_the_content(self) -> None:
        sparse_rows = HEADINGS + row(2, "a", 1) + '<row r="1048576"><c r="XFD1048576" s="1"/></row>'
        contents = [
            book(sparse_rows),
            book(sparse_rows, "C2:XFD1048576 A2:A1048576"),
            book(sparse_rows, strings="<si><t>unused</t></si>" * 100_000),
        ]
        self.read(contents[0])  # imports openpyxl
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)
        for content in contents:
            self.assertEqual(self.values(content), [("a", 1)])
        self.assertLess(tracemalloc.get_traced_memory()[1], 2 << 20)

    def test_memory_is_close_to_that_of_the_result(self) -> None:
        narrow = book(HEADINGS + "<row><c><v>1</v></c><c><v>2</v></c></row>" * 10_000)
        last_string = book(
            HEADINGS + row(2, 't="s"><v>49999</v>', 1), strings="<si><t>ab</t></si>" * 50_000
        )
        self.read(book(HEADINGS))  # imports openpyxl
        self.addCleanup(tracemalloc.stop)
        for content, count, limit in [(narrow, 10_000, 4_000_000), (last_string, 1, 2_000_000)]:
            tracemalloc.start()
            self.assertEqual(len(self.read(content)), count)
            self.assertLess(tracemalloc.get_traced_memory()[1], limit)
            tracemalloc.stop()

    @mock.patch("coflux._sheets._xlsx.MAX_MEMORY", 1 << 20, create=True)
    def test_memory_limit(self) -> None:
        many = 20_000
        zero = "<c><f/><v>0</v></c>"
        with zipfile.ZipFile(io.BytesIO(book(HEADINGS))) as file:
            parts = {name: file.read(name).decode() for name in file.namelist()}
        styles = f"<styleSheet><cellXfs>{'<xf/>' * many}</cellXfs></styleSheet>"
        for kind, content in {
            "rows": book(HEADINGS + "<row><c><v>1</v></c></row>" * 5000),
            "text": book(HEADINGS + row(2, "x" * 600_000, "y" * 600_000)),
            "strings": book(
                HEADINGS + row(2, 't="s"><v>19999</v>'),
                strings=f"<si><t>{'x' * 60}</t></si>" * many,
            ),
            "hidden rows": book(HEADINGS + '<row hidden="1"/>' * many),
            "zeros": book(HEADINGS + f"<row>{zero * 10_000}</row>"),
            "merges": book(HEADINGS, "C5:D5 " * many),
            "sheets": book(HEADINGS, extra="<sheet/>" * many),
            "styles": archive({**parts, "xl/styles.xml": styles}),
        }.items():
            with self.subTest(kind):
                self.assert_rejected(content, "needs more than 1 MiB of memory")
        # Looking for the headings keeps nothing of the other sheets.
        other = row(1, "x" * 400_000)
        sheets = {"a": other, "b": other, "c": other, "d": HEADINGS + row(2, "a", 1)}
        self.assertEqual(self.values(book(sheets)), [("a", 1)])

    def test_row_limit(self) -> None:
        self.assert_rejected(book(HEADINGS + "<row></row>" * 1_100_000), "more than 1,048,576 rows")

    def test_files_that_would_exhaust_the_parsers(self) -> None:
        huge = "x" * (5 << 20)
        with zipfile.ZipFile(io.BytesIO(book(HEADINGS))) as file:
            parts = {name: file.read(name).decode() for name in file.namelist()}
        for kind, content in {
            "cell": book(HEADINGS + row(2, huge)),
            "attribute": book(HEADINGS + f'<other a="{huge}"/>'),
            "names": book(HEADINGS + "".join(f"<name{n}/>" for n in range(20_000))),
            "columns": book(HEADINGS + f"<row>{'<c><v>1</v></c>' * 20_000}</row>"),
            "bzip2": archive(parts, zipfile.ZIP_BZIP2),
        }.items():
            with self.subTest(kind):
                self.assert_rejected(content, "damaged")
        directory = {f"{n}{'x' * 60_000}": "" for n in range(150)}
        self.assert_rejected(archive({**parts, **directory}), "too many files")

    def test_cells_in_any_order(self) -> None:
        content = book(HEADINGS + row(3, None, 2) + row(2, "a", 1) + row(3, "b"))
        self.assertEqual(self.values(content), [("a", 1), ("b", 2)])

    def test_uncompressed_size_limit(self) -> None:
        for part in (b"xl/Sheet1.xml", b"xl/sharedStrings.xml", b"xl/workbook.xml"):
            content = bytearray(book(HEADINGS))
            # Overwrite the part's size in the ZIP central directory.
            struct.pack_into("<I", content, content.rindex(part) - 22, 300 << 20)
            self.assert_rejected(bytes(content), "unpacks to 300 MiB, and the limit is 256 MiB")
        self.assert_rejected(
            book(
                row(1, 't="s"><v>0</v>'),
                strings="<si><t>&a;</t></si>",
                prolog='<!DOCTYPE sst [<!ENTITY a "name">]>',
            ),
            "damaged",
            "name",
        )

    def test_other_archives(self) -> None:
        self.assert_rejected(book(HEADINGS)[:-30], "damaged or incomplete")
        self.assert_rejected(archive({"content.xml": ""}), "OpenDocument")
        self.assert_rejected(archive({"sales.csv": ""}), "a ZIP archive")
        self.assert_rejected(
            archive(
                {
                    "_rels/.rels": '<a><Relationship Type="/officeDocument" Target="xl/workbook.bin"/></a>',
                    "xl/workbook.bin": "",
                }
            ),
            "xlsb",
        )
