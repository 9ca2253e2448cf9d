"""Keeps deployed code on the rules for annotations with which it was deployed.

Converted arguments become part of cache keys and of recorded calls, so the rules must not change
when a node is upgraded.
"""

from __future__ import annotations

import functools
import os

from coflux._base import _json

fetched_code = ""  # the directory of the deployed code that 'coflux fix' runs


def is_original() -> bool:
    """Reports whether this process runs code that was deployed with version 0.5.0 or earlier."""
    directory = os.environ.get("COFLUX_DEPLOYED", fetched_code)
    return bool(directory) and _deployed_revision(directory) == 0


@functools.cache
def _deployed_revision(directory: str) -> int:
    """Returns Layout.Annotations, as in node/code/bundle."""
    try:
        with open(os.path.join(directory, ".coflux-layout.json"), "rb") as file:
            return int(_json.loads(file.read()).get("annotations", 0))
    except FileNotFoundError:
        return 0
