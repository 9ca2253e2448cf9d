"""Packs calls together with their code, for nodes that do not serve it (_runtime/_sent_code)."""

from __future__ import annotations

import contextlib
import hashlib
import linecache
import os
import pickle
import sys
from collections.abc import Iterator, Mapping, Sequence
from types import CodeType, FunctionType, ModuleType
from typing import TYPE_CHECKING, Any, NamedTuple, NoReturn

from coflux import _files, _plain_calls
from coflux._base import _json
from coflux._calls import _identity
from coflux._client import _stub_cache, _values
from coflux._client._errors import ClientError, reword
from coflux._client._local_modules import LocalModules
from coflux._client._token_check import TokenCheck
from coflux._client._transport import Refusal
from coflux._client._uploads import Uploads
from coflux._definitions import _manifest
from coflux._errors import UnsupportedDefinition
from coflux._serialization import (
    _by_value,
    _classes,
    _cloudpickle,
    _fragments,
    _global_generators,
    _package_versions,
    _random_generators,
)
from coflux._serialization._arrays import Arrays
from coflux._serialization._by_value import Dependencies
from coflux._target import Target

if TYPE_CHECKING:
    from coflux._client._client import Client

# Packages whose pickles do not load reliably in another major version.
_VERSIONED_PACKAGES = frozenset({"numpy", "pandas", "polars", "scipy", "sklearn"})

# At or above these lengths, an item of a small tuple or dict is stored as a separate blob.
_MIN_SEPARATE: dict[type, int] = {str: 1 << 16, **dict.fromkeys((list, tuple, dict, set), 10_000)}
_MAX_SMALL_ITEMS = 64

_local_modules = LocalModules()
_process_id = os.urandom(16)  # calls from other programs never share a process with ours

# With these, code can reach a task that it does not name.
_REFLECTION = frozenset(
    ("globals", "eval", "exec", "__main__", "modules", "__globals__", "f_globals")
)


class Argument(NamedTuple):
    text: str  # the encoded value
    dependencies: Dependencies
    arrays: Arrays
    blobs: list[str]


class Code(NamedTuple):
    """A pickled target, with the tasks and classes in its arguments."""

    data: bytes
    dependencies: Dependencies
    arrays: Arrays
    digest: str
    cache_digest: str | None  # without file names and line numbers; only for cached calls
    callee_digests: dict[str, str]  # the same for each cached target that it may call
    seed: str  # for the random generators in its globals, or "" if it has none


class Call(NamedTuple):
    """A call that is ready to be submitted."""

    options: dict[str, Any]
    arguments: list[str]
    code: dict[str, str] | None
    blobs: set[str]
    extra_fields: Mapping[str, object] | None = None

    def document(self, number: int) -> dict[str, object]:
        """Returns the call in the format of the HTTP API."""
        return {
            "number": number,
            "options": self.options,
            "arguments": self.arguments,
            "code": self.code,
            **(self.extra_fields or {}),
        }


def runtime(deployment: str | None) -> dict[str, str | None]:
    """Returns the request fields that describe what this process's code needs on a node."""
    return {"python": "{}.{}".format(*sys.version_info), "deployment": deployment}


@contextlib.contextmanager
def explaining_refusals() -> Iterator[None]:
    """Rewords the errors of a mesh that does not accept code from this client."""
    try:
        yield
    except ClientError as exc:
        refusal = exc.__cause__
        if isinstance(refusal, Refusal) and refusal.code == "forbidden":
            raise reword(exc, PermissionError, f"cannot send code to the mesh: {refusal}") from None
        raise


