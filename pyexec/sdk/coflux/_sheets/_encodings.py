"""Chooses the encoding of a CSV file.

Unicode is detected reliably. Other files are read as Windows-1252 unless that garbles the requested
columns. Detectors cannot make that decision: given only a few names, they often misidentify Western
text. So chardet, if it is installed, is used only to choose among the other encodings.
"""

from __future__ import annotations

import codecs
import importlib
import re
import unicodedata
from collections.abc import Callable, Iterator, Sequence

from coflux._sheets._table import Table, quote

# The placeholder for bytes that are invalid in the encoding. Valid text has no lone surrogates.
UNDECODABLE = "\udfff"
codecs.register_error("coflux.mark", lambda error: (UNDECODABLE, getattr(error, "end")))

_WESTERN = "cp1252"
_OTHER_ENCODINGS = (
    "cp1250 cp1251 cp1253 cp1254 cp1255 cp1256 cp1257 cp874 cp932 cp949 cp950 gb18030 iso8859-2"
    " iso8859-15 koi8-r cp850 cp852 cp866 mac-roman".split()
)
_BOMS = {
    codecs.BOM_UTF8: "utf-8-sig", codecs.BOM_UTF32_LE: "utf-32", codecs.BOM_UTF32_BE: "utf-32",
    codecs.BOM_UTF16_LE: "utf-16", codecs.BOM_UTF16_BE: "utf-16",
}  # fmt: skip
_SAVE_AS = 'save the file as "CSV UTF-8" or as .xlsx'

# How many distinct non-ASCII words chardet needs, and by what factor its best guess must beat the
# runner-up and Windows-1252. For lists of Spanish names, Windows-1250 leads by up to 1.3.
_MIN_WORDS, _MIN_LEAD, _MIN_LEAD_OVER_WESTERN = 8, 1.1, 3

# The fraction of non-ASCII words that must be implausible for text to count as garbled.
_GARBLED_FRACTION = 0.05

# The letters of Windows-1252 that occur together in the words of one language.
_ALPHABETS = {
    "Catalan": "àèéíïòóúüç",
    "Czech, Slovak": "áäéíóôúýšž",
    "Danish, Norwegian": "æøåéüö",
    "Dutch": "éèëïöü",
    "Estonian, Finnish": "äöõüšž",
    "Faroese": "áíóúýðæø",
    "French": "àâæçéèêëîïôœùûüÿ",
    "German": "äöüßé",
    "Icelandic": "áéíóúýðþæö",
    "Italian": "àèéìòóù",
    "Portuguese": "áàâãçéêíóôõúü",
    "Spanish": "áéíóúñü",
    "Swedish": "åäöéü",
    "Turkish": "çöüâîû",
}

_WORD = re.compile(r"[^\x00-\x40\x5b-\x60\x7b-\x7f\xa0]+")
_LETTERS = re.compile(r"[a-zA-ZÀ-ÖØ-öø-ÿŠšŽžŒœŸ]+")
_LETTER = r"[^\W\d_¹²³¼½¾ºªµƒˆ]"
_SYMBOL = "[£¥¹³¼½¾¯¿¡¬¦¨±¶¸÷ƒ„†‡ˆ‰‹›˜‚¤§“”¢]"
_CONSONANT = "[b-df-hj-np-tv-z]"

# Patterns that occur in no Western language, each with an example of a garbled word.
_MISPLACED_SYMBOL = re.compile(
    rf"""
      [{UNDECODABLE}\x80-\x9f]
    | {_LETTER}{_SYMBOL}+{_LETTER}                                              # Wa³êsa
    | {_LETTER}{{2}}[£¥¯¿¬¦¨¸ƒˆ˜‚¤§] | {_LETTER}{{3}}³                          # Jos‚ Micha³
    | [¯¬¦¨¸ˆ˜¤]{_LETTER} | ƒ[a-z]{{2}} | [£¥³¹][a-z]*[à-ÿ]                     # ¯ak ƒric £ód
    | £(?!mil|bil|tho|per)[a-z]{{4}}                                            # £ukasz
    | [†‡ˆ‰‹ƒ‚„][¡-ÿ†‡ˆ‰‹ƒ‚„](?<![‹‚„][À-ÿ¡¿£§½¼¾]) | [’“”—–][†‡ˆ‰ƒ¶÷¼]         # ‰Á“¡ “c’†
    """,
    re.VERBOSE,
)
_MISPLACED_LETTER = re.compile(
    rf"""
      [a-z][À-ÖÙ-Þ](?![a-zà-ÿ]{{2}}) | [a-z][ŠŽŸ] | ^[A-Z][ŠŽŸŒ][a-z]           # JosŽ MŸller
    | ñ{_CONSONANT} | [aeo]ñ$                                                   # Gdañsk Poznañ
    | {_CONSONANT}[ìù][a-z] | [aeiouy]ø[aio] | ø[áí] | øej | [íuá]è[ek]         # Vìra Dvoøák Ondøej Kuèera
    | ^Œ[wlr] | œ[cnl](?!a) | [a-z]{{3}}œ$ | [ie]æ$                             # Œwidnik Kraœnik Markoviæ
    | õ$ | [áéó].*õ(?!e) | õ(?!e).*[áéó] | [a-z]{{2}}þ$ | oðlu | Ý[bhkls]       # Enikõ Szõkené Ertaþ Ýlker
    | ^[A-Z]š[hlr][a-z]*$                                                       # Kšln
    """,
    re.VERBOSE,
)

