"""Records what a step of a durable run observes, and replays it when the step resumes.

Observations are looked up by content, such as the id of a handle, so they survive reordering and
code changes. They are sent before, and committed with, the first request that they could influence.
consensus/state/history.go describes the kinds.
"""

from __future__ import annotations

import os
import sys
import time
from _thread import RLock, get_ident
from collections import deque
from contextvars import ContextVar

from coflux._base import _platform
from coflux._durable._stack import frame_location, stack
from coflux._durable._timers import SHORT_WAIT
from coflux._execution._context import in_event_loop

TYPE_CHECKING = False

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from types import FrameType
    from typing import Any, TypeAlias

    from coflux._base._messages import Key, Outcome
    from coflux._durable._blocking import Blocking
    from coflux._durable._deadlines import Deadlines
    from coflux._durable._iterations import Iterations
    from coflux._execution._interfaces import Parts

    Observation: TypeAlias = dict[str, Any]

# The requests that a later attempt matches against this attempt's requests.
_OPERATIONS = frozenset(("submit_input", "await_event", "send_event"))
_CALLS = _OPERATIONS | {"submit_execution"}

# The requests that act on what was observed.
EFFECTS = _CALLS | {"cancel", "label", "record_inline", "start_run", "suspend"}

_CLOCK_READS = ("sleep", "now")

# The key prefix of a sleep after which a checkpointed loop continues with its next iteration.
_LAST_SLEEP_PREFIX = "last "

_SUSPEND_LOOP_WARNING = (
    "suspend() at {} has restarted this function several times without a new call. It never"
    " returns: the function restarts from the beginning. To wait and then continue on the next"
    " line, use coflux.sleep()."
)

_DOUBLE_COUNT_WARNING = (
    "A loop adds to the checkpoint {!r} and is replayed from its start, so the iterations of"
    " earlier attempts are counted twice. Use a local variable: a replay rebuilds it."
)

# Whether the current call is for later items of a parallel map, whose timing is not replayed.
continues_map = ContextVar("coflux_continues_map", default=False)

# Whether this thread reads the generator of a parallel map.
reads_generator = ContextVar("coflux_reads_generator", default=False)

# Whether this process has a checkpoint. Call sites are tracked only if it does.
uses_checkpoints = False


