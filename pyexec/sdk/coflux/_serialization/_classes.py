"""Gives the classes that are pickled by value an identity, so that each is created only once.

cloudpickle identifies them by random ids. Ours derive from their content, so that cache keys are
the same in each run of a script, and a cached result is an instance of the script's own class.

An id covers the file names and line numbers of the methods, and older cache keys depend on that. A
class of a client also has a stable id, which does not. Executors get it with the program, and
pickle both as ID~STABLE, so that a cached result finds its class after the class has moved.

Stored pickles refer to _find_or_create, _require and _set_state by name.
"""

from __future__ import annotations

import enum
import itertools
import sys
import threading
import weakref
from collections.abc import Callable, Iterable, Mapping
from typing import Any

_lock = threading.Lock()
_ids: weakref.WeakKeyDictionary[Any, str] = weakref.WeakKeyDictionary()
_by_id: weakref.WeakValueDictionary[str, Any] = weakref.WeakValueDictionary()
_stable_ids: weakref.WeakKeyDictionary[Any, str] = weakref.WeakKeyDictionary()
_by_stable_id: weakref.WeakValueDictionary[str, Any] = weakref.WeakValueDictionary()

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
    own, _, stable = class_id.partition("~")
    kind = _by_stable_id.get(stable)
    return _by_id.get(own) if kind is None else kind


def identify(kind: Any, digest: Callable[[bool], str]) -> str:
    """Returns the id of a class or a type variable.

    digest hashes its content if it has none, with or without the positions of its code.
    """
    if (known := _ids.get(kind)) is not None:
        return known
    content, stable = digest(True), "" if _keeps_first_state else digest(False)
    with _lock:
        if kind not in _ids:
            if vars(sys.modules["__main__"]).get(kind.__name__) is kind and content in _by_id:
                _ids.pop(_by_id.pop(content), None)  # its cell was run again
            candidates = itertools.chain([content], (f"{content}.{n}" for n in itertools.count(2)))
            _register(kind, next(name for name in candidates if name not in _by_id))
            if stable in _by_stable_id and _is_in_main(kind):
                _stable_ids.pop(_by_stable_id.pop(stable), None)
            _register_stable(kind, stable)
            _complete.add(kind)
        return _ids[kind]


def _is_in_main(kind: Any) -> bool:
    found = sys.modules["__main__"]
    for name in getattr(kind, "__qualname__", kind.__name__).split("."):
        found = getattr(found, "__dict__", {}).get(name)  # type: ignore[assignment]
    return found is kind


def _register(kind: Any, class_id: str) -> None:
    own, _, stable = class_id.partition("~")
    _ids[kind], _by_id[own] = own, kind
    _register_stable(kind, stable)


def _register_stable(kind: Any, stable: str) -> None:
    if stable and _by_stable_id.setdefault(stable, kind) is kind:
        _stable_ids[kind] = stable


def stable_ids(classes: Iterable[Any]) -> dict[str, str]:
    """Returns the stable ids of classes, by their ids."""
    return {
        _ids[kind]: _stable_ids[kind] for kind in classes if kind in _stable_ids and kind in _ids
    }


def set_stable_ids(ids: Mapping[str, str]) -> None:
    """Assigns the result of a client's stable_ids() to the classes that have been loaded."""
    for class_id, stable in ids.items():
        if (kind := _by_id.get(class_id)) is not None:
            _register_stable(kind, stable)


def _pickled_id(kind: Any, class_id: str) -> str:
    stable = _keeps_first_state and class_id and _stable_ids.get(kind)
    return f"{class_id}~{stable}" if stable else class_id


def for_key(kind: Any, reduced: tuple[Any, ...], positions: bool) -> tuple[Any, ...]:
    """Returns a reduce tuple of this module with only the id, or only the stable id."""
    create, (class_id, *arguments), *rest = reduced
    class_id = class_id.partition("~")[0]
    if not positions:
        class_id = class_id and _stable_ids.get(kind, class_id)
        if rest:
            _, (attributes, _) = rest[0]
            attributes.pop("__firstlineno__", None)
    return create, (class_id, *arguments), *rest


def snapshot() -> dict[str, Any]:
    """Returns the known classes, for reset()."""
    return dict(_by_id)


def reset(classes: Mapping[str, Any]) -> None:
    """Replaces the registered classes. An executor of sent code calls this before each call."""
    global exports_to_main, _keeps_first_state
    exports_to_main = _keeps_first_state = True
    _by_stable_id.clear()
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
    return _require, (_pickled_id(kind, class_id), kind.__qualname__)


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
    creation = (_pickled_id(kind, class_id), kind.__qualname__, create, (*arguments, None, extra))
    return _find_or_create, creation, (set_state, (attributes, slots)), None, None, _set_state


def reduce_type_variable(class_id: str, reduced: tuple[Any, ...]) -> tuple[Any, ...]:
    """Like reduce_class(), for a TypeVar."""
    create, (*arguments, _) = reduced
    return _find_or_create, (class_id, "", create, (*arguments, None))


def _find_or_create(
    class_id: str, qualname: str, create: Callable[..., Any], arguments: tuple[Any, ...]
) -> Any:
    if (known := find(class_id)) is not None:
        return known
    kind = create(*arguments)
    if qualname:
        kind.__qualname__ = qualname
    with _lock:
        if (known := find(class_id)) is not None:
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
