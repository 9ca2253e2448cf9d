"""Applies the table of options to the arguments of decorators and with_ methods, and to calls."""

from __future__ import annotations

from coflux._definitions._definition import ONCE_WINDOW, Definition
from coflux._definitions._table import CALL_OPTIONS, OPTIONS, TARGET_OPTIONS
from coflux._execution import _context
from coflux._options import Options

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping
    from typing import Any

    from coflux._definitions._rows import Option

_CALL_OPTIONS = {option.name: option for option in CALL_OPTIONS}
_DEFAULTS = {name: option.default for name, option in OPTIONS.items()}
_BINDERS = tuple(dict.fromkeys(option.bind for option in TARGET_OPTIONS if option.bind))


class Arguments:
    """The validated arguments of a decorator, which may be applied to several functions."""

    def __init__(self, kind: str, arguments: Mapping[str, Any]) -> None:
        self._values = {**_DEFAULTS, **arguments}
        if self._values["inline"]:
            given = [name for name, value in arguments.items() if value != _DEFAULTS[name]]
            check_inline(given)
        _add_dependent_defaults(kind, self._values)
        # These are parsed later, with the parameters of the function.
        self.call_options = {
            name: value
            for name, value in arguments.items()
            if name in _CALL_OPTIONS and value is not _DEFAULTS[name]
        }
        for name in self.call_options:
            self._check_combination(OPTIONS[name])
        # The targets of one decorator share these objects, which shows in the pickles of sent code.
        self._attributes: dict[str, Any] = {"limits": {}, "needs": {}, "share": []}
        for option in TARGET_OPTIONS:
            if self._values[option.name] is option.default:
                continue
            if option.parse:
                self._values[option.name] = option.parse(self._values[option.name])
            self._check_combination(option)
            if option.attribute:
                self._attributes[option.attribute] = self._values[option.name]
        if memory := self._attributes["needs"].get("memory"):
            self._attributes["limits"].setdefault("memory", int(memory))

    def _is_set(self, name: str) -> bool:
        return OPTIONS[name].is_set(self._values[name])

    def _check_combination(self, option: Option) -> None:
        for name, message in option.requires.items():
            if self._is_set(option.name) and not self._is_set(name):
                raise TypeError(message)
        for name, message in option.conflicts.items():
            if self._is_set(option.name) and self._is_set(name):
                raise TypeError(message)

    def store(self, target: Definition) -> None:
        """Stores all but the call options on a target."""
        vars(target).update(self._attributes)
        for bind in _BINDERS:
            bind(target, self._values)


def _add_dependent_defaults(kind: str, values: dict[str, Any]) -> None:
    """Sets the defaults that depend on other options."""
    is_once_task = kind == "task" and values["once"] is not None
    if values["once_window"] is ONCE_WINDOW and not is_once_task:
        values["once_window"] = None
    if values["on_unknown"] is None and is_once_task:
        values["on_unknown"] = "stop"
    if values["keep_limits"] is None and values["durable"] and _has_lock(values["concurrency"]):
        values["keep_limits"] = True


def check_inline(options: Iterable[str]) -> None:
    """Refuses the options that a task with inline=True cannot have."""
    for name in options:
        if name not in ("inline", "name", "retries"):
            remedy = f"Remove inline=True or {name}="
            if name in ("once", "secrets", "timeout"):
                remedy = f"Remove inline=True, or move {name}= to the workflow"
            raise TypeError(
                f"a task with inline=True cannot have {name}=: it runs in its caller's process,"
                f" and takes only retries=. {remedy}"
            )


def _has_lock(concurrency: Any) -> bool:
    return hasattr(concurrency, "values") and 1 in concurrency.values()


def parse(name: str, value: object) -> Any:
    """Parses a call option that does not refer to parameters."""
    return _CALL_OPTIONS[name].parse(name, value, ())


def change(options: Options, changes: Mapping[str, object]) -> Options:
    """Returns a copy with these call options, in the form that the decorators take."""
    copy = Options(options._parameters)
    vars(copy).update(vars(options))
    for name, value in changes.items():
        option = _CALL_OPTIONS[name]
        parsed = option.parse(name, value, options._parameters)
        if option.attribute == "flags":
            parsed = copy.flags | {name} if parsed else copy.flags - {name}
        setattr(copy, option.attribute, parsed)
    return copy


# Each row with its parsed default, as a tuple because encode() runs for every call.
_ENCODINGS = tuple((row.attribute, parse(row.name, row.default), row) for row in CALL_OPTIONS)
_UNCHANGED = vars(Options(()))


def encode(options: Options) -> dict[str, Any]:
    """Returns the enabled call options in the format of submissions and manifests."""
    out: dict[str, Any] = {}
    if vars(options) | {"_parameters": ()} == _UNCHANGED:  # an ordinary call skips the table
        return out
    for attribute, default, option in _ENCODINGS:
        value = getattr(options, attribute, default)
        if value is default:
            continue
        if attribute == "flags":
            if option.name in value:
                out[option.key] = True
        elif value != default:
            out[option.key] = option.encode(value, options._parameters) if option.encode else value
    return out


def cache_with_code(target: Definition) -> dict[str, object]:
    """Returns the encoded cache option of a target with Cache(code=True)."""
    if target.stub:
        raise ValueError(
            f"{target.name}: a stub does not have the code that Cache(code=True) hashes. Use"
            f" version=, or import the {target.kind} itself"
        )
    from coflux._code import _hash, _import_reads

    cache = target.options.cache
    assert cache is not None
    # The function of a Django task's workflow belongs to this package.
    is_current = not target.has_old_defaults
    fn = target.wrapped_task[1] if target.wrapped_task and is_current else target.fn
    context = _context.entered()
    secrets = _import_reads.secret_names(context and context.job.secrets)
    return {
        **cache.wire(tuple(target.parameters.kinds)),
        "version": (cache.version or "") + _hash.cache_version(fn, secrets),
    }
