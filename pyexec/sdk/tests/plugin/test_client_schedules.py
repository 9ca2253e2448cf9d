import asyncio
from datetime import date, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

import coflux
from coflux import Schedule, workflow


@workflow
def digest(customer: int, since: date = date(2020, 1, 1), options: dict | None = None):
    return customer


@workflow(schedule=["@daily", Schedule("@daily", timezone="Asia/Tokyo")])
def worldwide():
    return coflux.scheduled_time().isoformat()


def daily(customer, **arguments):
    return Schedule("@daily", name=f"c-{customer}", arguments={"customer": customer, **arguments})


def test_lifecycle(coflux_mesh):
    client = coflux.Client()
    assert client.set_schedule(digest, daily(1)) == "created"
    assert client.set_schedule(digest, daily(1), paused=True) == "unchanged"
    assert client.get_schedule("c-1").next_run_at.hour == 0
    client.pause_schedule("c-1")
    options = {"type": "default", "large": ["x" * 50_000]}
    for change in ("updated", "unchanged"):
        assert client.with_labels(a=1).set_schedule(digest, daily(1, options=options)) == change
    found = client.get_schedule("c-1")
    assert found.arguments == {"customer": 1, "options": options}
    assert (found.paused, found.next_run_at, found.labels) == (True, None, {"a": "1"})
    client.set_schedule(digest, daily(2))
    assert [s.name for s in client.list_schedules()] == ["c-1", "c-2"]
    assert client.list_schedules("c-1") == [found]
    client.delete_schedule("c-1")
    client.delete_schedule("c-1", missing_ok=True)
    assert client.get_schedule("c-1") is None
    for change in (client.delete_schedule, client.pause_schedule, client.resume_schedule):
        with pytest.raises(LookupError, match="c-1 does not exist"):
            change("c-1")


def test_concurrent_calls_create_one_schedule(coflux_mesh):
    async def main(client):
        changes = await asyncio.gather(*(client.aset_schedule(digest, daily(1)) for _ in range(4)))
        assert sorted(changes) == ["created", *["unchanged"] * 3]
        await client.apause_schedule("c-1")
        assert (await client.aget_schedule("c-1")).paused
        await client.aresume_schedule("c-1")
        assert not (await client.aget_schedule("c-1")).paused
        await client.adelete_schedule("c-1")
        assert await client.alist_schedules() == []

    coflux_mesh.run(digest, 1)
    asyncio.run(main(coflux.Client()))


def test_invalid_schedules_are_refused(coflux_mesh):
    client = coflux.Client()
    for target, schedule, error, pattern in (
        (digest, daily("x"), TypeError, "customer"),
        (digest, Schedule("@daily", name="a"), TypeError, "missing the argument customer"),
        (digest, Schedule("@daily"), ValueError, "needs a name"),
        (digest.with_retries(2), daily(1), ValueError, "cannot override retries"),
        (worldwide, Schedule("61 * * * *", name="a"), coflux.ClientError, "61"),
        ("no/such", daily(1), LookupError, "no/such"),
    ):
        with pytest.raises(error, match=pattern):
            client.set_schedule(target, schedule)
    assert client.list_schedules() == []


def test_schedules_start_no_runs_in_a_test(coflux_mesh):
    client = coflux.Client()
    client.set_schedule(worldwide, Schedule(every="1m", name="a"))
    coflux_mesh.advance("5m")
    coflux_mesh.run(digest, 1)
    [found] = client.list_schedules()
    assert (found.every, found.last_run_id) == (timedelta(minutes=1), None)


def test_scheduled_time_with_several_time_zones(coflux_mesh):
    with pytest.raises(ValueError, match="different time zones"):
        coflux_mesh.run(worldwide, at="2026-01-31")
    at = datetime(2026, 1, 31, tzinfo=ZoneInfo("Asia/Tokyo"))
    assert coflux_mesh.run(worldwide, at=at) == "2026-01-31T00:00:00+09:00"


def test_a_misleading_expression_gets_a_warning(coflux_mesh):
    schedule = Schedule("0 9 * * fri/2", name="biweekly", arguments={"customer": 1})
    with pytest.warns(UserWarning, match="fri/2 means fri in every week"):
        assert coflux.Client().set_schedule(digest, schedule) == "created"
