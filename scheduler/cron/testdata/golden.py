"""Adds time zones to cronsim.golden.

    pip install cronsim==2.9 && python golden.py Europe/Berlin ... >> cronsim.golden

For each time zone and expression, the file has a hash of all due times in 20 years, as Unix times.
It uses past years, because the rules for future ones change. A zone takes about a minute.
"""

import hashlib
import sys
import zoneinfo
from datetime import datetime, timezone

from cronsim import CronSim

EXPRESSIONS = [
    "30 2 * * *",
    "15 0,1,23 * * sat,sun,mon",
    "20 * 26-31 3,10 *",
    "*/15 0-4 1-8 4,9,11 *",
    "0 0 L * *",
    "45 1 * * 5L",
    "0 3 * * sun#2",
    "0 12 13 * fri",
]
BEGIN, END = datetime(2004, 1, 1, tzinfo=timezone.utc), datetime(2024, 1, 1, tzinfo=timezone.utc)

for zone in sys.argv[1:]:
    row = [zone]
    for expression in EXPRESSIONS:
        digest = hashlib.sha256()
        for at in CronSim(expression, BEGIN.astimezone(zoneinfo.ZoneInfo(zone))):
            if at >= END:
                break
            digest.update(b"%d\n" % at.timestamp())
        row.append(digest.hexdigest()[:8])
    print("\t".join(row), flush=True)
