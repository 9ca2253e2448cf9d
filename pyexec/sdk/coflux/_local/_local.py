"""The local runtime: outside of a run, workflows execute in this process, for scripts and tests.

Calls and map() run the function directly, and submissions run it in a thread. Retries, caches,
memos and timeouts have no effect.
"""

from __future__ import annotations

import concurrent.futures
import contextvars
import itertools
import json
import logging
import os
import shutil
import sys
import tempfile
import threading
import time
import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, NoReturn

from coflux import _continuation, _errors
from coflux._base._generic import T_co
from coflux._definitions import _arguments
from coflux._handles import Execution, Handle
from coflux._local._local_state import LocalStates
from coflux._options import milliseconds

if TYPE_CHECKING:
    from coflux._base._interfaces import AssetSource
    from coflux._base._messages import Outcome, Value
    from coflux._options import Duration

_ids = itertools.count(1)
_pool = concurrent.futures.ThreadPoolExecutor(thread_name_prefix="coflux")
_log = logging.getLogger("coflux")
_reported_options: set[tuple[str, str, str]] = set()  # the module, the target and the option

_LOCAL_SUBMIT_HINT = (
    "Outside of a run, submit() calls the function in a thread of this process, without retries."
    " To start a workflow on the mesh, use Client.submit: coflux.Client().submit(workflow, ...)"
)


def _replace_pool() -> None:
    """Replaces the pool in a forked process, where it would queue calls for dead threads."""
    global _pool
    _pool = concurrent.futures.ThreadPoolExecutor(thread_name_prefix="coflux")


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_replace_pool)


class FutureExecution(Execution[T_co]):
    """A call that was made outside of a run. Its future is done when it has finished."""

    future: concurrent.futures.Future[Any]

    def begin(self) -> None:
        """A hook that runs before every wait for the call."""

    def poll(self, timeout: Duration | None = None, default: Any = None) -> Any:
        self.begin()
        done, _ = concurrent.futures.wait([self.future], milliseconds("timeout", timeout) / 1000)
        return self.result() if done else default


class _ThreadCall:
    """The state of a LocalExecution. It does not refer to the handle, which can thus be finalized."""

    def __init__(self, name: str, function: Callable[[], Any]) -> None:
        self._name, self._function = name, function
        self._context = contextvars.copy_context()
        self._pid = os.getpid()
        self.started = threading.Lock()
        self.future: concurrent.futures.Future[Any] = concurrent.futures.Future()
        self.retrieved = False  # the program has received its outcome, or has cancelled it

    def run(self) -> None:
        if not self.started.acquire(blocking=False) or self.future.done():
            return
        try:
            value, error = self._context.run(self._function), None
        except BaseException as exc:
            value, error = None, exc
        try:
            if error is None:
                self.future.set_result(value)
            else:
                self.future.set_exception(error)
        except concurrent.futures.InvalidStateError:
            pass  # the call was cancelled in the meantime

    def finalize(self) -> None:
        """Reports what would go unnoticed, once the handle is unreachable or the program exits."""
        if self.retrieved or self._pid != os.getpid():
            return
        self.future.add_done_callback(self._report_exception)

    def _report_exception(self, future: concurrent.futures.Future[Any]) -> None:
        if (error := future.exception()) is not None:
            _log.error(
                "the exception of %s.submit() was never retrieved with result(). %s",
                self._name,
                _LOCAL_SUBMIT_HINT,
                exc_info=error,
            )


class LocalExecution(FutureExecution[T_co]):
    """A call that runs in a thread of this process."""

    future: concurrent.futures.Future[T_co]

    def __init__(self, module: str, target: str, function: Callable[[], T_co]) -> None:
        super().__init__(f"local:{next(_ids)}", module, target)
        self._call = _ThreadCall(target, function)
        self.future = self._call.future
        _pool.submit(self._call.run)
        weakref.finalize(self, self._call.finalize)

    def begin(self) -> None:
        """Runs a queued call in its own thread, as the pool may be full of calls waiting for it."""
        if not self._call.started.locked():
            threading.Thread(target=self._call.run, daemon=True).start()

    def result(self) -> T_co:
        self.begin()
        try:
            return self.future.result()
        finally:
            self._call.retrieved = self.future.done()

    async def _await_result(self) -> T_co:
        import asyncio

        self.begin()
        try:
            return await asyncio.shield(asyncio.wrap_future(self.future))
        finally:
            self._call.retrieved = self.future.done()

    def cancel(self) -> None:
        """Makes result() raise ExecutionCancelled.

        A running thread cannot be stopped, and continues.
        """
        self._call.retrieved = True
        try:
            self.future.set_exception(_errors.ExecutionCancelled())
        except concurrent.futures.InvalidStateError:
            pass

    def __reduce__(self) -> NoReturn:
        raise TypeError(
            f"{self!r} runs in a thread of this process, so other processes cannot wait for it."
            " Pass its result() instead"
        )


