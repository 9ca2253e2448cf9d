"""The parameters and kind of a target's function, and the wire layout of its arguments.

Arguments are sent as a list with one entry per parameter, in definition order. *args is one list in
it, and **kwargs one dict.
"""

from __future__ import annotations

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from types import CodeType
    from typing import Any

_Function = type(lambda: None)

# The kinds of parameters, numbered as in inspect.
_POSITIONAL_ONLY, _POSITIONAL_OR_KEYWORD, _VAR_POSITIONAL, _KEYWORD_ONLY, _VAR_KEYWORD = range(5)


# The placeholder for an omitted argument that precedes a supplied one. Only nodes send it, for
# external calls.
DEFAULT = object()

# As in consensus/state/signatures.go.
OPAQUE_SIGNATURE, STUB_PREFIX = "(...)", "stub"

# The base classes of the defaults that describe a parameter, with their packages.
_PLACEHOLDERS = {"ParameterInfo": "typer.", "FieldInfo": "pydantic.", "Depends": "fastapi."}
_PLAIN_TYPES = frozenset((str, int, float, bool, type(None), tuple, list, dict))


class Parameters:
    kinds: dict[str, int]  # by name, in definition order
    defaults: dict[str, object]
    simple: bool  # all can be passed positionally
    signature: str  # stored with the arguments of a call, as in "(ref,cents=,*rest,**options)"
    equivalent_signatures: tuple[str, ...]  # arguments stored with these need no _binding.py

    def __init__(self, fn: Any) -> None:
        """Raises ValueError if fn has no signature."""
        decorated, fn = fn, unwrapped(fn)
        if type(fn) is _Function:
            self._read(fn.__code__, fn.__defaults__ or (), fn.__kwdefaults__ or {})
        else:
            import inspect  # slow to import, and plain functions do not need it

            declared = inspect.signature(fn).parameters.values()
            self.kinds = {parameter.name: int(parameter.kind) for parameter in declared}
            self.defaults = {
                parameter.name: parameter.default
                for parameter in declared
                if parameter.default is not parameter.empty
            }
        if self.kinds and decorated is not fn and _has_hydra_main(decorated):
            self.defaults.setdefault(next(iter(self.kinds)), None)
        for name, kind in self.kinds.items():
            if kind in (_VAR_POSITIONAL, _VAR_KEYWORD):
                self.defaults[name] = () if kind == _VAR_POSITIONAL else {}
        self.simple = all(kind <= _POSITIONAL_OR_KEYWORD for kind in self.kinds.values())
        self._set_signature()

    def __getstate__(self) -> dict[str, Any]:
        # The pickle is part of the cache keys of sent code, so it must stay as in version 0.5.0.
        derived = "signature", "equivalent_signatures"
        return {name: value for name, value in vars(self).items() if name not in derived}

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state)
        self._set_signature()

    def _set_signature(self) -> None:
        self.signature = f"({','.join(map(self._describe, self.kinds))})"
        self.equivalent_signatures = self.signature, STUB_PREFIX + self.signature, ""

    def _describe(self, name: str) -> str:
        stars = {_VAR_POSITIONAL: "*", _VAR_KEYWORD: "**"}.get(self.kinds[name], "")
        return name + "=" if name in self.defaults and not stars else stars + name

    def accepts_keyword(self, name: str) -> bool:
        """Reports whether a keyword argument goes to a parameter of that name."""
        return self.kinds.get(name) in (_POSITIONAL_OR_KEYWORD, _KEYWORD_ONLY)

    def _read(
        self, code: CodeType, defaults: tuple[object, ...], keyword_defaults: Mapping[str, object]
    ) -> None:
        names = code.co_varnames
        count, end = code.co_argcount, code.co_argcount + code.co_kwonlyargcount
        self.kinds = {
            name: _POSITIONAL_ONLY if i < code.co_posonlyargcount else _POSITIONAL_OR_KEYWORD
            for i, name in enumerate(names[:count])
        }
        self.defaults = dict(zip(names[count - len(defaults) : count], defaults))
        if code.co_flags & 0x04:  # inspect.CO_VARARGS
            self.kinds[names[end]] = _VAR_POSITIONAL
            end += 1
        self.kinds.update(
            dict.fromkeys(names[count : count + code.co_kwonlyargcount], _KEYWORD_ONLY)
        )
        if code.co_flags & 0x08:  # inspect.CO_VARKEYWORDS
            self.kinds[names[end]] = _VAR_KEYWORD
        self.defaults.update(keyword_defaults)

    def pack(
        self, function: str, args: Sequence[object], kwargs: Mapping[str, object]
    ) -> list[object]:
        """Returns a call's wire layout. A default is included only if a later argument is set."""
        by_position = [name for name, kind in self.kinds.items() if kind <= _POSITIONAL_OR_KEYWORD]
        packed = dict(zip(by_position, args))
        if len(args) > len(by_position):
            args_name = self._name_of_kind(_VAR_POSITIONAL)
            if args_name is None:
                raise _too_many_arguments_error(function, len(by_position), len(args))
            packed[args_name] = tuple(args[len(by_position) :])
        extra_kwargs = {}
        for name, value in kwargs.items():
            if self.kinds.get(name) not in (_POSITIONAL_OR_KEYWORD, _KEYWORD_ONLY):
                extra_kwargs[name] = value
            elif name in packed:
                raise TypeError(f"{function}() got multiple values for argument '{name}'")
            else:
                packed[name] = value
        if extra_kwargs:
            kwargs_name = self._name_of_kind(_VAR_KEYWORD)
            if kwargs_name is None:
                raise TypeError(
                    f"{function}() got an unexpected keyword argument '{next(iter(extra_kwargs))}'"
                )
            packed[kwargs_name] = extra_kwargs
        missing = [name for name in self.kinds if name not in packed and name not in self.defaults]
        if missing:
            raise TypeError(f"{function}() is missing the argument '{missing[0]}'")
        end = max((index for index, name in enumerate(self.kinds, 1) if name in packed), default=0)
        return [
            packed[name] if name in packed else self.defaults[name] for name in [*self.kinds][:end]
        ]

    def unpack(self, function: str, packed: Sequence[Any]) -> tuple[Sequence[Any], dict[str, Any]]:
        """Returns the args and kwargs of a packed call."""
        if self.simple:
            return packed, {}
        if len(packed) > len(self.kinds):
            raise _too_many_arguments_error(function, len(self.kinds), len(packed))
        args: list[Any] = []
        kwargs: dict[str, Any] = {}
        for (name, kind), value in zip(self.kinds.items(), packed):
            if kind <= _POSITIONAL_OR_KEYWORD:
                args.append(value)
            elif kind == _KEYWORD_ONLY:
                kwargs[name] = value
            elif kind == _VAR_POSITIONAL and isinstance(value, (list, tuple)):
                args += value
            elif kind == _VAR_KEYWORD and isinstance(value, dict):
                kwargs.update(value)
            else:
                stars, form = ("*", "list") if kind == _VAR_POSITIONAL else ("**", "dict")
                raise TypeError(
                    f"{function}() takes the values of {stars}{name} as one {form}, not"
                    f" {type(value).__name__}"
                )
        return args, kwargs

    def has_placeholders(self) -> bool:
        """Reports whether a default needs _signatures/_placeholders.py."""
        values = self.defaults.values()
        return not _PLAIN_TYPES.issuperset(map(type, values)) and any(map(is_placeholder, values))

    def _name_of_kind(self, kind: int) -> str | None:
        return next((name for name, candidate in self.kinds.items() if candidate == kind), None)


