"""python -m coflux discover: prints the manifest of modules."""

from __future__ import annotations

import gc
import json
import os
import pkgutil
import sys
from types import FunctionType, ModuleType
from typing import Any

from coflux import _errors, _parameters
from coflux._code import _layout, _snapshot
from coflux._definitions import _registry
from coflux._definitions._manifest import describe_target
from coflux._execution import _context
from coflux._runtime import _import_calls, _setup, _write_guard
from coflux._runtime._discovery import (
    _deferred_imports,
    _django_storage,
    _import_observer,
    _import_plan,
    _taken_names,
    _workflow_hash,
)
from coflux._runtime._importing import _loader, _seeds
from coflux._runtime._reporting import _error_hints, _install_hints, _traceback
from coflux._signatures import _placeholders

# The max number of undecorated functions in a manifest.
MAX_UNDECORATED = 1000

# Django imports these modules itself, when it needs them.
_DJANGO_MODULES = ("asgi", "wsgi", "settings", "migrations")

_PRELOADED = {*sys.modules}

# For each module with targets, the served module or submodule that imported it first.
_found_through: dict[str, str] = {}


def main(names: list[str]) -> int:
    # Reserve stdout for the manifest, because modules may print while they are imported.
    out = os.fdopen(os.dup(1), "w", encoding="utf-8")
    os.dup2(2, 1)
    recorder = None
    if os.environ.get("COFLUX_SNAPSHOT"):
        roots = os.environ.get("COFLUX_CODE_ROOTS", "").split(os.pathsep)
        recorder = _snapshot.record(os.environ["COFLUX_SNAPSHOT"], [root for root in roots if root])
        seeds = _seeds.Seeds()
    errors: list[dict[str, Any]] = []
    guard = _write_guard.WriteGuard()
    search_path = sys.path[:]
    observer = _import_observer.Observer(recorder.covers if recorder else lambda file: False)
    loaded = load(names, errors)
    if recorder is not None:
        _import_calls.watch(lambda: _deferred_imports.load(recorder))
    observer.stop()
    guard.end()
    # A node that serves a module also serves its callees, so include the targets of all imported
    # modules.
    targets = _registry.importable() if loaded else []
    manifest: dict[str, Any] = {"targets": []}
    calls = list(_import_calls.warnings.values())
    plan = None
    if recorder is not None:
        secrets = {name for target in targets for name in target.secrets}
        plan = _import_plan.Plan(recorder, observer, secrets, search_path)
    warnings = calls + _context.setup_warnings + _layout.warnings
    warnings += _registry.name_conflicts()
    for target in targets:
        if not target.refusal:
            manifest["targets"].append(description := describe_target(target))
            if plan is not None:
                plan.hide_defaults(target.module, description.get("parameters", []))
            own: list[str] = []
            if target.kind == "workflow" and "typer" in sys.modules:
                own += _placeholders.ignored_variables(target.name, target.fn)
            if own := own + calls * (target.kind == "workflow"):
                description["warnings"] = own
                warnings += own
            if "durable" in target.options.flags and _parameters.is_generator_function(target.fn):
                warnings.append(
                    f"{target.module}/{target.name} is durable but uses yield, so it is not resumed:"
                    " after a crash, or without a reader, its run fails. Move the yield to a task,"
                    " and read that with run.follow(task)"
                )
    refused = [target.problem() for target in targets if target.refusal]
    for target in targets:
        if target.once:
            from coflux import _once

            refused += _once.template_problems(target)
    if refused:
        manifest["refused"] = refused
    if stubs := [_describe_stub(stub) for stub in _registry.stubs.values() if not stub.refusal]:
        manifest["stubs"] = stubs
    undecorated = _undecorated(loaded)
    if undecorated:
        manifest["plain"] = undecorated
    if errors:
        manifest["errors"] = errors
    if plan is not None:
        plan.write()
    if recorder is not None:
        seeds.write(recorder.directory)
        _record_entries(recorder, seeds, names, {target.module for target in targets})
        files = {entry[0] for entry in recorder.modules.values()}
        files.update(error["file"] for error in errors if error.get("file"))
        manifest["files"] = sorted(files)
        _add_source_hashes(recorder, manifest["targets"], [t for t in targets if not t.refusal])
    if os.environ.get("COFLUX_HASH_CODE"):
        _add_code_hashes(manifest["targets"], [target for target in targets if not target.refusal])
    for check in _context.setup_checks:
        warnings += check()
    if warnings := warnings + _django_storage.warnings():  # last, because it may import more
        manifest["warnings"] = list(dict.fromkeys(warnings))
    try:
        sys.stdout.flush()
    except OSError:
        pass
    out.write(json.dumps(manifest) + "\n")
    out.flush()
    os._exit(0)  # do not wait for threads that a module has started


def _describe_stub(stub: Any) -> dict[str, str]:
    signature = _parameters.STUB_PREFIX + stub.parameters.signature
    return {"module": stub.module, "name": stub.name, "type": stub.kind, "signature": signature}


def _add_source_hashes(
    recorder: _snapshot.Recorder, descriptions: list[dict[str, Any]], targets: list[Any]
) -> None:
    gc.disable()  # syntax trees have no cycles, and the process is about to end
    project = _workflow_hash.Project(recorder, any(map(_is_automated, descriptions)))
    # Workflows come first, because the amount of code that is hashed may be limited.
    for description, target in sorted(
        zip(descriptions, targets), key=lambda p: p[1].kind == "task"
    ):
        fn = target.wrapped_task[1] if target.wrapped_task else target.fn
        try:
            description["source_hash"] = project.hash(fn, target.module)
        except Exception:  # without a hash, a change of its code outdates nothing
            pass
        cache = target.options.cache
        if cache and (source := description.get("source_hash") if cache.code else "any"):
            options = [source, cache.params, cache.namespace, cache.version]
            description["cache_source"] = json.dumps(options)