class Suspended(BaseException):
    """Unwinds a function, which is called again after delay seconds."""

    def __init__(self, delay: float) -> None:
        super().__init__("suspend() was called outside of a task or workflow")
        self.delay = delay


class Local:
    """The stand-in for an execution's link, waits, values and logs outside of a run."""

    def __init__(self) -> None:
        self._replies: dict[int, Any] = {}
        self._assets: dict[str, dict[str, Any]] = {}
        self._prompts: dict[str, dict[str, Any]] = {}
        self._answers: dict[str, Value] = {}
        self._files: tempfile.TemporaryDirectory[str] | None = None
        # Readers of remote streams, by id.
        self.streams: dict[str, Callable[[int, int | None, int], Iterator[Any]]] = {}
        # Loaders of the results that 'coflux fix' has fetched, by id.
        self.results: dict[str, Callable[[], Any]] = {}
        self.remote_assets: dict[str, AssetSource] = {}  # by asset id or blob key
        # The mesh that has sent the exception which is being rebuilt, and so has its files.
        self.error_source: contextvars.ContextVar[AssetSource] = contextvars.ContextVar(
            "coflux_source"
        )
        self.states = LocalStates()
        # The checkpoints of the current call, by name.
        self.checkpoints: contextvars.ContextVar[dict[str, Any]] = contextvars.ContextVar(
            "coflux_checkpoints"
        )
        # Holds the result of current(), once the call has used it.
        self.call: contextvars.ContextVar[list[Any]] = contextvars.ContextVar("coflux_call")

    def notify(self, method: str, params: Mapping[str, object]) -> None:
        pass

    def serialize(
        self,
        value: object,
        source: str = "",
        keyed: bool = False,
        display_only: bool = False,
        canonical: bool = False,
    ) -> Value:
        return {"value": value, "key": "", "references": []}

    def deserialize(self, value: Value | None) -> Any:
        from coflux._values import _codec

        return _codec.deserialize(value)

    def log(self, level: int, template: str | None, values: Mapping[str, object]) -> None:
        name = {0: "debug", 2: "info", 4: "warning"}.get(level, "error")
        text = (
            fill_template(template, values)
            if template
            else " ".join(f"{key}={value}" for key, value in values.items())
        )
        print(f"{name}: {text}", file=sys.stderr)

    def suspend(self, execute_after: int | None, delay: int | None) -> NoReturn:
        raise Suspended(0 if execute_after is None else max(execute_after / 1000 - time.time(), 0))

    def select(self, keys: Sequence[tuple[str, str]], *_: object) -> tuple[int, Outcome]:
        for index, (kind, name) in enumerate(keys):
            if name in self.results:
                return index, {"status": "ok", "decoded": self.results[name]()}
            if kind == "input" and name in self._prompts:
                if name not in self._answers:
                    self._answers[name] = {
                        "type": "inline",
                        "format": "json",
                        "value": _prompt_on_terminal(self._prompts[name]),
                    }
                return index, {"status": "ok", "value": self._answers[name]}
        raise _not_in_run(keys[0][1])

    async def outcome(
        self, key: tuple[str, str], timeout_ms: int | None, wait: object = None
    ) -> Outcome:
        return self.select([key])[1]

    def cancel(self, keys: Sequence[tuple[str, str]]) -> None:
        pass

    def request(self, method: str, params: Mapping[str, Any]) -> Any:
        return getattr(self, f"_{method}")(params)

    def start(self, method: str, params: Mapping[str, Any]) -> int:
        number = next(_ids)
        self._replies[number] = self.request(method, params)
        return number

    def finish(self, number: int) -> Any:
        return self._replies.pop(number)

    def _submit_input(self, params: Mapping[str, Any]) -> dict[str, str]:
        name = f"local:{next(_ids)}"
        self._prompts[name] = dict(params)
        return {"input_id": name}

    def _upload_blob(self, params: Mapping[str, Any]) -> dict[str, str]:
        if self._files is None:
            self._files = tempfile.TemporaryDirectory(prefix="coflux-")
        return {
            "blob_key": shutil.copy(
                params["source_path"], os.path.join(self._files.name, str(next(_ids)))
            )
        }

    def _download_blob(self, params: Mapping[str, Any]) -> None:
        key, target = params["blob_key"], params["target_path"]
        if key not in self.remote_assets and not os.path.exists(key):
            raise _not_in_run(f"the file {os.path.basename(target)}")
        os.makedirs(os.path.dirname(target), exist_ok=True)
        if key in self.remote_assets:
            self.remote_assets[key].request("GET", f"/blobs/{key}", output=target)
        else:
            shutil.copyfile(key, target)

    def _persist_asset(self, params: Mapping[str, Any]) -> dict[str, Any]:
        name, entries = f"local:{next(_ids)}", params["entries"]
        self._assets[name] = entries
        return {
            "reference": [
                "asset",
                name,
                params["metadata"].get("name"),
                len(entries),
                sum(e[1] for e in entries.values()),
            ]
        }

    def _get_asset(self, params: Mapping[str, Any]) -> dict[str, Any]:
        name = params["asset_id"]
        if source := self.error_source.get(None):
            self.remote_assets[name] = source
        if name in self.remote_assets:
            files = self.remote_assets[name].request("GET", f"/topics/asset/{name}")["entries"]
            self.remote_assets.update(
                {file["blobKey"]: self.remote_assets[name] for file in files.values()}
            )
            return {
                "entries": {
                    path: [file["blobKey"], file["size"], file["metadata"]]
                    for path, file in files.items()
                }
            }
        if name not in self._assets:
            raise _not_in_run(name)
        return {"entries": self._assets[name]}


