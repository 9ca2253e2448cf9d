"""Runs a step that 'coflux fix' has fetched into a folder, with the values that it had. It needs no mesh."""

from __future__ import annotations

import functools
import inspect
import json
import os
import reprlib
import shutil
import sys
import threading
import traceback
import types
from typing import Any

from coflux import _carry, _codec, _conversion, _handles, _local, _schedules, _script, _target

# The calls that the step has made, by module and name.
_calls: dict[tuple[str, str], _Recorded] = {}


class _Folder:
    """Answers from the folder what _carry and _local would ask a mesh."""

    def __init__(self, own: str) -> None:
        self._own = own

    def read(self, name: str) -> Any:
        with open(os.path.join(self._own, name), encoding="utf-8") as file:
            return json.load(file)

    def ask(self, method: str, path: str, to: str | None = None) -> Any:
        name = path.rpartition("/")[2]
        if to is None:
            return self.read("assets.json")[name]
        return shutil.copyfile(os.path.join(self._own, "blobs", name), to)

    def value(self, document: dict[str, Any]) -> Any:
        mesh: Any = self
        return _carry._value(mesh, document["value"], document.get("exact"))


def main(folder: str, debugger: bool) -> None:
    """Runs the step and prints its result. With debugger, pdb opens where it fails. Otherwise the exception is left to whatever runs this."""
    sys.dont_write_bytecode = True  # Python would not notice a change within the same second
    try:
        name, value = _run(folder)
    except Exception as exc:
        frames = _own_frames(exc.__traceback__)
        if not debugger:
            raise
        import pdb

        traceback.print_exception(type(exc), exc, frames)
        print("This is the debugger, at the line that has failed: 'p NAME' prints a value, 'up' goes to the caller, 'q' ends it.", file=sys.stderr)
        pdb.post_mortem(frames)
        sys.exit(1)
    short = reprlib.Repr()
    short.maxstring = short.maxother = 2000
    short.maxlist = short.maxtuple = short.maxdict = short.maxset = 50
    print(f"{name} returned {short.repr(value)}")


def _own_frames(frames: types.TracebackType | None) -> types.TracebackType | None:
    """The traceback from the first frame on that is not of this package."""
    first = frames
    while first is not None and os.path.dirname(first.tb_frame.f_code.co_filename) == os.path.dirname(__file__):
        first = first.tb_next
    return first or frames


def _run(folder: str) -> tuple[str, Any]:
    stored = _Folder(os.path.join(folder, ".coflux"))
    bench, step = stored.read("bench.json"), stored.read("values.json")
    sys.path[1:1] = [os.path.join(folder, path) for path in bench["path"]]
    os.chdir(os.path.join(folder, bench["code"]))
    _script.load(step["module"])
    target = _target.find(step["module"], step["target"])
    if target is None:
        raise LookupError(f"the module {step['module']} has no task or workflow {step['target']}")
    for secret in target.secrets:
        if secret not in os.environ:
            print(f"unlike on the node: the secret {secret} is missing. The mesh shows no secrets, so set it in your environment", file=sys.stderr)
    work = os.path.join(folder, "work")  # on a node, too, each attempt begins in an empty directory
    shutil.rmtree(work, ignore_errors=True)
    os.makedirs(work, exist_ok=True)
    os.chdir(_script.directory() or work)
    if step["scheduledAt"]:
        _schedules.recorded = types.SimpleNamespace(scheduled_at=step["scheduledAt"], zone=step["zone"], zone_offset=0)
    _local.context.results = {name: functools.partial(stored.value, value) for name, value in step["results"].items()}
    function = target.fn
    for call in step["calls"]:
        _calls.setdefault((call["module"], call["target"]), _Recorded(stored)).calls.append(call)

    arguments = _handles.retype(function, [stored.value(value) for value in step["arguments"]])
    exact = [bool(value.get("exact")) or _codec.is_exact({"references": _formats(value)}) for value in step["arguments"]]
    if step["items"]:
        items, settings = arguments
        return target.name, [_call(target, function, [item] if settings.get("single") else item) for item in items]
    if step["outside"]:
        arguments = _conversion.convert(target.name, function, arguments, exact)
    if "coflux._files" in sys.modules:
        arguments = _conversion.convert(target.name, function, arguments, only_files=True)
    return target.name, _call(target, function, arguments)


def _formats(document: dict[str, Any]) -> list[list[Any]]:
    return [[reference["type"], reference.get("format")] for reference in document["value"]["references"]]


def _call(target: _target.Target[..., Any], function: Any, arguments: list[Any]) -> Any:
    def call() -> Any:
        value = _target.run(function, *target.parameters.unpack(target.name, arguments))
        generates = inspect.isgeneratorfunction(inspect.unwrap(function)) or inspect.isasyncgenfunction(inspect.unwrap(function))
        return list(value) if generates else value

    return _local.call(call)


def recorded(target: _target.Target[..., Any], args: Any, kwargs: Any, awaited: bool) -> list[Any]:
    """The result that a call had in the mesh, so that its effects do not happen twice. It is in a list, which is empty if there is none."""
    known = _calls.get((target.module, target.name))
    found = known.take(target.parameters.pack(target.name, args, kwargs)) if known else []
    if known and not found:
        print(f"{target.name} has no recorded result for these arguments, so it runs on this machine", file=sys.stderr)
    return [_ready(value) for value in found] if awaited else found


async def _ready(value: Any) -> Any:
    return value


class _Recorded:
    """The finished calls of one target. Each answers one call."""

    def __init__(self, stored: _Folder) -> None:
        self._stored, self._lock = stored, threading.Lock()
        self.calls: list[dict[str, Any]] = []

    def take(self, arguments: list[Any]) -> list[Any]:
        """The result of a call with these arguments, in a list that is empty if there is none."""
        with self._lock:
            for index, call in enumerate(self.calls):
                if "values" not in call:
                    call["values"] = [self._stored.value(value) for value in call["arguments"]]
                if _same(call["values"], arguments):
                    return [self._stored.value(self.calls.pop(index)["result"])]
        return []


def _same(recorded: Any, given: Any) -> bool:
    """Whether a value is the one that was recorded. Handles differ from run to run, so the results behind them count."""
    if isinstance(recorded, _handles.Execution) and isinstance(given, _handles.Execution):
        return recorded.id in _local.context.results and _same(recorded.result(), given.result())
    if isinstance(recorded, (list, tuple)) and isinstance(given, (list, tuple)):
        return len(recorded) == len(given) and all(map(_same, recorded, given))
    if isinstance(recorded, dict) and isinstance(given, dict):
        return recorded.keys() == given.keys() and all(_same(value, given[key]) for key, value in recorded.items())
    try:
        same = recorded.equals(given) if hasattr(recorded, "equals") else recorded == given  # tables and arrays compare their cells
        return bool(same.all() if hasattr(same, "all") else same)
    except Exception:
        return False
