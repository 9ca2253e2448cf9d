"""Writes holidays.tsv.gz from the Python package `holidays`.

Run it before a release: pip install -U holidays && python generate.py

The first line names the source. A line that starts with `=` starts a country or region: code, name,
weekend (0 = Sunday), last year. Its days follow: date, `f` (day off) or `w` (workday), name. A
region lists only its differences from the country, with `-` for a day that it does not observe.
"""

from __future__ import annotations

import gzip
import re
import warnings
from collections.abc import Iterator
from datetime import date
from pathlib import Path
from typing import Any

import holidays
from holidays.registry import COUNTRIES, FINANCIAL

# The package covers Hindu calendar holidays only through 2035.
FIRST, LAST = 2025, 2035

# Hong Kong's default category has only the statutory holidays. Banks and offices close on the
# general ones.
EXTRA_CATEGORIES = {"HK": ["optional"]}

Days = dict[date, tuple[str, str]]


def load(cls: Any, region: str | None) -> tuple[Any, Days]:
    language = "en_US" if "en_US" in cls.supported_languages else None
    # De facto holidays, such as Christmas Eve in Sweden, are days off by law without being called
    # public holidays.
    candidate_categories = [
        cls.default_category,
        "de_facto",
        *EXTRA_CATEGORIES.get(getattr(cls, "country", ""), []),
    ]
    categories = [
        category for category in candidate_categories if category in cls.supported_categories
    ]
    place = cls(
        subdiv=region,
        years=range(FIRST, min(LAST, cls.end_year) + 1),
        language=language,
        categories=categories,
    )
    days = {day: ("w", "") for day in place.weekend_workdays} | {
        day: ("f", name) for day, name in place.items()
    }
    return place, {day: entry for day, entry in days.items() if FIRST <= day.year <= LAST}


def section(code: str, name: str, place: Any, days: Days, parent: Days) -> Iterator[str]:
    last = min(LAST, place.end_year)
    weekend = "".join(
        sorted(
            str(date(last, 6, day).isoweekday() % 7)
            for day in range(1, 8)
            if place.is_weekend(date(last, 6, day))
        )
    )
    yield f"={code}\t{name}\t{weekend}\t{last}"
    for day in sorted(days.keys() | parent.keys()):
        if days.get(day) != parent.get(day):
            yield "\t".join((day.isoformat(), *days.get(day, ("-", ""))))


def lines() -> Iterator[str]:
    yield f"holidays {holidays.__version__}"
    for class_name, code, *_ in [*COUNTRIES.values(), *FINANCIAL.values()]:
        cls = getattr(holidays, class_name).get_entity()
        name = (
            re.sub(r"(?<=[a-z])(?=[A-Z])", " ", class_name)
            .replace(" And ", " and ")
            .replace(" Of ", " of ")
            .replace(" The ", " the ")
        )
        country, days = load(cls, None)
        yield from section(code, name, country, days, {})
        for region in cls.subdivisions:
            region_name = max(
                (alias for alias, target in cls.subdivisions_aliases.items() if target == region),
                key=len,
                default=region,
            )
            yield from section(
                f"{code}-{region.upper().replace(' ', '-')}",
                f"{name}, {region_name}",
                *load(cls, region),
                days,
            )


if __name__ == "__main__":
    warnings.simplefilter("error", UserWarning)  # the package warns about unsupported years
    Path(__file__).with_name("holidays.tsv.gz").write_bytes(
        gzip.compress("\n".join(lines()).encode(), mtime=0)
    )