context = Local()


def _not_in_run(subject: str) -> RuntimeError:
    return RuntimeError(f"{subject} belongs to a run, and this process is not part of one")


def call(function: Callable[[], Any], is_workflow: bool) -> Any:
    """Calls the function, and calls it again whenever it suspends itself.

    If it is a workflow that calls continue_as_new(), the value is the ContinueAsNew.
    """
    token, call_token = context.checkpoints.set({}), context.call.set([])
    try:
        with context.states.call(is_workflow) as current:
            while True:
                try:
                    return function()
                except Suspended as suspended:
                    current.writes.clear()
                    context.call.set([old._restarted() for old in context.call.get()])
                    time.sleep(suspended.delay)
                except BaseException as exc:
                    if (request := _continuation.requested_by(exc)) is None:
                        raise
                    if not is_workflow:
                        raise RuntimeError(_continuation.ONLY_IN_WORKFLOW) from None
                    return request
    finally:
        context.checkpoints.reset(token)
        context.call.reset(call_token)


async def await_call(coroutine: Any) -> Any:
    """Awaits the coroutine of an async target as a call of its own."""
    token = context.call.set([])
    try:
        return await coroutine
    finally:
        context.call.reset(token)


def check_submission(target: Any) -> None:
    """Refuses to submit a workflow outside of any call, where the caller expects a run."""
    if target.kind == "workflow" and context.call.get(None) is None:
        name = target.name
        raise RuntimeError(
            f"{name}.submit() cannot start a run outside of a workflow. To start one, use"
            f" coflux.Client().submit({name}, ...). To run it in this process, call {name}(...)"
        )


