"""python -m coflux execute: runs one execution."""

from __future__ import annotations

import os
import sys
import time

from coflux import _context, _errors, _handles, _json, _limits, _target
from coflux._channel import Channel
from coflux._code import _snapshot
from coflux._durable import _replay
from coflux._parameters import unwrapped
from coflux._errors import ClassChanged
from coflux._runtime import (
    _interrupt,
    _loader,
    _log_files,
    _missing_paths,
    _output,
    _preload,
    _shutdown,
    _version_guard,
)
from coflux._runtime._execution import Context
from coflux._runtime._job import Job
from coflux._serialization._engine_paths import EnginePaths
from coflux._version import API_VERSION
from coflux._wire import is_exact

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from coflux._runtime._reuse import Process

# Imported in isolation, because a project may have its own resource.py.
_usage = _preload.import_isolated(lambda: __import__("coflux._runtime._usage")._runtime._usage)

_READY = _json.dumps({"method": "ready", "params": {"version": API_VERSION}}) + b"\n"


# The node's TMPDIR, which modules see at import time.
_TMPDIR = os.environ.get("TMPDIR")

_DEPLOYED = os.environ.get("COFLUX_DEPLOYED")  # the directory of deployed code

# Set by the first call if the process will be reused.
_process: Process | None = None


def main() -> int:
    """The entry point of an executor that was not forked."""
    _missing_paths.install()
    _version_guard.install()
    _interrupt.install()
    return serve(Channel.from_environment())


def serve(channel: Channel) -> int:
    """Runs executions and exits the process. Returns an exit status if none was received."""
    try:
        code = run(channel)
    except _errors.Interrupted:  # while the outcome was being sent
        os._exit(1)
    if code is not None:
        return code
    _shutdown.exit_process(_context.entered())
    return 0


def run(channel: Channel) -> int | None:
    """Runs executions until the process cannot be reused.

    Returns an exit status if no execution was received.
    """
    channel.send_raw(_READY)
    message = channel.command()
    if message is None:
        return 0
    if message.get("method") != "execute":
        print(f"expected execute, got {message.get('method')}", file=sys.stderr)
        return 1
    while message is not None and execute(channel, Job(message["params"])):
        files = getattr(_context.entered(), "files", None)  # set if it had large values
        if files and (pool := getattr(sys.modules.get("pyarrow"), "default_memory_pool", None)):
            pool().release_unused()  # an idle process would keep that memory
        message = channel.command()
        if files:
            files.close()
    return None


def execute(channel: Channel, job: Job) -> bool:
    """Runs one execution, and reports whether the process can be reused."""
    context = Context(channel, job.execution_id, job.values_dir or _TMPDIR or "/tmp")
    configure(context, job)
    _output.install(context)
    _interrupt.current = context, job
    if job.program is not None:
        from coflux._runtime import _sent

        return run_job(context, job, _sent.Program(context, job.program).find)
    return run_job(context, job, find)


def configure(context: Context, job: Job) -> None:
    """Copies the settings of a job to its context."""
    context.scheduled_at = job.scheduled_at
    context.zone, context.zone_offset = job.zone, job.zone_offset
    context.checkpoints = job.checkpoints or {}
    context.module, context.memo, context.layouts = job.module, job.memo, job.layouts
    context.key, context.keys_by_index, context.url = job.key, job.keys_by_index, job.url
    context.durable_run = job.history is not None
    context.paths = EnginePaths(job.working_dir, job.temp_dir, _DEPLOYED)


