"""A crash never leaves a chord PENDING, and never repeats its callback."""

import pytest
from conftest import DATA
from deployment import Application
from harness import wait_for

# The shape of the chord, a task, and where a process dies with that task.
OUTCOMES = {
    "plain-first-uncounted": 3,
    "plain-first-counted": 3,
    "plain-last-uncounted": 3,
    "plain-last-counted": 3,
    "plain-body-unsent": 3,
    "plain-body-sent": 3,
    "chain-body-sent": 3,
    "group-body-sent": [3, [1, 2]],
    "failing-first-uncounted": "FAILURE",
    "failing-first-counted": "FAILURE",
    "chained-first-uncounted": "FAILURE",
    "chained-first-counted": "FAILURE",
    "expired-first-counted": "FAILURE",
}


@pytest.mark.parametrize("backend", ["redis", "django-db", "counter", "file"])
def test_a_process_dies(redis, tmp_path, backend):
    urls = {"redis": f"redis+socket://{DATA}/redis", "file": f"file://{tmp_path}"}
    urls["counter"] = f"chords:Counting+file://{tmp_path}"
    # A poller that always crashes gives up.
    expected = {**OUTCOMES, "plain-body-always": "FAILURE"} if backend == "file" else OUTCOMES
    chords = Application("chords", tmp_path, backend=urls.get(backend, backend))
    if backend == "django-db":
        chords.evaluate("migrate()")
    with chords.deployed():
        assert chords.evaluate(f"outcomes({[*expected]})") == expected
        path = f"/api/runs?workspaceId={chords.mesh._workspace()}&limit=200"
        ended = ("completed", "failed", "cancelled")
        wait_for(lambda: all(run["status"] in ended for run in chords.mesh.get(path)["runs"]))
    assert not [*tmp_path.glob("crash *")]
    calls = {case: len(chords.notes(f"calls {case}")) for case in OUTCOMES}
    assert calls == {case: int(outcome != "FAILURE") for case, outcome in OUTCOMES.items()}


def test_a_chord_may_reuse_its_ids(redis, tmp_path):
    with Application("chords", tmp_path, backend=f"redis+socket://{DATA}/redis").deployed() as app:
        for calls in 1, 2:
            app.evaluate(
                "chord(group([same.s(1), same.s(2)], task_id='header'), total.s('again')).apply_async(task_id='report').id"
            )
            wait_for(lambda calls=calls: len(app.notes("calls again")) == calls)
