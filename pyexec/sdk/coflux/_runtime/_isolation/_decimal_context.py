"""Decides whether a task needs a precision or rounding mode that its caller has set."""

from __future__ import annotations

import dis
from types import CodeType, FunctionType

from coflux._runtime._isolation import _arguments

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Sequence

_SETTERS = {"getcontext", "localcontext", "setcontext"}
_ROUNDERS = {"round", "format", "quantize", "to_integral_value", "sqrt"}


def is_used_by(function: object, arguments: Sequence[object]) -> bool:
    """Reports whether a function rounds or divides decimals, without setting up the context itself."""
    code: CodeType | None = getattr(function, "__code__", None)
    if code is None:
        return False
    names = {*code.co_names}
    helpers = (getattr(function, "__globals__").get(name) for name in names)
    own = [code, *(helper.__code__ for helper in helpers if type(helper) is FunctionType)]
    if any(_SETTERS.intersection(one.co_names) for one in own):
        return False
    if not names & _ROUNDERS and not any(map(_may_round, dis.get_instructions(code))):
        return False
    values = [
        value for _, _, children in _arguments.walk([arguments]) for value in children.values()
    ]
    return "Decimal" in names or any(type(value).__name__ == "Decimal" for value in values)


def _may_round(instruction: dis.Instruction) -> bool:
    """Reports whether an instruction divides, or applies a format such as .2f."""
    if instruction.opname == "FORMAT_VALUE":  # before Python 3.13
        return "with format" in instruction.argrepr
    is_division = instruction.argrepr in ("/", "/=") or instruction.opname.endswith("TRUE_DIVIDE")
    return is_division or instruction.opname == "FORMAT_WITH_SPEC"
