"""ping, inspect, queue lengths and purge, compared with Celery's worker on Redis."""

import json
import os
import subprocess
import sys
import textwrap

import harness
import pytest
from conftest import HERE, Mesh

PROJECT = HERE / "monitored"
PRELUDE = """
import json, pytest, coflux
from datetime import date, datetime, timezone
from harness import TIMEOUT, wait_for
from monitored import *

inspect = app.control.inspect()

def in_task(expression):
    return evaluate.delay(expression).get(TIMEOUT)
"""


class Site:
    def __init__(self, mesh):
        self.mesh = mesh
        self.tokens = {role: mesh.token(role) for role in ("read", "submit", "worker")}

    def environment(self, role="submit"):
        path = os.pathsep.join(map(str, [PROJECT, harness.SDK, HERE.parent / "connect"]))
        mesh = {"COFLUX_HOST": self.mesh.nodes[0].host, "COFLUX_TOKEN": self.tokens[role]}
        return {**os.environ, **mesh, "PYTHONPATH": path}

    def python(self, *arguments, role="submit", status=0):
        command, env = [sys.executable, *arguments], self.environment(role)
        process = subprocess.run(command, env=env, capture_output=True, text=True)
        assert process.returncode == status, process.stdout + process.stderr
        return process.stdout

    def run(self, source, **options):
        return self.python("-c", PRELUDE + textwrap.dedent(source), **options)

    def celery(self, *arguments, **options):
        return self.python("-m", "celery", "-A", "monitored", *arguments, **options)


def start(directory):
    mesh = Mesh(directory)
    try:
        mesh.add_nodes(1)
        mesh.cli("env", "set", "CELERY_APP", "monitored")
        mesh.cli("deploy", str(PROJECT))
        yield Site(mesh)
    finally:
        mesh.stop()


@pytest.fixture(scope="module")
def site(redis, tmp_path_factory):
    yield from start(tmp_path_factory.mktemp("monitored"))


@pytest.fixture
def own_site(redis, tmp_path):
    yield from start(tmp_path)


SCENARIO = """
inspect = app.control.inspect(["celery@a"], timeout=5)

def ask(command, count=None, **arguments):
    def reply():
        found = getattr(inspect, command)(**arguments)
        return found and count in (None, len(found["celery@a"])) and found
    return wait_for(reply, command)["celery@a"]

def send(*args, **options):
    kwargs = {"day": date(2030, 1, 2), "type": {"large": "x" * 9000}}
    return app.send_task("monitored.hold", args, kwargs, ignore_result=True, **options)

found, gate = {"ping": ask("ping")}, os.urandom(8).hex()
eta = datetime(2060, 1, 2, 3, 4, 5, 678901, timezone.utc)
send(gate, task_id="active", priority=3)
send(1, task_id="later", eta=eta, queue="mail", compression="zlib")
app.send_task("try again", [eta], task_id="retry", ignore_result=True)
found["scheduled"] = sorted(ask("scheduled", 2), key=lambda entry: entry["request"]["id"])
(found["active"],) = ask("active", 1)
assert found["active"].pop("time_start") > 1e9 and found["active"].pop("args") == [gate]
del found["active"]["worker_pid"]
queried = inspect.query_task("active", "later", "unknown")["celery@a"]
assert queried["active"][0] == "active" and queried["active"][1]["args"] == [gate]
if later := queried.pop("later", None):  # the worker of an older Celery omits scheduled tasks
    found["later"] = later[1]["kwargs"]
found["query"] = sorted(queried), inspect.query_task("unknown")
found["safe"] = ask("active", 1, safe=True)[0]["args"].replace(gate, "")
found["reserved"], found["registered"] = ask("reserved"), ask("registered")
found["queues"] = sorted(ask("active_queues"), key=lambda queue: queue["name"])
found["slots"] = ask("stats")["pool"]["max-concurrency"]
found["nobody"] = app.control.ping(["celery@b"]), app.control.inspect(["celery@b"]).active()
for _ in range(3):
    send(queue="idle")
channel = app.connection().channel()
found["lengths"] = [
    *(length("idle", app), length("mail", app), channel.client.llen("idle")),
    channel.queue_declare("idle", passive=True).message_count,
]
result = app.send_task("monitored.hold", queue="idle")
app.select_queues(["celery", "mail", "idle"])  # Celery 5.7 purges no undeclared queue
found["purge"] = app.control.purge(), length("idle", app), result.state, len(ask("scheduled"))
open(f"{DATA}/{gate}", "w").close()
app.control.revoke(["later", "retry"])
ask("active", 0)
print(json.dumps(found, default=repr).replace("x" * 9000, "large"))
"""


