"""Runs a step that 'coflux fix' downloaded, with its recorded values and without a mesh."""

from __future__ import annotations

import collections
import functools
import inspect
import io
import json
import os
import reprlib
import shutil
import sys
import threading
import traceback
import types
from typing import Any

from coflux import _continuation, _handles, _schedules, _target
from coflux._base import _user_frames, _wire
from coflux._calls import _identity
from coflux._client import _as_data, _values
from coflux._definitions import _registry
from coflux._execution import _context
from coflux._local import _invoke, _local
from coflux._runtime._filesystem import _project_copy
from coflux._runtime._importing import _loader
from coflux._signatures import _binding, _conversion, _revision

# The calls that the step has made, by module and name.
_calls: dict[tuple[str, str], _RecordedCalls] = {}


class _FixDirectory:
    """Serves the requests of _client._values and _local from the directory instead of a mesh."""

    def __init__(self, directory: str) -> None:
        self._path = directory

    def read(self, name: str) -> Any:
        with open(os.path.join(self._path, name), encoding="utf-8") as file:
            return json.load(file)

    def request(
        self,
        method: str,
        path: str,
        output: str | memoryview | None = None,
        file: str | None = None,
    ) -> Any:
        name = path.rpartition("/")[2]
        if file is not None:
            if not path.startswith("/blobs/"):
                raise TypeError("it has files")
            os.makedirs(os.path.join(self._path, "blobs"), exist_ok=True)
            return shutil.copyfile(file, os.path.join(self._path, "blobs", name))
        if output is None:
            return self.read("assets.json")[name]
        if isinstance(output, memoryview):
            with open(os.path.join(self._path, "blobs", name), "rb") as blob:
                return blob.readinto(output)
        return shutil.copyfile(os.path.join(self._path, "blobs", name), output)

    def value(self, document: dict[str, Any]) -> Any:
        mesh: Any = self
        return _values._value(mesh, document["value"], document.get("exact"))

    def arguments(self, documents: list[dict[str, Any]]) -> list[Any]:
        mesh: Any = self
        graphs: dict[Any, Any] = {}
        return [_values._value(mesh, one["value"], one.get("exact"), graphs) for one in documents]

    def state(self, record: dict[str, Any]) -> dict[str, Any]:
        """Returns the state value that the run read, in the format that _local_state uses."""
        if record["content"] is None:
            return {}
        return {
            "value": self.value(record["content"]),
            "from_client": record["fromClient"] and not _is_exact(record["content"]),
        }

    def save_result(self, value: Any, problem: str) -> None:
        """Records the successful result for 'coflux fix --done', or why it cannot be used."""
        mesh: Any = self
        encoded = ""
        try:
            if not problem:
                if sys.platform == "win32":
                    _as_data.posix_paths(value)  # refuses a drive
                encoded = _values.send(mesh, "", value, "it has", keyed=False)[1]
        except Exception as exc:
            problem = str(exc)
        with open(os.path.join(self._path, "result.json"), "w", encoding="utf-8") as file:
            json.dump({"value": encoded, "problem": problem}, file)


def main(folder: str, debugger: bool) -> None:
    """Runs the step and prints its result.

    On failure it opens pdb if debugger is set, or raises.
    """
    sys.dont_write_bytecode = True  # cached bytecode would hide an edit within the same second
    if sys.platform == "win32":
        _print_in_utf8()
    try:
        name, value = _run(folder)
    except Exception as exc:
        own = exc.__traceback__
        _user_frames.keep_only(exc)
        frames = exc.__traceback__
        if own is not None and own is not frames:
            own.tb_next = frames  # in Python 3.10, a bare raise restores the first entry
        if not debugger:
            raise
        import pdb

        traceback.print_exception(type(exc), exc, frames)
        print(
            "Entering the debugger at the failing line: 'p NAME' prints a value, 'up' goes to the"
            " caller, 'q' quits.",
            file=sys.stderr,
        )
        pdb.post_mortem(frames)
        sys.exit(1)
    formatter = reprlib.Repr()
    formatter.maxstring = formatter.maxother = 2000
    formatter.maxlist = formatter.maxtuple = formatter.maxdict = formatter.maxset = 50
    print(f"{name} returned {formatter.repr(value)}")


