"""Reads imports and control flow from bytecode, without dis, which is slow to import.

The encoding differs between Python versions. tests/test_bytecode.py compares the results with the
syntax trees of modules in the standard library.
"""

from __future__ import annotations

import sys

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import CodeType

# From Python 3.15, the low bits of IMPORT_NAME's argument mark a lazy or an eager import.
_IMPORT_FLAG_BITS = 2 if sys.version_info >= (3, 15) else 0

_opcodes: dict[str, int] = {}


def imports(code: CodeType) -> Iterator[tuple[str, int]]:
    """Yields the names in import statements, including those inside functions.

    Each module comes with its number of leading dots, and each name after `import` with 0.
    """
    for position in _positions(code, "IMPORT_NAME"):
        index, start = _argument(code, position)
        # The two preceding instructions load the level and the names to import.
        _, start = _argument(code, start - 1)
        level, _ = _argument(code, start - 1)
        if code.co_code[2 * start - 2] == _opcode("LOAD_CONST"):  # or else LOAD_SMALL_INT
            level = code.co_consts[level]
        yield code.co_names[index >> _IMPORT_FLAG_BITS], level
    for position in _positions(code, "IMPORT_FROM"):
        yield code.co_names[_argument(code, position)[0]], 0
    for constant in code.co_consts:
        if isinstance(constant, type(code)):
            yield from imports(constant)


def has_try(code: CodeType) -> bool:
    """Reports whether the exception table has the range of a try statement.

    Python 3.10 has no table. Later versions also have entries for with statements, generators and
    comprehensions, but those ranges follow from the instructions.
    """
    if sys.version_info < (3, 11) or not code.co_exceptiontable:
        return False
    # Handlers of try and with statements start with the first. Only the latter have the second.
    operations = code.co_code[::2]
    handlers = operations.count(_opcode("PUSH_EXC_INFO"))
    return handlers > operations.count(_opcode("WITH_EXCEPT_START"))


def loads_constant(code: CodeType, index: int) -> bool:
    """Reports whether an instruction uses the constant with this index."""
    return any(
        _argument(code, position)[0] == index
        for name in ("LOAD_CONST", "RETURN_CONST")
        for position in _positions(code, name)
    )


def whole_uses(code: CodeType) -> Iterator[str]:
    """Yields the globals and attributes that are used other than to access one of their attributes."""
    operations = code.co_code[::2]
    padding = {_opcode("CACHE"), _opcode("EXTENDED_ARG")}
    accesses = {_opcode("LOAD_ATTR"), _opcode("LOAD_METHOD"), _opcode("STORE_ATTR")}
    for name, flagged_from in (("LOAD_GLOBAL", (3, 11)), ("LOAD_ATTR", (3, 12))):
        flag_bits = 1 if sys.version_info >= flagged_from else 0
        for position in _positions(code, name):
            following = position + 1
            while operations[following] in padding:
                following += 1
            if operations[following] not in accesses:
                yield code.co_names[_argument(code, position)[0] >> flag_bits]
    for constant in code.co_consts:
        if isinstance(constant, type(code)):
            yield from whole_uses(constant)


def _opcode(name: str) -> int:
    """Returns the number of an operation, or -1 if this Python version does not have it."""
    if not _opcodes:  # during discovery, even a repeated import is slow
        import opcode

        _opcodes.update(opcode.opmap)
    return _opcodes.get(name, -1)


def _positions(code: CodeType, name: str) -> Iterator[int]:
    """Yields the indexes of the two-byte instructions that have this operation."""
    operations, operation = code.co_code[::2], _opcode(name)
    position = -1
    while operation >= 0 and (position := operations.find(operation, position + 1)) >= 0:
        yield position


def _argument(code: CodeType, position: int) -> tuple[int, int]:
    """Returns an instruction's argument, and the position of its first EXTENDED_ARG, or its own."""
    data, extended_arg = code.co_code, _opcode("EXTENDED_ARG")
    argument, start = data[2 * position + 1], position
    while start > 0 and data[2 * start - 2] == extended_arg:
        start -= 1
        argument += data[2 * start + 1] << 8 * (position - start)
    return argument, start
