"""Passes stored arguments to the parameters of the same names, after a function has changed.

A step stores the signature for which its arguments were given, in the format of
Parameters.signature. consensus/state/signatures.go applies the same rule.
"""

from __future__ import annotations

import sys

from coflux._parameters import _VAR_KEYWORD, DEFAULT, OPAQUE_SIGNATURE, STUB_PREFIX

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Sequence
    from inspect import Signature
    from typing import Any

    from coflux._base._interfaces import TargetLike


class _Parameter:
    def __init__(self, text: str) -> None:
        self.name = text.strip("*=")
        self.stars = text.count("*")


def _parse(signature: str) -> list[_Parameter]:
    texts = signature.removeprefix(STUB_PREFIX).strip("()").split(",")
    return [_Parameter(text) for text in texts if text]


def positions(stored: str, current: str) -> list[int]:
    """Returns the current position of each stored parameter, or -1 if it no longer exists."""
    old, new = _parse(stored), _parse(current)
    old_names, new_names = [p.name for p in old], [p.name for p in new]

    def position(index: int, name: str) -> int:
        if name in new_names:
            return new_names.index(name)
        others = [i for i, other in enumerate(new_names) if other not in old_names]
        if stored.startswith(STUB_PREFIX) and index in others:
            return index  # a stub may have other names than its function
        stars = old[index].stars  # the entries of *args and **kwargs do not depend on those names
        return next((i for i in others if stars and new[i].stars == stars), -1)

    return [position(index, name) for index, name in enumerate(old_names)]


def inspect_signature(fn: Any, **options: Any) -> Signature:
    """Is like inspect.signature, but evaluates no annotation."""
    import inspect

    if sys.version_info >= (3, 14):
        import annotationlib

        # As strings, because evaluating an undefined name would raise.
        return inspect.signature(fn, annotation_format=annotationlib.Format.STRING, **options)
    return inspect.signature(fn, **options)


def declared_signature(target: TargetLike) -> str:
    """Returns the signature to which the stored arguments of a target are bound."""
    if target.wrapped_task:  # Celery and Django have their own formats
        return OPAQUE_SIGNATURE
    fn: Any = target.fn
    while fn is not None:
        if hasattr(fn, "__signature__"):  # clients then see other parameters than Python callers
            if [*inspect_signature(target.fn).parameters] != [*target.parameters.kinds]:
                return OPAQUE_SIGNATURE
        fn = getattr(fn, "__wrapped__", None)
    return target.parameters.signature


def caller_signature(target: TargetLike) -> str:
    """Returns the signature for which a client gives the arguments of a target, or "" for none."""
    signature = declared_signature(target)
    if signature == OPAQUE_SIGNATURE or not target.parameters.kinds:
        return ""
    return STUB_PREFIX + signature if target.stub else signature


def bind(
    target: TargetLike, stored: str, arguments: Sequence[Any], exact: Sequence[bool] = ()
) -> tuple[list[Any], list[bool]]:
    """Returns stored arguments in the order of a target's parameters, or raises TypeError.

    exact marks the arguments that need no conversion, and is returned in the same order.
    """
    current = declared_signature(target)
    unchanged = [*arguments], [*exact]
    if not stored or OPAQUE_SIGNATURE in (stored, current):
        return unchanged
    old_names, names = [p.name for p in _parse(stored)], [*target.parameters.kinds]
    if old_names == names:
        return unchanged
    sources = _sources(target, stored, arguments)
    values = {names[position]: arguments[index] for position, index in sources.items()}
    is_exact = {names[position]: any(exact[i : i + 1]) for position, i in sources.items()}
    _promote_keywords(target, values, is_exact)
    defaults = target.parameters.defaults
    for name in names:
        if name in values or name in defaults:
            continue
        if stored.startswith(STUB_PREFIX) and hasattr(target.fn, "__wrapped__"):
            return unchanged  # its decorator may supply what the stub omits
        raise _mismatch(target, stored, f"requires the argument {name}")
    count = max((names.index(name) + 1 for name in values), default=0)
    return (
        [values[name] if name in values else defaults[name] for name in names[:count]],
        [is_exact.get(name, True) for name in names[:count]],
    )


def _sources(target: TargetLike, stored: str, arguments: Sequence[Any]) -> dict[int, int]:
    """Returns the index of the stored argument for each position that has one."""
    moved, sources = positions(stored, target.parameters.signature), {}
    while len(moved) < len(target.parameters.kinds) and len(moved) not in moved:
        moved.append(len(moved))  # a surplus argument has no name, so it keeps its position
    for index, argument in enumerate(arguments):
        if argument is DEFAULT:
            continue
        if index >= len(moved):
            raise _mismatch(target, stored, f"has no parameter for argument {index + 1}")
        if moved[index] < 0:
            name = _parse(stored)[index].name
            raise _mismatch(target, stored, f"no longer has the parameter {name}")
        sources[moved[index]] = index
    return sources


def _promote_keywords(
    target: TargetLike, values: dict[str, Any], is_exact: dict[str, bool]
) -> None:
    """Moves the entries of **kwargs that have since become parameters."""
    kinds = target.parameters.kinds
    rest = next((name for name, kind in kinds.items() if kind == _VAR_KEYWORD), "")
    if not isinstance(values.get(rest), dict):
        return
    keywords = values[rest] = dict(values[rest])
    for name in kinds:
        if name in keywords and name not in values and target.parameters.accepts_keyword(name):
            values[name], is_exact[name] = keywords.pop(name), is_exact[rest]


def _mismatch(target: TargetLike, stored: str, problem: str) -> TypeError:
    declared = ", ".join("*" * p.stars + p.name for p in _parse(stored))
    remedy = "Update the stub" if stored.startswith(STUB_PREFIX) else "Change its parameters back"
    return TypeError(
        f"{target.name} was not run: its arguments were given for {target.name}({declared}), but it"
        f" {problem}. {remedy}, or start a new run"
    )
