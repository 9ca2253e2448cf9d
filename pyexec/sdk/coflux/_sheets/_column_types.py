"""Converts a column for types=.

Each value has one candidate interpretation per format that it fits: 1.200 has two, 2,50 has one.
A column's format is the one that fits all its values. If several fit and disagree, it is refused.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Any

from coflux._sheets._table import Table, quote

# A value's candidates, by format. A value that is the same in all formats has the key _ANY.
Candidates = dict[str, Any]
_ANY = ""

_NUMBER_TYPES: tuple[Any, ...] = (Decimal, float, int)
_CURRENCY = re.compile(
    r"(?:US|[ACR])?\$|[€£¥₹₩₽₺₪]|EUR|USD|GBP|CHF|JPY|CNY|CAD|AUD|SEK|NOK|DKK|PLN|CZK|HUF|INR|BRL|zł|Kč|kr\.?|Fr\."
)
_SIGNED = re.compile(
    r"\((?P<parentheses>.+)\)|(?P<sign>[-+]?) *(?P<plain>.*[^-])|(?P<trailing>.+)-"
)
_NUMBERS = {
    point: re.compile(
        rf"(?P<whole>\d*|[1-9]\d{{0,2}}(?P<group>[{group}"
        rf" '])\d{{3}}(?:(?P=group)\d{{3}})*{indian})(?:[{point}](?P<fraction>\d*))?(?P<exponent>[eE][-+]?\d{{1,3}})?",
        re.ASCII,
    )
    for point, group, indian in [(".", ",", r"|[1-9]\d?(?:,\d\d)+,\d{3}"), (",", ".", "")]
}
# The most common forms need no full parse. 1.200 is not among them, because it has two meanings.
_PLAIN_INTEGER = re.compile(r"-?\d{1,50}", re.ASCII)
_PLAIN_NUMBER = re.compile(r"-?(?![1-9]\d{0,2}[.,]\d{3}$)\d+(?:(?P<point>[.,])\d+)?", re.ASCII)
_ISO_DATE = re.compile(
    r"\d{4}-\d\d-\d\d(?:[T ](?:[01]\d|2[0-3]):\d\d(?::\d\d(?:\.\d{3}|\.\d{6})?)?)?", re.ASCII
)
_PLAIN_SIGNS = str.maketrans(
    "−–’\xa0\u202f\u2009０１２３４５６７８９．，－／：", "--'   0123456789.,-/:"
)
# 120,- is a whole amount, not a negative one.
_NO_CENTS = re.compile(r"(?<=\d[.,])(?:--?|—)(?=\)?$)")

_MONTHS = (
    "january february march april may june july august september october november december".split()
)
_TIME = (
    r"(?P<hour>\d\d?):(?P<minute>\d\d)(?::(?P<second>\d\d)(?:[.,](?P<fraction>\d+))?)?"
    r" ?(?P<half>[AP]M)? ?(?P<zone>Z|UTC|[-+]\d\d(?::?[0-5]\d)?)?"
)
_DATE_AND_TIME = re.compile(rf"(?P<date>.+?)(?:(?:T|,? +){_TIME})?", re.IGNORECASE | re.ASCII)
_DATE = re.compile(
    r"(\d+|[a-z]+)([-./ ]) ?(\d+|[a-z]+)[-./, ] ?(\d+)\.?|(\d{4})()(\d\d)(\d\d)",
    re.IGNORECASE | re.ASCII,
)
_BOOLEANS = {"true": True, "yes": True, "1": True, "false": False, "no": False, "0": False}


def convert(table: Table, column: str, kind: Callable[[Any], Any]) -> None:
    """Replaces the values of a column. Empty cells stay None."""

    def cell_error(number: int, problem: str) -> ValueError:
        return ValueError(
            f"Row {number} of {table.source} has {quote(table.rows[number][column])} in the column"
            f" {column}, {problem}."
        )

    if kind not in _TYPES:
        for number, row in table.rows.items():
            try:
                if row[column] is not None:
                    row[column] = kind(row[column])
            except (ValueError, ArithmeticError) as error:
                raise cell_error(number, "which is not a valid value for that column") from error
        return
    values, first_rows = _distinct_values(table, column)
    if kind in _NUMBER_TYPES:
        _check_one_currency(values, cell_error)
    converted = _parse_column(values, *_TYPES[kind], cell_error)
    if _TYPES[kind][0] in (_dates, _datetimes) and (
        short_year_row := next(
            (number for number, value in values.items() if _has_short_year(value)), None
        )
    ):
        table.warnings.append(
            f"The column {column} of {table.source} has two-digit years, which were read"
            f" as 1969 to 2068: {quote(values[short_year_row])} in row {short_year_row} is in"
            f" {converted[short_year_row].year}."
        )
    for row, first_row in zip(table.rows.values(), first_rows):
        row[column] = converted.get(first_row)


def _distinct_values(table: Table, column: str) -> tuple[dict[int, Any], list[int]]:
    """Returns a column's values by row number, and for each row the number of the one with its value.

    A repeated string is left out. Other values are not, because 1, 1.0 and True are equal.
    """
    values = {}
    first_rows = []
    by_text: dict[str, int] = {}
    for number, row in table.rows.items():
        value = row[column]
        first_row = by_text.setdefault(value, number) if type(value) is str else number
        first_rows.append(first_row)
        if first_row == number and value is not None:
            values[number] = value
    return values, first_rows


def amounts(cell: Any) -> tuple[float, float]:
    """Returns a cell's number with a decimal point and with a decimal comma, or else zeros."""
    candidates = _floats(cell)
    default: float = candidates.get(_ANY, 0.0)
    return candidates.get(".", default), candidates.get(",", default)


