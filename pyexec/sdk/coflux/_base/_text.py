"""Turns the bytes of a user's file into text. node/text/decode has the same rule in Go."""

from __future__ import annotations

import codecs

# UTF-32 comes first, because one of its marks starts with one of UTF-16.
_MARKS = {
    codecs.BOM_UTF32_LE: "utf-32-le",
    codecs.BOM_UTF32_BE: "utf-32-be",
    codecs.BOM_UTF16_LE: "utf-16-le",
    codecs.BOM_UTF16_BE: "utf-16-be",
    codecs.BOM_UTF8: "utf-8",
}


class NotText(UnicodeError):
    """The bytes are not valid in the encoding that applies."""

    def __init__(self, encoding: str, line: int) -> None:
        super().__init__(encoding, line)
        self.encoding = encoding
        self.line = line

    def __str__(self) -> str:
        return f"line {self.line} is not {self.encoding.upper()} text"


def decode(data: bytes, encoding: str | None = None) -> str:
    """Decodes by the byte order mark, or else as UTF-8, or else in the given encoding."""
    for mark, marked in _MARKS.items():
        if data.startswith(mark):
            return _decode(data[len(mark) :], marked)
    if encoding and b"\x1b" in data and data.isascii():  # ISO-2022-JP only looks like UTF-8
        return _decode(data, encoding)
    try:
        return _decode(data, "utf-8")
    except NotText:
        if encoding is None:
            raise
    return _decode(data, encoding)


def _decode(data: bytes, encoding: str) -> str:
    try:
        text = data.decode(encoding)
    except UnicodeDecodeError as error:
        before = data[: error.start].decode(encoding, "replace")
    else:
        if "\0" not in text:  # UTF-16 without a mark is often valid UTF-8, but has zero bytes
            return text
        before = text[: text.index("\0")]
    raise NotText(encoding, 1 + before.count("\n") + before.count("\r") - before.count("\r\n"))