class Packer:
    """Encodes calls, and stores their large parts on the mesh."""

    def __init__(self, client: Client) -> None:
        if client._refresh is not None:
            raise ValueError(
                "with_refresh() does not apply to code from a notebook or script: deploy the"
                ' workflow, or give its cache a new version, as in Cache(version="2")'
            )
        _cloudpickle.load()
        self._client = client
        self.uploads = Uploads(client, sends_code=True)
        token = client._mesh._headers.get("Authorization", "").removeprefix("Bearer ")
        self._token = TokenCheck(token, self.uploads.warn_once)

    def arguments(
        self, values: Sequence[object], source: str, keyed: bool = True, stub: bool = False
    ) -> list[Argument]:
        """Encodes a call's arguments. stub: they are passed to code that the nodes serve."""
        arrays = Arrays(self.uploads.store_array)
        dependencies = Dependencies(arrays, is_argument=True)
        blobs: list[str] = []
        mesh, workspace = self._client._mesh, self._client._find_workspace(create=True)

        def prepare(value: object) -> object:
            arrays.start_value()
            return value if stub else _separate_large_items(value)

        def check(data: str | bytes) -> None:
            if self._token.occurs_in(data):
                self._token.report(f"{source} an argument that".lstrip())

        with _values.embedding() if stub else dependencies.collecting():
            texts = _values.send_all(
                mesh, workspace, values, source, self.uploads, keyed, blobs, prepare, check
            )
        for text in texts:
            check(text)
        return [Argument(text, dependencies, arrays, blobs) for text in texts]

    def code(
        self,
        target: Target[..., Any],
        argument_definitions: Sequence[object],
        with_cache: bool = False,
    ) -> Code:
        """Pickles a target and the definitions that its arguments need, with their globals.

        with_cache: whether the call is cached, even if the target is not.
        """
        definitions = [target, *argument_definitions]
        arrays = Arrays(self.uploads.store_array)
        dependencies = Dependencies(arrays)
        with dependencies.collecting(), _files.uploading(_refuse_file):
            try:
                data = _fragments._dumps(definitions)
                if generators := _find_generators(target, dependencies):
                    data = _fragments._dumps([*definitions, generators])
            except ConnectionError:
                raise
            except Exception as exc:
                pickled_functions = list(dependencies.functions)
                raise TypeError(_explain_unpicklable(target, pickled_functions, exc)) from exc
        if self._token.occurs_in(data):
            self._report_token(target, dependencies.functions)
        _check_unique_names(dependencies.targets)
        # This digest is slower, but is also equal in other processes if the code has sets.
        is_cached = any(used_target.options.cache for used_target in dependencies.targets)
        digest = dependencies.digest(definitions) if is_cached else None
        cache_digest, callees = None, {}
        if is_cached or with_cache:
            cache_digest = dependencies.digest(definitions, positions=False)
            for callee in dict.fromkeys(dependencies.targets):
                is_cached_callee = callee is not target and callee.options.cache
                if is_cached_callee and (own := _callee_digest(callee, dependencies, arrays)):
                    callees[f"{callee.module}/{callee.name}"] = own
        digest = digest or hashlib.sha256(data).hexdigest()
        seed = _global_generators.draw(generators) if generators else ""
        return Code(data, dependencies, arrays, digest, cache_digest, callees, seed)

    def digest(self, value: object) -> str:
        """Hashes a value with the code and globals that it uses. Returns "" if it cannot."""
        return Dependencies(Arrays(self.uploads.store_array)).digest(value) or ""

    def _report_token(self, target: Target[..., Any], functions: Sequence[FunctionType]) -> None:
        """Names the global variables that contain the token."""
        places = []
        for function in functions:
            for name, value in _used_globals(function):
                if not isinstance(value, (FunctionType, Target)):
                    with contextlib.suppress(Exception), Dependencies().collecting():
                        if self._token.occurs_in(_fragments._dumps(value)):
                            places.append(f"the variable {name}, which {function.__name__} uses,")
        for place in places or [f"the code of {target.name}, or a value that it uses,"]:
            self._token.report(place)

    def call(
        self,
        target: Target[..., Any],
        options: dict[str, Any],
        arguments: Sequence[Argument],
        deployment: str | None,
        cache: dict[object, Code] | None = None,
        index: int | None = None,
    ) -> Call:
        """Returns a call with its program.

        cache: holds the code of earlier calls.
        index: that of a map's item, if it is not in a batch.
        """
        encoded_arguments = [argument.text for argument in arguments]
        blobs = {key for argument in arguments for key in argument.blobs}
        if target.stub:
            fields = _stub_cache.request_fields(target, options)
            return Call(options, encoded_arguments, None, blobs, fields)
        needs = [argument.dependencies for argument in arguments]
        original = target.original or target
        argument_definitions = dict.fromkeys(
            item for part in needs for item in (*part.targets, *part.classes)
        )
        cache, key = {} if cache is None else cache, (original, *argument_definitions)
        if key not in cache:
            cache[key] = self.code(original, list(argument_definitions), bool(options.get("cache")))
        code = cache[key]
        needs.append(code.dependencies)

        functions = [function for part in needs for function in part.code]
        imports = (name for part in needs for name in part.modules)
        modules, modules_digest = _local_modules.archive(imports, functions)
        files = sorted({function.co_filename for function in functions})
        lines = {name: linecache.getlines(name) for name in files}
        sources = {_by_value.remote_filename(name): lines[name] for name in files}
        program = pickle.dumps(sources, 4) + code.data
        self._token.check_archive(modules.key, modules.data)
        if self._token.occurs_in(program):
            self._token.check_sources(lines, functions)
        arrays = dict(code.arrays.sizes)
        for argument in arguments:
            arrays.update(argument.arrays.sizes)
        stored = [
            (self.uploads.store(modules.data, modules.key), len(modules.data)),
            (self.uploads.store(program), len(program)),
            *arrays.items(),
        ]

        def with_environment(code_digest: str) -> str:
            return _digest(modules_digest, f"{code_digest} {deployment}".encode())

        digest = with_environment(code.digest)
        document: dict[str, Any] = {
            "data": {
                "python": sys.implementation.cache_tag,
                "versions": _versions(needs),
                "digest": digest,
                "arrays": [*arrays],
                "classes": _classes.stable_ids(code.dependencies.identified),
                "notebook": _in_notebook(),
                "callees": {
                    name: with_environment(own) for name, own in code.callee_digests.items()
                },
            },
            "references": [
                {"type": "fragment", "format": "bytes", "blobKey": key, "size": size}
                for key, size in stored
            ],
        }
        if code.seed:
            seed = code.seed if index is None else _identity.derive(code.seed, str(index))
            document["data"]["seed"] = seed
        sent = {
            "program": _json.dumps(document).decode(),
            "digest": digest,
            "processGroup": _digest(modules.key.encode(), _process_id)[:16],
        }
        if code.cache_digest:
            sent["cacheDigest"] = with_environment(code.cache_digest)
        options = {**options, "sent": _manifest.declaration(target)}
        blobs |= {key for key, _ in stored}
        return Call(options, encoded_arguments, sent, blobs, {})


