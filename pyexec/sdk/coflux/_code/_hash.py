"""Hashes a function and everything it references in the user's modules, for Cache(code=True).

The hash covers bytecode, so comments, formatting and line numbers do not matter. Functions of
installed packages and the standard library are hashed by name. Globals are included if they are
plain values, such as numbers, strings and dates, or collections of them, of any size. Modules imported
inside functions may not be loaded yet, so they are hashed whole, from the snapshot. So are modules that
are passed on as values.

Stored cache keys contain these digests, so a change may affect only those that could be stale.
"""

from __future__ import annotations

import builtins
import enum
import os
import sys
from itertools import chain
from types import (
    CodeType,
    FunctionType,
    MappingProxyType,
    MemberDescriptorType,
    MethodType,
    ModuleType,
    SimpleNamespace,
)

from coflux._base._package import is_user_code as _is_user_code
from coflux._base._package import stable_name
from coflux._code import _bytecode, _import_reads, _layout, _lazy_imports, _snapshot
from coflux._parameters import is_placeholder, unwrapped

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator
    from typing import Any

_PRIMITIVE_TYPES = (
    bool,
    int,
    float,
    complex,
    str,
    bytes,
    slice,
    type(None),
    type(...),
    os.PathLike,
)
# Types that str() describes completely. They are listed by name to avoid importing their modules.
_VALUE_TYPES = {
    "builtins.range",
    "datetime.date",
    "datetime.datetime",
    "datetime.time",
    "datetime.timedelta",
    "datetime.timezone",
    "decimal.Decimal",
    "fractions.Fraction",
    "operator.attrgetter",
    "operator.itemgetter",
    "uuid.UUID",
    "zoneinfo.ZoneInfo",
}
_MAPPING_TYPES = (dict, MappingProxyType, getattr(builtins, "frozendict", dict))  # new in 3.15
_NAMED_CALLABLES = {"builtin_function_or_method", "method", "method_descriptor", "ufunc"}
_LARGE = 1000  # collections with more items are hashed in one piece
_PLAIN_SCALARS = {bool, int, float, str, bytes, type(None)}
_PLAIN_TYPES = {list, tuple, dict, *_PLAIN_SCALARS}
# The types whose pickle is their content, by package and by the end of their name.
_DATA_TYPES = {
    "array": ("array",),
    "builtins": ("bytearray",),
    "pandas": ("DataFrame", "Series", "Index", "Categorical", "Timestamp", "Timedelta"),
    "polars": ("DataFrame", "Series"),
    "pyarrow": ("Table", "Array", "RecordBatch"),
    "scipy": ("_matrix", "_array"),
}

# Marks a version whose hash omits values, because they may be derived from a secret.
HIDDEN = "~+"

_versions: dict[tuple[Any, bool], str] = {}


def digest(fn: Any) -> str:
    """Returns a hash that may cover secrets, and must not be stored without a key."""
    return cache_version(fn, ())[1:]


def cache_version(fn: Any, secrets: Collection[str]) -> str:
    """Returns what the hash adds to the version of a cache. secrets names those of this process."""
    if (key := (fn, bool(secrets))) not in _versions:
        hasher = Hasher(secrets=secrets)
        found = hasher.digest(fn)
        _versions[key] = (HIDDEN if hasher.has_hidden else "+") + found
    return _versions[key]


def complete_digest(fn: Any) -> str:
    """Is like digest, and includes the deployed files whose names appear in the code."""
    return Hasher(with_files=True).digest(fn)


