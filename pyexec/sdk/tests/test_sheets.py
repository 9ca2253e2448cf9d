"""File.rows() on CSV files, and types=. Workbooks are tested in test_workbooks.py."""

from __future__ import annotations

import contextlib
import io
import sys
import tempfile
import unittest
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Any
from unittest import mock

from coflux import File

EXPECTED_ROWS = [{"region": "Süd", "net_amount": "2,50"}, {"region": "north", "net_amount": None}]


class RowsTestCase(unittest.TestCase):
    name = "sales.csv"

    def read(
        self, content: bytes | str, *columns: str, warns: str = "", **options: Any
    ) -> list[dict[str, Any]]:
        """Returns the rows, and checks that only the expected warning, if any, is logged."""
        with (
            tempfile.TemporaryDirectory() as directory,
            contextlib.redirect_stderr(io.StringIO()) as log,
        ):
            file = File(directory, self.name)
            file.write_bytes(content.encode() if isinstance(content, str) else content)
            rows = file.rows(*(columns or ("name", "amount")), **options)
        self.assertRegex(log.getvalue(), f"^warning: .*{warns}.*\n$" if warns else "^$")
        return rows

    def values(self, content: bytes | str, *columns: str, **options: Any) -> list[tuple[Any, ...]]:
        return [tuple(row.values()) for row in self.read(content, *columns, **options)]

    def assert_rejected(
        self, content: bytes | str, pattern: str, *columns: str, **options: Any
    ) -> None:
        with self.subTest(pattern, content=content[:80]):
            with self.assertRaisesRegex(ValueError, pattern) as caught:
                self.read(content, *columns, **options)
            self.assertIs(type(caught.exception), ValueError)  # the desk does not show subclasses
            self.assertRegex(str(caught.exception), r"^[^\n]*\.$")
            str(caught.exception).encode()


