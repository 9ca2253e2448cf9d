"""Writes days of a made-up source system: python3 sample_data.py SOURCE FIRST_DAY LAST_DAY CENTS"""

import os
import sys
from datetime import date, timedelta
from pathlib import Path


def deliver(source: str, first: date, last: date, cents: int) -> None:
    directory = Path(os.environ["SOURCES"], source)
    directory.mkdir(parents=True, exist_ok=True)
    for n in range((last - first).days + 1):
        path = directory / f"{first + timedelta(days=n)}.csv"
        path.write_text(f"channel,cents\nsearch,{cents}\nsocial,{cents // 2}\n", encoding="utf-8")


if __name__ == "__main__":
    source, first, last, cents = sys.argv[1:]
    deliver(source, date.fromisoformat(first), date.fromisoformat(last), int(cents))
