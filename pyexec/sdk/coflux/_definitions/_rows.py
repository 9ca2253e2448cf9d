"""The types of the rows in the table of options."""

from __future__ import annotations

from coflux._definitions import _parsers

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from typing import Any, TypedDict

    from typing_extensions import Unpack

    from coflux._definitions._definition import Definition

    class Columns(TypedDict, total=False):
        is_set: Callable[[Any], bool]
        requires: Mapping[str, str]
        conflicts: Mapping[str, str]
        warn: Callable[[object], str]
        needs_own_process: bool
        django_refusal: str


def is_given(value: object) -> bool:
    return value is not None


def is_off(value: object) -> bool:
    return not value


class Option:
    """A keyword argument of task, workflow or stub.

    default: the default in the decorator's signature.
    is_set: whether a value counts for requires and conflicts.
    requires: the options that must be set with it, each with the error message.
    conflicts: the options that must not be set with it, each with the error message.
    warn: returns how an accepted value differs from what it seems to mean, or "".
    needs_own_process: it applies to a whole process, or implies a clean-up, which does. A Django
        task with it does not reuse its process by default.
    django_refusal: why a Django task cannot have it, or what to use instead.
    """

    def __init__(
        self,
        name: str,
        default: object,
        *,
        is_set: Callable[[Any], bool] = bool,
        requires: Mapping[str, str] | None = None,
        conflicts: Mapping[str, str] | None = None,
        warn: Callable[[object], str] | None = None,
        needs_own_process: bool = False,
        django_refusal: str = "",
    ) -> None:
        self.name = name
        self.default = default
        self.is_set = is_set
        self.requires = requires or {}
        self.conflicts = conflicts or {}
        self.warn = warn
        self.needs_own_process = needs_own_process
        self.django_refusal = django_refusal


class CallOption(Option):
    """An option that is stored in Options, and sent with each call unless it has its default.

    parse: takes the option's name, its value, and the names of the function's parameters.
    attribute: its attribute of Options; by default, its name.
    key: its key in calls and manifests; by default, its name.
    encode: converts the parsed value to JSON. It also takes the names of the parameters.
    """

    def __init__(
        self,
        name: str,
        default: object,
        parse: Callable[[str, Any, tuple[str, ...]], Any],
        *,
        attribute: str = "",
        key: str = "",
        encode: Callable[[Any, tuple[str, ...]], object] | None = None,
        **columns: Unpack[Columns],
    ) -> None:
        super().__init__(name, default, **columns)
        self.parse = parse
        self.attribute = attribute or name
        self.key = key or name
        self.encode = encode


class Flag(CallOption):
    """A boolean call option that is off by default. While it is on, Options.flags has its name."""

    def __init__(self, name: str, **columns: Unpack[Columns]) -> None:
        columns["warn"] = _parsers.misread_flag
        super().__init__(name, False, _parsers.boolean, attribute="flags", **columns)


class Field:
    """A field of the manifest, which is omitted while its attribute of the target is empty.

    position: keeps the order of the released fields. Others come last.
    is_declared: a node needs it before it can start a call, so sent code carries it too.
    """

    def __init__(
        self, key: str, attribute: str, *, position: int = 100, is_declared: bool = False
    ) -> None:
        self.key = key
        self.attribute = attribute
        self.position = position
        self.is_declared = is_declared


class TargetOption(Option):
    """An option that is stored on the target, so a call cannot change it.

    parse: validates and converts any value but the default, before the function is known.
    attribute: the attribute of the target that receives the parsed value.
    bind: checks the option against the function and stores it, instead of attribute. It takes the
        values of all options, and runs once for every target, even if several rows have it.
    manifest: its place in the manifest.
    """

    def __init__(
        self,
        name: str,
        default: object,
        parse: Callable[[Any], object] | None = None,
        *,
        attribute: str = "",
        bind: Callable[[Definition, Mapping[str, Any]], None] | None = None,
        manifest: Field | None = None,
        **columns: Unpack[Columns],
    ) -> None:
        super().__init__(name, default, **columns)
        self.parse = parse
        self.attribute = attribute
        self.bind = bind
        self.manifest = manifest