def _callee_digest(callee: Target[..., Any], program: Dependencies, arrays: Arrays) -> str | None:
    """Hashes a task of a program without the code of its other tasks, or returns None.

    The program's functions share their globals, and a task can read those that it does not name,
    as in `frame.query("x < @LIMIT")`. So all other globals and classes count too.
    """
    own = Dependencies(arrays)
    digest = own.digest([callee], positions=False)
    if any(_REFLECTION.intersection(code.co_names) for code in own.code):
        return None
    named = _globals_by_name(own.functions)
    others = {
        name: value
        for name, value in _globals_by_name(program.functions).items()
        if name not in named and not isinstance(value, (Target, ModuleType))
    }
    classes = program.identified - own.identified
    if others or classes:
        return own.digest([callee, sorted(others.items()), classes], positions=False)
    return digest


def _globals_by_name(functions: Sequence[FunctionType]) -> dict[str, object]:
    """Returns the global variables that functions may use, by their qualified names."""
    return {
        f"{function.__globals__.get('__name__')}.{name}": value
        for function in dict.fromkeys(functions)
        for name, value in _used_globals(function)
    }


def _in_notebook() -> bool:
    ipython = sys.modules.get("IPython")
    return ipython is not None and hasattr(ipython.get_ipython(), "kernel")


def _digest(modules: bytes, data: bytes) -> str:
    digest = hashlib.sha256(modules)
    digest.update(data)
    return digest.hexdigest()[:32]


