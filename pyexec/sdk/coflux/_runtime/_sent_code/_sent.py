"""Loads the code that a client has sent with a call (_client/_packer.py).

A program is a wire value. Its references are the archive of the client's local modules, the
pickled targets, and the large arrays that the targets and the call's arguments refer to.
"""

from __future__ import annotations

import functools
import importlib
import os
import pickle
import re
import sys
from collections.abc import Callable, Collection, Sequence
from types import FunctionType, ModuleType
from typing import TYPE_CHECKING, Any, NamedTuple

from coflux import _failures, _plain_calls, _target
from coflux._base import _wire
from coflux._definitions import _registry
from coflux._handles import Execution
from coflux._runtime._importing import _loader
from coflux._runtime._monitoring import _display
from coflux._runtime._sent_code import _sent_modules
from coflux._serialization import _arrays, _by_value, _classes, _fragments, _portable

if TYPE_CHECKING:
    from coflux._base._messages import Value
    from coflux._execution._interfaces import Parts
    from coflux._runtime._sent_code._sent_seeds import Seeds
    from coflux._target import Target


class _LoadedProgram(NamedTuple):
    """The objects of an unpickled program."""

    targets: list[Target[..., Any]]  # the targets that were sent by value
    classes: dict[str, Any]
    main: dict[str, Any]  # the attributes of __main__
    generators: Any = None  # the random generators in its globals, if its header has a seed


_DEFINITIONS = (_target.Target, FunctionType, type)

_original_main = sys.modules["__main__"]
_program_cache: dict[
    tuple[str, str, str], _LoadedProgram
] = {}  # for reuse_process, by digest and target
# The targets of the current call, each with the target that it shadows.
_registered: list[tuple[Target[..., Any], Target[..., Any] | None]] = []
_sources: list[str] = []  # the lines of the cells or the script that the latest program is from
_explained_paths: set[str] = set()


class Program:
    def __init__(self, context: Parts, value: Value) -> None:
        self._context, self._value = context, value
        self._callee_digests: dict[str, str] = {}  # the cache digests of its cached targets
        self._seeds: Seeds | None = None
        context.calls.send = self._send
        context.calls.serialize_for_stub = self._serialize_for_stub

    def find(self, module: str, name: str) -> Target[..., Any]:
        """Loads the program, and returns one of its targets."""
        header = _wire.plain(self._value)
        _by_value.check_python(header["python"])
        modules, code, *arrays = (reference[2] for reference in self._value["references"])
        _arrays.files = dict(zip(header["arrays"], arrays))
        if not _sent_modules.names:
            _sent_modules.install(modules, os.path.join(self._context.values.directory, "modules"))
            _plain_calls.register_joblib_on_import()
            sys.argv[:] = [""]  # as in an interactive interpreter
        if "COFLUX_DEPLOYED" in os.environ:  # code without a deployment belongs to no project
            _loader.set_up()
        for package, version in header["versions"].items():
            _check_version(package, version)
        _display.start_sent_call(header.get("notebook", False))
        # Each call gets its own copy of the globals and classes, as it would in a new process.
        key = header["digest"], module, name
        loaded = _program_cache.get(key)
        _reset(loaded or _LoadedProgram([], {}, {"__spec__": _original_main.__spec__}))
        loaded = loaded or _load(code)
        if "seed" in header:
            from coflux._runtime._sent_code._sent_seeds import Seeds

            self._seeds = Seeds(self._context, header["seed"], loaded.generators)
            if any(t.kind == "workflow" and t.name == name for t in loaded.targets):
                self._seeds.include_arguments()
            self._seeds.apply()
            self._context.job.seed_item = self._seeds.apply
        _classes.set_stable_ids(header.get("classes", {}))
        # Their digests would not cover a definition that they get as an argument.
        self._callee_digests = dict(header.get("callees", {}))
        _send_by_value(loaded.classes.values(), on_definition=self._callee_digests.clear)
        for target in loaded.targets:
            _registered.append((target, _registry.find(target.module, target.name)))
            _registry.register(target)
        if name == _plain_calls.EXECUTOR_TASK:
            return _plain_calls.executor_task(module)
        found = _by_value._find_target(module, name)
        if found.reuse:
            _program_cache[key] = loaded
        return found

    def _send(self, target: Target[..., Any], params: dict[str, object]) -> Execution[Any]:
        """Submits a call that inherits this program, unless its target is a stub."""
        if not target.stub:
            from coflux._definitions import _manifest

            params["sent"] = _manifest.declaration(target)
            if digest := self._callee_digests.get(f"{target.module}/{target.name}"):
                params["cache_digest"] = digest
            if self._seeds is not None:
                return self._seeds.submit(target, params, _wire.plain(self._value))
        return Execution(
            None, target.module, target.name, _submission=self._context.calls.submit(params)
        )

    def _serialize_for_stub(
        self, arguments: Sequence[object], source: str, canonical: bool
    ) -> list[Value]:
        from coflux._serialization import _embedded

        with _embedded.embedding():
            return self._context.values.serialize_call(arguments, source, canonical)


