"""Records the clock readings and unique values of an import, so that a replay gets them again.

Discovery has rewritten the lines that read them. Outside of durable runs, their hook does nothing.
"""

from __future__ import annotations

import builtins
import os
import sys

from coflux._code import _snapshot, _value_sources
from coflux._definitions import _registry
from coflux._execution import _context

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from types import FrameType
    from typing import Any

    from coflux._durable._history import History

_KIND = "import"  # of the observations, whose field "call" has the pickle

# Further and larger values are not replayed.
_MAX_VALUES = 1000
_MAX_PICKLE_BYTES = 4096

_recorded: dict[str, str] = {}  # the pickles of earlier attempts, by key
_values: dict[str, str] = {}  # those of this process
_counts: dict[str, int] = {}  # of the calls at each site
_generators: dict[str, Any] = {}  # by site


def install(history: dict[str, Any]) -> None:
    """Prepares a new process for its import. The dict is a protocol.History."""
    for observation in history.get("observations", ()):
        if observation["kind"] == _KIND:
            _recorded.setdefault(observation["key"], observation["call"])
    setattr(builtins, _snapshot.VALUE_HOOK, _wrap)


def record(history: History) -> None:
    """Adds the values of this process to the history of one of its executions."""
    known = {*history.recorded_keys(_KIND)}
    for key, value in _values.items():
        if key not in known:
            history.add_constant(_KIND, key, value)


def _wrap(site: str, function: Any) -> Any:
    """Returns what the rewritten code calls instead of a function."""
    if not _value_sources.may_be_source(function) or not _is_importing(sys._getframe()):
        return function

    def call(*args: Any, **kwargs: Any) -> Any:
        kind = _value_sources.kind_of(function, [*args, *kwargs.values()])
        if kind == _value_sources.VALUE:
            return _value(site, lambda: function(*args, **kwargs))
        if kind != _value_sources.RANDOM:
            return function(*args, **kwargs)
        if site not in _generators:
            _generators[site] = sys.modules["random"].Random(_value(site, lambda: os.urandom(32)))
        return getattr(_generators[site], function.__name__)(*args, **kwargs)

    return call


def _value(site: str, read: Callable[[], Any]) -> Any:
    import pickle
    from binascii import a2b_base64, b2a_base64

    count = _counts[site] = _counts.get(site, 0) + 1
    key = site if count == 1 else f"{site}, call {count}"
    if key in _recorded:
        return pickle.loads(a2b_base64(_recorded[key]))
    value = read()
    try:
        data = pickle.dumps(value, 4)
    except Exception:
        return value
    if len(data) <= _MAX_PICKLE_BYTES and len(_values) < _MAX_VALUES:
        _values[key] = b2a_base64(data, newline=False).decode()
        context = _context.entered()
        history = None if context is None else context.replay.history
        if history is not None:  # the function is importing the module
            history.add_constant(_KIND, key, _values[key])
    return value


def _is_importing(frame: FrameType | None) -> bool:
    while frame is not None:
        if frame.f_code.co_name == "_find_and_load":
            return True
        frame = frame.f_back
    return _registry.setting_up
