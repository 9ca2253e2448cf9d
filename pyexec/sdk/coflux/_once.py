"""once=: claims the key of an effect before its function is called. See scheduler/calls/once.go."""

from __future__ import annotations

import operator
import sys
from enum import Enum
from string import Formatter

from coflux import _errors, _identity
from coflux._channel import RequestFailed
from coflux._target import _is_generator_function

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Sequence
    from typing import Any

    from coflux._context import Context
    from coflux._target import Target

# Besides str and int, the types whose text identifies a value, by module.
_KEY_TYPES = {"datetime": "date", "decimal": "Decimal", "uuid": "UUID"}

_NO_DEFAULT = object()

_MAX_KEY_BYTES = 200  # see calls.CheckOnceKey


def check(template: object, target: Target[..., Any]) -> str:
    """Returns the option of a target, or raises an error if it is invalid."""
    if not isinstance(template, str) or not template.strip():
        raise TypeError(f'once must be a key such as "charge:{{order_id}}", not {template!r}')
    if "recurrent" in target.options.flags or _is_generator_function(target.fn):
        raise TypeError(
            f"{target.name}: a {target.kind} that is recurrent or has yield cannot have once=,"
            " because its work continues after its result"
        )
    try:
        fields = [field for _, field, _, _ in Formatter().parse(template) if field is not None]
    except ValueError:
        raise ValueError(
            f"once: the braces in {template!r} are unbalanced. Put them around a parameter, as in"
            ' "charge:{order_id}"'
        ) from None
    for field in fields:
        parameter = field.partition(".")[0].partition("[")[0]
        if parameter not in target.parameters.kinds and not target.refusal:
            raise ValueError(
                f"once: {template!r} has {{{field}}}, but the parameters of {target.name}() are:"
                f" {', '.join(target.parameters.kinds) or 'none'}"
            )
    return template


def template_problems(target: Target[..., Any]) -> list[str]:
    """Returns the reason if no arguments can give a valid key.

    It fails a deploy but not the import, which versions that are already deployed must pass.
    """
    parts = Formatter().parse(target.once)
    shortest = "".join(literal + "x" * (field is not None) for literal, field, _, _ in parts)
    if (size := len(shortest.encode(errors="replace"))) > _MAX_KEY_BYTES:
        problem = f"has at least {size} bytes, but the limit is {_MAX_KEY_BYTES}. Shorten it"
    elif any(c < " " or "\x7f" <= c <= "\x9f" for c in shortest):
        problem = "has a control character, such as a newline. Remove it"
    else:
        return []
    return [f"{target.module}.{target.name} cannot run: its once= key {problem}"]


def claim(context: Context, target: Target[..., Any], arguments: Sequence[object]) -> None:
    """Returns if the function may be called. Ends the process if it gets another call's outcome."""
    given = dict(zip(target.parameters.kinds, arguments))
    values = {**target.parameters.defaults, **given}
    if target.parameters.has_placeholders():
        from coflux._signatures import _placeholders

        values = dict(zip(values, _placeholders.with_constants(values.values())))
    params = {
        "key": _format_key(target, values),
        "arguments": _hash_arguments(context, target, given),
    }
    try:
        reply: Any = context.channel.wait(context.start("claim_once", params))
    except RequestFailed as refusal:
        kind = _errors.EffectUnknown if refusal.code == "once_unknown" else _errors.OnceError
        again = "" if context.execution_id.endswith(":1") else " again"
        error = kind(f"{target.name} was not run{again}: {refusal.message}")
        vars(error)["_coflux_refused"] = True
        raise error from None
    if not reply["idempotency_key"]:
        context.channel.drain()
        context.exit()
    context.job.key = reply["idempotency_key"]
    context.reports_key_use = True
    context.once = target.kind == "task"


def _format_key(target: Target[..., Any], values: dict[str, object]) -> str:
    formatter, key = Formatter(), ""
    for literal, field, spec, _ in formatter.parse(target.once):
        key += literal
        if field is None:
            continue
        problem = f"{target.name} was not run: {{{field}}} in once={target.once!r}"
        try:
            value = formatter.get_field(field, (), values)[0]
            text = _format_value(value, spec or "")
        except (AttributeError, LookupError, TypeError, ValueError) as exc:
            raise _errors.OnceError(f"{problem} has no value: {exc!r}") from None
        if not text:
            raise _errors.OnceError(
                f"{problem} is {value!r:.80}, which does not identify an effect. Use a non-empty"
                " string, an integer, a date, a Decimal, a UUID or an enum"
            )
        key += text
    return key


def _format_value(value: Any, spec: str) -> str:
    """Returns the text of a value in a key, or "" if it is no identifier."""
    if isinstance(value, Enum):
        value = value.value
    if isinstance(value, bool):
        return ""
    if hasattr(value, "__index__"):  # also NumPy's integers
        return format(operator.index(value), spec)
    kinds = (getattr(sys.modules.get(module), name, str) for module, name in _KEY_TYPES.items())
    return format(value, spec) if isinstance(value, (str, *kinds)) else ""


def _hash_arguments(context: Context, target: Target[..., Any], given: dict[str, object]) -> str:
    """Hashes the arguments by position. Defaults are left out, so that a parameter can be added."""
    parts = []
    for position, (name, value) in enumerate(given.items()):
        digest = _identity.hash_values(context, [value], True)
        default = target.parameters.defaults.get(name, _NO_DEFAULT)
        if (
            type(default) is not type(value)
            or _identity.hash_values(context, [default], True) != digest
        ):
            parts.append(f"{position} {digest}")
    return _identity.derive("arguments", " ".join(parts))