def _print_in_utf8() -> None:
    """Lets the step print any text, as on a node. On Windows, a pipe gets a legacy encoding."""
    for stream in sys.stdout, sys.stderr:
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(encoding="utf-8", errors=stream.errors)


def _run(folder: str) -> tuple[str, Any]:
    fix_dir = _FixDirectory(os.path.join(folder, ".coflux"))
    layout, step = fix_dir.read("bench.json"), fix_dir.read("values.json")
    sys.path[1:1] = [os.path.join(folder, path) for path in layout["path"]]
    os.chdir(os.path.join(folder, layout["code"]))
    _identity.unavailable_reason = (
        "'coflux fix' does not have the step's idempotency key, and a new key could repeat its"
        " effect. Deploy your change, and use 'coflux runs rerun'"
    )
    for name, value in layout.get("env", {}).items():
        if os.environ.setdefault(name, value) != value:
            print(
                f"differs from the node: your environment overrides the variable {name}",
                file=sys.stderr,
            )
    programs = [os.path.join(folder, ".coflux", "bin"), os.path.dirname(sys.executable)]
    os.environ["PATH"] = os.pathsep.join([*programs, os.environ.get("PATH", os.defpath)])
    os.environ["COFLUX_SETUP"] = layout.get("setup", "")
    os.environ["COFLUX_WORKING_DIRECTORY"] = layout.get("workingDirectory", "")
    os.environ["COFLUX_PROJECT_DIR"] = os.getcwd()
    _revision.fetched_code = os.getcwd() if layout.get("bundle") else ""
    if layout.get("entry"):
        _loader.load(layout["entry"])
    _loader.load(step["module"])
    target = _registry.find(step["module"], step["target"])
    if target is None:
        raise LookupError(f"module {step['module']} has no task or workflow {step['target']}")
    for secret in target.secrets:
        if secret not in os.environ:
            print(
                f"differs from the node: the secret {secret} is missing. The mesh does not reveal"
                " secrets, so set it in your environment",
                file=sys.stderr,
            )
    # As on a node, each attempt starts in a new directory.
    work_dir = os.path.join(folder, "work")
    shutil.rmtree(work_dir, ignore_errors=True)
    os.makedirs(work_dir, exist_ok=True)
    if _loader.copied_project:
        _project_copy.ProjectCopy(_loader.copied_project, work_dir)
    os.chdir(_loader.directory() or work_dir)
    if step["scheduledAt"]:
        _schedules.recorded = types.SimpleNamespace(
            scheduled_at=step["scheduledAt"], zone=step["zone"], zone_offset=None
        )
    _local.context.results = {
        name: functools.partial(fix_dir.value, value) for name, value in step["results"].items()
    }
    _local.context.states.recorded = {
        name: functools.partial(fix_dir.state, record)
        for name, record in (step.get("state") or {}).items()
    }
    for event in step.get("events") or ():
        from coflux._events._local import add_outcome

        if event["value"]:
            add_outcome(event["key"], {"status": "ok", "decoded": fix_dir.value(event["value"])})
        else:
            add_outcome(event["key"], {"status": "timeout"})
    function = target.fn
    for call in step["calls"]:
        _calls.setdefault((call["module"], call["target"]), _RecordedCalls(fix_dir)).calls.append(
            call
        )
    for call in step.get("batches") or ():
        _calls.setdefault((call["module"], call["target"]), _RecordedCalls(fix_dir)).batches.append(
            call
        )

    arguments, signature = fix_dir.arguments(step["arguments"]), step.get("signature", "")
    exact = [_is_exact(value) for value in step["arguments"]]
    if step["items"]:
        items, settings = arguments
        recorded_calls = _calls.get((target.module, target.name), _RecordedCalls(fix_dir))
        results = [
            (
                recorded_calls.take(item)
                or [_call(target, function, _binding.bind(target, signature, item)[0])]
            )[0]
            for item in _arguments(items, settings)
        ]
        fix_dir.save_result(None, "the step is a batch")
        return target.name, results
    arguments, exact = _binding.bind(target, signature, arguments, exact)
    arguments = _handles.retype(function, arguments)
    if step["outside"]:
        arguments = _conversion.convert(target.name, function, arguments, exact)
    if "coflux._files" in sys.modules:
        arguments = _conversion.convert(target.name, function, arguments, only_files=True)
    result = _call(target, function, arguments)
    if isinstance(result, _continuation.ContinueAsNew):
        fix_dir.save_result(None, "it has called continue_as_new()")
    else:
        fix_dir.save_result(result, "it is a stream" if _is_generator(function) else "")
    return target.name, result


