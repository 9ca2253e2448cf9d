"""The spans of a project that is set up as in monitoring.md."""

import json
import os
import urllib.request
from pathlib import Path

import pytest
from harness import Project, wait_for
from recipes import copy_blocks, deploy, running_mesh

import coflux


@pytest.fixture(scope="module")
def mesh(receiver, tmp_path_factory):
    project = Project(tmp_path_factory.mktemp("shop"))
    copy_blocks(project, "monitoring.md", "pyproject.toml", "telemetry.py")
    project.write("flows.py", Path(__file__).with_name("flows.py").read_text())
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PASSWORD", "open-sesame")
        with running_mesh(tmp_path_factory.mktemp("mesh")) as mesh:
            deploy(mesh, project)
            yield mesh


@pytest.fixture
def client(mesh):
    return coflux.Client(mesh.host)


def post(url, body, flags="01", **headers):
    """Sends a request in a new trace, and returns the trace's ID and the run's."""
    trace = os.urandom(16).hex()
    headers |= {"traceparent": f"00-{trace}-{'1' * 16}-{flags}", "Content-Type": "application/json"}
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(urllib.request.Request(url, json.dumps(body).encode(), headers)) as response:
        return trace, json.load(response)["runId"]


def submit(mesh, target, *arguments, **options):
    body = {"workspace": "default", "module": "flows", "target": target}
    body["arguments"] = [["json", json.dumps(argument)] for argument in arguments]
    return post(f"http://{mesh.host}/api/submit_workflow", body, **options)


def test_export_thread_does_not_prevent_forking(client):
    assert client.submit("flows/is_forked").result()


def test_run_is_one_trace(client, receiver):
    run = client.submit("flows/tree")
    run.result()
    spans = receiver.expect(
        receiver.trace_of(run.id),
        *("tree", "tree own", "tree own flaky:failed", "tree own flaky"),
        *("tree leaf", "tree child", "tree child leaf"),
    )
    failed = spans["tree own flaky:failed"]
    assert failed.error.endswith("ValueError: cannot log in with ***")
    assert "flows.py" in failed.events[0]["exception.stacktrace"]
    assert "open-sesame" not in repr(spans)
    names = ("run_id", "step", "attempt", "type", "node")
    assert [failed.attributes[f"coflux.{n}"] for n in names] == [run.id, "2", "1", "task", "a"]
    assert run.id in failed.attributes["coflux.url"]


def test_request_headers(mesh, client, receiver):
    unsampled, run = submit(mesh, "child", flags="00")
    client.run(run).result()
    trace, _ = submit(mesh, "child", tracestate="a=1,b=2")
    spans = receiver.expect(trace, "? child", "? child leaf")
    assert (spans["? child"].parent, spans["? child leaf"].state) == ("1" * 16, "a=1,b=2")
    receiver.expect(unsampled)
    _, run = submit(mesh, "child", flags="invalid")
    receiver.expect(receiver.trace_of(run), "child", "child leaf")


def test_webhook(mesh, receiver):
    hook = json.loads(mesh.cli("webhooks", "add", "orders", "flows/child", "-o", "json"))
    trace, _ = post(
        f"http://{mesh.host}{hook['path']}", {}, Authorization=f"Bearer {hook['secret']}"
    )
    receiver.expect(trace, "? child", "? child leaf")


def test_context_is_not_part_of_cache_keys(mesh, receiver):
    first, _ = submit(mesh, "uses_cache")
    receiver.expect(first, "? uses_cache", "? uses_cache cached", "? uses_cache cached query")
    receiver.expect(submit(mesh, "uses_cache")[0], "? uses_cache")


def test_batch(mesh, receiver):
    span = receiver.expect(submit(mesh, "batch")[0], "? batch", "? batch invert")["? batch invert"]
    assert span.attributes["coflux.items"] == "3" and "ZeroDivisionError" in span.error
    assert [event["coflux.item"] for event in span.events] == ["1"]


@pytest.mark.parametrize("how", ["sleep", "event"])
def test_replay_repeats_no_span(client, receiver, how):
    run = client.submit("flows/waits", how)
    trace = receiver.trace_of(run.id)
    paths = ("", " before", " before leaf", " around", " around leaf")
    first = [f"waits:stopped{path}" for path in paths]
    if how == "event":
        receiver.expect(trace, *first)
        client.send_event(how, None)
    run.result()
    second = ("waits", "waits around", "waits around after", "waits around after leaf")
    receiver.expect(trace, *first, *second)


def test_next_attempt_reports_a_crash(client, receiver):
    trace = receiver.trace_of(client.submit("flows/crashes").id)
    spans = receiver.expect(trace, "crashes:lost", "crashes:lost leaf", "crashes", "crashes leaf")
    assert "3" in spans["crashes:lost"].error


def test_cancellation(mesh, client, receiver, tmp_path):
    trace, run = submit(mesh, "hangs", str(tmp_path / "started"))
    wait_for((tmp_path / "started").exists)
    client.run(run).cancel()
    assert receiver.expect(trace, "? hangs:interrupted")["? hangs:interrupted"].error


def test_rerun_stays_in_the_trace(mesh, receiver):
    trace, run = submit(mesh, "is_forked")
    receiver.expect(trace, "? is_forked")
    mesh.cli("runs", "rerun", f"{run}:1")
    receiver.expect(trace, "? is_forked", "? is_forked")


def test_continuation_starts_a_trace(mesh, client, receiver):
    trace, run = submit(mesh, "continues", 1)
    receiver.expect(receiver.trace_of(client.run(run).result()), "continues")
    receiver.expect(trace, "? continues:continued")


def test_replay_lasts_until_the_wait_that_suspended(mesh, receiver, tmp_path):
    trace, _ = submit(mesh, "fan_out", str(tmp_path))
    stopped = "? fan_out:stopped"
    receiver.expect(trace, stopped)
    (tmp_path / "0").touch()
    earlier = (stopped, stopped, f"{stopped} gated", f"{stopped} process0")
    receiver.expect(trace, *earlier)
    (tmp_path / "1").touch()
    receiver.expect(trace, *earlier, f"{stopped} gated", "? fan_out", "? fan_out process1")


def test_strict_run_that_stops_has_an_error(mesh, receiver):
    paths = ("? diverges:lost", "? diverges:lost leaf", "? diverges:diverged")
    assert "Nondeterminism" in receiver.expect(submit(mesh, "diverges")[0], *paths)[paths[2]].error


def test_span_covers_a_generator(mesh, receiver):
    paths = ("? streams:failed", "? streams:failed rows")
    assert "no more rows" in receiver.expect(submit(mesh, "streams")[0], *paths)[paths[1]].error
