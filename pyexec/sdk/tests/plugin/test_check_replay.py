"""check_replay accepts correct workflows, and reports the offending line in incorrect ones."""

import asyncio
import itertools
import linecache
import re
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

import pytest

import coflux
from coflux import Prompt, task, workflow
from coflux.pytest_plugin import ReplayError

approve = Prompt("Go ahead?", bool)


@task
def step(value=None):
    return value


@task
def slow(duration):
    coflux.sleep(duration)
    return duration


@task(retries=1)
def charge():
    raise ValueError("declined")


@workflow(durable=True)
def child(value):
    return step(value) + step(value)


def sequence():
    return [step(1), step(1), step(coflux.now().year > 0), step({"a", "b"}) == {"a", "b"}]


def saga():
    try:
        charge()
    except ValueError:
        return step("released")


def race():
    winner, _ = coflux.select([slow.submit("2h"), slow.submit("1h")])
    return step(winner.result()), step(slow.submit("3h").poll("1h"))


def timers_and_questions():
    step(coflux.now())
    coflux.sleep("3d")
    return [approve(), step(1), approve(), child(2)]


def maps():
    return sum(step.map(range(200))), sum(step.imap(n for n in range(5))), step(1)


def threads():
    with ThreadPoolExecutor(3) as pool:
        return list(pool.map(step, range(6)))


def coroutines():
    async def main():
        handles = [slow.submit(duration) for duration in ("3h", "1h", "2h")]
        return [await step.submit(await completed) for completed in asyncio.as_completed(handles)]

    return asyncio.run(main())


def events():
    coflux.send_event("start")
    for number in range(3):
        coflux.send_event("tick")
        coflux.send_event("number", number)
        step(coflux.wait_for_event("number"))
        coflux.wait_for_event("tick")
    coflux.send_event("end")
    return approve(), approve()


def maps_with_equal_first_items():
    nested = step.imap((step(n) for n in range(3)), chunksize=2)
    return list(nested), step.map([0, 1]), step.map([0, 2, 3], chunksize=2), step.map([])


@pytest.mark.parametrize("strict", [False, True])
@pytest.mark.parametrize(
    "body",
    [
        sequence,
        saga,
        race,
        timers_and_questions,
        maps,
        threads,
        coroutines,
        events,
        maps_with_equal_first_items,
    ],
)
def test_correct_workflow_is_unaffected_by_interruptions(coflux_mesh, body, strict):
    starts = itertools.count()

    @workflow(durable=True, strict=strict)
    def subject():
        next(starts)
        return body()

    def calls():
        return [coflux_mesh.calls(target) for target in (subject, step, slow, charge, child)]

    coflux_mesh.answer(approve, side_effect=[True, False] * 2)
    result = coflux_mesh.run(subject)
    plain_calls, plain_starts = calls(), next(starts)
    assert coflux_mesh.check_replay(subject) == result
    assert calls() == [2 * count for count in plain_calls]
    assert next(starts) > 2 * plain_starts + 2


def random_argument(seen):
    step(1)
    step(uuid.uuid4().hex)  # offending line


def branch_on_external_state(seen):
    if not seen:
        step("welcome")  # offending line
        seen.append(True)
    step("end")


def dropped_last_call(seen):
    if not seen:
        seen.append(True)
        step()  # offending line


def repeated_call(seen):
    for _ in range(1 + len(seen)):
        step()  # offending line
    seen[:] = [True]


def random_event(seen):
    coflux.send_event("code", uuid.uuid4().hex)  # offending line


def random_event_after_batches(seen):
    step.map(range(200))
    coflux.send_event("code", uuid.uuid4().hex)  # offending line


def random_item(seen):
    step.map(["a", uuid.uuid4().hex])  # offending line


def random_batched_item(seen):
    step.map([1, 2, 3, uuid.uuid4().hex], chunksize=2)  # offending line


def growing_map(seen):
    seen.append(len(seen))
    step.map(seen)  # offending line


def shrinking_map(seen):
    seen.append(True)
    step.map(range(9 - len(seen)))  # offending line


def random_question(seen):
    Prompt("Is {code} right?", bool)(code=uuid.uuid4().hex)  # offending line


