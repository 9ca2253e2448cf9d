"""check_replay: interrupts durable workflows, and compares each replay with the previous attempt.

There is only one run, so each task runs as often as it would without interruptions, and mocks,
answers, events and state are used once. A workflow is interrupted just before each new call and
before it finishes. The call that it was about to make is withheld, and the replay must make it.
"""

from __future__ import annotations

import json
import os
import reprlib
import threading
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NoReturn, Protocol

from coflux import _prompt
from coflux._base._job import Job
from coflux._definitions import _arguments
from coflux._durable import _history, _stack
from coflux._target import Target
from coflux._testing._errors import ReplayError
from coflux._values import _codec

if TYPE_CHECKING:
    from coflux._base._messages import Value
    from coflux._execution._interfaces import Process, Serializer
    from coflux._execution._parts import Replay

# Each interruption replays all earlier calls. After this many, a workflow is interrupted only
# before it finishes.
MAX_INTERRUPTIONS = 100

_DETERMINISM_ADVICE = (
    "A durable workflow must make the same calls when it is replayed. Get the time from"
    " coflux.now(), and get random numbers and external data from tasks."
)

_repr = reprlib.Repr()
_repr.maxstring = _repr.maxother = 80


class Execution(Protocol):
    """The worker interface that a replay check uses."""

    job: Job
    replay: Replay

    @property
    def values(self) -> Serializer: ...
    @property
    def process(self) -> Process: ...

    def interrupt(self) -> NoReturn: ...


@dataclass
class _Value:
    """An item of a map, or the outcome of an attempt."""

    key: object  # equal for equal values
    text: str = field(compare=False)


_NO_ITEM = _Value("end", "no more items")


@dataclass(eq=False)
class _Call:
    """A task or workflow call, a question, an event send or an event wait."""

    key: str  # equal for equal calls
    text: str
    location: str
    is_step: bool
    id: str | None = None  # the step or input ID, once the node has replied
    items: list[_Value] = field(default_factory=list)  # if it is the first call of a map

    def __str__(self) -> str:
        return f"{self.text}  at {self.location}"


@dataclass
class _Map:
    """A parallel map in the current attempt."""

    items: list[_Value] = field(default_factory=list)
    compared: int = 0  # the number of items compared so far
    call: _Call | None = None  # the map's first call


@dataclass
class Step:
    """A record of a workflow's earlier attempts, which the next attempt replays."""

    calls: list[_Call] = field(default_factory=list)
    withheld: _Call | None = None
    ids: set[str] = field(default_factory=set)  # the IDs of all calls so far
    interruptions: int = 0
    outcome: _Value | None = None  # set by the interruption just before the workflow finishes

    @property
    def has_ended(self) -> bool:
        return self.outcome is not None


