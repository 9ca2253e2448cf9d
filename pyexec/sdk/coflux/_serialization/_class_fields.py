"""Describes the fields of classes, and records them in a header in front of each pickle.

The header is a string that unpicklers discard. Keys do not include it.
"""

from __future__ import annotations

import copyreg
import sys
from types import SimpleNamespace

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Iterable
    from typing import Any, BinaryIO, TypeAlias

    # How the instances of a class are pickled, and the names of their fields.
    Shape: TypeAlias = tuple[str, tuple[str, ...]]

# The styles of pickling. Headers contain these names.
TUPLE = "tuple"  # named tuples: the values are the arguments of __new__
LIST = "list"  # frozen dataclasses with slots: the state is a list of values
ATTRS = "attrs"  # attrs classes with slots: the state is a dict
MODEL = "model"  # pydantic models
STRUCT = "struct"  # msgspec: the values are the arguments of the class
KEYWORDS = "keywords"  # a STRUCT with keyword-only fields; not used in headers
ENUM = "enum"  # members are pickled by value; the fields have the form NAME=VALUE
DICT = "dict"  # pickle's default for classes without slots
SLOTS = "slots"  # pickle's default for classes with slots

# By the module that defines __getstate__ and __setstate__.
_STYLES = {"dataclasses": LIST, "attr._make": ATTRS, "pydantic.main": MODEL}

_MAX_MEMBERS = 500  # of an enum that is recorded

# The opcodes around the string: PROTO 4 and BINUNICODE, and POP.
_START, _END = b"\x80\x04X", b"0"
_TITLE = b"coflux fields\n"


def name_of(kind: type) -> str:
    """Returns the name of a class in headers and messages."""
    return f"{kind.__module__}.{kind.__qualname__}"


def declared_class(kind: Any) -> Any:
    """Returns the class that a pickle names: Page for pydantic's Page[int]."""
    return (vars(kind).get("__pydantic_generic_metadata__") or {}).get("origin") or kind


def shape_of(kind: Any) -> Shape | None:
    """Returns the shape of a class, or None if it declares no fields or has its own pickling."""
    try:
        return _shape(kind)
    except Exception:  # a metaclass may raise anything for a missing attribute
        return None


def _shape(kind: Any) -> Shape | None:
    enum = sys.modules.get("enum")
    if enum is not None and issubclass(kind, enum.Enum):
        return _enum_shape(kind)
    style = _style(kind)
    if style is None:
        return None
    if style == TUPLE:
        return style, tuple(kind._fields)
    if style == STRUCT:
        return style, tuple(kind.__struct_fields__)
    if style == MODEL:
        return style, (*kind.model_fields, *kind.__private_attributes__)
    if hasattr(kind, "__attrs_attrs__"):
        return style, tuple(field.name for field in kind.__attrs_attrs__)
    if hasattr(kind, "__dataclass_fields__") and "dataclasses" in sys.modules:
        return style, tuple(field.name for field in sys.modules["dataclasses"].fields(kind))
    return (style, slots_of(kind)) if style == SLOTS else None


def _enum_shape(kind: Any) -> Shape | None:
    """Lists the members with integer values, which auto() renumbers when one is inserted."""
    members = [f"{name}={m.value}" for name, m in kind.__members__.items() if type(m.value) is int]
    is_standard = kind.__module__.partition(".")[0] in sys.stdlib_module_names
    return (ENUM, tuple(members)) if 0 < len(members) <= _MAX_MEMBERS and not is_standard else None


def _style(kind: Any) -> str | None:
    struct = getattr(sys.modules.get("msgspec"), "Struct", None)
    if struct is not None and kind.__reduce__ is struct.__reduce__:
        return STRUCT if kind.__reduce_ex__ is object.__reduce_ex__ else None
    if (
        kind.__reduce_ex__ is not object.__reduce_ex__
        or kind.__reduce__ is not object.__reduce__
        or kind in copyreg.dispatch_table
        or hasattr(kind, "__getnewargs_ex__")
    ):
        return None
    getter, setter = _defined_in(kind, "__getstate__"), _defined_in(kind, "__setstate__")
    if arguments := _defined_in(kind, "__getnewargs__"):
        is_named_tuple = arguments == "collections" and issubclass(kind, tuple)
        return TUPLE if is_named_tuple and not getter and not setter else None
    if not getter and not setter:
        return SLOTS if slots_of(kind) else DICT
    style = _STYLES.get(getter) if getter == setter else None
    return None if style == MODEL and not hasattr(kind, "model_fields") else style  # pydantic 1


def _defined_in(kind: type, name: str) -> str:
    """Returns the module with the code of a method, or "" if the class has at most the default."""
    method = getattr(kind, name, None)
    if method is getattr(object, name, None):
        return ""
    return str(getattr(method, "__globals__", {}).get("__name__", "builtins"))


def slots_of(kind: type) -> tuple[str, ...]:
    """Returns the slots of a class and its bases."""
    if not hasattr(kind, "__slots__"):
        return ()
    # Given the class itself, copyreg would add an attribute to it, which changes a Protocol.
    stand_in = SimpleNamespace(__slots__=(), __mro__=kind.__mro__)
    return tuple(copyreg._slotnames(stand_in))  # type: ignore[attr-defined]


def header(classes: Iterable[type]) -> bytes:
    """Returns the bytes to put in front of a pickle that refers to these classes."""
    lines = {
        f"{name_of(kind)}\t" + "\t".join((shape[0], *shape[1]))
        for kind in map(declared_class, classes)
        if (shape := shape_of(kind)) is not None
    }
    if not lines:
        return b""
    text = _TITLE + "\n".join(sorted(lines)).encode()
    return _START + len(text).to_bytes(4, "little") + text + _END


def read_header(file: BinaryIO) -> dict[str, Shape]:
    """Returns the recorded shapes by class name, and moves to the start of the pickle."""
    position = file.tell()
    start = file.read(len(_START) + 4 + len(_TITLE))
    if not (start.startswith(_START) and start.endswith(_TITLE)):
        file.seek(position)
        return {}
    size = int.from_bytes(start[len(_START) : -len(_TITLE)], "little") - len(_TITLE)
    text = file.read(size + len(_END))[:size].decode()
    lines = (line.split("\t") for line in text.split("\n"))
    return {line[0]: (line[1], tuple(line[2:])) for line in lines if len(line) > 1}