def _send_by_value(classes: Collection[Any], on_definition: Callable[[], None]) -> None:
    """Makes picklers send code by value, except for the program's large classes.

    Otherwise each returned instance would contain the arrays that its methods refer to.

    on_definition: is called when a task, or a function or class that is not importable, is pickled.
    """
    new_reducer = _by_value.Dependencies().new_reducer

    @functools.cache
    def is_omitted(kind: type) -> bool:
        if kind not in classes:
            return False
        try:
            with _failures.sending_by_value(new_reducer):
                _fragments.Pickler(_LimitedFile(), 5).dump(kind)
        except OverflowError:
            return True
        return False

    def observe(reduce: Callable[[Any], Any], obj: Any) -> Any:
        reduced = reduce(obj)
        if reduced is not NotImplemented and issubclass(type(obj), _DEFINITIONS):
            on_definition()
        return reduced

    _failures.by_value_default = lambda: functools.partial(
        observe, _classes.by_id_or(new_reducer(), is_omitted)
    )


class _LimitedFile:
    """Discards written data, and raises OverflowError at the size limit."""

    size = 0

    def write(self, data: Any) -> None:
        self.size += memoryview(data).nbytes
        if self.size >= _arrays.MIN_BYTES:
            raise OverflowError


def _check_version(package: str, version: str) -> None:
    """Raises if this node has another major version, which may misread the client's objects."""
    installed = str(getattr(importlib.import_module(package), "__version__", version))
    if installed.partition(".")[0] != version.partition(".")[0]:
        raise ImportError(
            f"the call has objects of {package} {version}, but node"
            f" {os.environ.get('COFLUX_NODE', '')} has {package} {installed}, which may misread"
            " them. Install the same major version on both, or use coflux.connect(deployment=...)",
            name=package,
        )


def _reset(loaded: _LoadedProgram) -> None:
    """Removes what the previous call has defined."""
    while _registered:
        target, shadowed = _registered.pop()
        _registry.unregister(target)
        if shadowed is not None:
            _registry.register(shadowed)
    _classes.reset(loaded.classes)
    sys.modules["__main__"] = main = ModuleType("__main__")
    vars(main).update(loaded.main)


def _load(path: str) -> _LoadedProgram:
    with open(path, "rb") as file:
        _sources.clear()
        for filename, lines in pickle.load(file).items():
            _sources.extend(lines)
            _sent_modules.add_source(filename, lines)
        targets = _by_value.received_targets = []
        try:
            definitions = _portable.Unpickler(file).load()
        finally:
            _by_value.received_targets = None
    main = vars(sys.modules["__main__"])
    for target in targets:  # multiprocessing pickles functions by name
        variables = getattr(_plain_calls.body(target.fn), "__globals__", {})
        if variables.get("__name__") == "__main__":
            main.update(variables)
    return _LoadedProgram(targets, _classes.snapshot(), dict(main), definitions[-1])


def hint_for_paths(context: Parts, exc: BaseException | None, missing: dict[str, bool]) -> str:
    """Explains a missing file that only the client may have, or returns "".

    missing holds the failed lookups, with True for listings. Each path is explained once.
    """
    path = exc.filename if isinstance(exc, FileNotFoundError) else None
    if isinstance(path, str) and path.startswith(context.values.directory):
        return (
            "Besides modules, only the files inside a package are sent, up to 1 MB each, and except"
            " for hidden files, keys and logs. Pass other files as coflux.File arguments."
        )
    # Libraries also look for files, so a path counts only if the sent source mentions it.
    source = "".join(_sources)
    for name, is_listing in missing.items():
        first = re.escape(name.split(os.sep)[0])
        is_mentioned = re.search(f"[\"'](\\./)?{first}[\"'/]", source)
        is_relevant = is_mentioned or name != "." and (is_listing or name == path)
        if is_relevant and not os.path.isabs(name) and name not in _explained_paths:
            _explained_paths.add(name)
            return (
                f"The call found nothing at {name}. It runs in an empty directory on node"
                f" {os.environ.get('COFLUX_NODE', '')}, not in your program's directory. Pass files"
                " as coflux.File arguments, or use an absolute path that the nodes share."
            )
    return ""


def explain(exc: BaseException) -> BaseException:
    """Replaces the error for a missing module with one that names the node and the remedy."""
    missing = exc.__cause__ if type(exc) is ValueError else exc  # an argument failed to load
    if type(missing) is not ModuleNotFoundError or not missing.name:
        return exc
    package = missing.name.partition(".")[0]
    if package in _sent_modules.names:
        remedy = f"The local package {package} has no such .py file"
    elif package != missing.name and package in sys.modules:
        remedy = "Its version of the package may differ from yours"
    elif "COFLUX_DEPLOYED" in os.environ:
        remedy = "Add the package to the deployment's dependencies, and deploy it again"
    else:
        remedy = (
            f"Install the package for {sys.executable} on each node, or deploy a project that"
            " depends on it and use coflux.connect(deployment=...)"
        )
    node = os.environ.get("COFLUX_NODE", "")
    explained = ModuleNotFoundError(
        f"No module named {missing.name!r} on node {node}. {remedy}", name=missing.name
    )
    return explained.with_traceback(missing.__traceback__)