# Patterns that are common in UTF-8 text, and rare in other encodings read as UTF-8.
_LIKELY_UTF8 = re.compile(r"[a-zA-Z][À-ž]|[À-ž][a-z]|[–—‘’“”€]|[^\x00-\x7f]{4}")

Parse = Callable[[str], Table | None]


def read(
    name: str, data: bytes, encoding: str | None, columns: Sequence[str], parse: Parse
) -> Table | None:
    """Returns the parsed table, or None if the headings are not found in any encoding."""
    known = _unicode_encoding(data) or encoding or ("utf-8" if data.isascii() else None)
    table = parse(_decode(data, known or "utf-8"))
    damaged = next(((number, cell) for number, cell in _cells(table) if UNDECODABLE in cell), None)
    if table is not None and damaged is None:
        return table
    if damaged is not None and (known or _is_mostly_utf8(table)):
        label = (known or "utf-8").removesuffix("-sig").upper()
        raise ValueError(
            f"Row {damaged[0]} of {name} has a character that is not valid {label}, in"
            f" {quote(damaged[1])}: type it again, and {_SAVE_AS}."
        )
    if known:
        return None
    del table  # free its rows before parsing again
    table = parse(_decode(data, _WESTERN))
    if table is not None:
        return _check_western(name, data, table, parse)
    return (
        None
        if all(column.isascii() for column in columns)
        else _read_by_headings(name, data, parse)
    )


def preview(data: bytes) -> str:
    """Returns the start of a file, decoded well enough to detect its format."""
    return _decode(data[:4096], _unicode_encoding(data) or "utf-8")


def _decode(data: bytes, encoding: str) -> str:
    return data.decode(encoding, "coflux.mark")


def _unicode_encoding(data: bytes) -> str | None:
    """Returns the encoding if it is unambiguous. ASCII is not: ISO-2022-JP looks the same."""
    for bom, encoding in _BOMS.items():
        if data.startswith(bom):
            return encoding
    even, odd = data[0:4096:2].count(0), data[1:4096:2].count(0)
    if max(even, odd) > 4 * min(even, odd) + min(len(data), 4096) // 50 + 1:
        return "utf-16-le" if odd > even else "utf-16-be"
    return "utf-8" if not data.isascii() and UNDECODABLE not in _decode(data, "utf-8") else None


def _cells(table: Table | None) -> Iterator[tuple[int, str]]:
    """Yields the values that depend on the encoding, with their row numbers."""
    for number, row in table.rows.items() if table else ():
        for cell in row.values():
            if cell and not cell.isascii():
                yield number, cell


def _is_mostly_utf8(table: Table | None) -> bool:
    """Reports whether the values decoded as UTF-8 really are UTF-8, apart from a few bytes."""
    cells = {cell for _, cell in _cells(table)}
    intact = [cell for cell in cells if UNDECODABLE not in cell and _LIKELY_UTF8.search(cell)]
    # Asian encodings occasionally match by chance, but never with Latin letters.
    return len(intact) * 3 > len(cells) or any(
        re.search("[a-z]{2}[À-ÿ]|[À-ÿ][a-z]{2}", cell) for cell in intact
    )


def _words(text: str) -> list[str]:
    return [word for word in _WORD.findall(text) if not word.isascii()]


def _is_implausible(word: str) -> bool:
    """Reports whether a word that was read as Windows-1252 belongs to no Western language."""
    if _MISPLACED_SYMBOL.search(word):
        return True
    for letters in _LETTERS.findall(word):
        accented = {letter for letter in letters.lower() if not letter.isascii()}
        if (
            accented
            and _MISPLACED_LETTER.search(letters)
            or not any(accented.issubset(alphabet) for alphabet in _ALPHABETS.values())
        ):
            return True
    return False