def _is_automated(description: dict[str, Any]) -> bool:
    return any(description.get(key) for key in ("schedule", "schedules", "trigger"))


def _add_code_hashes(descriptions: list[dict[str, Any]], targets: list[Any]) -> None:
    from coflux._code import _hash

    for description, target in zip(descriptions, targets):
        fn = target.wrapped_task[1] if target.wrapped_task else target.fn
        try:
            if not target.stub:
                description["code_hash"] = _hash.complete_digest(fn)
        except Exception:  # without a hash, the function counts as changed
            pass


def _record_entries(
    recorder: _snapshot.Recorder, seeds: _seeds.Seeds, names: list[str], modules: set[str]
) -> None:
    """Records the entry module of each module that neither its name nor the setup imports."""
    for module in sorted(modules):
        by_name = any(f"{module}.".startswith(f"{name}.") for name in names)
        if not by_name and module not in _setup.modules:
            imported = _deferred_imports.closure(recorder, module) if seeds.importers else set()
            foreign = [name for name, by in seeds.importers.items() if not by & {"", *imported}]
            recorder.entries[module] = [_found_through.get(module, names[0]), foreign]
    if recorder.entries:
        recorder.finish()


def load(names: list[str], errors: list[dict[str, Any]]) -> set[str]:
    """Imports the modules, recursing into packages. Returns the names that were imported."""
    loaded: set[str] = set()
    for name in names:
        _load(name, loaded, errors)
    return loaded


def _load(name: str, loaded: set[str], errors: list[dict[str, Any]]) -> None:
    if name in loaded:
        return
    try:
        try:
            _loader.load(name, even_if_declared=True)
        finally:
            _taken_names.check(name, _PRELOADED)
        module = sys.modules[name]
    except (Exception, SystemExit) as exc:
        print(f"Warning: Failed to import module {name}: {exc}", file=sys.stderr)
        errors.append(_describe_error(name, exc))
        return
    loaded.add(name)
    for target in _registry.importable():
        _found_through.setdefault(target.module, name)
    skipped = _DJANGO_MODULES if _setup.configured() and "django.apps" in sys.modules else ()
    for submodule in _submodules(module):
        if not submodule.startswith("_") and submodule not in skipped:
            _load(f"{name}.{submodule}", loaded, errors)


def _submodules(module: ModuleType) -> list[str]:
    """Returns the modules and packages in a package."""
    path = list(getattr(module, "__path__", None) or [])
    names = {info.name for info in pkgutil.iter_modules(path)}
    if getattr(module, "__file__", None) is None:
        # pkgutil skips directories without an __init__.py. In a namespace package, they are
        # packages too.
        for directory in path:
            for entry in os.scandir(directory):
                if (
                    entry.name.isidentifier()
                    and entry.is_dir()
                    and any(file.endswith(".py") for file in os.listdir(entry.path))
                ):
                    names.add(entry.name)
    return sorted(names)


def _undecorated(names: set[str]) -> list[str]:
    """Returns the public functions that are not targets, in case a decorator was forgotten."""
    found = []
    for name in sorted(names):
        for function, value in vars(sys.modules[name]).items():
            if (
                type(value) is FunctionType
                and value.__module__ == name
                and not function.startswith("_")
            ):
                found.append(f"{name}/{function}")
    return found[:MAX_UNDECORATED]


def _describe_error(name: str, exc: BaseException) -> dict[str, Any]:
    description = {
        "module": name,
        "type": _errors.type_name(exc),
        "message": str(exc) + _hint(name, exc),
        "traceback": _traceback.text(exc),
    }
    if isinstance(exc, ModuleNotFoundError) and description["message"] == str(exc):
        description["hint"] = _install_hints.hint(exc)
    elif hint := _install_hints.for_shared_library(exc):
        description["hint"] = hint
    if isinstance(exc, SyntaxError) and exc.filename:
        description["file"] = os.path.abspath(exc.filename)
    return description


def _hint(name: str, exc: BaseException) -> str:
    """Returns a hint for a file name given as a module, a missing module, or an unset variable."""
    if type(exc) is ModuleNotFoundError and exc.name and f"{name}.".startswith(f"{exc.name}."):
        if name.endswith(".py"):
            return f": omit .py, as in an import statement: {name[:-3]}"
        if cause := _install_hints.for_project_file(exc.name):
            return f": {cause}"
        if os.environ.get("COFLUX_DEPLOYED"):
            return (
                ": the project has no such module. Check modules in [tool.coflux] of its"
                " pyproject.toml"
            )
        roots = os.environ.get("COFLUX_CODE_ROOTS", "").replace(os.pathsep, " or ")
        return (
            f": it is not in {roots}; pass the directory that contains it with --path"
            if roots
            else ""
        )
    if not _error_hints.unset_variable(exc):
        return ""
    return (
        " is not set in the environment. Set it with 'coflux env set'. If it is a secret, list it in"
        f" @task(secrets=({exc.args[0]!r},)) and read it inside the function, or list it in"
        f' pyproject.toml: [tool.coflux] secrets = ["{exc.args[0]}"]'
    )
