"""Polls of the real schedulers. Each test decides which of them the mesh would commit."""

import time

import pytest
from beat_helpers import LIBRARIES, Clock
from harness import wait_for


@pytest.fixture(params=LIBRARIES)
def clock(request):
    with Clock(request.param) as clock:
        yield clock


def next_events(shell, state):
    """Commits polls until one has events."""

    def poll():
        events, new = shell("poll", state)
        state.update(new)
        return events

    return wait_for(poll)


def test_each_entry_is_sent_once_whichever_poll_is_lost(clock):
    a, b, kinds = clock.admin, clock.shell(), ["crontab", "interval", "once"]
    for kind in kinds:
        a("add", kind, kind)
    for shell in a, a, b:
        events, state = shell("poll", {})
        assert events == kinds
    for shell in a, b, a:
        events, saved = shell("poll", state)
        assert events == []
    for shell in a, b:
        assert shell("poll", saved)[0] == []
    assert a("stored", "interval") == [1, pytest.approx(state["runs"]["interval"][0], abs=0.001)]
    assert b("poll", {})[0] == []  # the store alone is enough


def test_the_state_keeps_no_saved_runs(clock):
    shell, state, sent = clock.admin, {}, []
    names = [f"entry-{i:02}" for i in range(30)]
    for i, name in enumerate(names):
        shell("add", name, "once" if i % 2 else "interval")
    while len(sent) < len(names):
        sent += next_events(shell, state)
    events, state = shell("poll", state)
    assert sorted(sent + events) == names and not state["runs"].keys() & names


def test_an_entry_that_the_scheduler_disables_is_reported():
    with Clock(next(name for name in LIBRARIES if name != "redis")) as clock:
        clock.admin("add", "invalid", options={"args": "[x"})
        assert "Removing schedule invalid" in next_events(clock.admin, {})[0]


def test_a_backlog_is_spread_over_polls():
    with Clock("redis") as clock:
        state, names = {}, [f"entry-{i:03}" for i in range(510)]
        for name in names:
            clock.admin("add", name)
        assert sorted(next_events(clock.admin, state) + next_events(clock.admin, state)) == names


def test_an_outage_between_sending_and_saving(clock):
    shell, state = clock.admin, {}
    shell("add", "hourly")
    assert next_events(shell, state) == ["hourly"]
    with clock.outage():
        assert "Error" in shell("poll", state)[0][0]
    assert shell("poll", state)[0] == [] and shell("stored", "hourly")[0] == 1


def test_a_frozen_process_saves_an_old_run(clock):
    frozen, shell, state = clock.shell(), clock.admin, {}
    shell("add", "often", every=3)
    next_events(frozen, state)
    clock.hold("save-often")
    frozen.start("poll", state)
    clock.noted("held")
    next_events(shell, state)
    second = state["runs"]["often"][0]
    events, state = shell("poll", state)
    clock.release("save-often")
    frozen.result()
    assert shell("stored", "often")[0] == 1
    events or next_events(frozen, state)
    at, count, *_ = state["runs"]["often"]
    assert count == 3 and at > second + 2.99


def test_an_entry_changes_before_its_run_is_saved(clock):
    shell, state = clock.admin, {}
    shell("add", "deleted")
    shell("add", "again", "once")
    assert next_events(shell, state) == ["again", "deleted"]
    shell("delete", "deleted")
    shell("add", "again", "once", due_in=2)
    assert next_events(shell, state) == ["again"]


@pytest.mark.parametrize("store", [*LIBRARIES, "file"])
def test_restarts_neither_postpone_nor_repeat_an_entry(store):
    with Clock(store, {"static": {"schedule": 2}}) as clock:
        shell, state, times = clock.shell(), {}, []

        def restart():
            events, new = shell("poll", {**state, "revision": str(time.time())})
            state.update(new)
            times.extend(state["runs"][name][0] for name in events)
            return len(times) == 3

        wait_for(restart)
        assert min(times[1] - times[0], times[2] - times[1]) > 1.99


def test_a_scheduler_whose_entries_cannot_be_saved():
    with Clock("file", CLOCK_SCHEDULER="clock_scheduler:Hidden") as clock:
        shell, state = clock.shell(), {}
        assert next_events(shell, state) == ["hidden"]
        assert "not in Hidden.schedule" in next_events(shell, state)[0]


def later_events(shell, state):
    """Commits six polls, of which two start a new scheduler, and returns their events."""
    found = []
    for i in range(6):
        events, new = shell("poll", {**state, "revision": "other"} if i % 3 == 2 else state)
        state.update(new)
        found += events
    return found


def test_a_scheduler_whose_keys_are_not_its_names():
    with Clock("database", CLOCK_SCHEDULER="clock_scheduler:Rekeyed") as clock:
        shell, state, kinds = clock.admin, {}, ["crontab", "interval", "once"]
        for kind in kinds:
            shell("add", kind, kind)
        sent = [name for name in later_events(shell, state) if "cleanup" not in name]
        assert sorted(sent) == [f"{kind}-renamed" for kind in kinds]
        assert shell("stored", "interval")[0] == shell("stored", "crontab")[0] == 1
        assert clock.shell()("poll", {})[0] == []  # the store alone is enough


def test_a_file_whose_keys_are_not_its_names():
    schedule = {"static": {"schedule": 1}}
    with Clock("file", schedule, CLOCK_SCHEDULER="clock_scheduler:Rekeyed") as clock:
        shell, state, times = clock.shell(), {}, []
        for _ in range(2):
            assert next_events(shell, state) == ["static-renamed"]
            times.append(state["runs"]["static-renamed"][0])
        assert times[1] - times[0] > 0.99


@pytest.mark.parametrize(
    "store, scheduler, name, stops",
    [
        ("database", "Forgetful", "hourly", False),
        ("redis", "Forgetful", "hourly", True),
        ("database", "Unlisted", "unlisted", True),
    ],
)
def test_an_entry_that_does_not_advance_is_not_sent_again(store, scheduler, name, stops):
    with Clock(store, CLOCK_SCHEDULER=f"clock_scheduler:{scheduler}") as clock:
        shell, state = clock.admin, {}
        shell("add", "hourly")
        assert next_events(shell, state) == [name]
        errors = later_events(shell, state)
        assert bool(errors) == stops
        assert all("cannot save the last run" in error for error in errors)