class History:
    """The observations of one execution. Any thread may use it."""

    blocking: Blocking | None = None  # set if the node may hold back a call
    _deadlines: Deadlines | None = None
    _log_time_offset: float | None = None  # log time minus the monotonic clock, in seconds

    def __init__(self, context: Parts, data: dict[str, Any], code: object) -> None:
        self._context = context
        self._code = code  # the code object of the step's function
        self._lock = RLock()
        self._next_id: int = data["next_id"]
        self._unsent: list[Observation] = []
        self._recorded: dict[tuple[str, str], deque[Observation]] = {}
        self._recorded_inputs: list[int] | None = None
        self._losers: set[str] = set()  # from the latest select, until the next observation
        self._unhandled: set[str] = set()  # failures that no call has reacted to
        self._failure_frames: dict[FrameType, list[str]] = {}  # the frames that saw them
        self._called_since_failure = False
        self._iterations: Iterations | None = None
        self._thread = get_ident()
        self._threads = context.process.thread_count()
        self._requests = 0  # calls and prompts
        self._expects_calls = bool(data.get("calls"))
        self.events: deque[Observation] = deque()  # what the event loop replays, in order
        self.strict: bool = data.get("strict", False)
        self._suspensions: int = data.get("suspensions", 0)
        self.maps: list[str] = []  # the targets of parallel maps that have items to submit
        self.generated_maps = 0  # how many of those read a generator
        self._called_by_threads: set[str] = set()  # targets, as in the generator of a map
        self._wrote_checkpoint = False
        # The checkpoints that earlier attempts wrote to complete loop iterations.
        self._loop_checkpoints: set[str] = set(data.get("steered", ()))
        self._recurrent: bool = data.get("recurrent", False)
        self._rewound: set[str] = set()
        self.warnings: tuple[str, ...] = ()  # sent by warn_once
        if at_boot := data.get("log_time_at_boot"):
            log_time = at_boot / 1000 + time.clock_gettime(_platform.BOOT_CLOCK)
            self._log_time_offset = log_time - context.process.clock.monotonic()
        for observation in data.get("observations", ()):
            kind = observation["kind"]
            if kind in ("result", "timer"):
                self.events.append(observation)
            else:
                self._recorded.setdefault(
                    (kind, observation.get("call" if kind == "done" else "key", "")), deque()
                ).append(observation)
        self._deadline_names = [name for name in self._recorded if name[0] == "deadline"]
        self._recorded_calls: int = data.get("calls", 0)
        self._awaited = context.job.awaited  # until this attempt waits for it too
        self.follows_change: bool = data.get("changed", False)
        self._clock_reads = [q for (kind, _), q in self._recorded.items() if kind in _CLOCK_READS]

    def is_replaying(self) -> bool:
        """Reports whether an earlier attempt got further, with the same code and arguments."""
        if self.follows_change or self._loop_checkpoints:
            return False
        return self.has_calls_ahead() or bool(self._awaited) or any(reversed(self._clock_reads))

    def has_calls_ahead(self) -> bool:
        """Reports whether earlier attempts have made more calls than this one so far."""
        return self._requests < self._recorded_calls

    # Observations.

    def select(
        self,
        keys: list[Key],
        timeout_ms: int | None,
        cancel_remaining: bool,
        eligible: list[Key] | None = None,
    ) -> int | None:
        """Returns the index of the first handle to finish, or the recorded winner on replay.

        eligible: the keys that can become a new winner, by default all.
        """
        context = self._context
        with self._lock:
            recorded_winners = [
                (queue[0]["id"], index)
                for index, key in enumerate(keys)
                if (queue := self._recorded.get(("winner", key[1])))
            ]
            winner = min(recorded_winners)[1] if recorded_winners and len(keys) > 1 else None
            if winner is not None:
                self._replay("winner", keys[winner][1])
        eligible = (eligible or keys) if winner is None else [keys[winner]]
        selected = context.waits.select(eligible, timeout_ms, True)
        if selected is None:
            return None
        if winner is None:
            if context.replay.releaser is not None and len(eligible) > 1:
                selected = context.replay.releaser.earliest(eligible, selected)
            winner = keys.index(eligible[selected[0]])
            if len(keys) > 1:
                self.add("winner", keys[winner][1])
        losers = [key for key in keys if key != keys[winner] and key[0] == "execution"]
        self._losers = {key[1] for key in losers}
        if selected[1]["status"] != "ok":
            self.failed(keys[winner][1])
        # Cancel only after recording the winner, because on replay the losers are finished too.
        if cancel_remaining:
            self.cancelled(losers)
            context.waits.cancel(losers)
        return winner

    def poll(self, key: Key, timeout_ms: int, consumed: bool = False) -> Outcome | None:
        """Returns the outcome of a handle, or None after a new or recorded timeout.

        consumed: whether the outcome is an event that an earlier attempt has accepted.
        """
        if self._replay("empty", key[1]):
            return None
        if timeout_ms > SHORT_WAIT * 1000 and (deadlines := self.deadlines) is not None:
            outcome = deadlines.poll(key, timeout_ms, consumed)
        else:
            selected = self._context.waits.select([key], timeout_ms, False)
            outcome = None if selected is None else selected[1]
        if outcome is None:
            self.add("empty", key[1], 1)
        return outcome

    def timed_out(self, key: Key, stale: bool) -> bool:
        """Records that a wait for an event has failed, and reports whether the failure applies.

        A stale timeout or type error applies only if the retry or rerun has kept its record.
        """
        name = f"timeout {key[1]}"
        return bool(self._replay("empty", name) or not stale and self.add("empty", name, 1))

    def recorded_keys(self, kind: str) -> list[str]:
        """Returns the keys of the earlier attempts' observations of a kind."""
        with self._lock:
            return [key for other, key in self._recorded if other == kind]

    def recorded_inputs(self) -> list[int]:
        """Returns the sorted numbers of the inputs that the recorded observations refer to."""
        if self._recorded_inputs is None:
            with self._lock:
                keys = [key for _, key in self._recorded]
                keys += [event.get("key", "") for event in self.events]
            numbers = (key.partition("/i")[2].partition(" ")[0] for key in keys)
            self._recorded_inputs = sorted(int(number) for number in numbers if number.isdecimal())
        return self._recorded_inputs

    def failed(self, name: str, kind: str = "failure") -> None:
        """Records that the step has seen a handle or a stream fail."""
        with self._lock:
            if (kind, name) not in self._recorded:
                self._recorded[kind, name] = deque()
                self.add(kind, name)
            else:
                self._replay(kind, name)
            if kind == "failure":
                self._unhandled.add(name)
                for frame in stack():
                    self._failure_frames.setdefault(frame, []).append(name)

    def end(self, raised: bool) -> None:
        """Prepares for a rerun, a retry or the next recurrence."""
        with self._lock:
            self._undo_last_iteration()
            if self._expects_calls and not raised:
                threads = sorted(self._called_by_threads) if self.generated_maps else []
                hints = {**self._map_hints(), "called_by_threads": threads}
                self._context.link.notify("checkpoint_update", hints)
            if self._recurrent and not raised:
                self._prepare_restart()
            if raised and self._called_since_failure:
                self._unsent += [
                    {"kind": "uncaught", "key": name, "request": self._context.channel.next_request}
                    for name in self._unhandled
                ]
                self.flush()

    def _track_handling(self) -> None:
        """Tracks which failures a new call may be handling.

        Calls from other threads and coroutines do not count as handling them.
        """
        frames = stack()
        if sys.exc_info()[0] is not None or any(frame.f_code is self._code for frame in frames):
            self._unhandled.clear()
            self._failure_frames.clear()
        for frame in frames:
            self._unhandled.difference_update(self._failure_frames.pop(frame, ()))
        self._called_since_failure = bool(self._unhandled)

    def cancelled(self, keys: list[Key]) -> None:
        """Records a cancellation. A rerun undoes it, unless it merely ended a race."""
        losers = self._losers if sys.exc_info()[0] is None else ()
        for kind, name in keys:
            if kind == "execution":
                self.failed(name, "loser" if name in losers else "failure")

    def now(self) -> int:
        """Returns the time in epoch microseconds."""
        observation = self._replay("now", "") or self.add(
            "now", "", self._context.process.clock.time_ns() // 1000
        )
        value: int = observation["value"]
        return value

    def recorded_peek(self, name: str) -> int | None:
        """Returns the number of the read that the next peek() of a state replays, if any."""
        observation = self._replay("peek", name)
        return None if observation is None else int(observation["value"])

    def sleep(self, milliseconds: int, blocking: bool) -> Observation:
        """Returns the observation of a sleep's start time, in epoch microseconds."""
        with self._lock:
            key = str(milliseconds)
            if not self._recorded.get(("sleep", key)):
                # The duration may be random, or the code may have changed.
                others = [
                    (queue[0]["id"], other)
                    for (kind, other), queue in self._recorded.items()
                    if kind == "sleep" and queue and other.isdigit()
                ]
                key = min(others)[1] if others else key
            if observation := self._replay("sleep", key):
                return observation
            if (
                blocking
                and (iterations := self.iterations) is not None
                and iterations.is_iteration_complete()
            ):
                observation = self._append(
                    "sleep", _LAST_SLEEP_PREFIX + key, self._context.process.clock.time_ns() // 1000
                )
                iterations.drop_at_next_checkpoint(observation["id"])
                return observation
            return self.add("sleep", key, self._context.process.clock.time_ns() // 1000)

    def unfinished_sleep(self) -> float:
        """Returns the time until which a resumed loop waits before its next iteration, or 0."""
        last = [
            (key, entry)
            for (kind, key), queue in self._recorded.items()
            if kind == "sleep" and key.startswith(_LAST_SLEEP_PREFIX)
            for entry in queue
        ]
        for _, entry in last:
            self.get_iterations().drop_at_next_checkpoint(entry["id"])
        return max(
            (
                entry["value"] / 1e6 + int(key.removeprefix(_LAST_SLEEP_PREFIX)) / 1e3
                for key, entry in last
            ),
            default=0,
        )

    def map_number(self, number: int) -> int:
        """Returns the number of the next map, skipping those of completed iterations."""
        while ("done", f"map {number}") in self._recorded:
            number += 1
        if (iterations := self.iterations) is not None and iterations.mapped(number):
            self._unsent.append(
                {"kind": "done", "call": f"map {number}", "checkpoint": iterations.loop_checkpoint}
            )
        return number

    def lost_variables(self) -> list[str]:
        """Returns the variables that accumulated results in iterations that are now skipped."""
        return [
            key.removeprefix("variable ")
            for kind, key in self._recorded
            if kind == "done" and key.startswith("variable ")
        ]

    def add(self, kind: str, key: str, value: int = 0, call: str = "") -> Observation:
        """Records a new observation. Repeated empty polls and timers are merged into a count.

        call: the input ID of the event wait that timed out because of a timer or a sleep, if any.
        """
        with self._lock:
            if kind != "loser":
                self._losers = set()
            if kind in ("empty", "timer"):
                identity = kind, key, call
                for earlier in reversed(self._unsent):
                    if (earlier["kind"], earlier.get("key"), earlier.get("call", "")) == identity:
                        earlier["value"] += 1
                        return earlier
                    if kind == "timer" or earlier["kind"] != "empty":  # only polls are unordered
                        break
            observation = self._append(kind, key, value)
            if call:
                observation["call"] = call
            self.mark_reached(observation)
            return observation

    def add_constant(self, kind: str, key: str, value: str) -> None:
        """Records a value that applies to all later attempts, wherever it is read."""
        with self._lock:
            self._unsent.append({"kind": kind, "key": key, "call": value})

    def add_deadline(self, key: str, due: int) -> int:
        """Records a deadline, and returns the ID of the observation."""
        return int(self._append("deadline", key, due)["id"])

    def recorded_deadline(self, key: str) -> Observation | None:
        """Returns the deadline that an earlier attempt has recorded for a wait, once."""
        queue = self._recorded.get(("deadline", key))
        return queue.popleft() if queue else None

    def has_unused_deadline(self) -> bool:
        """Reports whether an earlier attempt has recorded a deadline that no wait has taken."""
        return any(self._recorded[name] for name in self._deadline_names)

    def skip(self, number: int, checkpoint: str = "") -> None:
        """Removes an observation from what later attempts replay."""
        with self._lock:
            self._unsent.append({"kind": "skip", "value": number, "checkpoint": checkpoint})

    def mark_reached(self, observation: Observation) -> None:
        """Records that the code has reached an observation, new or replayed."""
        if (iterations := self.iterations) is not None and iterations.observed(observation["id"]):
            self.skip(observation["id"], iterations.loop_checkpoint)

    def _append(self, kind: str, key: str, value: int) -> Observation:
        observation = {
            "id": self._next_id,
            "kind": kind,
            "key": key,
            "value": value,
            "request": self._context.channel.next_request,
        }
        self._next_id += 1
        self._unsent.append(observation)
        return observation

    def _replay(self, kind: str, key: str) -> Observation | None:
        with self._lock:
            queue = self._recorded.get((kind, key))
            if not queue:
                return None
            if kind != "loser":
                self._losers = set()
            observation = queue[0]
            if kind == "empty" and observation["value"] > 1:
                observation["value"] -= 1
            else:
                self.mark_reached(queue.popleft())
            return observation

    # Requests and checkpoint updates.

    def request(self, method: str, params: dict[str, Any]) -> int:
        """Sends a request after the observations that it may depend on."""
        with self._lock:
            self._undo_last_iteration()
            if method in _OPERATIONS and reads_generator.get():
                number = self._context.channel.next_request
                self._unsent.append({"kind": "generator", "request": number})
            if method in EFFECTS:
                self.flush()
            elif (
                method == "select"
                and params.get("timeout_ms") != 0
                and self._unsent
                and self._unsent[-1]["kind"] not in ("empty", "timer")
            ):
                self.flush()  # the wait may be long
            if self._awaited and any(h["id"] == self._awaited for h in params.get("handles", ())):
                self._awaited = ""
            if method not in _CALLS:
                return self._context.channel.request(method, params)
            self._requests += 1
            if self._unhandled and "item" not in params:
                self._track_handling()
            if self._expects_calls and method == "submit_execution":
                self._note_thread(params)
            elif self._expects_calls:
                params.update(self._operation_hints())
            if self._expects_calls and self.maps:
                params.update(self._map_hints(), continues_map=continues_map.get())
            if (iterations := self.iterations) is not None:
                self._unsent += iterations.call(params)
                self.flush()
            return self._context.channel.request(method, params)

    def _map_hints(self) -> dict[str, object]:
        """Describes the maps with which an earlier attempt may have got further."""
        return {"ahead": sorted({*self.maps}), "sized": not self.generated_maps}

    def _note_thread(self, params: dict[str, Any]) -> None:
        """Records which thread makes a call, and sets replay.CallHints.Threaded."""
        if get_ident() != self._thread:
            self._called_by_threads.add(params["target"])
        reader = 1 if in_event_loop() else 0  # the thread that reads replies for the loop
        if self._context.process.thread_count() > self._threads + reader:
            params["threaded"] = True

    def _operation_hints(self) -> dict[str, bool]:
        """Returns the protocol.OperationHints of a question or an event."""
        asyncio = sys.modules.get("asyncio")
        if asyncio is None or not in_event_loop():
            return {"blocks": self._context.process.thread_count() <= self._threads}
        from coflux._durable import _event_order

        order = _event_order.get_order(asyncio.get_running_loop())
        concurrent = len(asyncio.all_tasks()) > 1
        unordered = order is None or not order.is_replayable(concurrent)
        return {"blocks": True, "concurrent": concurrent, "unordered": unordered}

    def watch_blocking(self) -> None:
        """Sets blocking, once it is known whether the run is strict."""
        if self.strict and self._expects_calls:
            from coflux._durable._blocking import Blocking

            self.blocking = Blocking(self._context.link, self._context.process, self._threads)

    def would_block(self) -> bool:
        """Reports whether a call may block while no other thread can make the recorded calls."""
        return (
            self.strict
            and self._expects_calls
            and self._context.process.thread_count() <= self._threads
        )

    def has_other_threads(self) -> bool:
        """Reports whether a thread that the function has started is running."""
        return self._context.process.thread_count() > self._threads

    def is_empty(self) -> bool:
        """Reports whether the step has made no call and no observation, in any attempt."""
        return self._next_id == 1 and not self._requests and not self._expects_calls

    def is_worth_replaying(self) -> bool:
        """Reports whether another attempt is cheap, given that each attempt stores a row per call."""
        attempt = int(self._context.execution_id.rpartition(":")[2])
        attempt -= self._context.job.releases  # _release.py has its own budget
        return self._requests * attempt <= self._context.replay.max_replayed_calls

    def flush(
        self, checkpoints: Mapping[str, object] | None = None, done: list[Observation] | None = None
    ) -> None:
        """Sends pending observations, and commits checkpoints with their completion records."""
        with self._lock:
            if self._deadlines is not None:
                self._deadlines.record()
            unsent, self._unsent = self._unsent, []
            # The node batches checkpoint updates. Observations must not be delayed by that.
            for params, observations in (({}, unsent), (checkpoints or {}, done)):
                if params or observations:
                    self._context.channel.notify(
                        "checkpoint_update",
                        {
                            "execution_id": self._context.execution_id,
                            **params,
                            "observations": observations or [],
                        },
                    )

    def read(self, name: str) -> None:
        """Records a checkpoint read, and reports a value that a replay has double-counted."""
        self.get_iterations().read(name)
        counter_records = self._recorded.get(("done", f"counter {name}"))
        if (
            counter_records
            and ("done", f"total {name}") not in self._recorded
            and [frame_location(frame) for frame in stack()[:1]] != [counter_records[0]["key"]]
        ):
            counter_records.clear()
            self.report_problem(_DOUBLE_COUNT_WARNING.format(name))

    def report_problem(self, problem: str) -> None:
        """Raises an error in a strict step, and otherwise records a warning."""
        if self.strict:
            raise RuntimeError(problem)
        self.flush({"warnings": [problem]})

    def warn_once(self, warning: str) -> None:
        """Records a warning, unless this execution already has."""
        if warning not in self.warnings:
            self.warnings += (warning,)
            self.flush({"warnings": [warning]})

    def write(self, name: str, params: dict[str, object], unchanged: Callable[[], bool]) -> None:
        """Sends a checkpoint update, with records of the calls and observations it completes."""
        with self._lock:
            iterations = self.get_iterations()
            self._wrote_checkpoint = True
            self._undo_last_iteration()
            if name in iterations.last_iteration.rolled_back:
                self._redo_last_iteration()
            if iterations.last_iteration.write(name, stack()):
                params["remember"] = True
            self.flush(params, iterations.write(name, unchanged))

    def _undo_last_iteration(self) -> None:
        if self._iterations is not None and (names := self._iterations.last_iteration.roll_back()):
            self.flush({"take_back": names}, [{"kind": "undo"}])

    def _redo_last_iteration(self) -> None:
        if self._iterations is not None and (names := self._iterations.last_iteration.rolled_back):
            self._iterations.last_iteration.rolled_back = []
            self.flush({"take_back": names}, [{"kind": "redo"}])

    def try_rewind(self, name: str, is_initial: Callable[[], bool]) -> bool:
        """Reports whether a write has reset the checkpoint, so it stays in memory only.

        Otherwise a resumed function would rerun its finished loop. The checkpoint and its
        completion records are dropped, so a replay runs every iteration and matches the calls.
        """
        with self._lock:
            iterations = self.get_iterations()
            if (
                name not in self._rewound
                and (name in self._loop_checkpoints or iterations.has_completed(name))
                and is_initial()
                and not iterations.is_in_loop(name)
            ):
                names = iterations.rewind(name)
                self._rewound |= names
                self.flush({"reset": sorted(names)}, [{"kind": "rewind", "checkpoint": name}])
            return name in self._rewound

    def _prepare_restart(self) -> None:
        """Stores the checkpoints as the function set them, for an attempt that is not a replay."""
        self._redo_last_iteration()
        self._context.checkpoints.resend(self._rewound)

    def suspending(self, caller: FrameType) -> None:
        """Warns about a suspend() that has ended several attempts in a row without progress."""
        self._undo_last_iteration()
        self._prepare_restart()
        if self._suspensions == 3 and (self._rewound or not self._wrote_checkpoint):
            location = f"{os.path.basename(caller.f_code.co_filename)}, line {caller.f_lineno}"
            self.flush({"warnings": [_SUSPEND_LOOP_WARNING.format(location)]})

    @property
    def deadlines(self) -> Deadlines | None:
        """The step's deadlines, or None if the mesh has a node that cannot record them."""
        with self._lock:
            if self._deadlines is None and self._log_time_offset is not None:
                from coflux._durable._deadlines import Deadlines

                self._deadlines = Deadlines(self._context, self, self._lock, self._log_time_offset)
            return self._deadlines

    @property
    def call_count(self) -> int:
        """The number of calls, questions and event operations of this attempt."""
        return self._requests

    @property
    def iterations(self) -> Iterations | None:
        return self.get_iterations() if uses_checkpoints else None

    def get_iterations(self) -> Iterations:
        if self._iterations is None:
            from coflux._durable._iterations import Iterations

            self._iterations = Iterations(self._context.channel, self._thread)
        return self._iterations
