"""Parses the options limits, needs, concurrency and rate, and applies resource limits."""

from __future__ import annotations

from coflux._base import _platform
from coflux._options import milliseconds

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Mapping
    from datetime import timedelta
    from typing import Union

    from coflux._parameters import Parameters

    Limits = Mapping[str, Union[int, str, timedelta]]
    Concurrency = Mapping[str, int]
    Rates = Mapping[str, str]
    Needs = Mapping[str, Union[int, float, str]]

_MINIMUM = {"memory": 32 << 20, "cpu": 1, "files": 32}
_UNITS = {"K": 10, "M": 20, "G": 30, "T": 40}
_PERIODS = {"s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}  # milliseconds
_CPU_GRACE = 1  # seconds of CPU time between SIGXCPU and SIGKILL


def parse(limits: object) -> dict[str, int]:
    """Parses limits= into bytes of memory, seconds of CPU time and a number of open files."""
    if limits is None:
        return {}
    if not isinstance(limits, dict):
        raise TypeError(
            'limits must be a dict such as {"memory": "2G", "cpu": 60}, not'
            f" {type(limits).__name__}"
        )
    parsed = {}
    for name, value in limits.items():
        if name not in _MINIMUM:
            raise ValueError(f"unknown limit {name!r}: valid limits are memory, cpu and files")
        if name == "cpu" and (isinstance(value, str) or hasattr(value, "total_seconds")):
            value = -(-milliseconds("limits: 'cpu'", value) // 1000)  # Linux counts whole seconds
        parsed[name] = _amount("limits", name, value)
    return parsed


def _amount(option: str, name: str, value: object) -> int:
    number = _bytes(value) if name == "memory" and isinstance(value, str) else value
    if not isinstance(number, int) or isinstance(number, bool):
        raise ValueError(
            f"{option}: {name!r} cannot be {value!r}. Use an integer"
            + (", or a size such as '200M' or '2G'" if name == "memory" else "")
        )
    if number < _MINIMUM[name]:
        raise ValueError(f"{option}: {name!r} cannot be {value!r}. The minimum is {_MINIMUM[name]}")
    return number


def resources(needs: object) -> dict[str, int | float]:
    """Parses needs=: memory in bytes, and other resources as numbers."""
    if needs is None:
        return {}
    if not isinstance(needs, dict):
        raise TypeError(
            f'needs must be a dict such as {{"gpu": 1, "memory": "8G"}}, not {type(needs).__name__}'
        )
    parsed: dict[str, int | float] = {}
    for name, value in needs.items():
        if (
            not isinstance(name, str)
            or not 0 < len(name) <= 20
            or not name.isascii()
            or not name.replace("-", "_").isidentifier()
        ):
            raise ValueError(
                f"needs: {name!r} is not a valid resource name. Use 1 to 20 letters, digits, _ and"
                " -"
            )
        if name == "memory":
            parsed[name] = _amount("needs", name, value)
            continue
        if (
            not isinstance(value, (int, float))
            or isinstance(value, bool)
            or not 0.001 <= value < 1e9
        ):
            raise ValueError(f"needs: {name!r} cannot be {value!r}. Use a number of at least 0.001")
        if name == "gpu" and value > 1 and value != int(value):
            raise ValueError(
                f"needs: 'gpu' cannot be {value!r}. Use an integer, or a fraction of one GPU such"
                " as 0.5"
            )
        parsed[name] = value
    return parsed


def parse_named_limits(
    concurrency: object, rate: object, parameters: Parameters, function: str
) -> list[tuple[str, dict[str, object]]]:
    """Parses concurrency= and rate= into named limits.

    A placeholder such as {customer} in a name is replaced with the value of that parameter.
    """
    limits: list[tuple[str, dict[str, object]]] = []
    for option, declared, example in (
        ("concurrency", concurrency, '{"warehouse": 3}'),
        ("rate", rate, '{"api": "10/m"}'),
    ):
        if declared is None:
            continue
        if not isinstance(declared, dict):
            raise TypeError(
                f"{option} must be a dict such as {example}, not {type(declared).__name__}"
            )
        for name, limit in declared.items():
            if not isinstance(name, str) or not 0 < len(name) <= 100 or not name.isprintable():
                raise ValueError(
                    f"{option}: {name!r} is not a valid name. Use a string of 1 to 100 printable"
                    " characters"
                )
            spec: dict[str, object] = (
                {"limit": _parse_concurrency(name, limit)}
                if option == "concurrency"
                else {"limit": 0, "rate": _rate(name, limit)}
            )
            for parameter in placeholders(option, name):
                if parameter not in parameters.kinds:
                    known = ", ".join(parameters.kinds) or "none"
                    raise ValueError(
                        f"{option}: {name!r} has {{{parameter}}}, but the parameters of"
                        f" {function}() are: {known}"
                    )
            limits.append((name, spec))
    return limits


def _parse_concurrency(name: str, limit: object) -> int:
    if not isinstance(limit, int) or isinstance(limit, bool) or limit < 1:
        raise ValueError(
            f"concurrency: {name!r} cannot be limited to {limit!r}. Use a positive integer"
        )
    return limit


def _rate(name: str, text: object) -> dict[str, int]:
    """Parses a rate into a count and a period in milliseconds."""
    count, _, period = text.partition("/") if isinstance(text, str) else ("", "", "")
    multiplier = period[:-1] or "1"
    if period[-1:] in _PERIODS and all(
        part.isascii() and part.isdigit() and len(part) < 8 for part in (count, multiplier)
    ):
        rate = {"count": int(count), "period": int(multiplier) * _PERIODS[period[-1:]]}
        if rate["count"] and 0 < rate["period"] <= 31 * _PERIODS["d"]:
            return rate
    raise ValueError(
        f"rate: {name!r} cannot have the rate {text!r}. Use a count and a period of up to 31 days,"
        " such as '10/m' or '100/15m'"
    )


def placeholders(option: str, name: str) -> list[str]:
    """Returns the parameter names in braces."""
    names = []
    for part in name.split("{")[1:]:
        parameter, closing_brace, rest = part.partition("}")
        if not closing_brace or "}" in rest:
            raise ValueError(
                f"{option}: the braces in {name!r} are unbalanced. Put them around a parameter, as"
                " in 'customer:{customer_id}'"
            )
        names.append(parameter)
    return names


def apply(limits: dict[str, int]) -> None:
    """Sets the rlimits of this process, capped at the node's limits."""
    import resource

    kinds = {
        "memory": resource.RLIMIT_DATA,
        "cpu": resource.RLIMIT_CPU,
        "files": resource.RLIMIT_NOFILE,
    }
    for name, value in limits.items():
        if name in _platform.UNSUPPORTED_LIMITS:
            continue
        soft, hard = (
            number if number != resource.RLIM_INFINITY else 1 << 62
            for number in resource.getrlimit(kinds[name])
        )
        soft = min(value, soft)
        hard = min(soft + (_CPU_GRACE if name == "cpu" else 0), hard)
        resource.setrlimit(kinds[name], (soft, hard))


def _bytes(text: str) -> int | None:
    """Parses a size such as "1.5G" or "200 MiB", as node/text/bytesize does in Go."""
    digits = text.strip().upper().removesuffix("B")
    shift = _UNITS.get(digits.removesuffix("I")[-1:], 0)
    if shift:
        digits = digits.removesuffix("I")[:-1]
    whole, _, fraction = digits.strip().partition(".")
    digits = whole + fraction
    if not digits.isascii() or not digits.isdigit():
        return None
    scale: int = 10 ** len(fraction)
    return (int(digits) << shift) // scale