class Hasher:
    def __init__(self, with_files: bool = False, secrets: Collection[str] = ()) -> None:
        self.lines: list[str] = []
        self._with_files = with_files and "COFLUX_DEPLOYED" in os.environ
        self._secrets = [os.environ[name] for name in secrets]
        self._hides_values = _import_reads.has_read({*secrets})
        self.has_hidden = False
        self._is_in_code = False  # it is visiting a constant of a code object
        # Keyed by id or name. Holds references to the objects, so that no id is reused.
        self._seen: dict[Any, Any] = {}
        self._root = os.environ.get("COFLUX_DEPLOYED") or "\0"  # differs between nodes and versions

    def digest(self, fn: Any) -> str:
        import hashlib

        self.visit(fn)
        self.placeholders(fn)
        if _layout.built:  # any function may reach the project's compiled code, as through ctypes
            self.lines.append(_layout.built["code"])
        text = "\n".join(self.lines)
        return hashlib.sha256(text.encode("utf-8", "surrogatepass")).hexdigest()[:16]

    def _add_value(self, text: str, is_literal: bool = False) -> None:
        """Adds a value, unless it may be or depend on a secret. A literal of the code cannot."""
        if not is_literal and (self._hides_values or any(one in text for one in self._secrets)):
            self.has_hidden = True
            text = "hidden"
        self.lines.append(text)

    def visit(self, value: Any) -> None:
        if f"{type(value).__module__}.{type(value).__name__}" in _VALUE_TYPES:
            self._add_value(f"{type(value).__name__} {value} {getattr(value, 'tzinfo', '')}")
            return
        if isinstance(value, _PRIMITIVE_TYPES) or isinstance(type(value), enum.EnumMeta):
            is_literal = self._is_in_code or value is None
            self._add_value(repr(value).replace(self._root, ""), is_literal)
            if self._with_files and isinstance(value, (str, os.PathLike)):
                from coflux._code import _data_files

                self.lines += _data_files.describe(self._root, str(value))
            return
        if id(value) in self._seen:
            self.lines.append("again")
            return
        self._seen[id(value)] = value
        if isinstance(value, (list, tuple, set, frozenset, *_MAPPING_TYPES)):
            self._collection(value)
        elif isinstance(value, CodeType):
            self._code(value)
        elif isinstance(value, FunctionType):
            self._function(value)
        elif isinstance(value, type):
            self._class(value)
        elif isinstance(value, ModuleType):
            if _is_user_module(value):
                self._whole_module(value.__name__)
        elif isinstance(value, property):
            self.visit((value.fget, value.fset, value.fdel))
        elif unwrapped(value) is not value:  # a target, static method or functools wrapper
            self.visit(value.__wrapped__)
            if type(value).__module__ == "coflux._target":
                self.placeholders(value)
        elif type(value).__module__ == "re" and type(value).__name__ == "Pattern":
            self.visit((value.pattern, value.flags))
        elif type(value).__module__ == "functools" and hasattr(value, "func"):
            if hasattr(value, "args"):
                self.visit((value.func, value.args, value.keywords))
            else:  # a cached_property or singledispatchmethod
                self.visit((value.func, getattr(value, "dispatcher", None)))
        elif type(value).__module__ == "numpy" and hasattr(value, "tolist"):
            self.lines.append(f"array {value.dtype} {value.shape}")  # or a scalar
            if value.size <= _LARGE or value.dtype.hasobject:
                self.visit(value.tolist())
            else:
                self._data(value)
        elif _is_data(value):
            self._data(value)
        elif type(value).__name__ == "deque" and type(value).__module__ == "collections":
            self._collection(value)
        else:
            self.visit(type(value))
            if type(value) is SimpleNamespace or _is_user_code(_source_file(type(value))):
                self.visit(getattr(value, "__dict__", None))
                self._slots(value)
            elif isinstance(value, MethodType) and _is_user_function(unwrapped(value.__func__)):
                self.visit((value.__func__, value.__self__))
            elif type(value).__name__ not in _NAMED_CALLABLES:
                self._opaque(value)
            elif isinstance(value, MethodType):
                self._opaque(value.__self__)

    def _opaque(self, value: Any) -> None:
        """Is called for an object of which only the type counts."""

    def _data(self, value: Any) -> None:
        """Hashes a large plain collection, an array or a DataFrame."""
        import hashlib
        import pickle

        if type(value) in _PLAIN_TYPES:
            self._add_value(repr(value).replace(self._root, ""), self._is_in_code)
            return
        try:
            content = value.tobytes() if hasattr(value, "tobytes") else pickle.dumps(value, 4)
        except Exception:  # it holds objects that cannot be pickled
            content = repr(value).encode("utf-8", "surrogatepass")
        self._add_value(hashlib.sha256(content).hexdigest())

    def placeholders(self, fn: Any) -> None:
        """Hashes the values that a target receives for defaults such as typer.Option(1)."""
        if isinstance(fn := unwrapped(fn), FunctionType):
            for default in (*(fn.__defaults__ or ()), *(fn.__kwdefaults__ or {}).values()):
                if is_placeholder(default):
                    self.visit(getattr(default, "default", None))
                    self._member(getattr(default, "default_factory", None))

    def _member(self, value: Any, name: str = "") -> None:
        """Hashes an item of a collection, or the value of a name.

        A built-in function or a library's method counts by its name, unless that is the same name.
        """
        self.visit(value)
        if type(value).__name__ not in _NAMED_CALLABLES or _is_user_function(unwrapped(value)):
            return
        if (actual_name := getattr(value, "__name__", name)) != name:
            self.lines.append(actual_name)
            self.visit(getattr(value, "__self__", None))

    def _slots(self, instance: Any) -> None:
        for cls in type(instance).__mro__:
            if "__slots__" in vars(cls) and _is_user_code(_source_file(cls)):
                for _, slot in sorted(vars(cls).items()):
                    if isinstance(slot, MemberDescriptorType):
                        try:
                            self._member(slot.__get__(instance))
                        except AttributeError:
                            self.lines.append("unset")

    def _collection(self, value: Any) -> None:
        self.lines.append(f"{type(value).__name__} {len(value)}")
        if len(value) > _LARGE and not self._with_files and _is_plain(value):
            self._data(value)
            return
        if isinstance(value, dict) and getattr(type(value), "default_factory", None):
            self._member(getattr(value, "default_factory"))
        if isinstance(value, _MAPPING_TYPES):
            value = [part for item in value.items() for part in item]
        elif isinstance(value, (set, frozenset)):  # their order differs between processes
            value = sorted(value, key=repr)
        for part in value:
            self._member(part)

    def _function(self, fn: FunctionType) -> None:
        code = fn.__code__
        closure_values = []
        for name, cell in zip(code.co_freevars, fn.__closure__ or ()):
            if name == "__classdict__":  # of lazy annotations; it has addresses and line numbers
                continue
            try:
                closure_values.append(cell.cell_contents)
            except ValueError:
                pass  # the cell is still empty
        if not _is_user_code(code.co_filename):
            self.lines.append(stable_name(fn.__module__, fn.__qualname__))
            for value in closure_values:
                if callable(value):  # such as the user's function under contextlib.contextmanager
                    self.visit(value)
            if isinstance(registry := vars(fn).get("registry"), MappingProxyType):  # singledispatch
                for cls in sorted(registry, key=repr):
                    if _is_user_function(unwrapped(registry[cls])):
                        self.visit((cls, registry[cls]))
            return
        self._code(code, fn.__doc__)
        self.visit((fn.__defaults__, fn.__kwdefaults__))
        for value in closure_values:
            self.visit(value)
        names = set(_names(code))
        for name in sorted(names & fn.__globals__.keys()):
            self._visit_global(fn.__globals__, name, code, names)
        self._deferred_imports(code, fn.__globals__.get("__package__") or "")

    def _visit_global(
        self, namespace: dict[str, Any], name: str, code: CodeType, names: set[str]
    ) -> None:
        """Hashes a global or, for a module, the module attributes that a function uses."""
        self.lines.append(name)
        value = namespace[name]
        if type(value) is _lazy_imports.Placeholder:
            # The digest must be the same before and after the first use of a lazy import.
            imported = _lazy_imports.imported_name(value)
            if _is_external_module(imported):
                return  # it adds nothing to the digest, and may be slow to import
            try:
                value = _lazy_imports.resolve(namespace, name)
            except Exception:
                value = imported  # the function fails with the same error if it uses the name
        if not isinstance(value, ModuleType):
            self._member(value, name)
            return
        if not _is_user_module(value):
            return
        if name in _bytecode.whole_uses(code):
            self._whole_module(value.__name__)
        if (value.__name__, frozenset(names)) not in self._seen:
            self._seen[value.__name__, frozenset(names)] = None
            _lazy_imports.load_submodules(value, names)
            for inner in sorted(names & vars(value).keys()):
                self._visit_global(vars(value), inner, code, names)

    def _class(self, cls: type) -> None:
        self.lines.append(stable_name(cls.__module__, cls.__qualname__))
        if not _is_user_code(_source_file(cls)):
            return
        self.visit(cls.__bases__)
        if isinstance(cls, enum.EnumMeta):
            self._add_value(repr(list(cls.__members__.values())))
        for name, value in sorted(vars(cls).items()):
            if (
                callable(unwrapped(value))
                or isinstance(value, property)
                or not name.startswith("__")
            ):
                self.lines.append(name)
                if name.startswith("_"):  # libraries keep built-in functions under such names
                    self.visit(value)
                else:
                    self._member(value, name)
        self._fields(cls)

    def _fields(self, cls: type) -> None:
        """Hashes what dataclasses, attrs and pydantic remove from the attributes of a class."""
        attributes = vars(cls)
        if "__slots__" in attributes or "__attrs_attrs__" in attributes:
            init = attributes.get("__init__")
            if isinstance(init, FunctionType) and not _is_user_function(init):
                for defaults in filter(None, (init.__defaults__, init.__kwdefaults__)):
                    self.visit(defaults)
        for name, field in attributes.get("__pydantic_fields__", {}).items():
            self.visit((name, field.alias, field.default, field.default_factory))
            for part in (field.annotation, *field.metadata):
                self._annotation(part)
        for name, private in attributes.get("__private_attributes__", {}).items():
            self.visit((name, private.default, private.default_factory))

    def _annotation(self, value: Any) -> None:
        """Hashes a type or a constraint by which pydantic validates a field."""
        if type(value).__name__ == "TypeAliasType":
            from coflux._signatures import _resolution

            value = _resolution.resolve(value)
        arguments = getattr(value, "__args__", None)
        if arguments and isinstance(arguments, tuple):  # the class Union has a descriptor
            origin, metadata = (
                getattr(value, "__origin__", None),
                getattr(value, "__metadata__", ()),
            )
            for part in (origin, *arguments, *metadata):
                self._annotation(part)
            return
        self.visit(value)
        if not isinstance(value, type):
            for name in getattr(value, "__dataclass_fields__", ()):
                self.visit(getattr(value, name, None))
            self.visit(getattr(value, "pattern", None))

    def _code(self, code: CodeType, doc: str | None = None) -> None:
        self.lines += [
            code.co_code.hex(),
            repr(
                (
                    code.co_names,
                    code.co_varnames,
                    code.co_freevars,
                    code.co_argcount,
                    code.co_kwonlyargcount,
                )
            ),
        ]
        if _bytecode.has_try(code):
            self.lines.append(f"try {getattr(code, 'co_exceptiontable').hex()}")
        if code.co_posonlyargcount and code.co_flags & 0x08:  # inspect.CO_VARKEYWORDS
            # It decides whether a keyword argument goes to a parameter or to **kwargs.
            self.lines.append(f"positional {code.co_posonlyargcount}")
        for index, constant in enumerate(code.co_consts):
            if isinstance(constant, CodeType):
                self._code(constant)
            elif doc is None or constant != doc or _bytecode.loads_constant(code, index):
                self._is_in_code = True
                self.visit(constant)
                self._is_in_code = False

    def _deferred_imports(self, code: CodeType, package: str) -> None:
        """Hashes the modules that the code imports when it runs."""
        statements = {*_bytecode.imports(code)}
        imported = {name for name, _ in statements}
        imported |= {
            name.rsplit(".", n)[0] for name in imported for n in range(name.count(".") + 1)
        }
        parents = {"", package, *imported, *(f"{package}.{name}" for name in imported)}
        for name, level in statements:
            if level > 1:
                ancestor = package.rsplit(".", level - 1)[0]
                parents |= {ancestor, f"{ancestor}.{name}"}
        for name in sorted(
            {f"{parent}.{name}".strip(".") for parent in parents for name in imported}
        ):
            self._whole_module(_layout.full_name(name))

    def _whole_module(self, name: str) -> None:
        if name not in self._seen and (found := _snapshot.recorded(name)) is not None:
            self._seen[name] = None
            code, package = found
            self.lines.append(name)
            self._code(code)
            self._deferred_imports(code, package)


