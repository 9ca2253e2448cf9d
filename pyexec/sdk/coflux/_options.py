"""The values of call options, and their wire format (adapter protocol 1.1 and 4.1)."""

from __future__ import annotations

import sys

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping
    from datetime import timedelta
    from typing import Any, TypeAlias

    Duration: TypeAlias = float | str | timedelta
    Names: TypeAlias = Iterable[str] | str
    When: TypeAlias = (
        type[BaseException] | tuple[type[BaseException], ...] | Callable[[Exception], bool]
    )
    Tags: TypeAlias = Mapping[str, str | bool | Iterable[str]]


class _Frozen:
    """A substitute for dataclass(frozen=True), which is slow to import."""

    __slots__ = ()

    def _set(self, **values: object) -> None:
        for name, value in values.items():
            object.__setattr__(self, name, value)

    def _values(self) -> dict[str, object]:
        slots: tuple[str, ...] = self.__slots__
        return {name: getattr(self, name) for name in slots}

    def __setattr__(self, name: str, value: object) -> None:
        raise AttributeError(f"cannot assign to field {name!r}")

    def __delattr__(self, name: str) -> None:
        raise AttributeError(f"cannot delete field {name!r}")

    def __eq__(self, other: object) -> bool:
        return type(other) is type(self) and self._values() == other._values()

    def __hash__(self) -> int:
        return hash(tuple(self._values().values()))

    def __repr__(self) -> str:
        return f"{type(self).__name__}({', '.join(f'{name}={value!r}' for name, value in self._values().items())})"

    def __getstate__(self) -> dict[str, object]:
        return self._values()

    def __setstate__(self, state: dict[str, object]) -> None:
        self._set(**state)


class Cache(_Frozen):
    """Reuses the result of an earlier call with equal arguments, for example
    `@task(cache=Cache(3600, params="day"))`.

    In the code, a module that is imported inside a function, or passed on as a value, counts
    as a whole. Installed packages are ignored. So are comments and formatting, unless they change
    the compiled code, as moving a class to another line can from Python 3.13 on.

    The constants that count are numbers, strings, dates, times, UUIDs, paths, enums, regular
    expressions, instances of your own classes and of `SimpleNamespace`, and collections, arrays and
    DataFrames of any size. So do the variables, secrets and project files that the call reads, and
    the files behind its `Path` arguments.

    max_age: the maximum age of the result; None means any age.
    params: the parameters that must be equal; None means all.
    namespace: calls with the same namespace share results; by default, calls of the same target do.
    version: results of other versions are not used. Change it when the function's behavior changes.
    code: whether the cache key includes the code of the function, and of all functions and values
        that it uses from your modules, and the project's files. By default it does, except with a
        namespace or in a stub.
    """

    __slots__ = ("max_age", "params", "namespace", "version", "code")
    max_age: Duration | None
    params: Names | None
    namespace: str | None
    version: str | None
    code: bool | None

    def __init__(
        self,
        max_age: Duration | None = None,
        *,
        params: Names | None = None,
        namespace: str | None = None,
        version: str | None = None,
        code: bool | None = None,
    ) -> None:
        self._set(
            max_age=max_age,
            params=_frozen_names(params),
            namespace=namespace,
            version=version,
            code=code,
        )

    def _with_code(self, code: bool) -> Cache:
        return Cache(**{**self._values(), "code": code})  # type: ignore[arg-type]

    def wire(self, parameters: tuple[str, ...]) -> dict[str, object]:
        out: dict[str, object] = {"params": True}
        if self.params is not None:
            out["params"] = indexes("Cache.params", self.params, parameters)
        if self.max_age is not None:
            out["max_age_ms"] = milliseconds("max_age", self.max_age)
        if self.namespace:
            out["namespace"] = self.namespace
        if self.version:
            out["version"] = self.version
        return out


class Defer(_Frozen):
    """Debounces calls: only the newest waiting call runs, and the others get its result.

    params: the parameters that must be equal; None means all.
    """

    __slots__ = ("params",)
    params: Names | None

    def __init__(self, *, params: Names | None = None) -> None:
        self._set(params=_frozen_names(params))

    def wire(self, parameters: tuple[str, ...]) -> dict[str, object]:
        if self.params is None:
            return {"params": True}
        return {"params": indexes("Defer.params", self.params, parameters)}


_DEFAULT_BACKOFF = (5, 600)  # three retries outlast an outage of half a minute


