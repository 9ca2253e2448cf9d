"""Beat on real nodes."""

import contextlib
import os
import signal
from datetime import datetime
from pathlib import Path

import pytest
from beat_helpers import LIBRARIES, Clock
from harness import wait_for
from services import sentry_receiver


@contextlib.contextmanager
def killed(node):
    node.kill()
    yield
    node.start()


@contextlib.contextmanager
def frozen(node):
    """Stops a node and all of its descendants, like a suspended machine."""
    pids = [node.process.pid]
    try:
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGSTOP)
            for path in Path("/proc").glob("[0-9]*"):
                with contextlib.suppress(OSError):
                    if int((path / "stat").read_bytes().rpartition(b")")[2].split()[1]) == pid:
                        pids.append(int(path.name))
        yield
    finally:
        for pid in reversed(pids):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)


@pytest.mark.parametrize("store", LIBRARIES)
def test_failover(store, tmp_path):
    with Clock(store) as clock:
        mesh, names = clock.deploy(tmp_path, 3), []
        for fault, point in (killed, "send"), (killed, "save"), (frozen, "send"), (frozen, "save"):
            name = f"{fault.__name__}-{point}"
            clock.hold(f"{point}-{name}")
            for i, kind in enumerate(["crontab", "once", "interval", "once", "interval"]):
                names.append(f"{name}-{i}")
                clock.admin("add", names[-1], kind, due_in=i)
            clock.admin("add", name)
            names.append(name)
            with fault(mesh.node(clock.noted("held", f"{point}-{name}")[0])):
                for other in names:
                    clock.noted("rang", other)
                wait_for(lambda: clock.admin("stored", name)[0] == 1)
                clock.release(f"{point}-{name}")
            mesh.wait_until_ready()
        clock.admin("add", "last", due_in=3)
        clock.noted("rang", "last")
        wait_for(lambda: not clock.runs("queued") and not clock.runs("running"))
        assert {n: len({*clock.notes("rang", n)}) for n in names} == dict.fromkeys(names, 1)


@pytest.mark.parametrize("store", LIBRARIES)
def test_operation(store, tmp_path):
    with Clock(store, {"pulse": {"schedule": 2}}, CLOCK_SCHEDULER=LIBRARIES[store]) as clock:
        clock.hold("run-pulse")
        mesh = clock.deploy(tmp_path)
        clock.noted("held")  # the only slot
        clock.admin("add", "while-busy")
        wait_for(lambda: clock.admin("stored", "while-busy")[0])
        clock.release("run-pulse")
        clock.noted("rang", "while-busy")

        clock.admin("add", "unknown", task="clock.gone")
        clock.admin("add", "invalid", options={"priority": 3})
        wait_for(lambda: len(clock.runs("failed")) == 2)
        errors = str([mesh.run(run["runId"]) for run in clock.runs("failed")])
        assert "correct the entry" in errors and "has the priority 3" in errors

        mesh.cli("workspaces", "pause")
        wait_for(lambda: "workspace is paused" in str(clock.trigger()["looked"]))
        clock.admin("add", "delayed", "once")
        with clock.outage():
            mesh.cli("workspaces", "resume")
            wait_for(lambda: "Error" in clock.trigger().get("trouble", ""))
            assert not clock.notes("published", "delayed")
        clock.noted("rang", "delayed")
        wait_for(lambda: "trouble" not in clock.trigger())

        clock.redeploy('"first"', '"second"')
        clock.noted("published", "pulse", "second")
        mesh.cli("env", "set", "MODE=new")
        # The scheduler and the tasks do not evict each other's processes.
        wait_for(
            lambda: len({*clock.noted("published", "pulse", "second", "new", count=4)[-4:]}) == 1
        )
        clock.redeploy('{"beat": True}', "{}")
        assert clock.trigger() is None


def test_expires_counts_from_the_scheduled_time(tmp_path):
    with Clock("none", {"pulse": {"schedule": 2, "options": {"expires": 4}}}) as clock:
        clock.hold("run-pulse")
        clock.deploy(tmp_path)
        clock.noted("held")
        assert datetime.fromisoformat(clock.notes("expires", "pulse")[0]).timestamp() % 2 == 0
        wait_for(lambda: len(clock.runs("queued")) >= 5)
        clock.release("run-pulse")
        wait_for(lambda: len(clock.runs("cancelled")) >= 3)


@pytest.fixture
def sentry():
    with sentry_receiver() as receiver:
        yield receiver


@pytest.mark.parametrize("store", ["none", *LIBRARIES])
def test_sentry_monitors_the_entries(store, sentry, tmp_path):
    dsn, items = sentry
    schedule = {"hourly": {"schedule": 3600}} if store == "none" else {}
    with Clock(store, schedule, CLOCK_SENTRY=dsn) as clock:
        mesh = clock.deploy(tmp_path)
        if schedule:
            mesh.cli("schedules", "run", "celery.beat/hourly")
        else:
            clock.admin("add", "hourly")

        def ids(status):
            wanted = "hourly", status
            check_ins = [item for item in items if "check_in_id" in item]
            return {
                c["check_in_id"] for c in check_ins if (c["monitor_slug"], c["status"]) == wanted
            }

        wait_for(lambda: ids("in_progress") & ids("ok"))
