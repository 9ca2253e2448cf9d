"""The tasks that the programs of ledger_generator_test.go call, and the faults that hit them.

Each run has a ledger: a file of lines "KIND NAME [DETAIL...]", whose path all functions take as
their first argument. It is the only state outside of the engine. Its first line is the fault to
inject. Tasks wait for lines of the ledger, never for a time, so the order of a race does not depend
on the load of the machine.
"""

import fcntl
import hashlib
import os
import signal
import time
from collections.abc import Iterator
from pathlib import Path

import coflux
from coflux import Execution, Streams, task


class Declined(Exception):
    """The failure that programs catch."""


class Injected(Exception):
    """The failure that no program catches."""


def find(ledger: str, *words: str) -> list[list[str]]:
    """Returns the lines that start with the words."""
    lines = map(str.split, Path(ledger).read_text().splitlines())
    return [line for line in lines if tuple(line[: len(words)]) == words]


def note(ledger: str, kind: str, name: str, *details: object) -> int:
    """Appends a line, and returns the number of lines of this kind and name."""
    with open(ledger, "a") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        file.write(" ".join(map(str, (kind, name, *details))) + "\n")
        file.flush()
        return len(find(ledger, kind, name))


def started(pid: int) -> str:
    """Returns the start time of a process, to distinguish it from a later one with the same pid."""
    return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[19]


def note_process(ledger: str, kind: str, name: str) -> None:
    node = os.environ["COFLUX_BOOT"].partition("/")[0]
    note(ledger, kind, name, os.getpid(), started(os.getpid()), node)


def state_name(ledger: str, name: str) -> str:
    """Returns the name of a state that only this ledger's run uses."""
    return f"{name}-{hashlib.sha256(ledger.encode()).hexdigest()}"


def interrupted(ledger: str) -> bool:
    return bool(find(ledger, "interrupted"))


def point(ledger: str, name: str) -> None:
    """Injects the run's fault, if this is the configured site and visit."""
    _, fault, site, turn = find(ledger, "fault")[0]
    visit = note(ledger, "visit", name)
    if fault.endswith("-kill") and visit == 1 and name.startswith("p") and interrupted(ledger):
        if note(ledger, "further", "-") == 1:
            os.kill(os.getpid(), signal.SIGKILL)
    if name != site or not (visit == int(turn) or fault == "kill-twice" and visit == int(turn) + 1):
        return
    if fault in ("kill-node", "drain", "cancel"):
        note_process(ledger, "parked", name)
        while not interrupted(ledger):
            time.sleep(0.05)
        return
    note(ledger, "interrupted", name)
    if fault in ("kill", "kill-twice"):
        os.kill(os.getpid(), signal.SIGKILL)
    elif fault == "timeout":
        signal.pause()
    elif fault == "kill-workflow":
        _, _, pid, start, _ = find(ledger, "attempt")[-1]
        try:
            if started(int(pid)) == start:
                os.kill(int(pid), signal.SIGKILL)
        except (FileNotFoundError, ProcessLookupError):
            pass  # the workflow is suspended
    else:
        raise Injected(name)


def crash_during_cleanup(ledger: str) -> None:
    if find(ledger, "crash", "cleanup") and note(ledger, "crashed", "cleanup") == 1:
        os.kill(os.getpid(), signal.SIGKILL)


def fails(ledger: str, name: str) -> bool:
    """Reports whether an unreliable task fails: only once, and only before the interruption."""
    return not interrupted(ledger) and note(ledger, "tried", name) == 1


def perform(ledger: str, name: str, *arguments: object) -> str:
    point(ledger, name)
    note(ledger, "effect", name, *arguments)
    return name


@task
def effect(ledger: str, name: str, *arguments: object) -> str:
    return perform(ledger, name, *arguments)


inline_effect = task(name="inline_effect", inline=True)(effect.fn)


@task
def audit(ledger: str, name: str) -> str:
    return perform(ledger, name)


@task(restart=False)
def transfer(ledger: str, name: str) -> str:
    """Has its effect before the fault, so that any repetition shows."""
    note(ledger, "effect", name)
    point(ledger, name)
    return name


def transfer_timeout(ledger: str) -> float:
    return 0.5 if find(ledger, "fault", "timeout") else 3600


@task
def racer(ledger: str, name: str, fast: bool) -> str:
    """Finishes immediately if it is fast, and otherwise when the program releases it.

    The interruption makes fast racers slow, and slow ones fast.
    """
    note_process(ledger, "racing", name)
    while fast == interrupted(ledger) and not find(ledger, "release", name.partition(".")[0]):
        time.sleep(0.01)
    note(ledger, "effect", name)
    return name


@task
def unreliable(ledger: str, name: str) -> str:
    if name.endswith(".charge") and fails(ledger, name):
        raise Declined(name)
    note(ledger, "effect", name)
    return name


@task(timeout=0.3)
def hanging(ledger: str, name: str) -> None:
    if fails(ledger, name):
        signal.pause()
    note(ledger, "effect", name)


@task
def revoke(ledger: str, name: str, call: Execution[str]) -> None:
    call.cancel()
    note(ledger, "effect", name)


@task(streams=Streams(buffer=None))
def numbers(ledger: str, name: str, count: int) -> Iterator[int]:
    note(ledger, "effect", name)
    yield from range(count)


def event_key(ledger: str, statement: str) -> str:
    """Returns a key that only one statement of one run uses."""
    return f"{ledger[-150:]} {statement}"


@task
def announce(ledger: str, name: str) -> None:
    coflux.send_event(event_key(ledger, name.partition(".")[0]), name)
    note(ledger, "effect", name)