def run_job(
    context: Context, job: Job, find: Callable[[str, str], _target.Target[..., Any]]
) -> bool:
    """Calls the target that find returns, and sends the outcome. Returns what execute() returns."""
    global _process
    process, channel = _process, context.channel
    started = time.monotonic()
    target = None
    import_dir = ""
    try:
        if process is None:
            # Set before the import, because libraries read the environment only once.
            if job.environment:
                os.environ.update(job.environment)
                if "TZ" in job.environment:
                    time.tzset()
            if job.processors:
                from coflux._runtime import _thread_limits

                _thread_limits.apply(job.processors)
            if job.snapshot and not _snapshot.serves(job.snapshot):
                _snapshot.install(job.snapshot)
        target = find(job.module, job.target)
        is_poll = job.look
        if _log_files.descriptors:
            _log_files.seek_to_end()
        if target.options.streams is not None:
            context.streams = target.options.streams.wire()
        context.streams = job.streams or context.streams  # the call's override
        if _loader.directory():
            os.chdir(_loader.directory())
        elif job.working_dir:
            # Done after the import, which must see the same directory in every process.
            import_dir = os.getcwd() if process is None else process.import_dir
            os.chdir(job.working_dir)
            _missing_paths.begin()
            context.explain = lambda exc: _explain(context, exc, target, import_dir)
        if process is None:
            if job.temp_dir:
                _set_temp_directory(job.temp_dir)
            if target.limits and not is_poll:
                _limits.apply(target.limits)
            if job.secrets:  # after the import, which must not see them
                os.environ.update(job.secrets)
            if job.reuse:
                from coflux._runtime import _reuse

                _process = process = _reuse.Process(
                    import_dir, job.temp_dir, bool(target.reuse) and not is_poll
                )
        wire_arguments = job.arguments or []
        has_assets = False
        for value in wire_arguments:
            for reference in value and value.get("references") or ():
                has_assets = has_assets or bool(reference) and reference[0] == "asset"
        if has_assets or "coflux._files" in sys.modules:
            _context.enter(context)  # files are downloaded during deserialization
        try:
            arguments = [*map(context.deserialize, wire_arguments, [{}] * len(wire_arguments))]
        except ClassChanged as changed:
            raise changed.about(f"an argument of {target.name}", "start a new run") from None
        if (
            target.on is not None
            and arguments
            and type(arguments[0]).__module__ == "coflux._skipped"
        ):
            raise RuntimeError(arguments[0].reason)
        arguments = _handles.retype(target.fn, arguments)
        if arguments and job.outside:  # submitted by an external client
            from coflux._signatures import _conversion

            arguments = _conversion.convert(
                target.name, target.fn, arguments, [is_exact(value) for value in wire_arguments]
            )
        if has_assets and "coflux._files" in sys.modules and not job.items:
            from coflux._signatures import _conversion

            arguments = _conversion.convert(target.name, target.fn, arguments, only_files=True)
        _context.enter(context)
        if target.kind == "workflow":
            context.is_workflow, context.workflow = True, None if is_poll else target
        if target.once and not is_poll and not job.items:
            from coflux import _once

            _once.claim(context, target, arguments)
        if target.keep_limits is not None and not is_poll:
            context.request("keep_limits", {"keep": target.keep_limits})
        if context.workflow is not None and (cleanup_ms := target.cleanup_ms or job.cleanup_ms):
            from coflux._runtime import _cleanup_watcher

            _cleanup_watcher.begin(context, cleanup_ms, job)
        if job.history is not None:
            _replay.begin(context, target, job.history)
        try:
            run: Any = _target.run
            call: tuple[Any, ...]
            if is_poll:
                from coflux._runtime import _poll

                run, call = _poll.run, (context, target)
            elif job.items:
                from coflux._runtime import _batch

                context.item_progress = job.item_progress
                run, call = _batch.run, (context, target, *arguments)
            else:
                call = (target.fn, *target.parameters.unpack(target.name, arguments))
                if _context.call_hooks:
                    run, call = _context.with_hooks, (run, *call)
                if context.cleanup is not None:
                    run, call = context.cleanup.run, (run, *call)
            value = run(*call) if process is None else process.run(run, *call)
        except SystemExit as exc:
            if os.getpid() != channel.pid or exc.code or isinstance(exc, _errors.ExecutionError):
                raise
            value = process = None  # sys.exit() counts as success, but prevents reuse
        except BaseException as exc:
            if context.next_arguments is None or not _continuation().requested_by(exc):
                raise
            value = process = None
        else:
            if context.next_arguments is not None:
                raise _continuation().caught_error(target.name)
        if os.getpid() != channel.pid:
            # A child forked by user code has returned from the function. It is not the execution.
            _shutdown.exit_process()
        if target.once:
            context.has_had_effect = True
        if channel.refuse is not None:
            channel.refuse("")
        if not context.open_stream_count:  # otherwise its stream has only just started
            context.explain(None)
        result = value if job.items else context.serialize(value, f"{target.name}() returned")
        if context.tested_handles:
            _handles.warn_if_only_tested(context)
        context.settle()
    except BaseException as exc:
        if os.getpid() != channel.pid:
            raise
        if channel.refuse is not None:
            from coflux._runtime import _unwind

            _unwind.finish(context, exc)
        from coflux._runtime import _traceback

        _shutdown.flush()
        context.explain(exc)
        context.end(
            "execution_error",
            {
                "error": _traceback.describe(exc, target, context.has_had_effect),
                "used": _usage.measure(),
            },
            _shutdown.MIN_LINGER,
        )
    else:
        _shutdown.flush()
        if context.next_arguments is not None:
            context.end(
                "continue_as_new",
                {"arguments": context.next_arguments, "used": _usage.measure()},
                _shutdown.MIN_LINGER,
            )
            return False
        reuse_fields = {} if process is None else process.reuse_reply(context)
        context.end(
            "execution_result",
            {"result": result, "used": _usage.measure(), **reuse_fields},
            _shutdown.linger(job, started, target, value),
        )
        if process is not None and reuse_fields:
            process.restore()
            return True
    return False


