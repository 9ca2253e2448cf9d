"""What the setup refuses, and what it warns about. These tests need no node."""

import json
import os
import subprocess
import sys

import pytest
from celery.app import defaults
from harness import SDK, base_environment

from coflux.celery import _checks

APPLICATION = """
import os

from celery import Celery, bootsteps, schedules, signals
from kombu import Queue
from kombu.common import Broadcast

app = Celery("application")
conf = app.conf
conf.broker_transport = "coflux.celery:Transport"

@app.task
def ping():
    pass

def noop():
    pass

def beat(when, task="application.ping"):
    conf.beat_schedule = {"entry": {"task": task, "schedule": when}}
"""


@pytest.fixture
def python(tmp_path):
    def run(source, *arguments, **variables):
        (tmp_path / "application.py").write_text(APPLICATION + source)
        environment = {
            **base_environment(),
            "PYTHONPATH": os.pathsep.join([str(SDK), str(tmp_path)]),
            "PYTHONDONTWRITEBYTECODE": "1",
            "COFLUX_SETUP": "coflux.celery:setup",
            "CELERY_APP": "application",
            **variables,
        }
        command = [sys.executable, *arguments]
        return subprocess.run(
            command, cwd=tmp_path, env=environment, capture_output=True, text=True
        )

    return run


@pytest.fixture
def discover(python):
    def run(source, **variables):
        process = python(source, "-m", "coflux", "discover", "coflux.celery", **variables)
        assert process.returncode == 0, process.stderr
        return json.loads(process.stdout)

    return run


def workflows(manifest):
    assert "errors" not in manifest, manifest["errors"]
    return {f"{target['module']}/{target['name']}": target for target in manifest["targets"]}


def test_an_ordinary_application_has_no_warnings(discover):
    manifest = discover("conf.update(task_acks_late=True, broker_url='amqp://broker//')")
    assert "application/ping" in workflows(manifest) and "warnings" not in manifest


@pytest.mark.parametrize(
    ("source", "message"),
    [
        ("conf.broker_transport = None", "set broker_transport"),
        ("conf.broker_url = 'filesystem+x://'", "overrides broker_transport"),
        ("conf.broker_url = 'memory://'", "only in tests"),
        ("conf.broker_url = 'amqp://a;amqp://b'", "several brokers"),
        ("conf.broker_url = 'coflux://node'", '"address"'),
        ("conf.result_backend = 'rpc://'", "rpc://"),
        ("conf.broker_transport_options = {'force_fork': 'no'}", "force_fork must be"),
        ("conf.task_protocol = 1", "task_protocol"),
        ("conf.task_queues = [Broadcast('everyone')]", "'everyone'"),
        ("conf.task_default_priority = 3", '"priorities"'),
        ("conf.update(broker_url='amqp://', task_default_priority=200)", "priority 200"),
        ("conf.broker_transport_options = {'priorities': 'high'}", "priorities must be"),
        ("conf.task_annotations = {'*': {'Strategy': 'a:b'}}", "Strategy"),
        ("app.task(name='a b')(noop), app.task(name='a/b')(noop)", "celery/a-b"),
        ("beat(5, 'gone')", "'gone'"),
        ("beat(0.5)", "0.5 seconds"),
        ("beat(schedules.crontab(day_of_month=1, day_of_week=1))", "restricts both"),
        ("beat(type('Lunar', (schedules.schedule,), {})(5))", "Lunar"),
        ("beat(schedules.crontab()); conf.enable_utc = False", "set timezone"),
    ],
)
def test_refusals(discover, source, message):
    assert message in discover(source)["errors"][0]["message"]


def test_the_application_must_be_named(discover):
    assert "coflux env set CELERY_APP" in discover("", CELERY_APP="")["errors"][0]["message"]


def test_warnings(discover):
    source = """
conf.task_always_eager = True
conf.result_backend = f"file://{os.getcwd()}"
conf.broker_transport_options = {"visibility_timeout": 60}
conf.task_queues = [Queue("short", message_ttl=5)]
app.steps["worker"].add(type("Liveness", (bootsteps.StartStopStep,), {"start": print}))

@signals.worker_ready.connect
def catch_up(**_):
    pass

from coflux.django import options

@app.task(autoretry_for=[OSError], bind=True)
@options(timeout=5)
def timed(self):
    pass
"""
    names = [
        "Liveness",
        "visibility_timeout",
        "task_always_eager",
        "message_ttl",
        "catch_up",
        "@options",
        "file",
    ]
    warnings = discover(source)["warnings"]
    assert len(warnings) == len(names)
    assert all(name in warning for name, warning in zip(names, warnings)), warnings


def test_every_setting_of_a_worker_or_a_broker_is_mapped_or_reported(discover):
    prefixes = ("worker_", "broker_", "beat_", "control_", "event_")
    names = {name for name in defaults.DEFAULTS if name.startswith(prefixes)} - _checks._MAPPED
    names -= _checks._APPLIED
    source = f"""
from celery.app.defaults import DEFAULTS
for name in {names}:
    default = DEFAULTS[name]
    conf[name] = "other" if isinstance(default, str) else not default
conf.update(broker_failover_strategy="shuffle", broker_read_url="amqp://", broker_host="host")
"""
    manifest = discover(source)
    assert workflows(manifest)
    assert {warning.split()[2] for warning in manifest["warnings"]} == names


def test_every_setting_of_a_task_is_known():
    names = {name for name in defaults.DEFAULTS if name.startswith("task_")}
    assert names <= {*_checks._APPLIED, *_checks._ADVICE, "task_protocol"}


def test_a_setting_without_a_scenario_is_reported(discover):
    (warning,) = discover("conf.security_digest = 'sha512'")["warnings"]
    assert "security_digest is untested" in warning