class Attempt:
    """Checks one attempt of a durable workflow. It is thread-safe.

    location: where the workflow is defined.
    """

    def __init__(
        self,
        execution: Execution,
        step: Step,
        location: str,
        fail: Callable[[BaseException], None],
    ) -> None:
        self._execution, self._step, self._location, self._fail = execution, step, location, fail
        self._name = execution.job.target
        self._lock = threading.Lock()
        self._expected: dict[str, deque[_Call]] = {}
        for call in (*step.calls, *([step.withheld] if step.withheld else [])):
            self._expected.setdefault(call.key, deque()).append(call)
        self._unexpected: list[_Call] = []  # made while calls were expected
        self._sent: dict[int, tuple[_Call, bool]] = {}  # by request; whether it must not be new
        self._unrecorded: dict[int, tuple[_Call, bool]] = {}  # likewise, inline calls without an ID
        self._writes_stream = False
        self._pending_maps: dict[int, _Map] = {}  # by thread, the map whose first call comes next

    def before_request(self, number: int, method: str, params: dict[str, Any]) -> None:
        if method == "stream_register":
            self._writes_stream = True  # a replay would write its items again
        elif method == "suspend" and self._unexpected:
            self._check_complete()
        elif method == "record_inline" and params["call"] in self._unrecorded:
            self._sent[number] = self._unrecorded.pop(params["call"])
        elif _is_call(method, params):
            call = self._describe(method, params)
            with self._lock:
                should_interrupt = self._admit(number, call)
                admitted, _ = self._sent.get(number, (call, False))
            if should_interrupt:
                self._execution.interrupt()
            if call.is_step and (
                pending_map := self._pending_maps.pop(threading.get_ident(), None)
            ):
                pending_map.call = admitted
                self._compare_items(pending_map)

    def map_items(
        self, target: Target[..., Any], items: Iterator[tuple[Any, ...]]
    ) -> Iterator[tuple[Any, ...]]:
        """Yields the items of a map, and compares them with the items of earlier attempts."""
        current = _Map()
        while True:
            self._pending_maps.pop(threading.get_ident(), None)  # the iterable may make calls
            item = next(items, None)
            if item is not None:
                text = f"{target.name}({', '.join(map(_repr.repr, item))})"
                current.items.append(_Value(self._item_key(target, item), text))
            elif current.items:
                current.items.append(_NO_ITEM)
            if current.call is not None:
                self._compare_items(current)
            elif current.items:
                self._pending_maps[threading.get_ident()] = current
            if item is None:
                return
            yield item

    def _item_key(self, target: Target[..., Any], item: tuple[Any, ...]) -> object:
        options = _arguments.encode(target.options)
        cache: Any = options.get("cache") or {}
        if isinstance(options.get("memo"), list) or isinstance(cache.get("params"), list):
            return None  # the node matches such calls by only some of their arguments
        return [self._key(argument) for argument in item]

    def _key(self, value: object) -> object:
        try:
            return _identity(self._execution.values.serialize(value, keyed=True, canonical=True))
        except Exception:
            return None  # serialization will fail again when the value is sent

    def _compare_items(self, current: _Map) -> None:
        assert current.call is not None
        earlier = current.call.items
        for index in range(current.compared, len(current.items)):
            item = current.items[index]
            if index == len(earlier):
                earlier.append(item)
            elif earlier[index] != item:
                lines = [
                    f"item {index} of the map at {current.call.location}",
                    f"before: {earlier[index].text}",
                    f"now:    {item.text}",
                ]
                self._fail(self._error("made a different call", lines, _DETERMINISM_ADVICE))
                self._execution.process.exit()
        current.compared = len(current.items)

    def _admit(self, number: int, call: _Call) -> bool:
        """Matches a call with an expected one. Reports whether to interrupt instead of sending."""
        step = self._step
        if queue := self._expected.get(call.key):
            earlier = queue.popleft()
            if not queue:
                del self._expected[call.key]
            self._sent[number] = earlier, earlier.id is not None
            if earlier is step.withheld:
                step.withheld = None
                step.calls.append(earlier)
            return False
        if not self._expected and not step.has_ended and self._may_interrupt():
            step.withheld = call
            step.interruptions += 1
            return True
        if self._expected:
            self._unexpected.append(call)
        step.calls.append(call)
        self._sent[number] = call, step.has_ended and not self._expected
        return False

    def _may_interrupt(self) -> bool:
        return self._step.interruptions < MAX_INTERRUPTIONS and not self._writes_stream

    def on_reply(self, reply: dict[str, Any]) -> None:
        with self._lock:
            call, must_exist = self._sent.pop(reply["id"], (None, False))
            if call is None or reply.get("error"):
                return
            result = reply["result"]
            if call.is_step and not result["execution_id"]:
                self._unrecorded[reply["id"]] = call, must_exist
                return
            if call.is_step:
                call.id = result["execution_id"].rpartition(":")[0]
            else:
                call.id = result.get("input_id") or call.id or f"event {len(self._step.ids)}"
            if call.id in self._step.ids:
                self._match_by_id(call)
            elif must_exist:
                is_repeated = sum(other.key == call.key for other in self._step.calls) > 1
                problem = "repeated a call" if is_repeated else "made an additional call"
                self._fail(self._error(problem, [f"{call}"], _DETERMINISM_ADVICE))
            self._step.ids.add(call.id)

    def _match_by_id(self, call: _Call) -> None:
        """Accepts a call that the node has matched with an earlier one despite a different key."""
        if call not in self._unexpected:
            return
        self._unexpected.remove(call)
        for earlier in self._missing():
            if earlier.id == call.id:
                self._step.calls.remove(earlier)
                self._expected[earlier.key].remove(earlier)
                if not self._expected[earlier.key]:
                    del self._expected[earlier.key]
                return

    def on_warning(self, warning: str) -> None:
        """Fails the test on a wrong-value warning, which normally fails only a strict run."""
        if not warning.startswith("suspend()"):  # that one is not about a particular replay
            self._fail(self._error("has a wrong value", [f"at {self._caller()}"], warning))
            self._execution.process.exit()

    def before_end(self, params: dict[str, Any]) -> None:
        """Handles the final message, after the function has returned or raised."""
        self._check_complete()
        history = self._execution.replay.history
        earlier = self._step.outcome
        if self._writes_stream or history is None:
            return
        outcome = self._outcome(params)
        if earlier is None:
            self._step.outcome = outcome
            history.flush()
            self._execution.interrupt()
        if outcome != earlier:
            lines = [f"at {self._location}", f"before: {earlier.text}", f"now:    {outcome.text}"]
            self._fail(self._error("ended differently", lines, _DETERMINISM_ADVICE))
            self._execution.process.exit()

    def _outcome(self, params: dict[str, Any]) -> _Value:
        if error := params.get("error"):
            kind = error["type"].removeprefix("builtins.")
            return _Value(("error", kind), f"raised {kind}: {error['message']}".removesuffix(": "))
        if (arguments := params.get("arguments")) is not None:
            text = f"continue_as_new({', '.join(map(_show, arguments))})"
            return _Value(("continue", [*map(self._received_key, arguments)]), text)
        result = params["result"]
        return _Value(("result", self._received_key(result)), f"returned {_show(result)}")

    def _received_key(self, value: Value) -> object:
        if _is_self_contained(value):
            with suppress(Exception):  # only the receiver needs to be able to deserialize it
                return self._key(_codec.deserialize(value))
        return None

    def _check_complete(self) -> None:
        if error := self.divergence(has_ended=True):
            self._fail(error)
            self._execution.process.exit()

    def divergence(self, *, has_ended: bool) -> ReplayError | None:
        """Returns an error if the replay has replaced a call, or has ended without making one."""
        with self._lock:
            missing = self._missing()
            # A strict run gets no reply to a new call while others are missing.
            pending_calls = [call for call, _ in self._sent.values() if call.id is None]
            replacements = self._unexpected or pending_calls
            if not missing or not (has_ended or replacements):
                return None
            if replacements:
                lines = [f"before: {missing[0]}", f"now:    {replacements[0]}"]
                return self._error("made a different call", lines, _DETERMINISM_ADVICE)
            return self._error("dropped a call", [f"{missing[0]}"], _DETERMINISM_ADVICE)

    def _missing(self) -> list[_Call]:
        """Returns the expected calls that have not been made, oldest first."""
        missing = {call for queue in self._expected.values() for call in queue}
        return [c for c in (*self._step.calls, self._step.withheld) if c and c in missing]

    def _error(self, problem: str, lines: list[str], advice: str) -> ReplayError:
        details = "".join(f"  {line}\n" for line in lines)
        return ReplayError(f"{self._name} {problem} after it was resumed:\n{details}{advice}")

    def _caller(self) -> str:
        """Returns the line of the user's code that is running."""
        if frames := _stack.stack():
            return format_location(frames[0].f_code.co_filename, frames[0].f_lineno)
        return self._location

    def _describe(self, method: str, params: dict[str, Any]) -> _Call:
        if method == "submit_input":
            key = [params.get("alias") or params["key"]]
            values = params.get("placeholders", {})
            arguments = ", ".join(f"{name}={_show(value)}" for name, value in values.items())
            text = f"Prompt({params['template']!r})({arguments})"
        elif method == "await_event":
            key, text = [method, params["key"]], f"wait_for_event({params['key']!r})"
        elif method == "send_event":
            key = [method, params["key"], _prompt._content(params["value"])]
            text = f"send_event({params['key']!r}, {_show(params['value'])})"
        else:
            values = params["arguments"][:1] if params.get("items") else params["arguments"]
            key = [params["module"], params["target"]]
            key += map(_identity, values)
            text = f"{params['target']}({', '.join(map(_show, values))})"
        is_step = method == "submit_execution"
        return _Call(json.dumps(key), text, self._caller(), is_step)


def format_location(file: str, line: int) -> str:
    return f"{os.path.abspath(file)}:{line}"


def _is_call(method: str, params: dict[str, Any]) -> bool:
    """Reports whether a request is a call that every replay makes.

    The number of steps that a map submits after the first depends on timing.
    """
    if method == "submit_input":
        return "template" in params
    if method in ("await_event", "send_event"):
        return not params.get("continues")
    return (
        method == "submit_execution" and "item" not in params and not _history.continues_map.get()
    )


def _identity(value: Value) -> object:
    return value.get("canonical") or _prompt._content(value)


def _is_self_contained(value: Value) -> bool:
    """Reports whether a wire value has no handles, assets or files."""
    return all(reference[0] == "fragment" for reference in value.get("references") or ())


def _show(value: Value) -> str:
    """Returns a short representation of a wire value, without downloading its files."""
    if _is_self_contained(value):
        try:
            return _repr.repr(_codec.deserialize(value))
        except Exception:
            pass
    return "..."
