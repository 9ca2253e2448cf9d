"""Runs one execution, from its job to its outcome."""

from __future__ import annotations

import os
import sys
import time

from coflux import _errors, _handles, _target
from coflux._base import _json, _platform
from coflux._base._job import Job
from coflux._base._wire import is_exact
from coflux._channel import Channel
from coflux._code import _snapshot
from coflux._definitions import _limits, _registry
from coflux._durable import _stack
from coflux._errors import ClassChanged
from coflux._execution import _context
from coflux._parameters import unwrapped
from coflux._runtime._executing import _preload, _replay, _stages
from coflux._runtime._executing._execution import Context
from coflux._runtime._filesystem import _log_files, _missing_paths
from coflux._runtime._importing import _loader
from coflux._runtime._monitoring import _output
from coflux._runtime._stopping import _interrupt, _shutdown
from coflux._version import API_VERSION

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from coflux._base._messages import Value
    from coflux._runtime._executing._reuse import Process
    from coflux._runtime._executing._stages import Target

# Imported in isolation, because a project may have its own resource.py.
_measure_usage = _preload.import_isolated(_platform.usage_meter)

_READY = _json.dumps({"method": "ready", "params": {"version": API_VERSION}}) + b"\n"

SHARED = -1  # the node has made this a shared process

# The node's TMPDIR, which modules see at import time.
_TMPDIR = os.environ.get("TMPDIR")

# Set by the first call if the process will be reused.
_process: Process | None = None
_import_dir = ""  # the working directory at import time
_assembled: Context | None = None  # for the next execution


def assemble() -> None:
    """Creates the next execution's Context, so that a forked executor copies no pages to do that."""
    global _assembled
    _assembled = Context()


def run(channel: Channel) -> int | None:
    """Runs executions until the process cannot be reused.

    Returns an exit status if no execution was received, or SHARED.
    """
    channel.send_raw(_READY)
    message = channel.command()
    if message is None:
        return 0
    if message.get("method") == "share":
        return SHARED
    if message.get("method") != "execute":
        print(f"expected execute, got {message.get('method')}", file=sys.stderr)
        return 1
    while message is not None and execute(channel, Job(message["params"])):
        values = getattr(_context.entered(), "values", None)
        files = getattr(values, "files", None)  # set if it had large values
        if files and (pool := getattr(sys.modules.get("pyarrow"), "default_memory_pool", None)):
            pool().release_unused()  # an idle process would keep that memory
        message = channel.command()
        channel.resume()
        if files:
            files.close()
    return None


def execute(channel: Channel, job: Job) -> bool:
    """Runs one execution, and reports whether the process can be reused."""
    global _assembled
    context = _assembled or Context()
    _assembled = None
    context.assign(channel, job)
    _interrupt.current = context
    _output.install(context)
    if job.program is not None:
        from coflux._runtime._sent_code import _sent

        return run_job(context, _sent.Program(context, job.program).find)
    return run_job(context, find)


def run_job(context: Context, find: Callable[[str, str], Target]) -> bool:
    """Calls the target that find returns, and sends the outcome. Returns what execute() returns."""
    process, channel, job = _process, context.channel, context.job
    started = time.monotonic()
    target = None
    try:
        if process is None:
            prepare_import(job)
        target = find(job.module, job.target)
        if import_dir := enter_directory(context):
            _missing_paths.begin()
            context.telemetry.explain = lambda exc: _explain(context, exc, target, import_dir)
        if process is None:
            process = prepare_calls(job, target)
        if job.cache is not None and has_cached_result(context, target):
            return _end_cached(context, process)
        arguments = read_arguments(context, target)
        _context.enter(context)
        run_stages(context, target, arguments)
        if job.history is not None:
            _replay.begin(context, target, job.history)
        try:
            run, *call = _stages.wrap(context, target, arguments)
            value = run(*call) if process is None else process.run(run, *call)
        except BaseException as exc:
            if not is_return(context, exc):
                raise
            value = process = None  # it prevents reuse
        else:
            if context.function.next_arguments is not None:
                raise caught_continuation(target)
        if os.getpid() != channel.pid:
            # A child forked by user code has returned from the function. It is not the execution.
            _shutdown.exit_process()
        if target.once:
            context.keys.has_had_effect = True
        if channel.refuse is not None:
            channel.refuse("")
        if context.inputs is not None:
            context.inputs.finish(value)
        if context.isolation is not None:
            context.isolation.finish(value)
        if not context.streams.open_count:  # otherwise its stream has only just started
            context.telemetry.explain(None)
        result = (
            value if job.items else context.values.serialize(value, f"{target.name}() returned")
        )
        if context.pending.tested_handles:
            _handles.warn_if_only_tested(context.pending, context.logs)
        context.pending.settle()
        if context.function.written_state and not job.old_run:
            from coflux._runtime._executing import _unread

            _unread.wait_for_tasks(context)
        if job.history is not None:
            _replay.end(context, target, value, result)
        if context.pending.timed_out_waits:
            from coflux._calls import _timed_out

            _timed_out.report(context.pending, context.function, context.waits, context.link)
    except BaseException as exc:
        if os.getpid() != channel.pid:
            raise
        if channel.refuse is not None:
            from coflux._runtime._stopping import _unwind

            _unwind.finish(context.process, context.telemetry, exc)
        return _end_with(context, exc, target, process)
    _shutdown.flush()
    fields = {} if process is None else process.reuse_reply(context)
    linger = _shutdown.linger(job, started, target, value)
    send_result(context, result, {"used": _measure_usage(), **fields}, linger)
    if process is not None and fields:
        process.restore()
        return True
    return False


