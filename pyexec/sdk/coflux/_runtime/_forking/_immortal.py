"""Makes the code that every executor runs immortal (PEP 683), so that forks can share its pages.

Calling a function changes the reference counts of the function, its code, its constants and the
globals that it reads. That makes an executor copy a page for almost every one of them. Python 3.12
and later never write to the count of an immortal object, but have no public way to create one, so
this module gives objects the same count as None. They are then never freed, so it is limited to
this package's code and the standard library, and to objects without finalizers.
"""

from __future__ import annotations

import gc
import sys
import types

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any

# The versions whose object header is known to start with a 32-bit count that marks immortality.
_MIN_VERSION, _MAX_VERSION = (3, 12), (3, 14)
# Python 3.14 also has a flag for it.
_FLAGS_OFFSET, _IMMORTAL_FLAG = 6, 1

_TYPES = {
    bytes,
    float,
    int,
    str,
    tuple,
    types.BuiltinFunctionType,
    types.CellType,
    types.CodeType,
    types.FunctionType,
    types.GetSetDescriptorType,
    types.MemberDescriptorType,
    types.MethodDescriptorType,
    types.ModuleType,
}


def is_supported() -> bool:
    return (
        sys.implementation.name == "cpython"
        and _MIN_VERSION <= sys.version_info[:2] <= _MAX_VERSION
        and not sys.abiflags  # neither a free-threaded nor a debug build
        and sys.byteorder == "little"
        and sys.maxsize > 1 << 32
    )


def apply(*modules: types.ModuleType) -> None:
    """Makes modules immortal, with their functions and classes and the modules that they use.

    It must be called before any user code is imported. It does nothing if it is not supported.
    """
    if not is_supported():
        return
    import ctypes

    count_at = ctypes.c_uint32.from_address
    immortal = count_at(id(None)).value

    def mark(obj: object) -> None:
        count_at(id(obj)).value = immortal
        if sys.version_info >= (3, 14):
            ctypes.c_uint16.from_address(id(obj) + _FLAGS_OFFSET).value |= _IMMORTAL_FLAG

    pending: list[Any] = [*modules]
    seen = set()
    while pending:
        obj = pending.pop()
        kind = type(obj)
        is_class = issubclass(kind, type)
        if kind not in _TYPES and not is_class or id(obj) in seen:
            continue
        seen.add(id(obj))
        mark(obj)
        if kind is types.FunctionType:
            pending += (obj.__code__, sys.modules.get(obj.__module__), *(obj.__closure__ or ()))
            mark(obj.__globals__)
        elif kind is types.CellType:
            pending += gc.get_referents(obj)
        elif kind is types.CodeType:
            pending += (*obj.co_consts, *obj.co_names, obj.co_name, obj.co_qualname)
        elif is_class or kind is types.ModuleType and "__path__" not in vars(obj):
            pending += vars(obj).values()  # a package would add all its rarely used modules
