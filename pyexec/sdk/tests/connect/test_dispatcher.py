"""The lifecycle of a client's calls, including client and mesh failures."""

import json
import os
import pty
import re
import shutil
import signal
import subprocess
import sys
import textwrap
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from harness import SDK, Gate, Mesh, Project, Script, wait_for

PRELUDE = """
import concurrent.futures
import os
import sys
import threading
import time

import pytest

import coflux
from coflux._connect import _dispatcher

@coflux.task
def echo(value):
    print("echo", value)
    return value

@coflux.task
def hold(value=None):
    import gate

    return gate.wait(value)
"""


def source(body: str) -> str:
    return PRELUDE + textwrap.dedent(body)


def wait_for_end(mesh: Mesh, run: str) -> list[str | None]:
    """Waits until all steps of a run have finished, and returns the types of their results."""
    wait_for(lambda: all(attempts[-1] for attempts in mesh.results(run)), f"the end of {run}")
    return [attempts[-1] for attempts in mesh.results(run)]


@pytest.fixture(scope="session", autouse=True)
def unresponsive_clients(
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[tuple[Mesh, dict[signal.Signals, Script]]]:
    """A killed client and a stopped one. Their connections expire while the other tests run."""
    mesh, project = (
        Mesh(tmp_path_factory.mktemp("mesh")),
        Project(tmp_path_factory.mktemp("absent")),
    )
    body = """
        connection = coflux.connect()
        call = hold.submit()
        print(call.id.partition(":")[0])
        with pytest.raises(coflux.ExecutionCancelled):
            call.result()
        assert echo(1) == 1 and not call.id.startswith(connection.run_id)
    """
    try:
        mesh.add_nodes(1)
        gate = Gate(project)
        scripts = {s: project.start(mesh, source(body)) for s in (signal.SIGKILL, signal.SIGSTOP)}
        for signum, script in scripts.items():
            script.wait_for(lambda: script.stdout and len(gate.nodes()) == 2)
            script.process.send_signal(signum)
        yield mesh, scripts
    finally:
        project.close()
        mesh.stop()


def test_calls_are_the_steps_of_one_run(mesh: Mesh, project: Project) -> None:
    body = """
        with coflux.Executor() as pool:
            assert [pool.submit(pow, 2, n).result() for n in range(3)] == [1, 2, 4]
        print(pool.run_id)
    """
    run = project.run(mesh, source(body)).stdout.strip()
    assert [step["target"] for step in mesh.run(run)["steps"].values()] == ["script1"] + ["pow"] * 3
    assert mesh.results(run) == [["value"]] * 4


def test_idle_run_ends_and_the_next_call_starts_another(mesh: Mesh, project: Project) -> None:
    body = """
        _dispatcher.IDLE_TIMEOUT = 0.1
        connection, runs = coflux.connect(), set()
        for n in range(2):
            echo(n)
            runs.add(connection.run_id)
            coflux.Client().run(connection.run_id).result()
            while any(thread.name == "coflux-calls" for thread in threading.enumerate()):
                time.sleep(0.01)
        assert len(runs) == 2

        _dispatcher.IDLE_TIMEOUT = 0.005  # calls arrive while runs are ending
        for n in range(2, 40):
            time.sleep(n / 2000)
            assert echo(n) == n
    """
    assert project.run(mesh, source(body)).stdout == "".join(f"echo {n}\n" for n in range(40))


def test_refused_call_does_not_affect_other_calls(mesh: Mesh, project: Project) -> None:
    body = """
        @coflux.task(same_node=True)
        def colocated(): pass

        with coflux.connect():
            calls = [(colocated.submit() if n == 9 else echo.submit(n)) for n in range(20)]
            with pytest.raises(RuntimeError, match="same_node"):
                calls.pop(9).result()
            assert [call.result() for call in calls] == [*range(9), *range(10, 20)]
    """
    assert len(project.run(mesh, source(body)).stdout.splitlines()) == 19


@pytest.mark.parametrize(
    "work",
    [
        "hold.map(range(5000), chunksize=1)",
        "list(coflux.Executor(2).map(hold, range(5000)))",
        "pool = coflux.Executor(1); [pool.submit(hold) for _ in range(50)][-1].result()",
    ],
)
def test_cancelling_the_run_ends_its_work(mesh: Mesh, project: Project, work: str) -> None:
    gate = Gate(project, free=5)
    body = f"""
        coflux.connect()
        with pytest.raises((coflux.ExecutionCancelled, concurrent.futures.CancelledError)):
            {work}
        print("cancelled")
        input()
        assert echo(1) == 1
    """
    script = project.start(mesh, source(body))
    script.wait_for(lambda: gate.nodes("held"))
    run = mesh.latest_run()
    mesh.cli("runs", "cancel", run)
    script.wait_for(lambda: "cancelled" in script.stdout)
    assert wait_for_end(mesh, run)[0] == "cancelled"
    assert mesh.latest_run() == run
    script.resume()
    assert f"run {run} has ended, so its remaining calls are cancelled" in script.wait().stderr
    assert mesh.results(mesh.latest_run()) == [["value"]] * 2


def test_cancelling_the_run_ends_a_map_between_calls(mesh: Mesh, project: Project) -> None:
    body = """
        def items():
            yield 1
            cancelled.wait()
            yield 2

        connection, cancelled = coflux.connect(progress=False), threading.Event()
        results = echo.imap(items(), chunksize=1)
        assert next(results) == 1
        assert coflux.Client().run(connection.run_id).cancel()
        cancelled.set()
        with pytest.raises(coflux.ExecutionCancelled):
            next(results)
        assert echo.map([3]) == [3]
    """
    assert project.run(mesh, source(body)).stdout == "echo 1\necho 3\n"


def test_cancelling_an_idle_run_does_not_affect_the_next_call(mesh: Mesh, project: Project) -> None:
    body = """
        connection = coflux.connect()
        echo(1)
        assert coflux.Client().run(connection.run_id).cancel()
        assert echo(2) == 2
    """
    assert project.run(mesh, source(body)).stderr == ""


@pytest.mark.parametrize(
    ("ending", "status", "result"),
    [
        ("pass", 0, "value"),
        ("sys.exit(3)", 3, "value"),
        ("1 / 0", 1, "cancelled"),
        ("pass", 0, "cancelled"),  # Ctrl-C while it waits at exit
        ("time.sleep(999)", -signal.SIGINT, "cancelled"),
        ("with connection: sys.exit(3)", 3, "cancelled"),
    ],
)
def test_exit_with_outstanding_calls(
    mesh: Mesh, project: Project, ending: str, status: int, result: str
) -> None:
    gate = Gate(project)
    body = f"""
        connection = coflux.connect()
        calls = [hold.submit(n) for n in range(20)]
        calls[-1].id
        print(connection.run_id)
        finish = _dispatcher.Dispatcher.finish
        _dispatcher.Dispatcher.finish = lambda *args: (print("exiting"), finish(*args))
        {ending}
    """
    script = project.start(mesh, source(body))
    script.wait_for(lambda: script.stdout if "sleep" in ending else "exiting" in script.stdout)
    if result == "value":
        gate.open()
    elif status <= 0:
        script.wait_for(gate.nodes)
        script.process.send_signal(signal.SIGINT)
    assert mesh.results(script.wait(status).stdout.split()[0]) == [[result]] * 21


def newer_python() -> str:
    """Returns Python 3.12, which refuses to start threads once the main thread has ended."""
    for path in (shutil.which("python3.12"), *Path.home().glob(".pyenv/versions/3.12*/bin/python")):
        if path and subprocess.run([path, "-V"], capture_output=True).returncode == 0:
            return str(path)
    pytest.skip("Python 3.12 is not installed")


def test_exit_when_threads_cannot_start(start_mesh: Callable[..., Mesh], project: Project) -> None:
    import cloudpickle

    python, packages = newer_python(), project.directory / ".packages"
    shutil.copytree(Path(cloudpickle.__file__).parent, packages / "cloudpickle")
    script = project.run(
        start_mesh(1, python),
        """
        import atexit
        import sys

        import coflux

        def submit_at_exit():
            try:
                coflux.Executor().submit(abs, 1)
            except RuntimeError as error:
                print(error, file=sys.stderr)

        pool = coflux.Executor()
        atexit.register(submit_at_exit)
        sys.setswitchinterval(1)
        pool.map(print, range(300))
        """,
        python=python,
        env={"PYTHONPATH": f"{SDK}:{packages}"},
    )
    assert sorted(map(int, script.stdout.split())) == list(range(300))
    assert script.stderr == "can't create new thread at interpreter shutdown\n"


def test_forked_processes_do_not_affect_parent_calls(mesh: Mesh, project: Project) -> None:
    gate = Gate(project)
    body = """
        import multiprocessing

        @coflux.task
        def node_name():
            return os.environ.get("TEST_NODE")

        def in_child(_):
            with coflux.connect():
                return node_name()

        coflux.connect()
        results = hold.imap(range(3))
        call = hold.submit(7)
        call.id
        with multiprocessing.get_context("fork").Pool(2) as pool:
            assert all(pool.map(in_child, range(4)))
        if os.fork() == 0:
            assert node_name() is None
            del results
            sys.exit()
        assert os.wait()[1] == 0
        print("forked")
        assert (call.result(), list(results)) == (7, [0, 1, 2])
    """
    script = project.start(mesh, source(body))
    script.wait_for(lambda: script.stdout)
    gate.open()
    script.wait()


def test_many_threads(mesh: Mesh, project: Project) -> None:
    body = """
        def work(first):
            items = range(first, first + 10)
            if first % 20:
                return echo.map(items)
            return [echo(item) for item in items]

        with coflux.connect(), concurrent.futures.ThreadPoolExecutor(32) as threads:
            assert sum(threads.map(work, range(0, 640, 10)), []) == list(range(640))
    """
    lines = project.run(mesh, source(body)).stdout.splitlines()
    assert sorted(lines) == sorted(f"echo {n}" for n in range(640))


def test_callbacks_that_fail_or_block(mesh: Mesh, project: Project) -> None:
    gate = Gate(project)
    body = """
        import gate

        pool, blocked, unblock = coflux.Executor(), threading.Event(), threading.Event()
        for callback in (lambda _: 1 / 0, sys.exit, lambda _: (blocked.set(), unblock.wait())):
            pool.submit(hold).add_done_callback(callback)
        print("submitted")
        blocked.wait()
        later = pool.submit(os.mkdir, os.path.abspath("later"))
        while not os.path.exists("later"):  # calls are still sent
            time.sleep(0.01)
        unblock.set()
        later.result()

        closed = threading.Event()
        pool.submit(time.sleep, 0.1).add_done_callback(lambda _: (pool.shutdown(), closed.set()))
        closed.wait()
    """
    script = project.start(mesh, source(body))
    script.wait_for(lambda: script.stdout)
    gate.open()
    script.wait()
    assert "ZeroDivisionError" in script.stderr and "SystemExit" in script.stderr


def test_unusable_streams_do_not_affect_results(mesh: Mesh, project: Project) -> None:
    body = """
        from coflux._connect import _console

        _console.PROGRESS_DELAY = 0
        coflux.connect()
        sys.stdout.reconfigure(encoding="ascii")
        assert echo("é") == "é"
        sys.stdout.close()
        sys.stderr.close()
        assert echo.map(range(99)) == list(range(99))
    """
    assert project.run(mesh, source(body)).stdout == "echo \\xe9\n"


def test_progress_bar_in_a_terminal(mesh: Mesh, project: Project) -> None:
    body = """
        from coflux._connect import _console

        @coflux.task
        def nap(n):
            time.sleep(n / 5)
            print("woke", n)

        _console.PROGRESS_DELAY = _console.PROGRESS_INTERVAL = 0
        with coflux.connect():
            nap.map(range(4))
        with coflux.connect(progress=False):
            nap.map([1])
    """
    path = project.write("terminal.py", source(body))
    terminal, device = pty.openpty()
    with open(terminal, "rb", buffering=0) as screen:
        with open(device, "wb") as output:
            env = project.environment(mesh)
            subprocess.run(
                [sys.executable, path], stdout=output, stderr=output, env=env, check=True
            )
            output.write(b"end")
        text = ""
        while not text.endswith("end"):
            text += screen.read(4096).decode()

    lines = []
    for line in text.split("\n"):
        visible = ""
        for part in line.split("\r"):
            visible = part + visible[len(part) :]
        lines.append(visible.rstrip())
    assert sorted(lines[:4]) == [f"woke {n}" for n in range(4)]
    assert re.fullmatch(r"nap \[#{24}\] 4/4 in \d:\d\d", lines[4])
    assert lines[5:] == ["woke 1", "end"]


@pytest.mark.parametrize(
    ("option", "reason"), [('needs={"cpu": 64}', "cpu"), ('requires={"gpu": True}', "gpu")]
)
def test_call_that_no_node_can_run(mesh: Mesh, project: Project, option: str, reason: str) -> None:
    body = f"""
        _dispatcher.POLL_TIMEOUT = 0.1
        coflux.Executor({option}).submit(abs, 1).result()
    """
    script = project.start(mesh, source(body))
    script.wait_for(lambda: "are queued: " in script.stderr)
    assert reason in script.stderr.partition("are queued: ")[2]
    script.process.send_signal(signal.SIGINT)
    script.wait(-signal.SIGINT)


def test_no_warning_for_calls_that_wait_for_each_other(mesh: Mesh, project: Project) -> None:
    body = """
        _dispatcher.POLL_TIMEOUT = 0.02
        with coflux.Executor(needs={"cpu": 2}, requires={"node": "a"}) as pool:
            list(pool.map(time.sleep, [0.5, 0]))
    """
    assert project.run(mesh, source(body)).stderr == ""


def test_output_flood_does_not_block_results(mesh: Mesh, project: Project) -> None:
    Gate(project)
    body = """
        from coflux._connect import _delivery

        @coflux.task
        def flood():
            print("line\\n" * 20_000, end="", flush=True)
            hold.fn()

        _delivery.MAX_OUTPUT_DELAY, _delivery.OUTPUT_INTERVAL = 0, 999
        with coflux.connect() as connection:
            call = flood.submit()
            call.id
            while len(coflux.Client().run(connection.run_id).logs()) < 20_000:
                time.sleep(0.1)
            assert echo(1) == 1
            call.cancel()
            with pytest.raises(coflux.ExecutionCancelled):
                call.result()
            echo(2)
    """
    script = project.run(mesh, source(body))
    assert script.stdout.count("line") < 20_000 and script.stdout.endswith("echo 2\n")
    assert "further output is omitted" in script.stderr


def test_finished_calls_are_released(mesh: Mesh, project: Project) -> None:
    body = """
        import gc

        @coflux.task
        def identity(value):
            return value

        coflux.connect()
        pool = coflux.Executor()

        def count_objects():
            assert sum(identity.imap(range(20_000))) == sum(range(20_000))
            concurrent.futures.wait([pool.submit(abs, n) for n in range(500)])
            identity(0), pool.submit(abs, 0).result()
            gc.collect()
            return len(gc.get_objects())

        before = count_objects()
        assert count_objects() - before < 300
    """
    project.run(mesh, source(body))


def test_quorum_is_lost_and_regained(start_mesh: Callable[..., Mesh], project: Project) -> None:
    mesh, gate = start_mesh(), Gate(project, free=3)
    body = """
        _dispatcher.POLL_RETRY_TIMEOUT = 0.5
        with coflux.connect(coflux.Client(patience=3)):
            assert hold.map(range(100)) == list(range(100))
    """
    script = project.start(mesh, source(body))
    script.wait_for(lambda: len(set(gate.nodes("held"))) == 3)
    for node in mesh.nodes[1:]:
        node.kill()
    script.wait_for(lambda: "still waiting for the calls" in script.stderr)
    gate.open()
    for node in mesh.nodes[1:]:
        node.start()
    script.wait()


def test_all_nodes_are_down(start_mesh: Callable[..., Mesh], project: Project) -> None:
    mesh = start_mesh(1)
    body = """
        coflux.connect(coflux.Client(patience=0.5))
        echo(1)
        input()
        with pytest.raises(ConnectionError, match="no node of the mesh responds"):
            echo(2)
        with pytest.raises(ConnectionError, match="no node of the mesh responds"):
            echo.map(range(500))
        print("failed")
        input()
        echo(3)
    """
    script = project.start(mesh, source(body))
    script.wait_for(lambda: mesh.results(mesh.latest_run()) if script.stdout else None)
    mesh.stop()
    script.resume()
    script.wait_for(lambda: "failed" in script.stdout)
    mesh.nodes[0].start()
    mesh.wait_until_ready()
    script.resume()
    assert script.wait().stdout == "echo 1\nfailed\necho 3\n"


def test_token_is_revoked(start_mesh: Callable[..., Mesh], project: Project) -> None:
    mesh, gate = start_mesh(1), Gate(project)
    token = json.loads(mesh.cli("tokens", "create", "--name=ann", "--role=worker", "-o", "json"))
    body = """
        coflux.connect()
        for call in (hold, echo):
            with pytest.raises(RuntimeError, match="token"):
                call(1)
    """
    script = project.start(mesh, source(body), env={"COFLUX_TOKEN": token["token"]})
    script.wait_for(gate.nodes)
    mesh.cli("tokens", "revoke", token["id"])
    script.wait()


def test_token_may_not_deploy(start_mesh: Callable[..., Mesh], project: Project) -> None:
    mesh = start_mesh(1)
    token = json.loads(mesh.cli("tokens", "create", "--name=joe", "--role=submit", "-o", "json"))
    body = """
        flow = coflux.workflow(name="flow")(lambda: None)
        for send in (coflux.connect, coflux.Executor, lambda: coflux.Client().submit(flow)):
            with pytest.raises(PermissionError, match="cannot send code.*the worker role.*submit role"):
                send()
    """
    project.start(mesh, source(body), env={"COFLUX_TOKEN": token["token"]}).wait()


@pytest.mark.last
def test_calls_of_unresponsive_clients_are_cancelled(
    unresponsive_clients: tuple[Mesh, dict[signal.Signals, Script]],
) -> None:
    mesh, scripts = unresponsive_clients
    for script in scripts.values():
        assert wait_for_end(mesh, script.stdout.strip()) == ["cancelled"] * 2
    stopped = scripts[signal.SIGSTOP]
    os.kill(stopped.process.pid, signal.SIGCONT)
    assert "out of contact for 60 seconds" in stopped.wait().stderr