def test_a_second_application_is_named(discover):
    source = """
other = Celery("other", set_as_current=False)
other.task(noop)
switched = Celery("switched", broker_transport=conf.broker_transport)
client = Celery("another service", set_as_current=False)
"""
    (warning,) = discover(source)["warnings"]
    assert "application.other still sends its tasks to its broker" in warning


def test_a_bootstep_that_needs_a_worker_is_reported(discover):
    source = """
@app.steps["worker"].add
class Heartbeat(bootsteps.Step):
    def __init__(self, worker):
        worker.timer.call_repeatedly(1, noop)
"""
    (warning,) = discover(source)["warnings"]
    assert "application.Heartbeat" in warning and "'timer'" in warning


def test_the_bootstep_of_django_structlog(discover, python):
    source = """
from django.conf import settings
settings.configure(INSTALLED_APPS=["django_structlog"], DJANGO_STRUCTLOG_CELERY_ENABLED=True)
from django_structlog.celery.steps import DjangoStructLogInitStep
app.steps["worker"].add(DjangoStructLogInitStep)
"""
    manifest = discover(source)
    assert workflows(manifest) and "warnings" not in manifest
    script = "import gc, application, coflux.celery as c; c.setup(); gc.collect()"
    assert "task_succeeded" in python(source, "-c", f"{script}; application.ping.apply()").stdout


def test_limits(discover):
    source = """
conf.worker_max_tasks_per_child = 50
for limit in "10/m", "7/h", "100/s", 2.5:
    app.task(name=f"application.at{limit}".replace("/", "").replace("2.", "2"), rate_limit=limit)(noop)
"""
    found = workflows(discover(source))
    rates = {name: w["concurrency"][0]["rate"] for name, w in found.items() if "concurrency" in w}
    assert rates == {
        "application/at10m": {"count": 1, "period": 6000},
        "application/at7h": {"count": 1, "period": 515_000},
        "application/at100s": {"count": 100, "period": 1000},
        "application/at25": {"count": 5, "period": 2000},
    }
    assert found["application/ping"]["reuse_process"] == 50


def test_who_runs_the_schedule(discover, python):
    source = "beat(60); conf.result_backend = f'file://{os.getcwd()}'\n"
    scheduled = {name for name, w in workflows(discover(source)).items() if "schedule" in w}
    assert scheduled == {"celery.beat/entry", "celery.beat/celery-backend_cleanup"}
    assert "send each task twice" in python(source, "-m", "celery", "beat").stderr
    source += "conf.beat_scheduler = 'django_celery_beat.schedulers:DatabaseScheduler'"
    manifest = discover(source)
    assert not any("schedule" in w for w in workflows(manifest).values())
    assert "keep running 'celery beat'" in manifest["warnings"][0]


def test_a_worker_is_refused(python):
    process = python("", "-m", "celery", "worker", "--pool=solo")
    assert process.returncode != 0 and "instead of 'celery worker'" in process.stderr


@pytest.mark.parametrize("setting", ["conf.broker_url = 'memory://'", "conf.task_always_eager = 1"])
def test_the_tests_of_an_application_need_no_mesh(python, setting):
    script = """
from application import app, ping
from celery.contrib.testing import tasks, worker

app.conf.update(result_backend="cache+memory://", task_store_eager_result=True)
if app.conf.task_always_eager:
    assert ping.delay().successful()
else:
    with worker.start_worker(app):
        ping.delay().get(timeout=120)
"""
    process = python(setting, "-c", script, COFLUX_HOST="127.0.0.1:1")
    assert process.returncode == 0, process.stderr


def test_the_mesh_is_down(python):
    source = "conf.broker_transport_options = {'address': '127.0.0.1:1', 'timeout': 0.05}"
    process = python(source, "-c", "from application import ping; ping.delay()")
    assert "kombu.exceptions.OperationalError" in process.stderr.splitlines()[-1]


def test_a_misspelled_key_of_a_beat_entry(discover):
    (warning,) = discover("beat(60); conf.beat_schedule['entry']['kwarg'] = {}")["warnings"]
    assert "beat_schedule['entry'] has 'kwarg'" in warning


@pytest.mark.parametrize("signal", ["celeryd_init", "celeryd_after_setup"])
def test_a_receiver_for_a_named_worker(discover, signal):
    source = f"""
@signals.{signal}.connect(sender="worker1@example.com")
def configure(**_):
    pass
"""
    (warning,) = discover(source)["warnings"]
    assert signal in warning and "never call its receiver for 'worker1@example.com'" in warning


def test_custom_control_commands_are_named(discover):
    source = """
from celery.worker.control import control_command, inspect_command
control_command(name="flush_cache", alias="flush")(noop)
inspect_command(name="ping")(noop)
"""
    replaced, added = discover(source)["warnings"]
    assert "'ping'" in replaced and "'flush_cache' (application.noop)" in added


@pytest.mark.parametrize("call", ["channel()", "default_channel"])
def test_opening_a_channel_needs_a_mesh(python, call):
    script = f"""
import socket, pytest
from application import app
from kombu.exceptions import OperationalError

with socket.socket() as closed:
    closed.bind(("127.0.0.1", 0))
    address = "127.0.0.1:%d" % closed.getsockname()[1]
    connection = app.connection(transport_options=dict(address=address, timeout=0.05))
    for error in OperationalError, ConnectionError:
        with pytest.raises(error):
            connection.{call}
        assert not connection.connected
    assert connection.Producer().channel  # for sending, which may go to the outbox
"""
    process = python("", "-c", script)
    assert process.returncode == 0, process.stderr