class Retries(_Frozen):
    """Retries after a failure, for example
    `@task(retries=Retries(5, backoff=(1, 300), when=ConnectionError))`.

    Without backoff and exponential, the delay is 5 to 10 seconds, and doubles up to 10 minutes.
    With exponential backoff, an item that fails in a batch of `map()` has its first retry after
    exactly the minimum.

    limit: the maximum number of retries; None means forever.
    backoff: the minimum and maximum delay. With a limit, the delay grows from the minimum to the
        maximum. Without one, each delay is random within that range.
    exponential: whether the delay doubles instead, with jitter. With `backoff=(1, 300)`, it is 1 to
        2 seconds, then 2 to 4, and so on, up to 150 to 300. If you pass only this option, backoff
        is (1, 60).
    when: an exception class, a tuple of them, or a function that takes the exception and returns
        whether to retry. None retries every failure.
    """

    __slots__ = ("limit", "backoff", "exponential", "when")
    limit: int | None
    backoff: tuple[Duration, Duration]
    exponential: bool
    when: When | None

    def __init__(
        self,
        limit: int | None = None,
        *,
        backoff: tuple[Duration, Duration] | None = None,
        exponential: bool | None = None,
        when: When | None = None,
    ) -> None:
        if backoff is None and exponential is None:
            backoff = _DEFAULT_BACKOFF
            exponential = True
        if backoff is None:
            backoff = (1, 60)
        if exponential is None:
            exponential = False
        if limit is not None and (
            isinstance(limit, bool) or not isinstance(limit, int) or limit < 0
        ):
            raise ValueError(
                f"Retries: limit must be None or a non-negative integer, not {limit!r}"
            )
        if isinstance(backoff, (int, float)):
            raise TypeError(
                f"Retries: backoff must be a minimum and a maximum, such as (1, 300), not {backoff}"
            )
        min_delay, max_delay = backoff
        min_ms, max_ms = milliseconds("backoff", min_delay), milliseconds("backoff", max_delay)
        if min_ms > max_ms:
            raise ValueError(
                f"Retries: in backoff={backoff!r}, the minimum must not exceed the maximum"
            )
        if not isinstance(exponential, bool):
            raise TypeError(f"Retries: exponential must be True or False, not {exponential!r}")
        if exponential and not 0 < min_ms < max_ms:
            raise ValueError(
                f"Retries: with backoff={backoff!r}, the delay cannot double: exponential=True"
                " requires a minimum above 0 and a larger maximum, such as backoff=(1, 300)"
            )
        classes = when if isinstance(when, tuple) else (when,)
        if (
            when is not None
            and not callable(when)
            and not all(_is_exception(entry) for entry in classes)
        ):
            raise TypeError(f"Invalid 'when' argument: {when!r}")
        if backoff is not _DEFAULT_BACKOFF:
            backoff = (min_delay, max_delay)
        self._set(limit=limit, backoff=backoff, exponential=exponential, when=when)

    def _has_default_backoff(self) -> bool:
        return self.backoff is _DEFAULT_BACKOFF  # an equal one that was passed is a copy

    def _values(self) -> dict[str, object]:
        values = super()._values()
        if not self.exponential:
            del values["exponential"]  # older versions read the pickle, and cache keys hash it
        return values

    def __setstate__(self, state: dict[str, object]) -> None:
        super().__setstate__({"exponential": False, **state})

    def wire(self) -> dict[str, object]:
        out: dict[str, object] = {}
        if self.limit is not None:
            out["limit"] = self.limit
        for key, bound in zip(("backoff_min_ms", "backoff_max_ms"), self.backoff):
            if milliseconds("backoff", bound):
                out[key] = milliseconds("backoff", bound)
        if self.exponential:
            out["exponential"] = True
        return out

    def accepts(self, exc: Exception) -> bool | None:
        """Reports whether the error may be retried, or returns None if there is no filter."""
        if self.when is None:
            return None
        if isinstance(self.when, tuple) or _is_exception(self.when):
            return isinstance(exc, self.when)  # type: ignore[arg-type]
        return bool(self.when(exc))


def _is_exception(value: object) -> bool:
    return isinstance(value, type) and issubclass(value, BaseException)


class Streams(_Frozen):
    """How a task writes its streams, for example `@task(streams=Streams(buffer=50))`.

    buffer: how many items the producer may be ahead of the slowest reader. With 0, items are
        produced only on demand; None means no limit.
    timeout: how long the stream may be idle before it is closed; None means forever.
    """

    __slots__ = ("buffer", "timeout")
    buffer: int | None
    timeout: Duration | None

    def __init__(self, *, buffer: int | None = 0, timeout: Duration | None = None) -> None:
        if buffer is not None and (
            not isinstance(buffer, int) or isinstance(buffer, bool) or buffer < 0
        ):
            raise ValueError(
                f"a stream's buffer must be None or a non-negative integer, not {buffer!r}"
            )
        if timeout is not None and milliseconds("timeout", timeout) <= 0:
            raise ValueError(f"a stream's timeout must be greater than 0, not {timeout!r}")
        self._set(buffer=buffer, timeout=timeout)

    def wire(self) -> dict[str, Any]:
        out: dict[str, Any] = {"buffer": self.buffer}
        if self.timeout is not None:
            out["timeout_ms"] = milliseconds("timeout", self.timeout)
        return out


