"""The tasks that the programs of ledger_tree_test.go call. world.py describes the ledger.

The call that the ledger's first line names fails, until the ledger has an "interrupted" line.
"""

import coflux
from coflux import task
from world import Declined, Injected, find, interrupted, note


def is_failing(ledger: str, name: str) -> bool:
    note(ledger, "visit", name)
    return find(ledger, "fault")[0][2] == name and not interrupted(ledger)


def plain(ledger: str, name: str, *details: object) -> None:
    """Fails before its effect."""
    if is_failing(ledger, name):
        raise Injected(name)
    note(ledger, "effect", name, *details)


def keyed(ledger: str, name: str, *details: object) -> None:
    """Loses the response of a service that recognizes idempotency keys."""
    if note(ledger, "key", coflux.current().idempotency_key) == 1:
        note(ledger, "effect", name, *details)
    if is_failing(ledger, name):
        raise TimeoutError(name)


def single(ledger: str, name: str, *details: object) -> None:
    """Loses the response of a service that does not."""
    note(ledger, "effect", name, *details)
    if is_failing(ledger, name):
        raise coflux.EffectUnknown(name)


def declining(ledger: str, name: str, *details: object) -> None:
    note(ledger, "visit", name)
    if not interrupted(ledger):
        raise Declined(name)
    note(ledger, "effect", name, *details)


@task
def lookup(ledger: str) -> str:
    return "corrected" if interrupted(ledger) else "original"


@task(memo=False)
def is_ready(ledger: str, name: str) -> bool:
    return note(ledger, "poll", name) > 1
