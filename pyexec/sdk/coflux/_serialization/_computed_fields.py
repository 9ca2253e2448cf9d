"""Finds the fields that hooks such as __post_init__ assign. Their defaults may be placeholders.

The hooks are read and not run, because they may have side effects or change other fields again.
"""

from __future__ import annotations

import dis
import os
import sys
from collections.abc import Iterable, Iterator, Sequence
from functools import lru_cache
from types import CodeType, FunctionType, ModuleType
from typing import Any

_HOOKS = ("__post_init__", "__attrs_post_init__", "model_post_init")

# The instructions, built-in functions and methods that cannot change a value. Any other use may.
_INSPECTIONS = ("TO_BOOL", "UNARY_NOT", "GET_ITER", "CONTAINS_OP", "COMPARE_OP", "IS_OP")
_READERS = (
    "len bool any all sum min max sorted list tuple set frozenset dict str repr type isinstance join"
    " enumerate print"
).split()
_READING_METHODS = ("get", "items", "keys", "values", "copy", "count", "index")


def is_assigned(kind: type, name: str) -> bool:
    """Reports whether a hook may assign a field of self."""
    return any(("assign", name) in _accesses(code) for code in _hooks(kind))


def may_be_set(kind: Any, name: str, aliases: set[str], except_init: bool) -> bool:
    """Reports whether construction may set a field: on any object, or by one of its names."""
    for code in _construction(kind):
        if except_init and code is _code(kind.__init__):
            continue
        if any(s.opname == "STORE_ATTR" and s.argval == name for s in dis.get_instructions(code)):
            return True
        if not aliases.isdisjoint(_strings(code.co_consts)):
            return True
    return False


@lru_cache  # it is called for each object
def may_be_mutated(kind: type, name: str) -> bool:
    """Reports whether construction does more with a field's value than to inspect it."""
    for code in _construction(kind):
        steps = _steps(code)
        for index, step in enumerate(steps):
            if step.opname == "LOAD_ATTR" and step.argval == name and not _inspects(steps, index):
                return True
    return False


@lru_cache
def sets_unknown_fields(kind: type, fields: tuple[str, ...]) -> bool:
    """Reports whether construction sets attributes whose names it computes."""
    for code in _construction(kind):
        steps = _steps(code)
        for index, step in enumerate(steps):
            is_setter = step.argval in ("setattr", "__setattr__", "__dict__", "vars")
            if is_setter and not _has_literal_name(steps[index + 1 : index + 6], fields):
                return True
    return False


def _has_literal_name(steps: list[dis.Instruction], fields: Sequence[str]) -> bool:
    """Reports whether the arguments of a setter begin with a name that is written out."""
    for index, step in enumerate(steps[:2]):
        if step.opname == "LOAD_CONST" and isinstance(step.argval, str):
            following = (later.opname for later in steps[index + 1 : index + 4])
            is_extended = any(name.startswith(("FORMAT", "BINARY")) for name in following)
            return step.argval in fields or not is_extended
        if "," in step.argrepr:  # two variables are loaded at once
            break
    return False


def is_read(kind: type, name: str) -> bool:
    """Reports whether a hook may read a field, for example to normalize it."""
    return any(("read", name) in _accesses(code) for code in _hooks(kind))


def is_always_assigned(kind: Any, name: str) -> bool:
    """Reports whether the constructor calls a hook that assigns a field unconditionally."""
    called = getattr(getattr(kind.__init__, "__code__", None), "co_names", ())
    hooks = (_code(getattr(kind, hook, None)) for hook in _HOOKS if hook in called)
    return any(code and ("always assign", name) in _accesses(code) for code in hooks)


def _code(method: Any) -> CodeType | None:
    if type(method) is not FunctionType:
        return None
    return getattr(getattr(method, "__wrapped__", method), "__code__", None)


def _hooks(kind: type) -> Iterator[CodeType]:
    """Yields the code of the hooks, and of the methods that they or __init__ refer to."""
    validators = getattr(getattr(kind, "__pydantic_decorators__", None), "model_validators", ())
    names = ["__init__", *_HOOKS, *validators]
    for name in names:
        for base in kind.__mro__:
            if not str(base.__module__).startswith("pydantic.") and (
                code := _code(vars(base).get(name))
            ):
                names.extend(other for other in code.co_names if other not in names)
                if name != "__init__":
                    yield code