_stack.set_job_runner(run_job)


def has_cached_result(context: Context, target: Target) -> bool:
    """Prepares to record the call's inputs, and reports whether an earlier result has the same."""
    from coflux._runtime._cache._recording import Recording

    context.inputs = Recording(context, target)
    return context.inputs.reuse()


def _end_cached(context: Context, process: Process | None) -> bool:
    """Ends an execution that uses a cached result, and reports whether the process can be reused."""
    fields = {} if process is None else process.reuse_reply(context)
    send_result(context, context.values.serialize(None), fields, _shutdown.MIN_LINGER)
    return bool(fields)


def _end_with(
    context: Context, exc: BaseException, target: Target | None, process: Process | None
) -> bool:
    """Sends the outcome for an exception, and reports whether the process can be reused."""
    _shutdown.flush()
    survives = isinstance(exc, (Exception, _context.EndAttempt)) and context.channel.refuse is None
    if process is not None and not (survives and process.survives_errors):
        process = None
    if not isinstance(exc, _context.EndAttempt):
        context.telemetry.explain(exc)
        return send_error(context, exc, target, _measure_usage(), process)
    context.telemetry.explain(None)
    fields = {} if process is None else process.reuse_reply(context)
    params = {"delay": exc.delay_ms, "used": _measure_usage(), **fields}
    context.ending.end("end_attempt", params, _shutdown.MIN_LINGER)
    if not fields:
        context.channel.drain()  # an earlier exit would count as a crash
    return bool(fields)


def prepare_import(job: Job) -> None:
    """Sets up a new process before the import, because libraries read the environment only once."""
    if job.environment:
        os.environ.update(job.environment)
        if "TZ" in job.environment:
            time.tzset()
    if job.processors:
        from coflux._runtime._executing import _thread_limits

        _thread_limits.apply(job.processors)
    if job.snapshot:
        if not _snapshot.serves(job.snapshot):
            _snapshot.install(job.snapshot)
        if _snapshot.locks():
            from coflux._runtime._importing import _import_locks

            _import_locks.install(job)
    if job.secrets:
        os.environ.update(job.secrets)
    if job.history is not None and _snapshot.has_rewritten():
        from coflux._runtime._importing import _import_values

        _import_values.install(job.history)


def enter_directory(context: Context) -> str:
    """Changes to the job's working directory, and returns that of the import.

    It returns "" if the import has chosen a directory itself, or the job has none.
    """
    global _import_dir
    job = context.job
    if _log_files.descriptors:
        _log_files.seek_to_end()
    if directory := _loader.directory():
        os.chdir(directory)
    elif job.working_dir:
        # Done after the import, which must see the same directory in every process.
        if _process is None:
            _import_dir = os.getcwd()
        os.chdir(job.working_dir)
        if _loader.copied_project and job.working_dir != ".":  # not in a fork server's warmup
            from coflux._runtime._filesystem._project_copy import ProjectCopy

            context.process.project_copy = ProjectCopy(_loader.copied_project, job.working_dir)
        return _import_dir
    return ""


def prepare_calls(job: Job, target: Target) -> Process | None:
    """Sets up a new process after the import. Returns a Process if it will be reused."""
    global _process
    if job.temp_dir and not target.process_group:
        _set_temp_directory(job.temp_dir)
    if target.limits and not job.look:
        _limits.apply(target.limits)
    if job.secrets:  # again, because the import may have loaded a .env file
        os.environ.update(job.secrets)
    if job.reuse and not job.shared_calls:
        if target.process_group and not job.look:
            from coflux._runtime._executing import _group_process

            _process = _group_process.GroupProcess(job.temp_dir, True)
        else:
            from coflux._runtime._executing import _reuse

            _process = _reuse.Process(job.temp_dir, bool(target.reuse) and not job.look)
    return _process