def _continuation() -> Any:
    """Returns the module, which only workflows that use it import."""
    return sys.modules["coflux._continuation"]


def _set_temp_directory(directory: str) -> None:
    """Sets TMPDIR to the execution's directory, unless the module has changed it."""
    if os.environ.get("TMPDIR") != _TMPDIR:
        return
    os.environ["TMPDIR"] = directory
    tempfile: Any = sys.modules.get("tempfile")
    if tempfile is not None and tempfile.tempdir == (_TMPDIR or "/tmp"):
        tempfile.tempdir = None  # clear the cached directory


def find(module_name: str, name: str) -> _target.Target[..., Any]:
    _loader.load_timed(module_name)
    found = _target.find(module_name, name)
    if found is None:
        from coflux import _plain_calls

        if name == _plain_calls.EXECUTOR_TASK:
            return _plain_calls.executor_task(module_name)
        raise ValueError(f"Target not found: {module_name}/{name}")
    return found


def _explain(
    context: Context, exc: BaseException | None, target: _target.Target[..., Any], import_dir: str
) -> None:
    """Logs hints for an error, or for missing files that the function tried to access."""
    versions = sys.modules.get("coflux._serialization._package_versions")
    if versions is not None and versions.mismatches:
        for difference in versions.pop_mismatches(exc is not None):
            context.log(4, difference, {})
    missing = _missing_paths.end()
    if exc is None and not missing:
        return
    from coflux._runtime import _error_hints

    if context.send is not None:  # the other hints are for code that has files on this machine
        from coflux._runtime import _sent

        if hint := _error_hints.for_unset_variable(exc) or _sent.hint_for_paths(
            context, exc, missing
        ):
            context.log(4, hint, {})
        return
    try:
        code: Any = getattr(unwrapped(target.fn), "__code__", None)
        hint = (
            ""
            if code is None
            else _error_hints.hint(exc, code.co_filename, import_dir)
            or _error_hints.for_missing_paths(missing, code.co_filename, import_dir)
        )
    except Exception:  # raised by the error's own methods
        return
    if hint:
        context.log(4, hint, {})