def _check_western(name: str, data: bytes, table: Table, parse: Parse) -> Table:
    """Checks a table read as Windows-1252. Returns it or a better decoding, or refuses the file."""
    words: dict[str, tuple[int, str]] = {}  # the first row and cell in which each word occurs
    for number, cell in _cells(table):
        for word in _words(cell):
            words.setdefault(word, (number, cell))
    implausible = [word for word in words if _is_implausible(word)]
    undefined = [word for word in implausible if UNDECODABLE in word]
    guess = _detect(data)
    other = parse(_decode(data, guess)) if guess else None
    if other is not None and (not _is_clean(other) or other.rows == table.rows):
        other = None
    if implausible and other is not None:
        number, cell = next(_cells(other))
        other.warnings.append(
            f"The encoding of {name} was guessed ({guess}): if row {number} does not contain"
            f" {quote(cell)}, {_SAVE_AS}."
        )
        return other
    if undefined or implausible and len(implausible) >= _GARBLED_FRACTION * len(words):
        number, cell = words[(undefined or implausible)[0]]
        raise ValueError(
            f"Row {number} of {name} would be read as {quote(cell)}, because the file's encoding is"
            f" unknown: {_SAVE_AS}."
        )
    suspect = [words[word] for word in implausible]
    if other is not None:
        suspect += [
            (number, cell)
            for number, cell in _cells(table)
            if cell not in other.rows.get(number, {}).values()
        ]
    if suspect:
        table.warnings.append(
            f"Row {suspect[0][0]} of {name} was read as {quote(suspect[0][1])}: if that is"
            f" garbled, {_SAVE_AS}."
        )
    return table


def _read_by_headings(name: str, data: bytes, parse: Parse) -> Table | None:
    """Reads a file in the encoding that yields its headings, such as Částka or Сумма."""
    tables = {
        encoding: table
        for encoding in _OTHER_ENCODINGS
        if (table := parse(_decode(data, encoding))) is not None
    }
    if not tables:
        return None
    clean = {encoding: table for encoding, table in tables.items() if _is_clean(table)}
    first, *others = [*(clean or tables).values()]
    if clean and all(other.rows == first.rows for other in others):
        return first
    if (guess := _detect(data)) in clean:
        return clean[guess]
    number, cell = next(
        (number, cell)
        for number, cell in _cells(first)
        if not _is_clean_text(cell)
        or any(other.rows.get(number) != first.rows[number] for other in others)
    )
    raise ValueError(
        f"Row {number} of {name} may be misread as {quote(cell)}, because the file's encoding is"
        f" unknown: {_SAVE_AS}."
    )


def _is_clean(table: Table) -> bool:
    return all(map(_is_clean_text, {cell for _, cell in _cells(table)}))


def _is_clean_text(text: str) -> bool:
    """Reports whether a string, in any language, shows no sign of a wrong encoding."""
    if UNDECODABLE in text or any(
        unicodedata.category(char) in ("Cc", "Co") for char in text if not char.isascii()
    ):
        return False
    return not re.search(
        rf"{_LETTER}(?:{_SYMBOL}|[©®«»ˇ˘˛˝─-▓]){_LETTER}|[a-zA-Z][Ͱ-ۿ]|[Ͱ-ۿ][a-zA-Z]",
        re.sub("[\u2e80-\uffff]", " ", text),
    )


def _detect(data: bytes) -> str | None:
    """Returns chardet's guess, if it is installed and clearly prefers one to Windows-1252."""
    try:
        chardet = importlib.import_module("chardet")
    except ImportError:
        return None
    # Numbers and repeated words would drown out the evidence.
    words = [
        word
        for word in dict.fromkeys(re.findall(rb"[\x40-\x7e\x80-\xff]+", data[: 4 << 20]))
        if not word.isascii()
    ]
    if len(words) < _MIN_WORDS:
        return None
    sample = b" ".join(words[:5000])
    try:
        results = chardet.detect_all(
            sample,
            ignore_threshold=True,
            include_encodings=[_WESTERN, *_OTHER_ENCODINGS],
            compat_names=False,
        )
    except TypeError:  # an older chardet, installed by another package
        return None
    guesses = [
        (codecs.lookup(result["encoding"]).name, result["confidence"])
        for result in results
        if result["encoding"]
    ]
    if not guesses:
        return None
    best, confidence = guesses[0]
    runner_up = next(
        (
            score
            for encoding, score in guesses
            if _decode(sample, encoding) != _decode(sample, best)
        ),
        0,
    )
    return (
        best
        if confidence
        > max(runner_up * _MIN_LEAD, dict(guesses).get(_WESTERN, 0) * _MIN_LEAD_OVER_WESTERN)
        else None
    )