def _is_plain(collection: Any) -> bool:
    """Reports whether repr() describes a collection completely, and in the same way in every process."""
    level = [collection]
    seen: set[int] = set()
    while level:
        if not _PLAIN_TYPES.issuperset(map(type, level)):
            return False
        new = {
            id(one): one for one in level if type(one) not in _PLAIN_SCALARS and id(one) not in seen
        }
        seen.update(new)
        values = (one.values() for one in new.values() if type(one) is dict)
        level = [*chain(*new.values(), *values)]
    return True


def _is_data(value: object) -> bool:
    package = str(type(value).__module__).partition(".")[0]
    return type(value).__name__.endswith(_DATA_TYPES.get(package, ()))


def _names(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _names(constant)


def _source_file(cls: type) -> str:
    return getattr(sys.modules.get(cls.__module__), "__file__", None) or ""


def _is_external_module(name: str) -> bool:
    """Reports whether a name is a top-level module that is missing, or is not the user's."""
    if not name.isidentifier():
        return False
    if name in sys.modules:
        return not _is_user_module(sys.modules[name])
    from importlib.util import find_spec

    spec = find_spec(name)
    if spec is None:
        return True
    paths = [spec.origin or ""] if spec.has_location else spec.submodule_search_locations or []
    return not any(map(_is_user_code, paths))


def _is_user_module(module: object) -> bool:
    if file := getattr(module, "__file__", None):
        return _is_user_code(file)
    # A namespace package has only directories.
    directories = getattr(getattr(module, "__spec__", None), "submodule_search_locations", None)
    return any(map(_is_user_code, directories or ()))


def _is_user_function(value: object) -> bool:
    return isinstance(value, FunctionType) and _is_user_code(value.__code__.co_filename)
