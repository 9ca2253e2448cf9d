"""The functions that the table of options refers to."""

from __future__ import annotations

from coflux import _options, _schedules
from coflux._options import Cache, Defer, Retries, Streams, indexes, milliseconds
from coflux._parameters import (
    has_async_wrapper,
    is_async,
    is_async_generator,
    is_generator_function,
)

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from coflux._definitions._definition import Definition

_CLEANUP = "5m"  # of a durable workflow


def misread_flag(value: object) -> str:
    if isinstance(value, str) and value.lower() in ("false", "no", "off", "0"):
        return "means True, like any string that is not empty. Pass True or False"
    return ""


def misread_duration(value: object) -> str:
    return 'means one second. Pass a duration such as "15m"' if value is True else ""


# The parsers of call options.


def boolean(name: str, value: object, parameters: tuple[str, ...]) -> bool:
    return bool(value)


def duration(name: str, value: object, parameters: tuple[str, ...]) -> int:
    return milliseconds(name, value)


def wait(name: str, value: object, parameters: tuple[str, ...]) -> list[int]:
    if isinstance(value, bool):
        return list(range(len(parameters))) if value else []
    return sorted(set(indexes(name, value, parameters)))


def cache(name: str, value: Any, parameters: tuple[str, ...]) -> Cache | None:
    if value is True:
        return Cache()
    if isinstance(value, Cache):
        return value
    return Cache(value) if milliseconds(name, value) else None


def retries(name: str, value: object, parameters: tuple[str, ...]) -> Retries | None:
    if isinstance(value, bool) or value is None:
        value = Retries() if value else Retries(0)
    elif isinstance(value, int):
        value = Retries(value)
    elif not isinstance(value, Retries):
        raise TypeError(f"retries must be a number, a bool or Retries, not {value!r}")
    if value._has_default_backoff():  # the options must keep it wherever they are unpickled
        value = Retries(value.limit, backoff=(*value.backoff,), exponential=True, when=value.when)
    return None if value.limit == 0 else value


def defer(name: str, value: object, parameters: tuple[str, ...]) -> Defer | None:
    if not isinstance(value, Defer) and not isinstance(value, bool) and value is not None:
        raise TypeError(f"defer must be a bool or Defer, not {value!r}")
    return value if isinstance(value, Defer) else Defer() if value else None


def memo(name: str, value: object, parameters: tuple[str, ...]) -> bool | list[int] | None:
    if value is None or isinstance(value, bool):
        return value
    return indexes(name, value, parameters)


def requires(name: str, value: object, parameters: tuple[str, ...]) -> dict[str, list[str]]:
    return _options.tags(value)


def priority(name: str, value: object, parameters: tuple[str, ...]) -> int | None:
    return None if value is None else _options.priority(value)


def expires(name: str, value: object, parameters: tuple[str, ...]) -> int:
    if value is None:
        return 0
    if isinstance(value, bool) or not milliseconds(name, value):
        raise ValueError(f'expires must be a duration such as "10m", or None, not {value!r}')
    return milliseconds(name, value)


def streams(name: str, value: object, parameters: tuple[str, ...]) -> Streams | None:
    if value is not None and not isinstance(value, Streams):
        raise TypeError(f"streams must be Streams, not {value!r}")
    return value


# The parsers of target options. They import what few targets need, to keep `import coflux` fast.


def stops_callers(on_unknown: object) -> bool:
    if on_unknown not in ("raise", "stop"):
        raise ValueError(f'on_unknown must be "raise" or "stop", not {on_unknown!r}')
    return on_unknown == "stop"


def keep_limits(value: object) -> bool:
    if not isinstance(value, bool):
        raise TypeError(f"keep_limits must be True or False, not {value!r}")
    return value


def cleanup(value: object) -> int:
    if value is True:
        raise TypeError('cleanup must be a duration, such as "5m", not True')
    return milliseconds("cleanup", value)


def groups(share: object) -> list[str]:
    from coflux._definitions import _desk

    return _desk.groups(share)


def limits(value: object) -> dict[str, int]:
    from coflux._definitions import _limits

    return _limits.parse(value)


def needs(value: object) -> dict[str, int | float]:
    from coflux._definitions import _limits

    return _limits.resources(value)


def linger(value: object) -> float:
    return milliseconds("linger", value) / 1000


# The functions that check target options against the function, and store them.


def bind_on_unknown(target: Definition, values: Mapping[str, Any]) -> None:
    if values["on_unknown"]:
        target.stops_callers = True


def bind_cleanup(target: Definition, values: Mapping[str, Any]) -> None:
    has_default = values["cleanup"] is None and values["durable"] and not values["reuse_process"]
    if values["cleanup"]:
        if is_generator_function(target.fn):
            raise TypeError(
                f"{target.name}: a workflow with yield cannot have cleanup=, because it finishes as"
                " soon as its stream is open. Write the stream in a task"
            )
        target.cleanup_ms = values["cleanup"]
    elif has_default and not is_generator_function(target.fn):
        target.cleanup_ms = milliseconds("cleanup", _CLEANUP)
        target.has_default_cleanup = True


def bind_share_process(target: Definition, values: Mapping[str, Any]) -> None:
    if not values["share_process"]:
        return
    if not (is_async(target.fn) or has_async_wrapper(target.fn) or is_async_generator(target.fn)):
        raise TypeError(
            f"{target.name}: share_process needs an `async def` function. For a"
            " synchronous one, call it with `await asyncio.to_thread(...)` from an async"
            f" {target.kind}, or use reuse_process=True"
        )
    target.shared_calls = values["share_process"]


def bind_inline(target: Definition, values: Mapping[str, Any]) -> None:
    if not values["inline"]:
        return
    if is_generator_function(target.fn):
        raise TypeError(
            f"{target.name}: a task with yield cannot be inline, as its stream needs its own"
            " process. Remove inline=True, or return a list"
        )
    target.inline = True


def bind_once(target: Definition, values: Mapping[str, Any]) -> None:
    once = values["once"]
    if once is None and values["once_compare"] is None and values["once_window"] is None:
        return
    from coflux._definitions import _once_options

    if values["once_compare"] is not None:
        target.once_compare = _once_options.check_compared(values["once_compare"], once, target)
    if values["once_window"] is not None:
        target.once_window = _once_options.check_window(values["once_window"], once, target)
    target.once = _once_options.check(once, target)


def bind_schedule(target: Definition, values: Mapping[str, Any]) -> None:
    schedule = values["schedule"]
    if not isinstance(schedule, list):
        target.schedule = schedule
    elif not target.refusal:
        _schedules.check_arguments(schedule, target.name, target.parameters)
        target.schedules = schedule


def bind_alerts(target: Definition, values: Mapping[str, Any]) -> None:
    target.watch = _schedules.alert_settings(
        values["late_after"], values["deadline"], values["on_failure"], target.module
    )


def bind_named_limits(target: Definition, values: Mapping[str, Any]) -> None:
    if target.refusal or (values["concurrency"] is None and values["rate"] is None):
        return
    from coflux._definitions import _limits

    target.shared = _limits.parse_named_limits(
        values["concurrency"], values["rate"], target.parameters, target.name
    )
