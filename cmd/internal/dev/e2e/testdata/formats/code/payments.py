"""Keys of once=, reported references, schedules and reminders, in the data of format 6 and later.

This file never changes.
"""

import pickle
import zlib
from typing import Any

import coflux
from coflux import Schedule, State, task, workflow
from journal import act, pause
from operations import hold
from replay import HERE, effect

vault = State[Any]("vault")


def is_upgraded() -> bool:
    return (HERE / "open once").exists()


@task(once="charge:{name}")
def charge(name: str, cents: int) -> str:
    """Its name says how the first call ends."""
    effect(f"once charged {name}")
    if name == "failed":
        key, file = str(coflux.current().idempotency_key), HERE / "idempotency key"
        if is_upgraded():
            return "same key" if key == file.read_text() else "different key"
        file.write_text(key)
        raise ConnectionError("declined")
    if name == "unknown" and not is_upgraded():
        raise coflux.EffectUnknown("no response")
    if name == "interrupted":
        hold("once")
    return f"paid {cents}"


@workflow()
def settle(name: str, cents: int = 500) -> str:
    try:
        return charge(name, cents)
    except (coflux.EffectUnknown, coflux.OnceError) as error:
        return type(error).__name__


@workflow(once="onboard:{name}")
def onboard(name: str) -> str:
    """Waits or has failed between its two effects."""
    act(f"onboarding {name} began")
    if name == "running":
        pause()
    elif not is_upgraded():
        raise ConnectionError("unreachable")
    act(f"onboarding {name} ended")
    return "welcome"


class Sealed:
    """Hides its content from a search for IDs."""

    def __init__(self, content: Any) -> None:
        self.content = content

    def __getstate__(self) -> bytes:
        return zlib.compress(pickle.dumps([self.content] * 100))

    def __setstate__(self, state: bytes) -> None:
        self.content = pickle.loads(zlib.decompress(state))[0]


@workflow()
def seal() -> None:
    handle = act.submit("sealed", "the deed")
    handle.result()
    vault.set(Sealed(handle))


@workflow()
def unseal() -> object:
    return vault.get().content.result()


@workflow(
    schedule=[
        Schedule("* * * * *", name="eu", arguments={"region": "eu"}),
        Schedule("0 6 * * *", arguments={"region": "us"}, timezone="America/New_York"),
    ]
)
def digest(region: str) -> str:
    return region


@workflow()
def sync(succeeds: bool) -> None:
    if not succeeds:
        raise ConnectionError("unreachable")


@workflow()
def page(notification: dict[str, Any]) -> None:
    for event in notification["events"]:
        effect(f"paged {notification['alert']} {event['kind']} {event.get('repeats', 0)}")