class Options:
    """The normalized options of a target. Targets share them, so they are immutable.

    _definitions/_table.py declares them. A new option needs an attribute here only if Python reads
    it, and then on the class, because a new instance attribute would change the keys of sent code.
    """

    wait: list[int]
    cache: Cache | None
    retries: Retries | None
    defer: Defer | None
    memo: bool | list[int] | None  # None inherits from the run
    requires: dict[str, list[str]]
    flags: frozenset[str]  # the enabled boolean options
    restart: bool
    delay_ms: int
    timeout_ms: int
    lease_ms: int
    priority: int | None
    expires_ms = 0
    streams: Streams | None

    def __init__(self, parameters: tuple[str, ...]) -> None:
        self._parameters = parameters
        self.wait = []
        self.cache = None
        self.retries = None
        self.defer = None
        self.memo = None
        self.requires = {}
        self.flags = frozenset()
        self.restart = True
        self.delay_ms = 0
        self.timeout_ms = 0
        self.lease_ms = 0
        self.priority = None
        self.streams = None


_UNITS = {"ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}


def milliseconds(name: str, value: object) -> int:
    """Converts seconds, a string such as "1h30m", or a timedelta to whole milliseconds."""
    if isinstance(value, str):
        import re  # slow to import, and numbers do not need it

        part = r"([0-9]{1,12}(?:\.[0-9]+)?)(ms|s|m|h|d)"
        if not re.fullmatch(f"(?:{part})+", value):
            raise ValueError(
                f"{name} must be a duration such as '30s', '15m', '1h30m' or '2d', or a number of"
                f" seconds, not {value!r}"
            )
        total = sum(round(float(number) * _UNITS[unit]) for number, unit in re.findall(part, value))
        if total >= 1e15:
            raise ValueError(f"{name} is too long: {value!r}")
        return total
    if "datetime" in sys.modules and isinstance(value, sys.modules["datetime"].timedelta):
        value = value.total_seconds()
    if value is None:
        return 0
    if not isinstance(value, (int, float)):
        raise TypeError(
            f"{name} must be a number of seconds, a string such as '15m' or a timedelta, not"
            f" {value!r}"
        )
    if not 0 <= value < 1e12:
        raise ValueError(f"{name} must be a non-negative duration, not {value!r}")
    return int(value * 1000)


def priority(value: object) -> int:
    if isinstance(value, bool) or not isinstance(value, int) or not 0 <= value <= 9:
        raise ValueError(f"priority must be a number from 0 to 9, not {value!r}")
    return value


def names(value: object) -> tuple[str, ...]:
    """Normalizes a list of names. A string is split on commas."""
    if isinstance(value, str):
        return tuple(part.strip() for part in value.split(",") if part.strip())
    return tuple(value)  # type: ignore[arg-type]


def secret_names(value: Names) -> tuple[str, ...]:
    parsed = names(value)
    for name in parsed:
        if not name.isidentifier() or not name.isascii() or name.startswith("COFLUX_"):
            raise ValueError(
                f"secrets: {name!r} is not a valid secret name: use an environment variable name"
                " such as DB_URL"
            )
    return parsed


def max_calls(reuse_process: object) -> int:
    """Returns the max number of calls in one process. 0 disables reuse."""
    if reuse_process is True:
        return 10_000
    if not isinstance(reuse_process, int) or not 0 <= reuse_process <= 1_000_000:
        raise ValueError(
            f"reuse_process cannot be {reuse_process!r}. Use True, or the maximum number of calls"
            " per process"
        )
    return int(reuse_process)


def shared_calls(share_process: object) -> int:
    """Returns the max number of concurrent calls in one process, or 0 if each has its own."""
    if (
        share_process is True
        or not isinstance(share_process, int)
        or not 0 <= share_process <= 10_000
    ):
        raise ValueError(
            f"share_process cannot be {share_process!r}. Use the maximum number of concurrent calls"
            " in one process, such as 200, and at most 10,000"
        )
    return share_process if share_process > 1 else 0


def indexes(option: str, value: object, parameters: tuple[str, ...]) -> list[int]:
    """Returns the positions of the named parameters, in the order in which they are named."""
    positions = []
    for name in names(value):
        if name not in parameters:
            raise ValueError(f"Unrecognised parameter in {option} ({name})")
        positions.append(parameters.index(name))
    return positions


def tags(value: object) -> dict[str, list[str]]:
    """Normalizes tags to a list of strings for each name."""
    if value and not hasattr(value, "keys"):
        raise TypeError(f'requires must be a dict such as {{"gpu": True}}, not {value!r}')
    out: dict[str, list[str]] = {}
    for name, tag_value in dict(value or {}).items():  # type: ignore[call-overload]
        if isinstance(tag_value, bool):
            out[name] = ["true" if tag_value else "false"]
        elif isinstance(tag_value, str):
            out[name] = [tag_value]
        else:
            out[name] = list(tag_value)
        if not isinstance(name, str) or not all(isinstance(entry, str) for entry in out[name]):
            raise TypeError(
                f"requires must map names to a string, a bool or a list of strings, not {name!r} to"
                f" {tag_value!r}"
            )
    return out


def _frozen_names(value: Names | None) -> Names | None:
    return value if value is None or isinstance(value, str) else tuple(value)
