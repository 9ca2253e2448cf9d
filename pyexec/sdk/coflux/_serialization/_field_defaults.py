"""Finds the values for the fields that a stored object lacks."""

from __future__ import annotations

import sys
from enum import Enum
from types import MemberDescriptorType

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any, TypeAlias

    # It receives the object, with the fields that are set so far.
    Factory: TypeAlias = Callable[[Any], Any]


def factory(kind: Any, name: str) -> Factory | None:
    """Returns the function that creates the default of a field, or None if there is no default."""
    if issubclass(kind, tuple):
        # _field_defaults lacks those that were assigned to __new__ later.
        record: Any = kind
        defaults = dict(zip(record._fields[::-1], (kind.__new__.__defaults__ or ())[::-1]))
        defaults = record._field_defaults or defaults
        return _constant(defaults[name]) if name in defaults else None
    if name in (fields := _pydantic_fields(kind)):
        return _pydantic_factory(fields[name])
    if hasattr(kind, "__attrs_attrs__"):
        return _attrs_factory(_declaration(kind, name))
    if field := _declaration(kind, name):
        missing = sys.modules["dataclasses"].MISSING
        if field.default_factory is not missing:
            return lambda _: field.default_factory()
        return None if field.default is missing else _constant(field.default)
    return _slot_factory(kind, name)


def validate(obj: Any, name: str, default: Any) -> Any:
    """Returns the default of a field, validated if pydantic's validate_default applies to it."""
    kind = type(obj)
    field = _pydantic_fields(kind).get(name)
    if field is None or name.startswith("_"):
        return default
    config = getattr(kind, "model_config", None) or getattr(kind, "__pydantic_config__", {})
    enabled = field.validate_default
    if not (config.get("validate_default") if enabled is None else enabled):
        return default
    if field.frozen or not hasattr(kind, "model_copy"):  # an assignment could be refused
        adapter = sys.modules["pydantic"].TypeAdapter(field.rebuild_annotation())
        return adapter.validate_python(default)
    copy = obj.model_copy(deep=True)  # model validators may change other fields
    kind.__pydantic_validator__.validate_assignment(copy, name, default)
    return getattr(copy, name)


def names(kind: Any, name: str) -> set[str]:
    """Returns the names under which a field can be passed to the constructor."""
    field = _pydantic_fields(kind).get(name) or _declaration(kind, name)
    aliases = (getattr(field, key, None) for key in ("alias", "validation_alias"))
    return {name, *(alias for alias in aliases if isinstance(alias, str))}


def is_mutable(default: Any) -> bool:
    has_attributes = hasattr(default, "__dict__") and not callable(default)
    return type(default).__hash__ is None or has_attributes and not isinstance(default, Enum)


def is_argument(kind: Any, name: str) -> bool:
    """Reports whether a field is an argument of a generated constructor, which always sets it."""
    if issubclass(kind, tuple):
        return True
    if name in _pydantic_fields(kind):
        return not name.startswith("_")
    field, code = _declaration(kind, name), getattr(kind.__init__, "__code__", None)
    return bool(field and field.init and code and code.co_filename.startswith("<"))


def is_set_by_init(kind: Any, name: str) -> bool:
    """Reports whether __init__ sets a field to its default, unless it is given another value."""
    assigned, default = _slot_factory(kind, name), factory(kind, name)
    try:
        return assigned is not None and default is not None and assigned(None) == default(None)
    except Exception:  # the default depends on the object
        return False


def is_initialized(kind: Any, name: str) -> bool:
    """Reports whether new objects appear to have a field from the start."""
    methods = ("__init__", "__post_init__", "__attrs_post_init__", "model_post_init")
    for method in (vars(base).get(method) for base in kind.__mro__ for method in methods):
        code = getattr(getattr(method, "__wrapped__", method), "__code__", None)
        if code and name in (*code.co_names, *code.co_consts, *code.co_varnames):
            return True
    return is_argument(kind, name)


def is_managed(kind: type, name: str) -> bool:
    """Reports whether a descriptor provides a field, such as a column in SQLAlchemy."""
    attribute = next((vars(base)[name] for base in kind.__mro__ if name in vars(base)), None)
    return (
        hasattr(type(attribute), "__set__")
        and not isinstance(attribute, MemberDescriptorType)
        and not issubclass(kind, tuple)
    )


def _constant(value: object) -> Factory:
    return lambda _: value


def _declaration(kind: Any, name: str) -> Any:
    """Returns the field of a dataclass or an attrs class, or None."""
    if hasattr(kind, "__attrs_attrs__"):
        return getattr(kind.__attrs_attrs__, name)
    return getattr(kind, "__dataclass_fields__", {}).get(name)


def _pydantic_fields(kind: Any) -> dict[str, Any]:
    if hasattr(kind, "__private_attributes__"):
        return {**kind.model_fields, **kind.__private_attributes__}
    return getattr(kind, "__pydantic_fields__", {})


def _pydantic_factory(field: Any) -> Factory | None:
    if getattr(field, "default_factory_takes_validated_data", False):
        return lambda obj: field.default_factory(dict(vars(obj)))
    if field.default_factory is not None:
        return lambda _: field.default_factory()
    if field.default is sys.modules["pydantic_core"].PydanticUndefined:
        return None
    return lambda _: field.get_default()  # a copy


def _attrs_factory(field: Any) -> Factory | None:
    attr, default, converter = sys.modules["attr"], field.default, field.converter

    def create(obj: Any) -> Any:
        value = default
        if isinstance(default, attr.Factory):
            value = default.factory(obj) if default.takes_self else default.factory()
        if hasattr(converter, "takes_field"):
            extra = [obj] * converter.takes_self + [field] * converter.takes_field
            return converter.converter(value, *extra)
        return value if converter is None else converter(value)

    return None if default is attr.NOTHING else create


def _slot_factory(kind: Any, name: str) -> Factory | None:
    """Finds an unconditional `self.name = x` in __init__, where x is a constant or has a default."""
    import dis

    init = kind.__init__
    if (code := getattr(init, "__code__", None)) is None or not code.co_argcount:
        return None
    positional = code.co_varnames[: code.co_argcount]
    defaults = dict(zip(positional[::-1], (init.__defaults__ or ())[::-1]))
    defaults.update(init.__kwdefaults__ or {})
    operands: list[Any] = []  # what was just loaded: names of variables, and factories of constants
    found, branch_end = [], -1
    for step in dis.get_instructions(code):
        names = step.argval if type(step.argval) is tuple else (step.argval,)
        if step.is_jump_target and operands:
            operands = [None]
        if step.opcode in dis.hasjrel or step.opcode in dis.hasjabs:
            branch_end = max(branch_end, step.argval)
        if step.opname.startswith("STORE_FAST"):
            defaults = {key: value for key, value in defaults.items() if key not in names}
        if step.opname == "STORE_ATTR" and step.argval == name:
            is_direct = operands[1:] == [positional[0]] and step.offset > branch_end
            source = operands[0] if is_direct else None
            found.append(_constant(defaults[source]) if source in defaults else source)
        if step.opname in ("LOAD_CONST", "LOAD_SMALL_INT", "LOAD_COMMON_CONSTANT"):
            operands.append(_constant(step.argval))
        else:
            operands = [*operands, *names] if step.opname.startswith("LOAD_FAST") else []
    return found[0] if len(found) == 1 and callable(found[0]) else None
