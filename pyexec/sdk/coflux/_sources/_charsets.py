"""Decodes the text of emails by the labels of the WHATWG Encoding Standard.

A label stands for the superset that programs really send under it: iso-8859-1 for windows-1252,
gb2312 for gb18030. Labels that the standard lacks or refuses, such as utf-7 and iso-2022-kr, keep
Python's codec.
"""

from __future__ import annotations

import codecs
import contextlib
import functools
import re

# By Python codec, the labels that Python lacks, and its names for the subsets. They are written
# without punctuation.
_LABELS = {
    "utf-8": "unicode11utf8 unicode20utf8 xunicode20utf8",
    "utf-16-le": "csunicode iso10646ucs2 ucs2 unicode unicodefeff utf16",
    "utf-16-be": "unicodefffe",
    "iso8859-6": "csiso88596e csiso88596i iso88596e iso88596i",
    "iso8859-7": "suneugreek",
    "iso8859-8": "csiso88598e csiso88598i iso88598e iso88598i logical visual",
    "iso8859-15": "csisolatin9",
    "koi8-r": "koi koi8",
    "koi8-u": "koi8ru",
    "mac-roman": "csmacintosh mac xmacroman",
    "mac-cyrillic": "xmaccyrillic xmacukrainian",
    "cp874": "dos874 iso885911 tis620 windows874",
    "cp1252": "iso88591",
    "cp1254": "iso88599",
    "gb18030": "csgb2312 gb2312 gb231280 gbk xgbk",
    "big5hkscs": "big5 cnbig5 xxbig5",
    "euc_jp": "cseucpkdfmtjapanese xeucjp",
    "iso2022_jp_ext": "iso2022jp",
    "cp932": "shiftjis windows31j xsjis",
    "cp949": "cseuckr csksc56011987 euckr isoir149 ksc5601 ksc56011989 windows949",
    "x-user-defined": "xuserdefined",
}
_CODECS = {
    **{f"iso8859{part}": f"iso8859-{part}" for part in (2, 3, 4, 5, 6, 7, 8, 10, 13, 14, 15)},
    **{f"xcp{page}": f"cp{page}" for page in range(1250, 1259)},
    **{label: codec for codec, labels in _LABELS.items() for label in labels.split()},
}

_BYTE_ORDER_MARKS = {
    codecs.BOM_UTF8: "utf-8",
    codecs.BOM_UTF16_LE: "utf-16-le",
    codecs.BOM_UTF16_BE: "utf-16-be",
}

# The single bytes on which the standard differs from Python, apart from control characters.
_DIFFERENCES = {
    "cp1255": {0xCA: "\u05ba"},
    "koi8-u": {0xAE: "\u045e", 0xBE: "\u040e"},
    "x-user-defined": {byte: chr(0xF700 + byte) for byte in range(0x80, 0x100)},
}

# Each vendor extension costs a call of a Python function. Text with more errors is not text.
_MAX_EXTENSIONS = 100_000


def codec_for(label: str | None) -> str:
    """Returns the name of the codec for a label, which is UTF-8 if the label is unknown."""
    name = label or "utf-8"
    if _plain(name) not in _CODECS:
        try:
            name = codecs.lookup(name).name
        except (LookupError, ValueError):
            return "utf-8"
    return _CODECS.get(_plain(name), name)


def _plain(label: str) -> str:
    return re.sub(r"[^a-z0-9]", "", label.lower())


def decode(content: bytes, label: str | None) -> str:
    """Returns the text, with U+FFFD in place of invalid bytes."""
    codec = codec_for(label)
    for mark, marked_codec in _BYTE_ORDER_MARKS.items():
        if content.startswith(mark) and not codec.startswith("utf-32"):
            return content[len(mark) :].decode(marked_codec, "replace")
    if codec == "ascii":  # the default of programs that do not know what they send
        with contextlib.suppress(UnicodeDecodeError):
            return content.decode("utf-8")
        codec = "cp1252"
    if codec in _DIFFERENCES or re.fullmatch(r"cp874|cp125\d", codec):
        return content.decode("latin-1").translate(_single_bytes(codec))
    try:
        text = content.decode(codec, "replace")
    except (LookupError, ValueError):  # a codec that is not for text
        return content.decode("utf-8", "replace")
    if 0 < text.count("\ufffd") <= _MAX_EXTENSIONS:
        return content.decode(codec, "coflux.extensions")
    return text


@functools.cache
def _single_bytes(codec: str) -> dict[int, str]:
    base = "ascii" if codec == "x-user-defined" else codec
    table = {
        byte: bytes([byte]).decode(base, "ignore") or (chr(byte) if byte < 0xA0 else "\ufffd")
        for byte in range(0x100)
    }
    return table | _DIFFERENCES.get(codec, {})


def _decode_extension(error: UnicodeError) -> tuple[str, int]:
    """Decodes a character that Windows has added to an encoding, such as € or ①."""
    assert isinstance(error, UnicodeDecodeError)
    pair = error.object[error.start : error.start + 2]
    if error.encoding == "gb18030" and pair[0] == 0x80:
        return "€", error.start + 1
    with contextlib.suppress(UnicodeDecodeError):
        if error.encoding == "big5hkscs":
            return pair.decode("cp950"), error.start + 2
        first = {"euc_jp": 0xA1, "iso2022_jp_ext": 0x21}.get(error.encoding)
        if first and len(pair) == 2 and all(0 <= byte - first < 94 for byte in pair):
            # Shift JIS has the same table, with two rows of 94 for each lead byte.
            lead, trail = divmod((pair[0] - first) * 94 + pair[1] - first, 188)
            shifted = lead + (0x81 if lead < 31 else 0xC1), trail + (0x40 if trail < 63 else 0x41)
            return bytes(shifted).decode("cp932", "replace")[0], error.start + 2
    return "\ufffd", error.end


codecs.register_error("coflux.extensions", _decode_extension)