def test_replies_match_those_of_a_worker(site):
    command = [sys.executable, "-m", "celery", "-A", "monitored:oracle", "worker", "-c4"]
    command += ["--hostname=celery@a", "--without-mingle"]
    with subprocess.Popen(command, env=site.environment(), start_new_session=True) as worker:
        try:
            actual = json.loads(site.run(SCENARIO))
            expected = json.loads(site.run("app = oracle" + SCENARIO))
        finally:
            os.killpg(worker.pid, 9)
    for entry in expected["active"], *(entry["request"] for entry in expected["scheduled"]):
        entry["delivery_info"]["redelivered"] = False  # some versions have None
    assert actual["purge"][:2] == [4, 0] and "later" in actual
    for name in expected:
        assert actual[name] == expected[name], name


def test_command_line(site):
    assert "pong" in site.celery("inspect", "ping", "-d", "celery@a", role="read")
    assert "1 node online" in site.celery("status", role="read")
    site.run("hold.apply_async([1], queue='idle')")
    site.celery("purge", "-f", "-Q", "idle", role="read", status=1)
    assert "Purged 1 message" in site.celery("purge", "-f", "-Q", "idle")


def test_inside_a_task(site):
    site.run("""
        for _ in range(210):  # more than one page of a purge
            hold.apply_async([1], queue="idle", ignore_result=True)
        assert in_task("app.control.ping()") == [{"celery@a": {"ok": "pong"}}]
        expression = "app.control.inspect().active()" + " " * 9000
        assert [expression] in [task["args"] for task in in_task(expression)["celery@a"]]
        assert in_task("length('idle'), purge('idle'), length('idle')") == [210, 210, 0]
        """)


def test_a_task_that_query_task_finds_can_be_revoked(site):
    site.run("""
        task_id = "an ID that is no label: " + "x" * 150
        hold.apply_async([1], countdown=3600, task_id=task_id, ignore_result=True)
        state, request = inspect.query_task(task_id)["celery@a"][task_id]
        assert (state, request["name"]) == ("scheduled", "monitored.hold")
        assert task_id in in_task(f"app.control.inspect().query_task([{task_id!r}])")["celery@a"]
        app.control.revoke(task_id)
        wait_for(lambda: inspect.query_task(task_id) == {"celery@a": {}})
        """)


def test_a_pickle_is_described_but_not_loaded(site):
    script = """
        class Trap:
            def __reduce__(self):
                return os._exit, (3,)
            def __repr__(self):
                return "trap"

        result = hold.apply_async([Trap()], countdown=3600, serializer="pickle")
        requests = [entry["request"] for entry in inspect.scheduled()["celery@a"]]
        (request,) = [request for request in requests if request["id"] == result.id]
        assert request["name"] == "monitored.hold" and "trap" in request["args"], request
        """
    site.run(script, role="worker")


def test_a_token_for_another_workspace_is_refused(site):
    output = site.mesh.cli("tokens", "create", "--name=other", "--role=submit", "--workspaces=x")
    site.tokens["other"] = next(word for word in output.split() if word.startswith("cflx_"))
    script = f"""
        for route, body in [
            ("inspect_celery", dict(subject="active")), ("purge_celery_queue", dict(queue="idle"))
        ]:
            body["workspaceId"] = {site.mesh._workspace()!r}
            with pytest.raises(coflux.ClientError) as caught:
                coflux.Client()._request("POST", "/api/" + route, body)
            assert caught.value.code in ("forbidden", "not_found")
        """
    site.run(script, role="other")