def _versions(needs: Sequence[Dependencies]) -> dict[str, str]:
    """Returns the versions that a node has to check before it loads the pickles."""
    packages = {name.partition(".")[0] for part in needs for name in part.instance_modules}
    versions = {name: _package_versions._version(name) for name in packages & _VERSIONED_PACKAGES}
    return {name: version for name, version in sorted(versions.items()) if version}


def _separate_large_items(value: Any) -> Any:
    """Lets calls share a large item of a tuple or dict, such as *args, whose other items differ."""
    if type(value) not in (tuple, dict) or len(value) > _MAX_SMALL_ITEMS:
        return value
    items = value.values() if type(value) is dict else value
    large = {id(item): _plain_calls.Separate(item) for item in items if _is_large(item)}
    if not large:
        return value
    if type(value) is dict:
        return {key: large.get(id(item), item) for key, item in value.items()}
    return tuple(large.get(id(item), item) for item in value)


def _is_large(item: Any) -> bool:
    if type(item) not in _MIN_SEPARATE or len(item) < _MIN_SEPARATE[type(item)]:
        return False
    parts = () if type(item) is str else item.values() if type(item) is dict else item
    # Handles and assets must stay inline, where the mesh can find them.
    return not any(str(kind.__module__).startswith("coflux.") for kind in set(map(type, parts)))


def _refuse_file(path: object) -> NoReturn:
    raise TypeError("a File can only be sent as an argument")


def _check_unique_names(targets: Sequence[Target[..., Any]]) -> None:
    """Raises if two functions have the same name, because nodes find targets by name."""
    functions: dict[tuple[str, str], object] = {}
    for target in targets:
        if functions.setdefault((target.module, target.name), target.fn) is not target.fn:
            raise TypeError(
                f"the call uses two different tasks or workflows that are named {target.name}."
                " If one is from an earlier run of a cell, rerun the cells that use it. Otherwise"
                f' rename one, for example with @{target.kind}(name="{target.name}_2")'
            )


def _used_globals(function: FunctionType) -> Iterator[tuple[str, object]]:
    """Yields the global variables that a function may use."""
    pending = [function.__code__]
    while pending:
        code = pending.pop()
        pending += (inner for inner in code.co_consts if type(inner) is CodeType)
        for name in code.co_names:
            if name in function.__globals__:
                yield name, function.__globals__[name]


def _find_generators(target: Target[..., Any], dependencies: Dependencies) -> list[object]:
    """Returns the random generators in a program's globals, closures, defaults and classes."""
    if not dependencies.generators:
        return []
    roots: list[object] = [_plain_calls.body(target.fn)]
    for function in dependencies.functions:
        roots += [value for _, value in _used_globals(function)]
        roots += [function.__defaults__, function.__kwdefaults__]
        for cell in function.__closure__ or ():
            with contextlib.suppress(ValueError):  # it is still empty
                roots.append(cell.cell_contents)
    for kind in sorted(dependencies.identified, key=lambda kind: kind.__qualname__):
        roots += vars(kind).values()
    found = _random_generators.find(("", root) for root in roots)
    return [generator for generator, *_ in found if id(generator) in dependencies.generators]


def _explain_unpicklable(
    target: Target[..., Any], functions: Sequence[FunctionType], exc: Exception
) -> str:
    """Describes why a target cannot be sent. functions lists the functions pickled so far."""
    if isinstance(exc, UnsupportedDefinition):
        return f"{target.name} cannot be sent to the mesh, because {exc}"
    for function in reversed(functions):
        for name, value in _used_globals(function):
            if isinstance(value, (FunctionType, Target)):
                continue  # the outer loop checks its globals
            try:
                _fragments._dumps(value)
            except Exception:
                user = "it" if function.__name__ == target.name else function.__qualname__
                return (
                    f"{target.name} cannot be sent to the mesh, because {user} uses the variable"
                    f" {name}, which cannot be pickled ({exc}). Create connections, locks and open"
                    " files inside the function, and pass a File as an argument"
                )
    return f"{target.name} cannot be sent to the mesh, because it cannot be pickled: {exc}"
