"""File.rows() reads spreadsheets as people save them."""

from __future__ import annotations

import importlib.util
import io
import tempfile
import unittest
from typing import Any

from coflux import File

WANTED = [{"region": "Süd", "net_amount": "2,50"}, {"region": "north", "net_amount": None}]


class Rows(unittest.TestCase):
    def rows(self, content: bytes) -> list[dict[str, Any]]:
        with tempfile.TemporaryDirectory() as directory:
            file = File(directory, "sales.csv")
            file.write_bytes(content)
            return file.rows("region", "net_amount")

    def test_texts(self) -> None:
        for content in [
            'region,net_amount\nSüd,"2,50"\nnorth,\n'.encode(),
            "Region;Net amount\r\nSüd;2,50\r\n;\r\nnorth\r\n".encode("cp1252"),
            'sep=;\nSales, March\n\n"Net Amount";"x";"REGION"\n2,50;1; Süd \n;2;north;'.encode("utf-8-sig"),
            "region\tnet_amount\rSüd\t2,50\rnorth\t\r".encode("utf-16"),
        ]:
            with self.subTest(content):
                self.assertEqual(self.rows(content), WANTED)

    def test_one_column_with_decimal_commas(self) -> None:
        with tempfile.TemporaryDirectory() as directory:
            file = File(directory, "one.csv")
            file.write_bytes(b"Amount\n12,50\n")
            self.assertEqual(file.rows("amount"), [{"amount": "12,50"}])

    def test_what_is_wrong_gets_a_sentence(self) -> None:
        for content, sentence in [
            (b"Region;Amount\n", "sales.csv has no column with the heading net_amount."),
            (b"", "heading region or net_amount"),
            (b"region,net_amount,Region\n", "several columns"),
            (b"region,net_amount\nnorth,2,50\n", "Row 2 of sales.csv has more values"),
            (b'region,net_amount\nnorth,"2\nsouth,3\n', "quotation mark"),
            (b"\xd0\xcf\x11\xe0", "old format of Excel"),
        ]:
            with self.subTest(content), self.assertRaisesRegex(ValueError, sentence):
                self.rows(content)

    @unittest.skipUnless(importlib.util.find_spec("openpyxl"), "needs openpyxl")
    def test_a_workbook(self) -> None:
        book, saved = importlib.import_module("openpyxl").Workbook(), io.BytesIO()
        sheet = book.create_sheet("March")
        for row in [["Sales"], [], ["Region", "Net amount"], ["Süd", 2.5]]:
            sheet.append(row)
        book.save(saved)
        self.assertEqual(self.rows(saved.getvalue()), [{"region": "Süd", "net_amount": 2.5}])