class StructureTest(RowsTestCase):
    def test_separators_and_headings(self) -> None:
        for content in [
            'region,net_amount\nSüd,"2,50"\nnorth,\n'.encode(),
            "Region;Net amount\r\nSüd;2,50\r\n;\r\nnorth\r\n".encode(),
            'sep=;\nSales, March\n\n"Net Amount";"x";"REGION"\n2,50;1; Süd ;\n;2;north;'.encode(
                "utf-8-sig"
            ),
            "region\tnet_amount\rSüd\t2,50\rnorth\t\r".encode("utf-16"),
        ]:
            with self.subTest(content):
                self.assertEqual(self.read(content, "region", "net_amount"), EXPECTED_ROWS)
        self.assertEqual(
            self.values("Amount\n12,50\n", "amount", sheet="March", hidden=False), [("12,50",)]
        )
        self.assertEqual(self.values("Gro\u0308ße\n1\n", "größe"), [("1",)])

    def test_decoration_is_not_a_row(self) -> None:
        for content in [
            "```csv\nname,amount\na,1\n```\n",
            "| name | amount |\n|:---|---:|\n| a | 1 |\n",
            " name | amount\n------+-------\n a    |      1\n(1 row)\n",
        ]:
            with self.subTest(content):
                self.assertEqual(self.values(content), [("a", "1")])

    def test_error_names_the_cause(self) -> None:
        for content, pattern in [
            (b"Name;Sum\n", "sales.csv has no column with the heading amount."),
            (b"", "empty, .* heading name or amount"),
            (b"name,amount,Name\n", "several columns"),
            (b"\xd0\xcf\x11\xe0", "old Excel format"),
            (b"<html><table><tr><th>name</th><th>amount</th></tr></table></html>", "a web page"),
            (
                b'<?xml version="1.0"?>\n<Workbook xmlns="urn:schemas-microsoft-com:office:spreadsheet"><Table>',
                "an XML spreadsheet",
            ),
            (b"%PDF-1.7\n\xe2\xe3", "a PDF"),
            (b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR", "not a spreadsheet"),
        ]:
            self.assert_rejected(content, pattern)

    def test_stray_quotation_marks(self) -> None:
        for rows in [
            'a,"2\nb,3\n', '"a,2', '"Big box,1\nCup,2\n"Small box,3\nPen,4\n', '"Big box,1\nScreen 24",2\n', '"a,"1\n', '"a,1\n' + "b,2\n" * 40_000,
        ]:  # fmt: skip
            self.assert_rejected(
                "name,amount\n" + rows, "Row 2 of sales.csv has a stray quotation mark"
            )
        self.assert_rejected('"Sales\nname,amount\na,1\n', "Row 1 .* stray")
        self.assertEqual(
            self.values('name;amount\n24" screen;1\n"two\n""lines""" ;2\n'),
            [('24" screen', "1"), ('two\n"lines"', "2")],
        )
        self.assertEqual(self.values('name,amount\n"Big" box,1\n'), [("Big box", "1")])
        self.assertEqual(
            self.values(
                'name,amount\n"Main St, Apt 2\nBerlin",1\n', warns=r"join several lines .*\(row 2\)"
            ),
            [("Main St, Apt 2\nBerlin", "1")],
        )

    def test_shifted_values(self) -> None:
        for rows in [
            "a,2,50,x\n",
            "Desk,1,234.50,\n",
            "Desk,1,234.50,\nPen,7,\n",
            "Desk,12,50,\nPen,7,\n",
            "Smith, John,5,\nPen,7,\n",
        ]:
            self.assert_rejected("name,amount,note\n" + rows, "Row 2 of sales.csv has more values")
        self.assertEqual(
            self.values("name,amount,tax\na,1,250,\nb,2,3,\n"), [("a", "1"), ("b", "2")]
        )
        self.assertEqual(
            self.values("name;amount\na;1\nb;2;\n", warns="more cells than headings in row 3"),
            [("a", "1"), ("b", "2")],
        )

    def test_invalid_arguments_are_not_reported_as_file_errors(self) -> None:
        for options in [
            {"sheet": 0},
            {"totals": True},
            {"types": {"amont": int}},
            {"types": {"amount": "int"}},
            {"encoding": "klingon"},
        ]:
            with self.subTest(options), self.assertRaises((TypeError, LookupError)):
                self.read("name,amount\n", **options)

    def test_workbook_without_openpyxl(self) -> None:
        with (
            mock.patch.dict(sys.modules, openpyxl=None),
            self.assertRaisesRegex(ImportError, "pip install openpyxl"),
        ):
            self.read(b"PK\x03\x04")


def table(names: str, encoding: str) -> bytes:
    return ("name;amount\r\n" + "".join(f"{name};1\r\n" for name in names.split("|"))).encode(
        encoding
    )


class EncodingTest(RowsTestCase):
    def names(self, content: bytes, **options: Any) -> str:
        return "|".join(name for name, _ in self.values(content, **options))

    def test_unicode_overrides_the_given_encoding(self) -> None:
        for encoding in ["utf-8", "utf-8-sig", "utf-16", "utf-32"]:
            for options in [{}, {"encoding": "cp1250"}]:
                with self.subTest(encoding, **options):
                    self.assertEqual(
                        self.names(table("Müller|山田", encoding), **options), "Müller|山田"
                    )
        self.assertEqual(self.names(b"\xfe\xff" + table("山田", "utf-16-be")), "山田")

    def test_other_encodings_are_never_guessed(self) -> None:
        for encoding, name in {
            "cp1252": "Müller",
            "cp1250": "Čech",
            "cp1251": "Волков",
            "cp1254": "Şahin",
            "cp932": "山田",
            "mac-roman": "Köln",
        }.items():
            content = table(f"Ann|{name}", encoding)
            self.assert_rejected(
                content, '^Line 3 of sales.csv .*"Save As" .*"CSV UTF-8" .*encoding='
            )
            self.assertEqual(self.names(content, encoding=encoding), f"Ann|{name}")

    def test_encodings_that_look_like_utf8(self) -> None:
        for encoding in ["utf-16-le", "utf-16-be"]:
            self.assert_rejected(table("Ann", encoding), "Line 1 .*CSV UTF-8")
            self.assertEqual(self.names(table("Ann", encoding), encoding=encoding), "Ann")
        self.assertEqual(self.names(table("山田", "iso2022-jp"), encoding="iso2022-jp"), "山田")

    def test_bad_byte(self) -> None:
        self.assert_rejected(table("Müller|José", "utf-8") + b"Ren\xe9;3\n", "Line 4 ")
        self.assert_rejected(b"\xef\xbb\xbfname;amount\r\xe9;3\r", "Line 2 ", encoding="cp1252")
        self.assert_rejected(table("a|b", "utf-16")[:-5], "Line 3 ")
        self.assert_rejected(b"name;amount\n\x81;3\n", "Line 2 ", encoding="cp1250")


class TotalsTest(RowsTestCase):
    def names(self, rows: str, **options: Any) -> str:
        content = "name;amount\n" + rows.replace("|", "\n")
        return "|".join(str(name) for name, _ in self.values(content, **options))

    def test_total_needs_a_choice(self) -> None:
        content = "name;amount\na;0,1\nb;0,2\nTotal;0,3\n"
        for types in [{}, {"amount": float}]:
            self.assert_rejected(content, 'row 4 is a total .* totals="skip"', types=types)
            self.assertEqual(len(self.read(content, types=types, totals="skip")), 2)
            self.assertEqual(len(self.read(content, types=types, totals="keep")), 3)

    def test_skip(self) -> None:
        for rows, kept in {
            "a;5|TOTAL:;5": "a",
            "a;1.200|b;3,45|Summe;1.203,45 €": "a|b",
            "a;0.33|b;0.33|c;0.33|d;33.33|Total;34.33": "a|b|c|d",  # rounded by the export
            "a;1|b;2|Sum 2026;3|Printed today;": "a|b|Printed today",
            "a;1|A Total;1|b;2|c;4|B Total;6|Grand Total;7": "a|b|c",
            "a;1|Subtotal;1|Total;1|b;2|Subtotal;2|c;4|Subtotal;4|Total;6|Gesamt;7": "a|b|c",
            "a;100|Subtotal;100|VAT;20|Total;120": "a|VAT",
            "a;1|Total Energies;1|b;3|Total;5": "a|Total Energies|b",
        }.items():
            with self.subTest(rows):
                warns = "row 3" if "Energies" in rows else ""
                self.assertEqual(self.names(rows, totals="skip", warns=warns), kept)

    def test_label_in_any_column(self) -> None:
        content = "due;amount\n2026-01-01;1\n2026-01-02;2\nTotal;3\n"
        self.assert_rejected(content, "row 4 is a total", "amount")
        rows = self.read(content, "due", "amount", types={"due": date}, totals="skip")
        self.assertEqual([row["due"].day for row in rows], [1, 2])

    def test_records_are_never_skipped(self) -> None:
        for rows, warns in {
            "a;1|b;2|c;3": "",
            "a;1|b;2|Summer sale;3|Somerset;6|Total Energies;2": "",
            "a;0|Total;0": "",
            "a;5|Total Energies;5": "row 3",
            "a;1|Total;9": "row 3",
            "Total;3|a;1|b;2": "row 2",
            "a;1|b;2|;3": "row 4",
        }.items():
            for totals in [None, "skip"]:
                with self.subTest(rows, totals=totals):
                    names = self.names(rows, types={"amount": int}, totals=totals, warns=warns)
                    self.assertEqual(names.count("|"), rows.count("|"))
        content = "name;kind;amount\na;partial;5\nb;total;5\n"
        self.assertEqual(len(self.read(content, totals="skip")), 2)


def column(cells: str) -> str:
    return "name;amount\n" + "".join(f"x;{cell}\n" for cell in cells.split("|"))


class TypesTest(RowsTestCase):
    def test_format_is_inferred_per_column(self) -> None:
        last, first = date(2026, 12, 31), date(2026, 2, 1)
        for kind, cells, expected in [
            (Decimal, "1.200|2,50|", [Decimal(1200), Decimal("2.50"), None]),
            (Decimal, "1.200|2.50", [Decimal("1.200"), Decimal("2.50")]),
            (
                Decimal,
                "1,200|1,200,300|12,34,567.5",
                [Decimal(1200), Decimal(1200300), Decimal("1234567.5")],
            ),
            (
                float,
                "1\xa0234,5|−5|5-|(1,5)|0,125|+,5|1E-3",
                [1234.5, -5.0, -5.0, -1.5, 0.125, 0.5, 0.001],
            ),
            (float, "CHF 1'234.50|-CHF 2|3 CHF|(CHF 4)", [1234.5, -2.0, 3.0, -4.0]),
            (float, "120,- €|1.200,--|-3,–|3,45 €|€ -", [120.0, 1200.0, -3.0, 3.45, 0.0]),
            (int, "Fr. 1'200.-|Fr. 12.–", [1200, 12]),
            (int, "1.200|007|3,00|１２", [1200, 7, 3, 12]),
            (date, "01/02/2026|31/12/2026|2026-12-31", [first, last, last]),
            (date, "02/01/2026|12/31/2026 11:00 PM", [first, last]),
            (date, "1.2.2026|20261231|31-Dec-2026|December 31, 2026", [first, last, last, last]),
            (
                datetime,
                "31.12.2026 12:05 AM|2026-12-31T14:30:01.5-01:00",
                [
                    datetime(2026, 12, 31, 0, 5),
                    datetime(2026, 12, 31, 14, 30, 1, 500000, timezone(timedelta(hours=-1))),
                ],
            ),
            (time, "2:30 pm", [time(14, 30)]),
            (bool, "No|TRUE", [False, True]),
            (str, "007", ["007"]),
            (lambda cell: Decimal(cell), "1.200|", [Decimal("1.200"), None]),
        ]:
            with self.subTest(cells):
                self.assertEqual(
                    repr(
                        [amount for _, amount in self.values(column(cells), types={"amount": kind})]
                    ),
                    repr(expected),
                )

    def test_repeated_values(self) -> None:
        self.assertEqual(
            [n for _, n in self.values(column("1.200|7||2,50|1.200|7"), types={"amount": float})],
            [1200, 7, None, 2.5, 1200, 7],
        )
        self.assert_rejected(column("1|1|x|1|x"), "Row 4 ", types={"amount": int})
        first, second = self.read(column("a|a"), types={"amount": list})
        self.assertIsNot(first["amount"], second["amount"])

    def test_iso_dates(self) -> None:
        cells = column("2026-12-31|2026-12-31 23:59|2026-12-31T01:02:03.500")
        self.assertEqual(
            [moment for _, moment in self.values(cells, types={"amount": datetime})],
            [
                datetime(2026, 12, 31),
                datetime(2026, 12, 31, 23, 59),
                datetime(2026, 12, 31, 1, 2, 3, 500000),
            ],
        )
        for cell in "2026-02-30", "0000-01-01", "2026-12-31 24:00", "2026-12-31 23:59:60":
            self.assert_rejected(column(cell), "Row 2 .* not a date", types={"amount": date})

    def test_dash_in_place_of_zero_is_rejected(self) -> None:
        self.assert_rejected(column("Fr. 12.-|Fr. –.50"), "Row 3", types={"amount": Decimal})

    def test_two_digit_years(self) -> None:
        self.assertEqual(
            self.values(column("31.12.26"), types={"amount": date}, warns="row 2 is in 2026"),
            [("x", date(2026, 12, 31))],
        )

    def test_invalid_cell_is_reported_with_its_row(self) -> None:
        for kind, cells, pattern in [
            (
                Decimal,
                "7|1.200|3.450",
                'Row 3 of sales.csv has "1.200" in the column amount, which can mean 1200 or 1.2',
            ),
            (int, "1,000", "can mean 1000 or 1"),
            (float, "2,50|2.50", 'Row 3 .* but row 2 has "2,50"'),
            (Decimal, "$5|5 €", "Row 3 .* one currency"),
            (date, "01/02/2026", "1 February 2026 or 2 January 2026"),
            (date, "31/12/26", "can mean"),
            (date, "31/12/2026|12/31/2026", "Row 3 .* one format"),
            (lambda cell: Decimal(cell), "1|x", "Row 3 .* not a valid value"),
            *(
                (Decimal, cell, "Row 2 .* not a number")
                for cell in [
                    "NaN",
                    "#N/A",
                    "-",
                    "12 34",
                    "1.2.3",
                    "5%",
                    "5 kg",
                    "1_0",
                    "1€2",
                    "--5",
                    "(-5)",
                    "2²",
                ]
            ),
            *((int, cell, "not a whole number") for cell in ["2,5", "1.23E+11"]),
            *(
                (date, cell, "not a date")
                for cell in [
                    "30.02.2026",
                    "46000",
                    "2026-12-31 25:00",
                    "1.2",
                    "Dec 2026",
                    "a b 2026",
                ]
            ),
        ]:
            self.assert_rejected(column(cells), pattern, types={"amount": kind})