def warn_about_options(target: Any, is_submission: bool = False) -> None:
    """Warns once about each option with which a call asks for more than a local call provides.

    The other options of a decorator, and the calls inside a workflow, are not reported: that code
    is correct on a mesh, and tests run it locally.
    """
    requested = {*target.changed, *(("delay", "defer") if is_submission else ())}
    if not requested or context.call.get(None) is not None:
        return
    options = _arguments.encode(target.options)
    enabled = {name for name, value in options.items() if value is not False}
    keys = {(target.module, target.name, name) for name in requested & enabled} - _reported_options
    if not keys:
        return
    _reported_options.update(keys)
    if target.kind == "workflow":
        advice = "To start a run, use Client.submit"
    else:
        advice = "Call it from a workflow, and start that with Client.submit"
    _log.warning(
        "%s ignores %s: outside of a run, it runs at once in this process. %s:"
        " coflux.Client().submit(workflow, ...)",
        target.name,
        ", ".join(sorted(f"{name}=" for _, _, name in keys)),
        advice,
    )


def add_usage_note(exc: BaseException) -> None:
    """Adds the hint that a node would log for a misuse of tasks."""
    if isinstance(exc, (AttributeError, TypeError)) and sys.version_info >= (3, 11):
        from coflux._base._foreign_names import usage_hint

        if (hint := usage_hint(exc)) and not hasattr(exc, "__notes__"):
            exc.add_note(hint)


def add_secret_note(exc: BaseException, secrets: Sequence[str]) -> None:
    """Adds a note on how to provide a secret without a mesh."""
    if isinstance(exc, KeyError) and sys.version_info >= (3, 11):
        for name in secrets:
            if exc.args == (name,) and name not in os.environ and not hasattr(exc, "__notes__"):
                exc.add_note(
                    f"{name} is a secret. Under plain Python, it comes from the environment: set it"
                    f" there, for example with 'export {name}=...'."
                )


def add_retries_note(exc: BaseException, name: str) -> None:
    """Adds a note that retries do not apply in plain scripts."""
    script = getattr(sys.modules["__main__"], "__file__", None)
    if script and sys.version_info >= (3, 11) and not hasattr(exc, "__notes__"):
        exc.add_note(
            f"{name} has retries, but they do not apply under plain Python: use 'coflux run"
            f" {os.path.basename(script)}' to retry it."
        )


def select(handles: Sequence[Handle[Any]], cancel_remaining: bool) -> int:
    """Returns the index of the first handle that finishes."""
    running = [handle for handle in handles if isinstance(handle, FutureExecution)]
    if not running:
        return context.select([handle._key for handle in handles])[0]
    running[0].begin()
    done, _ = concurrent.futures.wait(
        [handle.future for handle in running], return_when=concurrent.futures.FIRST_COMPLETED
    )
    winner = next(
        index
        for index, handle in enumerate(handles)
        if isinstance(handle, FutureExecution) and handle.future in done
    )
    if cancel_remaining:
        for handle in running:
            handle.cancel()  # no effect on finished ones
    return winner


def fill_template(template: str, values: Mapping[str, Any]) -> str:
    for key, value in values.items():
        for braces in ("{{{%s}}}", "{{%s}}", "{%s}"):
            template = template.replace(braces % key, str(value))
    return template


# The Python types and the description of an answer, by the type in its schema.
_ANSWER_TYPES: dict[str, tuple[tuple[type, ...], str]] = {
    "boolean": ((bool,), "yes or no"),
    "integer": ((int,), "an integer"),
    "number": ((int, float), "a number"),
    "array": ((list,), "a JSON array: [1, 2]"),
    "object": ((dict,), 'a JSON object: {"name": "value"}'),
}
_BOOLEAN_WORDS = {"yes": True, "y": True, "true": True, "no": False, "n": False, "false": False}


def _prompt_on_terminal(question: Mapping[str, Any]) -> Any:
    """Prompts on the terminal until the answer is valid. Answers are JSON or unquoted strings."""
    values = {
        key: placeholder["value"] for key, placeholder in question.get("placeholders", {}).items()
    }
    kind = json.loads(question.get("schema", "{}")).get("type")
    while True:
        answer = input(f"{fill_template(question['template'], values)}\n> ").strip()
        if kind == "string":
            return answer
        try:
            value = json.loads(answer)
        except ValueError:
            value = _BOOLEAN_WORDS.get(answer.lower(), answer) if kind == "boolean" else answer
        if kind not in _ANSWER_TYPES:
            return value
        types, description = _ANSWER_TYPES[kind]
        if isinstance(value, types) and (kind == "boolean" or not isinstance(value, bool)):
            return value
        print(f"The answer must be {description}.")
