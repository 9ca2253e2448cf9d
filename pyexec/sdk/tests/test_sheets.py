"""File.rows() on CSV files, and types=. Workbooks are tested in test_workbooks.py."""

from __future__ import annotations

import contextlib
import importlib.util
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
            "Region;Net amount\r\nSüd;2,50\r\n;\r\nnorth\r\n".encode("cp1252"),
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


POLISH = "Łukasz Żółć|Wałęsa|Gdańsk|Świętokrzyska|Białystok|Częstochowa|Elżbieta|Małgorzata|Poznań|Dąbrowski"
RUSSIAN = "Иванов|Петрова|Москва|Смирнов|Кузнецова|Новосибирск|Александр|Екатерина|Сергей"
WESTERN = (
    "Müller|GRÖßE|äöüß ÄÖÜ|José Núñez|¿Qué?|François Lefèvre|cœur|Conceição|Camões|città|Ærø|Påskeøen|Åsa Öberg|Hyvää|Þórður|Škoda|Gökçe|"
    "£5|£2m|12 €|5 °C|m³/h|½ kg|µm|Nº 5|Ø12×4|„Gruß“|“café” – l’été…|Nestlé®|§ 3|O´Brien|é"
)


class EncodingTest(RowsTestCase):
    def setUp(self) -> None:
        without_chardet = mock.patch("coflux._sheets._encodings._detect", return_value=None)
        without_chardet.start()
        self.addCleanup(without_chardet.stop)

    def names(self, content: bytes, **options: Any) -> str:
        return "|".join(name for name, _ in self.values(content, **options))

    def test_unicode_overrides_the_given_encoding(self) -> None:
        for encoding in ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"]:
            for options in [{}, {"encoding": "cp1250"}]:
                with self.subTest(encoding, **options):
                    self.assertEqual(
                        self.names(table("Müller|山田", encoding), **options), "Müller|山田"
                    )

    def test_western_text_is_read_without_a_warning(self) -> None:
        for names in [WESTERN, *WESTERN.split("|")]:
            with self.subTest(names):
                self.assertEqual(self.names(table(names, "cp1252")), names)

    def test_garbled_text_is_rejected_unless_the_encoding_is_given(self) -> None:
        for encoding, names in {
            "cp1250": "Łukasz Żółć|Łódź|Částka|Dvořák|Gdańsk|Marković|Enikő|Kučera", "cp1251": "Иванов|Петров", "cp1253": "Αθήνα", "cp1254": "Ertaş",
            "cp932": "山田|田中", "gbk": "张三", "mac-roman": "Müller|José|Köln", "cp850": "Müller|José",
        }.items():  # fmt: skip
            for name in names.split("|"):
                self.assert_rejected(
                    table(f"Ann|{name}", encoding),
                    "Row 3 of sales.csv would be read as .*CSV UTF-8",
                )
                self.assertEqual(self.names(table(name, encoding), encoding=encoding), name)

    def test_bad_byte(self) -> None:
        content = table("Müller|José", "utf-8") + b"Ren\xe9;3\n"
        self.assert_rejected(content, 'Row 4 .* not valid UTF-8, in "Ren\\?"')
        self.assert_rejected(b"\xef\xbb\xbfname;amount\nRen\xe9;3\n", "Row 2 .* not valid UTF-8")
        self.assert_rejected(
            b"name;amount\n\x81;3\n", "Row 2 .* not valid CP1250", encoding="cp1250"
        )

    def test_only_requested_columns_are_checked(self) -> None:
        self.assertEqual(self.values(table("Иванов", "cp1251"), "amount"), [("1",)])
        self.assertEqual(
            self.values(b"name;amount;note\nM\xc3\xbcller;1;\xe9\n"), [("Müller", "1")]
        )
        self.assertEqual(
            self.values(b"name;amount;note\nM\xfcller;1;Jos\xc3\xa9\n"), [("Müller", "1")]
        )

    def test_single_suspicious_word_logs_a_warning(self) -> None:
        names = f"{WESTERN}|Barsebäckværket"
        self.assertEqual(self.names(table(names, "cp1252"), warns="Barsebäckværket"), names)

    def test_encoding_is_inferred_from_the_heading(self) -> None:
        self.assertEqual(
            self.values("Částka CZK;name\n1;Dvořák Tomáš\n".encode("cp1250"), "name", "Částka CZK"),
            [("Dvořák Tomáš", "1")],
        )
        self.assertEqual(
            self.values("Сумма;name\n1;Иванов\n".encode("cp1251"), "name", "сумма"),
            [("Иванов", "1")],
        )


@unittest.skipUnless(importlib.util.find_spec("chardet"), "needs chardet")
class DetectionTest(RowsTestCase):
    def test_encoding_of_long_text_is_guessed_with_a_warning(self) -> None:
        if [*map(int, importlib.import_module("chardet").__version__.split(".")[:2])] < [7, 8]:
            self.skipTest("needs chardet 7.8")
        for names, encoding in [(POLISH, "cp1250"), (RUSSIAN, "cp1251")]:
            self.assertEqual(
                self.values(table(names, encoding), "name", warns=f"guessed \\({encoding}\\)"),
                [(name,) for name in names.split("|")],
            )

    def test_western_and_short_text_is_not_guessed(self) -> None:
        self.assertEqual(
            self.values(table(WESTERN, "cp1252"), "name"), [(name,) for name in WESTERN.split("|")]
        )
        self.assert_rejected(table("Łukasz Żółć", "cp1250"), "would be read as")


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

    def test_dash_in_place_of_zero_is_rejected(self) -> None:
        self.assert_rejected(column("Fr. 12.-|Fr. –.50"), "Row 3", types={"amount": Decimal})

    def test_two_digit_years(self) -> None:
        self.assertEqual(
            self.values(column("31.12.26"), types={"amount": date}, warns="row 2 is in 2026"),
            [("x", date(2026, 12, 31))],
        )

    def test_total_is_kept_with_a_warning(self) -> None:
        for label, warns in [("Total", "apparent total .*row 4"), ("", "row 4"), ("c", "")]:
            self.assertEqual(
                len(
                    self.values(
                        f"name;amount\na;0,1\nb;0,2\n{label};0,3\n",
                        types={"amount": float},
                        warns=warns,
                    )
                ),
                3,
            )
        for rows, warns in [
            ("a;1|b;2|Sum 2026;3|Printed today;", "row 4"),
            ("a;1|b;2|Zwischensumme A;3|c;4|Zwischensumme B;4|Gesamt;7", "rows 4, 6 and 7"),
            ("Total;3|a;1|b;2", "row 2"),
            ("a;1|Total;9", "row 3"),  # the total includes hidden rows
            ("a;1|Summer sale;5|Total Energies;2", ""),
        ]:
            self.values(
                "name;amount\n" + rows.replace("|", "\n"), types={"amount": int}, warns=warns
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
