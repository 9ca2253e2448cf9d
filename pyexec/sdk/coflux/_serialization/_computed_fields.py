"""Finds the fields that hooks such as __post_init__ assign. Their defaults may be placeholders.

The hooks are read and not run, because they may have side effects or change other fields again.
"""

from __future__ import annotations

import dis
from collections.abc import Iterator
from types import CodeType, FunctionType
from typing import Any

_HOOKS = ("__post_init__", "__attrs_post_init__", "model_post_init")


def is_assigned(kind: type, name: str) -> bool:
    """Reports whether a hook may assign a field."""
    return any(("assign", name) in _accesses(code) for code in _hooks(kind))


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


def _accesses(code: CodeType) -> Iterator[tuple[str, str]]:
    """Yields what a method does with the attributes of self, and their names."""
    steps = [s for s in dis.get_instructions(code) if s.opname not in ("PUSH_NULL", "EXTENDED_ARG")]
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
