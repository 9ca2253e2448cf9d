"""Checks the options once, once_compare and once_window against a function."""

from __future__ import annotations

from string import Formatter

from coflux import _options
from coflux._definitions._definition import Definition
from coflux._once import OnceWindow
from coflux._parameters import is_generator_function


def check_compared(value: object, template: object, target: Definition) -> tuple[str, ...]:
    """Returns the once_compare option of a target, or raises an error if it is invalid."""
    if template is None:
        raise TypeError(f"{target.name}: once_compare= requires once=")
    if isinstance(value, bool):
        raise TypeError(f'once_compare must list parameters, as in ["cents"], not {value!r}')
    names = _options.names(value)
    for name in names:
        if name not in target.parameters.kinds and not target.refusal:
            raise ValueError(
                f"once_compare has {name!r}, but the parameters of {target.name}() are:"
                f" {', '.join(target.parameters.kinds) or 'none'}"
            )
    return names


def check_window(value: object, template: object, target: Definition) -> OnceWindow:
    """Returns the once_window option of a target, or raises an error if it is invalid."""
    if template is None:
        raise TypeError(f"{target.name}: once_window= requires once=")
    if isinstance(value, bool):
        raise TypeError(f'once_window must be a duration, such as "23h", not {value!r}')
    window = _options.milliseconds("once_window", value)
    if not window:
        raise ValueError(
            f'once_window must be a positive duration, such as "23h", not {value!r}. For a receiver'
            ' that never forgets a key, use a long one, such as "400d"'
        )
    return OnceWindow(window)


def check(template: object, target: Definition) -> str:
    """Returns the option of a target, or raises an error if it is invalid."""
    if not isinstance(template, str) or not template.strip():
        raise TypeError(f'once must be a key such as "charge:{{order_id}}", not {template!r}')
    if "recurrent" in target.options.flags or is_generator_function(target.fn):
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