def _parse_column(
    values: dict[int, Any],
    read: Callable[[Any], Candidates],
    noun: str,
    cell_error: Callable[[int, str], ValueError],
) -> dict[int, Any]:
    candidates = {number: read(value) for number, value in values.items()}
    formats: list[str] = []
    narrowing_row = 0  # the row that last narrowed the formats
    for number, by_format in candidates.items():
        if not by_format:
            raise cell_error(number, f"which is not {noun}")
        if _ANY in by_format or (len(formats) == 1 and formats[0] in by_format):
            continue
        matching = [name for name in formats or by_format if name in by_format]
        if not matching:
            raise cell_error(
                number,
                f"but row {narrowing_row} has {quote(values[narrowing_row])}: write the whole column in one"
                " format",
            )
        if matching != formats:
            formats, narrowing_row = matching, number
    converted = {}
    for number, by_format in candidates.items():
        if _ANY in by_format:
            converted[number] = by_format[_ANY]
            continue
        first = converted[number] = by_format[formats[0]]
        for name in formats[1:]:
            if by_format[name] != first:
                raise cell_error(number, _ambiguous(first, by_format[name]))
    return converted


def _ambiguous(first: Any, second: Any) -> str:
    if isinstance(first, date):
        first, second = (
            f"{day.day} {_MONTHS[day.month - 1].title()} {day.year}" for day in (first, second)
        )
        return (
            f"which can mean {first} or {second}: write the dates like 2026-12-31, or send the"
            " table as .xlsx with date cells"
        )
    small, large = sorted((Decimal(str(first)), Decimal(str(second))), key=abs)
    return (
        f"which can mean {large:.0f} or {small.normalize():f}: write the numbers without thousands"
        " separators and with two or four decimals, or send the table as .xlsx with number cells"
    )


def _check_one_currency(
    values: dict[int, Any], cell_error: Callable[[int, str], ValueError]
) -> None:
    first: tuple[int, str] | None = None
    for number, value in values.items():
        has_symbols = isinstance(value, str) and value.strip("0123456789.,-")
        if has_symbols and (match := _CURRENCY.search(value)):
            first = first or (number, match[0])
            if match[0] != first[1]:
                raise cell_error(
                    number,
                    f"but row {first[0]} has {quote(values[first[0]])}: use one currency for the"
                    " whole column",
                )


def _decimals(value: Any) -> Candidates:
    if type(value) is int:
        return {_ANY: Decimal(value)}
    if type(value) is float:
        return {_ANY: Decimal(f"{value:.15g}")}  # the digits that spreadsheet programs show
    if not isinstance(value, str) or len(value) > 100:
        return {}
    if plain := _PLAIN_NUMBER.fullmatch(value):
        return {plain["point"] or _ANY: Decimal(value.replace(",", "."))}
    text = value.translate(_PLAIN_SIGNS)
    if currency := _CURRENCY.search(text):
        before, after = text[: currency.start()].strip(), text[currency.end() :].strip()
        text = before + after if before in ("", "-", "+", "(") or after in ("", "-", ")") else ""
        if text == "-":  # the accounting format shows zero as "$ -"
            return {_ANY: Decimal(0)}
        if text[:2] in ("-.", "-,"):
            # "Fr. -.50" is half a franc in Switzerland, and negative elsewhere.
            return {}
    signed = _SIGNED.fullmatch(_NO_CENTS.sub("00", text))
    if not signed:
        return {}
    sign = "-" if signed["plain"] is None else signed["sign"]
    found = {}
    for point, pattern in _NUMBERS.items():
        parts = pattern.fullmatch(signed["plain"] or signed["parentheses"] or signed["trailing"])
        if (
            parts
            and (parts["whole"] or parts["fraction"])
            and not (parts["exponent"] and not (parts["whole"] or "0").isdigit())
        ):
            found[point] = Decimal(
                f"{sign}{re.sub('[^0-9]', '', parts['whole'])}.{parts['fraction'] or ''}{parts['exponent'] or ''}"
            )
    return found


