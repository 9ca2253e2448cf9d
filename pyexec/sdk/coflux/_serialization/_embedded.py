"""Embeds a notebook's or script's functions and classes in values passed to deployed code.

Each includes the source of cloudpickle, which may not be installed on the nodes. Stored pickles
refer to _load by name.
"""

from __future__ import annotations

import contextlib
import importlib.util
import io
import os
import sys
import zlib
from types import FunctionType, ModuleType
from typing import Any

from coflux import _failures
from coflux._serialization import _by_value, _classes, _cloudpickle, _fragments, _portable

_cloudpickle_source = b""  # compressed


def embedding() -> contextlib.AbstractContextManager[None]:
    """Makes this package's picklers embed the functions and classes of the main module."""
    return _failures.sending_by_value(lambda: reduce)


def reduce(obj: Any) -> Any:
    """Returns the reduce tuple of a function or class of the main module, or NotImplemented."""
    global _cloudpickle_source
    if not isinstance(obj, (type, FunctionType)) or obj.__module__ != "__main__":
        return NotImplemented
    try:
        cloudpickle = _cloudpickle.load()
    except ImportError as exc:
        raise TypeError(f"{obj.__qualname__} is defined in this program, and {exc}") from None
    if not _cloudpickle_source:
        with open(sys.modules[cloudpickle.Pickler.__module__].__file__ or "", "rb") as file:
            _cloudpickle_source = zlib.compress(file.read())
    with _by_value.Dependencies().collecting():
        data = _fragments._dumps(obj)
    return _load, (sys.implementation.cache_tag, _cloudpickle_source, data)


def _load(cache_tag: str, source: bytes, data: bytes) -> Any:
    global _cloudpickle_source
    _by_value.check_python(cache_tag)
    if "cloudpickle" not in sys.modules and importlib.util.find_spec("cloudpickle") is None:
        module = ModuleType("cloudpickle.cloudpickle")
        sys.modules["cloudpickle"] = sys.modules[module.__name__] = module
        exec(compile(zlib.decompress(source), "<cloudpickle>", "exec"), vars(module))
        _cloudpickle_source = source
    if _failures.by_value_default is None and "COFLUX_NODE" in os.environ:
        _failures.by_value_default = lambda: reduce  # the value may be passed on
        _classes.exports_to_main = True
    return _portable.Unpickler(io.BytesIO(data)).load()