def _construction(kind: type) -> Iterator[CodeType]:
    """Yields the code that the class's authors run to construct an object.

    That is the hooks, a handwritten __init__, and the methods and functions that they refer to.
    """
    validators = getattr(getattr(kind, "__pydantic_decorators__", None), "model_validators", ())
    bases = [base for base in kind.__mro__ if not str(base.__module__).startswith("pydantic.")]

    def methods(name: str) -> Iterator[Any]:
        for base in bases:
            method = vars(base).get(name)
            method = getattr(method, "fset", None) or getattr(method, "__func__", method)
            if name != "__init__" or not _is_generated(base, method):
                yield method

    pending = [method for name in ("__init__", *_HOOKS, *validators) for method in methods(name)]
    seen: set[FunctionType] = set()
    for function in pending:
        if type(function) is not FunctionType or function in seen:
            continue
        seen.add(function)
        pending.append(getattr(function, "__wrapped__", None))
        if str(function.__globals__.get("__name__")).startswith("pydantic."):
            continue
        for code in _nested(function.__code__):
            yield code
            for name in code.co_names:
                pending += methods(name)
            pending += _helpers(code.co_names, function.__globals__)


def _helpers(names: tuple[str, ...], variables: dict[str, Any]) -> Iterator[Any]:
    """Yields the project's functions with these names, also in the modules and classes among them."""
    package = str(variables.get("__package__"))
    imported = (sys.modules.get(each) for name in names for each in (name, f"{package}.{name}"))
    found: list[Any] = [*map(variables.get, names), *imported]
    seen = set()
    for value in found:
        value = value.__func__ if type(value) in (classmethod, staticmethod) else value
        if type(value) is FunctionType and not _is_library(value.__code__.co_filename):
            yield value
        elif issubclass(type(value), (type, ModuleType)) and id(value) not in seen:
            seen.add(id(value))
            if not _is_library(str(vars(value).get("__file__"))):
                found += map(vars(value).get, names)


def _is_generated(base: type, init: Any) -> bool:
    generates = "__attrs_attrs__" in vars(base) or getattr(
        vars(base).get("__dataclass_params__"), "init", False
    )
    return generates and (code := _code(init)) is not None and code.co_filename.startswith("<")


def _is_library(file: str) -> bool:
    return "-packages/" in file or file.startswith(os.path.dirname(os.__file__))


def _nested(code: CodeType) -> Iterator[CodeType]:
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _nested(constant)


def _strings(constants: Iterable[object]) -> Iterator[str]:
    """Yields the strings among constants, including the names of keyword arguments."""
    for constant in constants:
        if isinstance(constant, str):
            yield constant
        elif isinstance(constant, (tuple, frozenset)):
            yield from _strings(constant)


def _inspects(steps: list[dis.Instruction], index: int) -> bool:
    """Reports whether the value that an instruction loads is only tested, measured or iterated."""
    after, then = (step.opname for step in (steps + steps[-1:])[index + 1 : index + 3])
    if after in _INSPECTIONS or after.startswith(("POP_JUMP", "FORMAT", "CONVERT")):
        return True
    if after in ("LOAD_ATTR", "LOAD_METHOD"):
        return steps[index + 1].argval in _READING_METHODS
    is_compared = after.startswith("LOAD_") and then in ("COMPARE_OP", "IS_OP", "CONTAINS_OP")
    callee = steps[index - 2]
    return is_compared or callee.argval in _READERS and not callee.opname.startswith("LOAD_FAST")


def _steps(code: CodeType) -> list[dis.Instruction]:
    return [s for s in dis.get_instructions(code) if s.opname not in ("PUSH_NULL", "EXTENDED_ARG")]


def _accesses(code: CodeType) -> Iterator[tuple[str, str]]:
    """Yields what a method does with the attributes of self, and their names."""
    steps = _steps(code)
    branch_end = -1
    for index, step in enumerate(steps):
        if step.opcode in dis.hasjrel or step.opcode in dis.hasjabs:
            branch_end = max(branch_end, step.argval)
        if step.opname.startswith("RETURN_") or _handles_exceptions(code, step):
            branch_end = len(code.co_code)
        previous = steps[index - 1]
        loaded = previous.argval if type(previous.argval) is tuple else (previous.argval,)
        if step.opname == "STORE_ATTR" and previous.opname in ("SWAP", "ROT_TWO"):  # such as +=
            yield "assign", step.argval
        if loaded[-1:] != code.co_varnames[:1]:
            continue
        if step.opname == "LOAD_ATTR":
            yield "read", step.argval
        elif step.opname == "STORE_ATTR" or (
            step.opname == "LOAD_CONST" and steps[index - 2].argval in ("setattr", "__setattr__")
        ):
            yield "assign", step.argval
            if step.offset >= branch_end:
                yield "always assign", step.argval


def _handles_exceptions(code: CodeType, step: dis.Instruction) -> bool:
    return bool(getattr(code, "co_exceptiontable", b"")) or step.opname.startswith("SETUP_")