def read_arguments(context: Context, target: Target) -> list[Any]:
    job, has_assets = context.job, False
    wire_arguments = job.arguments or ()
    for value in wire_arguments:
        for reference in value and value.get("references") or ():
            has_assets = has_assets or bool(reference) and reference[0] == "asset"
    if has_assets or "coflux._files" in sys.modules:
        _context.enter(context)  # files are downloaded during deserialization
    try:
        arguments = [*map(context.values.deserialize, wire_arguments, [{}] * len(wire_arguments))]
    except ClassChanged as changed:
        raise changed.about(f"an argument of {target.name}", "start a new run") from None
    if target.on is not None and arguments and type(arguments[0]).__module__ == "coflux._skipped":
        raise RuntimeError(arguments[0].reason)
    exact = [is_exact(value) for value in wire_arguments] if job.outside else []
    if job.signature not in target.parameters.equivalent_signatures and not job.items:
        from coflux._signatures import _binding

        arguments, exact = _binding.bind(target, job.signature, arguments, exact)
    arguments = _handles.retype(target.fn, arguments)
    if arguments and job.outside:  # submitted by an external client
        from coflux._signatures import _conversion

        arguments = _conversion.convert(
            target.name, target.fn, arguments, exact, warn=context.logs.warn_once
        )
    if has_assets and "coflux._files" in sys.modules and not job.items:
        from coflux._signatures import _conversion

        arguments = _conversion.convert(target.name, target.fn, arguments, only_files=True)
    return arguments


def run_stages(context: Context, target: Target, arguments: list[Any]) -> None:
    stages = _stages.composed.get(target)
    for stage in _stages.compose(target) if stages is None else stages:
        stage(context, target, arguments)
    if context.job.check_isolation:
        _stages.check_isolation(context, target, arguments)
    if context.inputs is not None:
        context.inputs.start(arguments)


def is_return(context: Context, exc: BaseException) -> bool:
    """Reports whether an exception counts as a return: sys.exit(), or continue_as_new()."""
    context.ending.is_terminated = _interrupt.is_from_sigterm_handler(exc)
    if isinstance(exc, SystemExit):
        is_own = os.getpid() == context.channel.pid and not isinstance(exc, _errors.ExecutionError)
        context.ending.has_exited = is_own
        return is_own and not exc.code
    return context.function.next_arguments is not None and bool(_continuation().requested_by(exc))


def caught_continuation(target: Target) -> Exception:
    return _continuation().caught_error(target.name)  # type: ignore[no-any-return]


def send_result(context: Context, result: Value, fields: dict[str, object], linger: float) -> None:
    if context.inputs is not None:
        fields["cache"] = context.inputs.finish()
    if context.function.next_arguments is None or context.function.workflow is None:
        context.ending.end("execution_result", {"result": result, **fields}, linger)
    else:
        call = {
            "arguments": context.function.next_arguments,
            "signature": context.function.workflow.parameters.signature,
        }
        context.ending.end("continue_as_new", {**call, **fields}, _shutdown.MIN_LINGER)


def send_error(
    context: Context,
    exc: BaseException,
    target: Target | None,
    used: list[int],
    process: Process | None = None,
) -> bool:
    """Sends an error, and reports whether it has offered the process for reuse."""
    inputs = {} if context.inputs is None else {"cache": context.inputs.finish()}
    from coflux._runtime._reporting import _traceback

    if target is not None:
        context.start_span(target)  # it has none if its arguments could not be read
    if context.keys.claim is None:
        error = _traceback.describe(exc, target)
    else:
        error = context.keys.claim.describe_error(context, exc, _traceback.describe)
    fields = {} if process is None else process.reuse_reply(context)
    params = {"error": error, "used": used, **inputs, **fields}
    context.ending.end("execution_error", params, _shutdown.MIN_LINGER)
    return bool(fields)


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
    _loader.load_timed(module_name, name)
    found = _registry.find(module_name, name)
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
            context.logs.log(4, difference, {})
    missing = _missing_paths.end()
    if exc is None and not missing:
        return
    from coflux._runtime._reporting import _error_hints

    if (
        context.calls.send is not None
    ):  # the other hints are for code that has files on this machine
        from coflux._runtime._sent_code import _sent

        if hint := _error_hints.for_any_code(exc) or _sent.hint_for_paths(context, exc, missing):
            context.logs.log(4, hint, {})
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
        context.logs.log(4, hint, {})