def test_refusals_name_the_feature(site):
    site.run("""
        connection = app.connection()
        channel = connection.channel()
        for name, call in {
            "queue_delete": lambda: channel.queue_delete("idle"),
            "list_bindings": channel.list_bindings,
            "passive": lambda: channel.exchange_declare("topics", passive=True),
            "client.lrange": lambda: channel.client.lrange("idle", 0, 1),
            "get_manager": connection.get_manager,
            "consume": connection.drain_events,
            "rusage": lambda: inspect.stats()["celery@a"]["rusage"],
        }.items():
            with pytest.raises(NotImplementedError, match=name):
                call()
        """)


HEALTH = """
import django.conf
django.conf.settings.configure(USE_I18N=False, HEALTHCHECK_CELERY_TIMEOUT=TIMEOUT)
django.setup()
from health_check.contrib import celery as plugin

def passes(check):
    try:
        check.run() if hasattr(plugin, "Ping") else check.check_status()
    except Exception:
        return False
    return not getattr(check, "errors", None)

def health():
    if hasattr(plugin, "Ping"):
        return {passes(plugin.Ping())}
    from health_check.contrib.celery.backends import CeleryHealthCheck
    from health_check.contrib.celery_ping.backends import CeleryPingHealthCheck

    CeleryHealthCheck.queue = "celery"
    return {passes(CeleryHealthCheck()), passes(CeleryPingHealthCheck())}
"""


def test_health_checks(own_site):
    """Tests the installed version of django-health-check, which may be 3 or 4."""
    site, mesh = own_site, own_site.mesh
    site.run(HEALTH + "assert health() == {True}")
    mesh.cli("deployments", "remove", "monitored")
    site.run(HEALTH + "assert health() == {False}; app.connection().ensure_connection()")
    site.celery("status", status=os.EX_UNAVAILABLE)
    mesh.stop()
    site.run("""
        from kombu.exceptions import OperationalError

        connection = app.connection()
        for _ in "new", "pooled":
            with pytest.raises(OperationalError):
                connection.ensure_connection(max_retries=0)
            with pytest.raises(ConnectionError):
                connection.default_channel.queue_declare("celery")
        for call in app.control.ping, lambda: app.control.revoke("id"):
            with pytest.raises(OperationalError):
                call()
        """)


def test_a_deploy_does_not_interrupt_ping(own_site, tmp_path):
    project = harness.Project(tmp_path / "project")
    for name in "pyproject.toml", "monitored.py":
        project.write(name, (PROJECT / name).read_text() + "# version 2\n")
    command = [harness.program("coflux"), "deploy", str(project.directory)]
    script = f"""
        import subprocess

        with subprocess.Popen({command!r}) as deploy:
            while deploy.poll() is None:
                assert inspect.active_queues()["celery@a"]
                time.sleep(0.02)
        assert deploy.returncode == 0
        """
    own_site.run(script, role="worker")


@pytest.mark.skipif(not os.environ.get("COFLUX_SLOW"), reason="set COFLUX_SLOW=1")
def test_a_large_backlog(own_site):
    script = """
        from concurrent.futures import ThreadPoolExecutor

        def send(number):
            countdown = 86400 if number >= 20_000 else None
            hold.apply_async([number], queue="idle", countdown=countdown, ignore_result=True)

        with ThreadPoolExecutor(10) as pool:
            list(pool.map(send, range(25_500)))
        for expression, expected in [
            ("length('idle')", 20_000),
            ("in_task('length(%r)' % 'idle')", 20_000),
            ("len(inspect.scheduled()['celery@a'])", 5500),
            ("purge('idle')", 20_000),
            ("length('idle')", 0),
        ]:
            start = time.monotonic()
            assert eval(expression) == expected, expression
            print(f"{expression}: {time.monotonic() - start:.2f} s")
        """
    print(own_site.run(script))
