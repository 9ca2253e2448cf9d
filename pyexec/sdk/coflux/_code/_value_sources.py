"""Recognizes the functions whose result differs in each process: clocks and unique values."""

from __future__ import annotations

import sys

from coflux._base._package import is_user_code

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Sequence
    from typing import Any

# A replay gets a VALUE again. For RANDOM, it gets the seed, because a choice may be a secret. What
# belongs to the PROCESS is never replayed.
VALUE = "value"
RANDOM = "random"
PROCESS = "process"

# The functions of the time module that read the clock if they have at most this many arguments.
_TIME = {
    "time": 0,
    "time_ns": 0,
    "localtime": 0,
    "gmtime": 0,
    "ctime": 0,
    "asctime": 0,
    "strftime": 1,
}
# The clocks of datetime and of libraries, and the libraries whose now() is part of a query.
_CLOCKS = ("now", "utcnow", "today", "yesterday", "tomorrow", "localdate", "localtime")
_QUERY_BUILDERS = ("sqlalchemy", "pyspark", "ibis", "peewee", "coflux")
# The functions of pandas and NumPy that read the clock if an argument is "now" or "today".
_PARSERS = ("Timestamp", "to_datetime", "Period", "date_range", "bdate_range", "datetime64")

_RANDOM = (
    "random randint randrange getrandbits randbytes uniform gauss choice choices sample shuffle"
)
_UNIQUE = {
    "uuid": dict.fromkeys(("uuid1", "uuid4", "uuid6", "uuid7"), VALUE),
    "secrets": dict.fromkeys(("token_bytes", "token_hex", "token_urlsafe", "randbelow"), VALUE),
    "tempfile": dict.fromkeys(("mkdtemp", "mkstemp", "mktemp"), PROCESS),
    "posix": {"urandom": VALUE, "getpid": PROCESS},
}

NAMES = frozenset((*_TIME, *_CLOCKS, *_RANDOM.split())).union(*_UNIQUE.values())


def may_be_source(function: Any) -> bool:
    if type(function).__module__ != "builtins" and not _is_compiled(function):
        return False  # a proxy may run code for any attribute
    name = getattr(function, "__name__", "")
    return name in NAMES or name in _PARSERS


def kind_of(function: Any, arguments: Sequence[object]) -> str:
    """Returns the kind of a call's result, or "" if every process would get the same."""
    if not may_be_source(function):
        return ""
    name = function.__name__
    owner = getattr(function, "__self__", None)
    module = str(getattr(function, "__module__", None) or getattr(owner, "__module__", ""))
    if module == "time":
        return VALUE if len(arguments) <= _TIME.get(name, -1) else ""
    if name in _PARSERS and module.partition(".")[0] in ("pandas", "numpy"):
        is_now = any(type(one) is str and one.lower() in ("now", "today") for one in arguments)
        return VALUE if is_now else ""
    code = getattr(function, "__code__", None)
    if code is not None and not _is_compiled(function) and is_user_code(code.co_filename):
        return ""
    return kind_by_name(module, name, owner)


def kind_by_name(module: str, name: str, owner: object) -> str:
    """Is like kind_of, for a function that is not the project's. owner is its self."""
    if is_global_generator(owner):
        return RANDOM if name in _RANDOM.split() else ""
    if owner is not None and owner is getattr(sys.modules.get("secrets"), "_sysrand", None):
        return RANDOM
    if name in _CLOCKS and module.partition(".")[0] not in _QUERY_BUILDERS:
        return VALUE
    return _UNIQUE.get(module, {}).get(name, "")


def is_global_generator(owner: object) -> bool:
    return owner is not None and owner is getattr(sys.modules.get("random"), "_inst", None)


def _is_compiled(function: object) -> bool:
    """Reports whether Cython has compiled a function or a method."""
    kind = type(getattr(function, "__func__") if type(function).__name__ == "method" else function)
    return kind.__name__ == "cython_function_or_method"
