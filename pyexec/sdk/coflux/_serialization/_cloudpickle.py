"""Imports cloudpickle, and checks that its version supports this version of Python."""

from __future__ import annotations

import importlib
import re
import sys
from typing import Any


def load() -> Any:
    """Returns the cloudpickle module, or raises an ImportError that says how to install it."""
    try:
        cloudpickle = importlib.import_module("cloudpickle")
    except ImportError:
        raise ImportError(
            "sending code to a mesh requires cloudpickle on this machine, but not on the nodes:"
            f" run '{sys.executable} -m pip install cloudpickle'",
            name="cloudpickle",
        ) from None
    version = getattr(cloudpickle, "__version__", "")  # the copy in _embedded.py has none
    if sys.version_info >= (3, 14) and re.match(r"[0-2]\.|3\.0\.|3\.1\.[01]\b", version):
        raise ImportError(
            f"Python {sys.version_info[0]}.{sys.version_info[1]} needs cloudpickle 3.1.2 or newer,"
            f" but {version} is installed: run"
            f" '{sys.executable} -m pip install --upgrade cloudpickle', and restart this program",
            name="cloudpickle",
        )
    return cloudpickle
