"""Imports cloudpickle, and checks that its version supports this version of Python."""

from __future__ import annotations

import importlib
import re
import sys
import typing
from types import FunctionType, GetSetDescriptorType
from typing import Any

from coflux._errors import UnsupportedDefinition


def load() -> Any:
    """Returns the cloudpickle module, or raises an ImportError that says how to install it."""
    try:
        return importlib.import_module("cloudpickle")
    except ImportError:
        raise ImportError(
            "sending code to a mesh requires cloudpickle on this machine, but not on the nodes:"
            f" run '{sys.executable} -m pip install cloudpickle'",
            name="cloudpickle",
        ) from None


def is_outdated() -> bool:
    """Reports whether the loaded cloudpickle fails for some code on this version of Python."""
    return sys.version_info >= (3, 14) and _is_older_than(3, 1, 2)


def check_supported(obj: object) -> None:
    """Raises if an outdated cloudpickle fails for an object. Whatever it can send is accepted.

    Before 3.1.1, it crashes on any function or class. 3.1.1 pickles the internals of annotated
    abstract classes, of TypedDicts and, from Python 3.15, of most other annotated classes. The last
    two would only fail on the node.
    """
    if (
        (isinstance(obj, (type, FunctionType)) and _is_older_than(3, 1, 1))
        or type(obj).__name__ == "_abc_data"
        or obj is getattr(typing, "_TypedDict")
        or (type(obj) is GetSetDescriptorType and not hasattr(obj.__objclass__, obj.__name__))
    ):
        raise UnsupportedDefinition(
            f"Python {sys.version_info[0]}.{sys.version_info[1]} needs cloudpickle 3.1.2 or newer,"
            f" but {_version()} is installed: run"
            f" '{sys.executable} -m pip install --upgrade cloudpickle', and restart this program"
        )


def _version() -> str:
    """Returns the loaded version, or "" for the copy that _embedded.py loads on a node."""
    return getattr(sys.modules["cloudpickle"], "__version__", "")


def _is_older_than(*version: int) -> bool:
    numbers = re.findall(r"\d+", _version())
    return bool(numbers) and tuple(map(int, numbers[:3])) < version