@pytest.mark.parametrize("strict", [False, True])
@pytest.mark.parametrize(
    "body, problem",
    [
        (random_argument, "made a different call"),
        (branch_on_external_state, "(dropped a|made a different) call"),
        (dropped_last_call, "dropped a call"),
        (repeated_call, "repeated a call"),
        (random_event, "made a different call"),
        (random_question, "made a different call"),
        (random_event_after_batches, "made a different call"),
        (random_item, "made a different call"),
        (random_batched_item, "made a different call"),
        (growing_map, "made a different call"),
        (shrinking_map, "made a different call"),
    ],
)
def test_incorrect_workflow_reports_the_offending_line(coflux_mesh, body, problem, strict):
    seen = []

    @workflow(durable=True, strict=strict)
    def subject():
        body(seen)

    with pytest.raises(ReplayError, match=f"subject {problem} after it was resumed") as raised:
        coflux_mesh.check_replay(subject)
    file, line = re.search(r" at (\S+):(\d+)", str(raised.value)).groups()
    assert "# offending line" in linecache.getline(file, int(line))


@pytest.mark.parametrize(
    "outcomes, before, now",
    [
        ([ValueError("first"), "ok"], "raised ValueError: first", "returned 'ok'"),
        (["ok", KeyError], "returned 'ok'", "raised KeyError"),
        ([ValueError, KeyError], "raised ValueError", "raised KeyError"),
        ([{"id": 1}, {"id": 2}], "returned {'id': 1}", "returned {'id': 2}"),
    ],
)
def test_different_outcome_fails(coflux_mesh, outcomes, before, now):
    finish = mock.Mock(side_effect=outcomes)

    @workflow(durable=True)
    def subject():
        step()
        return finish()

    with pytest.raises(ReplayError, match=f"(?s)ended differently.*before: {before}.*now: +{now}"):
        coflux_mesh.check_replay(subject)


def test_calls_to_a_patched_task_are_compared(coflux_mesh):
    @workflow(durable=True)
    def subject():
        step(uuid.uuid4().hex)

    with mock.patch(f"{__name__}.step"), pytest.raises(ReplayError, match="different call"):
        coflux_mesh.check_replay(subject)


def test_map_of_files_and_handles_is_accepted(coflux_mesh, tmp_path):
    (tmp_path / "a.txt").write_text("a")

    @workflow(durable=True)
    def subject():
        local_file = coflux.File(tmp_path / "a.txt")
        return len(
            step.map([0, local_file, step(local_file), step.submit(1), Path.cwd(), {"b", "c"}])
        )

    assert coflux_mesh.check_replay(subject) == 6


def test_map_may_vary_arguments_that_the_node_ignores(coflux_mesh):
    @task(memo="key")
    def notify(key, nonce):
        return key

    @workflow(durable=True)
    def subject():
        return notify.map([1, 2], [0, uuid.uuid4().hex])

    assert (coflux_mesh.check_replay(subject), coflux_mesh.calls(notify)) == ([1, 2], 2)


def test_suspend_restarts_the_workflow(coflux_mesh):
    @workflow(durable=True)
    def subject():
        if slow.submit("1h").poll() is None:
            step("waiting")
            coflux.suspend("10m")
        return step("done")

    assert coflux_mesh.check_replay(subject) == "done"
    assert (coflux_mesh.calls(slow), coflux_mesh.calls(step)) == (1, 2)


def test_workflow_error_is_raised(coflux_mesh):
    @workflow(durable=True, retries=1)
    def subject():
        step()
        charge()

    with pytest.raises(ValueError, match="declined"):
        coflux_mesh.check_replay(subject)
    assert (coflux_mesh.calls(step), coflux_mesh.calls(charge)) == (1, 4)


def test_workflow_must_be_durable(coflux_mesh):
    @workflow
    def subject():
        pass

    with pytest.raises(ReplayError, match="durable=True"):
        coflux_mesh.check_replay(subject)


@workflow(durable=True)
def counted():
    return sum(step(number) for number in coflux.progress(range(5)))


@pytest.mark.filterwarnings("error")
def test_progress_loop_ends_quietly_when_it_is_killed(coflux_mesh):
    assert coflux_mesh.check_replay(counted) == 10