def _floats(value: Any) -> Candidates:
    return (
        {_ANY: value}
        if type(value) is float
        else {key: float(number) for key, number in _decimals(value).items()}
    )


def _integers(value: Any) -> Candidates:
    if isinstance(value, str) and _PLAIN_INTEGER.fullmatch(value):
        return {_ANY: int(value)}
    if isinstance(value, str) and re.search(r"\d[eE]", value):
        # Excel turns a long id into a value such as 1.23E+11, which has lost digits.
        return {}
    return {
        key: int(number)
        for key, number in _decimals(value).items()
        if number == number.to_integral_value()
    }


def _date_fields(value: str) -> tuple[re.Match[str] | None, list[str]]:
    """Returns the full match (with the time), and the date as [first, separator, second, third]."""
    match = _DATE_AND_TIME.fullmatch(value.translate(_PLAIN_SIGNS)) if len(value) <= 100 else None
    fields = _DATE.fullmatch(match["date"]) if match else None
    return match, [field for field in fields.groups() if field is not None] if fields else []


def _has_short_year(value: Any) -> bool:
    if not isinstance(value, str) or _ISO_DATE.fullmatch(value):
        return False
    fields = _date_fields(value)[1]
    return bool(fields) and not any(len(field) == 4 and field.isdigit() for field in fields)


def _datetimes(value: Any) -> Candidates:
    if isinstance(value, date):
        return {_ANY: value if isinstance(value, datetime) else datetime.combine(value, time())}
    if isinstance(value, str) and _ISO_DATE.fullmatch(value):
        try:
            return {_ANY: datetime.fromisoformat(value)}
        except ValueError:
            return {}
    match, fields = _date_fields(str(value))
    if not match or not fields or (clock := _time_of_day(match)) is None:
        return {}
    first, separator, second, third = fields
    if first.isalpha():
        orders = {_ANY: (third, first, second)}
    elif len(first) == 4:
        orders = {_ANY: (first, second, third)}
    elif second.isalpha():
        orders = {_ANY: (third, second, first)}
    else:
        orders = {"day first": (third, second, first)}
        if separator != "." or int(second) > 12:  # with dots, assume day first if possible
            orders["month first"] = third, first, second
        if separator != "." and len(first) == len(second) == 2 == len(third):
            orders["year first"] = first, second, third
    found = {}
    for key, (year, month, day) in orders.items():
        names = [
            number
            for number, name in enumerate(_MONTHS, 1)
            if len(month) >= 3 and name.startswith(month.lower())
        ]
        century = 0 if len(year) == 4 else 1900 if year >= "69" else 2000
        with contextlib.suppress(ValueError, OverflowError):
            if len(year) in (2, 4):
                found[key] = datetime.combine(
                    date(century + int(year), names[0] if names else int(month), int(day)), clock
                )
    return found


def _time_of_day(match: re.Match[str]) -> time | None:
    """Returns the time in a match of _TIME: midnight if there is none, None if it is invalid."""
    hour, meridiem, zone = int(match["hour"] or 0), (match["half"] or "").upper(), match["zone"]
    if meridiem and not 1 <= hour <= 12:
        return None
    digits = re.sub("[^0-9]", "", zone or "").ljust(4, "0")
    offset = timedelta(hours=int(digits[:2]), minutes=int(digits[2:]))
    try:
        return time(
            hour % 12 + 12 * (meridiem == "PM") if meridiem else hour,
            int(match["minute"] or 0),
            int(match["second"] or 0),
            int((match["fraction"] or "")[:6].ljust(6, "0")),
            timezone(-offset if zone[0] == "-" else offset) if zone else None,
        )
    except ValueError:
        return None


def _dates(value: Any) -> Candidates:
    return {key: parsed.date() for key, parsed in _datetimes(value).items()}


def _times(value: Any) -> Candidates:
    match = re.fullmatch(_TIME, value, re.IGNORECASE | re.ASCII) if isinstance(value, str) else None
    clock = _time_of_day(match) if match else value
    return {_ANY: clock} if isinstance(clock, time) else {}


def _booleans(value: Any) -> Candidates:
    word = str(value).lower()
    return {_ANY: _BOOLEANS[word]} if word in _BOOLEANS else {}


def _strings(value: Any) -> Candidates:
    if isinstance(value, datetime) and value.time() == time():
        value = value.date()
    return {_ANY: f"{Decimal(f'{value:.15g}'):f}" if type(value) is float else str(value)}


_TYPES: dict[Any, tuple[Callable[[Any], Candidates], str]] = {
    Decimal: (_decimals, "a number"),
    float: (_floats, "a number"),
    int: (_integers, "a whole number"),
    date: (_dates, "a date like 2026-12-31"),
    datetime: (_datetimes, "a date and time like 2026-12-31 14:30"),
    time: (_times, "a time like 14:30"),
    bool: (_booleans, "yes or no"),
    str: (_strings, "text"),
}