def is_placeholder(default: object) -> bool:
    """Reports whether a default describes its parameter, as typer.Option(False) does."""
    return any(
        base.__module__.startswith(_PLACEHOLDERS.get(base.__name__, ()))
        for base in type(default).__mro__
    )


def unwrapped(fn: Any) -> Any:
    """Returns the function beneath any decorators that use functools.wraps."""
    while hasattr(fn, "__wrapped__"):
        fn = fn.__wrapped__
    return fn


def is_async(fn: Any) -> bool:
    # inspect.CO_COROUTINE.
    return bool(getattr(getattr(unwrapped(fn), "__code__", None), "co_flags", 0) & 0x80)


def has_async_wrapper(fn: Any) -> bool:
    return bool(getattr(getattr(fn, "__code__", None), "co_flags", 0) & 0x80)


def is_async_generator(fn: Any) -> bool:
    # inspect.CO_ASYNC_GENERATOR.
    return bool(getattr(getattr(unwrapped(fn), "__code__", None), "co_flags", 0) & 0x200)


def is_generator_function(fn: Any) -> bool:
    # inspect.CO_GENERATOR, CO_ASYNC_GENERATOR.
    return bool(getattr(getattr(unwrapped(fn), "__code__", None), "co_flags", 0) & 0x220)


def _has_hydra_main(fn: Any) -> bool:
    """Reports whether @hydra.main wraps a function. It supplies the argument if that is None."""
    while hasattr(fn, "__wrapped__"):
        if type(fn) is _Function and fn.__globals__.get("__name__") == "hydra.main":
            return True
        fn = fn.__wrapped__
    return False


def _too_many_arguments_error(function: str, expected: int, given: int) -> TypeError:
    return TypeError(
        f"{function}() takes {expected} {'argument' if expected == 1 else 'arguments'} but {given}"
        f" {'was' if given == 1 else 'were'} given"
    )
