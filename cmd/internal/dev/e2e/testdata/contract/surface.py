"""Prints the public names of the package coflux with their parameters, as a contract transcript."""

import inspect
import pkgutil
import sys
import types
from unittest import mock

import coflux

# Members that only the package itself uses, although they have no leading underscore.
INTERNAL = {"wire", "bind", "definition", "problem", "accepts", "about"}
# Classes whose instances come from the package: their constructors are not public.
RETURNED = {"Target", "Trigger", "Execution", "Input", "Run", "Asset", "AssetEntry", "Stream", "StreamIterator", "ModelSchema", "Call", "ClassChanged", "ScheduleInfo"}
PROTOCOLS = {"__call__", "__iter__", "__next__", "__aiter__", "__anext__", "__await__", "__enter__", "__getitem__", "__len__"}
BASES = {"Exception", "tuple", "Future", "CalledProcessError", "KeyboardInterrupt", "RuntimeError", "ValueError"}
# From 0.3.0 on, new names are not added to __all__.
EXPORTED = {*coflux.__all__} | {
    name for name in dir(coflux) if not name.startswith("_") and getattr(getattr(coflux, name), "__module__", "").startswith("coflux")
}


def parameters(function):
    for position, p in enumerate(p for p in inspect.signature(function).parameters.values() if p.name not in ("self", "cls")):
        if p.kind in (p.VAR_POSITIONAL, p.VAR_KEYWORD):
            print(f"  {'*' if p.kind == p.VAR_POSITIONAL else '**'}: accepted")
        elif not p.name.startswith("_"):
            plain = isinstance(p.default, (type(None), bool, int, float, str, tuple, list, dict))
            default = "required" if p.default is p.empty else f"default {p.default!r}" if plain else "optional"
            if p.kind != p.POSITIONAL_ONLY:
                print(f"  {p.name}=: {default}")
            if p.kind != p.KEYWORD_ONLY:
                print(f"  {position + 1}: {default if p.kind == p.POSITIONAL_ONLY else p.name}")


def describe_class(name, cls):
    own = [base for base in cls.__mro__ if base.__module__.startswith("coflux")]
    for base in cls.__mro__[1:]:
        if base.__name__ in EXPORTED | BASES:
            print(f"  subclass of {base.__name__}: true")
    members = {member: value for base in reversed(own) for member, value in vars(base).items()}
    if name not in RETURNED and ("__init__" in members or not issubclass(cls, BaseException)):
        parameters(cls)
    for member, value in sorted(members.items()):
        if member in PROTOCOLS or not member.startswith("_") and member not in INTERNAL:
            print(f"{name}.{member}")
            if isinstance(value, (types.FunctionType, classmethod, staticmethod)) and member not in PROTOCOLS:
                parameters(getattr(cls, member))


def main():
    names = {name: getattr(coflux, name) for name in EXPORTED}
    names["Target"] = type(coflux.task()(main))
    if "trigger" in names:
        names["Trigger"] = type(coflux.trigger(main))
    if any(module.name == "shell" for module in pkgutil.iter_modules(coflux.__path__)):
        from coflux import shell

        names |= {"shell.run": shell.run.fn} | {f"shell.{name}": value for name, value in vars(shell).items() if name == "CommandFailed"}
    if any(module.name == "sqlalchemy" for module in pkgutil.iter_modules(coflux.__path__)):
        # The signatures do not depend on the library, which may not be installed.
        sys.modules.update({name: mock.MagicMock() for name in ("sqlalchemy", "sqlalchemy.util")})
        from coflux import django, sqlalchemy

        names |= {"sqlalchemy.Outbox": sqlalchemy.Outbox, "django.options": django.options, "django.setup": django.setup}
    for name, value in sorted(names.items()):
        print(name)
        if inspect.isclass(value):
            describe_class(name, value)
        elif callable(value):
            parameters(value)


main()
