"""A run that a rollback has moved, in the data of format 8 and later. This file never changes."""

import os
from pathlib import Path

from coflux import Retries, workflow

VERSION = "restored"


@workflow(retries=Retries(None, backoff=(3, 3)))
def deliver() -> str:
    if not Path(os.environ["PROMISE"], "open carrier").exists():
        raise ConnectionError("unreachable")
    return VERSION