def _arguments(items: list[Any], settings: dict[str, Any]) -> list[list[Any]]:
    """Returns the arguments of each call of a batch."""
    return [[item] for item in items] if settings.get("single") else items


def _is_generator(function: Any) -> bool:
    return inspect.isgeneratorfunction(inspect.unwrap(function)) or inspect.isasyncgenfunction(
        inspect.unwrap(function)
    )


def _is_exact(document: dict[str, Any]) -> bool:
    return bool(document.get("exact")) or _wire.is_exact({"references": _formats(document)})


def _formats(document: dict[str, Any]) -> list[list[Any]]:
    return [
        [reference["type"], reference.get("format"), "", 0, reference.get("metadata")]
        for reference in document["value"]["references"]
    ]


def _call(target: _target.Target[..., Any], function: Any, arguments: list[Any]) -> Any:
    def call() -> Any:
        value = _invoke.run(function, *target._unpack(arguments))
        return list(value) if _is_generator(function) else value

    return _local.call(call, target.kind == "workflow")


def recorded_result(
    target: _target.Target[..., Any], args: Any, kwargs: Any, awaited: bool
) -> list[Any]:
    """Returns [recorded result] or [], so that the call's side effects are not repeated."""
    recorded_calls = _calls.get((target.module, target.name))
    found = (
        recorded_calls.take(target.parameters.pack(target.name, args, kwargs))
        if recorded_calls
        else []
    )
    if recorded_calls and not found:
        print(
            f"{target.name} has no recorded result for these arguments, so it runs on this machine",
            file=sys.stderr,
        )
    return [_ready(value) for value in found] if awaited else found


_context.find_recorded_result = recorded_result


async def _ready(value: Any) -> Any:
    return value


class _RecordedCalls:
    """The finished calls of one target. Each is replayed once."""

    def __init__(self, fix_dir: _FixDirectory) -> None:
        self._fix_dir, self._lock = fix_dir, threading.Lock()
        self.calls: collections.deque[dict[str, Any]] = collections.deque()
        self.batches: list[dict[str, Any]] = []

    def take(self, arguments: list[Any]) -> list[Any]:
        """Consumes a recorded call with these arguments, and returns [result] or []."""
        with self._lock:
            self._unpack_batches()
            for index, call in enumerate(self.calls):
                if "values" not in call:
                    call["values"] = self._fix_dir.arguments(call["arguments"])
                if _matches(call["values"], arguments):
                    del self.calls[index]
                    return [
                        call["item_result"]
                        if "item_result" in call
                        else self._fix_dir.value(call["result"])
                    ]
        return []

    def _unpack_batches(self) -> None:
        """Records each successful batch item as an individual call."""
        for batch in self.batches:
            items, settings = map(self._fix_dir.value, batch["arguments"])
            outcome = self._fix_dir.value(batch["result"])
            for position, (arguments, result) in enumerate(
                zip(_arguments(items, settings), outcome["results"])
            ):
                if position not in outcome["failures"]:
                    self.calls.append({"values": arguments, "item_result": result})
        self.batches = []


def _matches(recorded: Any, actual: Any) -> bool:
    """Compares a value with the recorded one. Handles are compared by their results."""
    if isinstance(recorded, _handles.Execution) and isinstance(actual, _handles.Execution):
        return recorded.id in _local.context.results and _matches(
            recorded.result(), actual.result()
        )
    if isinstance(recorded, (list, tuple)) and isinstance(actual, (list, tuple)):
        return len(recorded) == len(actual) and all(map(_matches, recorded, actual))
    if isinstance(recorded, dict) and isinstance(actual, dict):
        return recorded.keys() == actual.keys() and all(
            _matches(value, actual[key]) for key, value in recorded.items()
        )
    try:
        # DataFrames and arrays compare elementwise.
        same = recorded.equals(actual) if hasattr(recorded, "equals") else recorded == actual
        return bool(same.all() if hasattr(same, "all") else same)
    except Exception:
        return False
