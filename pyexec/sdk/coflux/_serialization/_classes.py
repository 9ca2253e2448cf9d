"""Gives the classes that are pickled by value an identity, so that each is created only once.

cloudpickle identifies them by random ids. Ours derive from their content, so that cache keys are
the same in each run of a script, and a cached result is an instance of the script's own class.

Stored pickles refer to _find_or_create, _require and _set_state by name.
"""

from __future__ import annotations

import enum
import itertools
import sys
import threading
import weakref
from collections.abc import Callable, Mapping
from typing import Any

_lock = threading.Lock()
_ids: weakref.WeakKeyDictionary[Any, str] = weakref.WeakKeyDictionary()
_by_id: weakref.WeakValueDictionary[str, Any] = weakref.WeakValueDictionary()

# The classes that later pickles must not modify. Otherwise their methods would be replaced by
# copies, which have other globals.
_complete: weakref.WeakSet[Any] = weakref.WeakSet()

# In an executor: received classes become attributes of __main__, where pickle looks for them.
exports_to_main = False
# In an executor of sent code: a class keeps its first state until the next call.
_keeps_first_state = False


def id_of(kind: type) -> str | None:
    """Returns the id of a class that was sent or received by value."""
    return _ids.get(kind)


def find(class_id: str) -> Any:
    """Returns the class with this id, or None."""
    return _by_id.get(class_id)


def identify(kind: Any, digest: Callable[[], str]) -> str:
    """Returns the id of a class or a type variable. digest hashes its content if it has none."""
    if (known := _ids.get(kind)) is not None:
        return known
    content = digest()
    with _lock:
        if kind not in _ids:
            if vars(sys.modules["__main__"]).get(kind.__name__) is kind and content in _by_id:
                _ids.pop(_by_id.pop(content), None)  # its cell was run again
            candidates = itertools.chain([content], (f"{content}.{n}" for n in itertools.count(2)))
            _register(kind, next(name for name in candidates if name not in _by_id))
            _complete.add(kind)
        return _ids[kind]


def _register(kind: Any, class_id: str) -> None:
    _ids[kind], _by_id[class_id] = class_id, kind


def snapshot() -> dict[str, Any]:
    """Returns the known classes, for reset()."""
    return dict(_by_id)


def reset(classes: Mapping[str, Any]) -> None:
    """Replaces the registered classes. An executor of sent code calls this before each call."""
    global exports_to_main, _keeps_first_state
    exports_to_main = _keeps_first_state = True
    _by_id.clear()
    _by_id.update(classes)


def by_id_or(
    reduce: Callable[[Any], Any], when: Callable[[type], bool] = lambda _: True
) -> Callable[[Any], Any]:
    """Returns a reducer that omits the code of known classes, for a reader that has them."""

    def reducer(obj: Any) -> Any:
        if issubclass(type(obj), type) and find(class_id := _ids.get(obj, "")) is obj and when(obj):
            return reduce_to_id(obj, class_id)
        return reduce(obj)

    return reducer


def reduce_to_id(kind: type, class_id: str) -> tuple[Any, ...]:
    """Returns the reduce tuple of a class that the reader already has."""
    return _require, (class_id, kind.__qualname__)


def _require(class_id: str, name: str) -> Any:
    if (kind := find(class_id)) is None:
        raise LookupError(
            f"the value does not include the code of the class {name}. Only the program that sent"
            " the class, and calls whose code uses it, can read it"
        )
    return kind


def reduce_class(kind: type, class_id: str, reduced: tuple[Any, ...]) -> tuple[Any, ...]:
    """Adapts the reduce tuple that cloudpickle has returned for a class."""
    create, (*arguments, _, extra), (attributes, slots), _, _, set_state = reduced
    attributes.pop("__slotnames__", None)  # pickle caches it on first use
    if "__slots__" in attributes and not issubclass(kind, (tuple, enum.Enum)):
        # Otherwise instances would get a __dict__, which the original class cannot load.
        arguments[3]["__slots__"] = attributes.pop("__slots__")
    creation = (class_id, kind.__qualname__, create, (*arguments, None, extra))
    return _find_or_create, creation, (set_state, (attributes, slots)), None, None, _set_state


def reduce_type_variable(class_id: str, reduced: tuple[Any, ...]) -> tuple[Any, ...]:
    """Like reduce_class(), for a TypeVar."""
    create, (*arguments, _) = reduced
    return _find_or_create, (class_id, "", create, (*arguments, None))


def _find_or_create(
    class_id: str, qualname: str, create: Callable[..., Any], arguments: tuple[Any, ...]
) -> Any:
    if (known := _by_id.get(class_id)) is not None:
        return known
    kind = create(*arguments)
    if qualname:
        kind.__qualname__ = qualname
    with _lock:
        if (known := _by_id.get(class_id)) is not None:
            return known  # another thread created it first
        _register(kind, class_id)
    return kind


def _set_state(kind: type, state: tuple[Callable[[type, Any], object], Any]) -> None:
    if kind in _complete:
        return
    set_state, attributes = state
    set_state(kind, attributes)
    if _keeps_first_state:
        _complete.add(kind)
    if exports_to_main and kind.__module__ == "__main__" and kind.__qualname__ == kind.__name__:
        setattr(sys.modules["__main__"], kind.__name__, kind)
