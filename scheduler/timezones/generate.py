"""Writes zoneinfo.zip from the Python package `tzdata`, the IANA time zone database.

Run it before a release: pip install -U tzdata && python generate.py

The archive has a TZif file for each zone. Its comment is the version of the database.
"""

from __future__ import annotations

import zipfile
from importlib import resources
from pathlib import Path

import tzdata

if __name__ == "__main__":
    package = resources.files(tzdata)
    with zipfile.ZipFile(Path(__file__).with_name("zoneinfo.zip"), "w") as archive:
        archive.comment = tzdata.IANA_VERSION.encode()
        for name in sorted((package / "zones").read_text().split()):
            archive.writestr(
                zipfile.ZipInfo(name),
                (package / "zoneinfo" / name).read_bytes(),
                zipfile.ZIP_DEFLATED,
            )
