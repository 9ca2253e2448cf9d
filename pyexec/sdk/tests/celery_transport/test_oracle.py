"""Every setting that the deploy accepts silently has the same effect as in Celery's own worker."""

import os
import re
from pathlib import Path

import celery
import pytest
from celery.app.defaults import DEFAULTS
from deployment import Application
from harness import TIMEOUT, wait_for
from services import celery_program

from coflux.celery import _checks

# The value of each setting, and what its scenario in applications/oracle then observes.
CONFIGURATIONS = {
    "late": {
        "accept_content": (["json", "msgpack"], True),
        "imports": (["_imported"], ["_imported"]),
        "result_expires": (3600, True),
        "result_extended": (True, "oracle.probe"),
        "task_acks_late": (True, "again after 0 retries"),
        "task_acks_on_failure_or_timeout": (False, "rejected"),
        "task_allow_error_cb_on_chord_header": (True, True),
        "task_annotations": ({"oracle.probe": {"annotation": 7}}, 7),
        "task_create_missing_queue_exchange_type": ("topic", "extra"),
        "task_default_queue": ("jobs", "jobs"),
        "task_default_rate_limit": ("20/m", True),
        "task_inherit_parent_priority": (True, 6),
        "task_publish_retry": (False, "raised OperationalError"),
        "task_reject_on_worker_lost": (True, "again after 0 retries"),
        "task_remote_tracebacks": (True, "fails"),
        "task_repr_maxlevels": (1, "([...],)"),
        "task_routes": ({"oracle.routed": {"queue": "extra"}}, "extra"),
        "task_track_started": (True, "STARTED"),
        "timezone": ("Asia/Kolkata", "+0530"),
        "worker_deduplicate_successful_tasks": (True, 1),
    },
    "limits": {
        "broker_pool_acquire_timeout": (0.1, "raised OperationalError"),
        "enable_utc": (False, "+0900"),
        "include": (["_included"], ["_included"]),
        "task_acks_on_failure": (False, "rejected"),
        "task_acks_on_timeout": (False, "requeued"),
        "task_compression": ("gzip", "application/x-gzip"),
        "task_default_exchange": ("work", "work"),
        "task_default_exchange_type": ("topic", "work"),
        "task_default_priority": (3, 3),
        "task_default_routing_key": ("any.task", "any.task"),
        "task_ignore_result": (True, "PENDING"),
        "task_publish_retry_policy": ({"max_retries": 0}, "raised OperationalError"),
        "task_retry_on_worker_lost": (True, "again after 1 retries"),
        "task_store_errors_even_if_ignored": (True, "FAILURE"),
        "task_time_limit": (1, "TimeLimitExceeded"),
        "worker_disable_rate_limits": (True, ["ran", "ran"]),
        "worker_hijack_root_logger": (False, True),
    },
    "msgpack": {
        "broker_pool_limit": (3, 3),
        "accept_content": (["json", "msgpack"], True),
        "result_serializer": ("msgpack", False),
        "task_create_missing_queues": (False, "raised QueueNotFound"),
        "task_queues": (
            {
                "celery": {},
                "extra": {"exchange": "x", "exchange_type": "topic", "routing_key": "x.y"},
            },
            "x.y",
        ),
        "task_serializer": ("msgpack", "application/x-msgpack"),
        "task_soft_time_limit": (2, "SoftTimeLimitExceeded"),
        "worker_max_tasks_per_child": (2, True),
    },
    "eager": {
        "task_always_eager": (True, True),
        "task_eager_propagates": (True, "raised ValueError"),
        "task_store_eager_result": (True, "SUCCESS"),
    },
}


def values(configuration):
    """Returns the settings that this version of Celery has."""
    return {name: v for name, (v, _) in CONFIGURATIONS[configuration].items() if name in DEFAULTS}


def on_worker(directory, broker, settings, scenarios, timeout=TIMEOUT):
    settings = {**settings, "worker_lost_wait": 1, "worker_proc_alive_timeout": TIMEOUT}
    oracle = Application("oracle", directory, redis=broker, settings=settings)
    queues = settings.get("task_default_queue", "celery")
    if "task_queues" in settings or settings.get("task_create_missing_queues", True):
        queues += ",extra"
    arguments = f"worker -c 1 -Q {queues} -l INFO --without-mingle --without-gossip"
    with celery_program(oracle, arguments) as worker:
        wait_for(lambda: (directory / "ready").exists() or worker.poll(), "Celery's worker")
        assert worker.poll() is None, (directory / "log").read_text()
        return oracle.evaluate(f"observe({scenarios}, {timeout:.0f})")


def test_every_applied_setting_has_a_scenario():
    assert {name for settings in CONFIGURATIONS.values() for name in settings} == _checks._APPLIED


def test_the_worker_does_not_read_the_settings_of_backends():
    root = Path(celery.__file__).parent
    files = [f for part in ("worker", "apps", "concurrency") for f in (root / part).rglob("*.py")]
    code = re.sub("#.*", "", "".join(file.read_text() for file in files))
    words = set(re.findall(r"\w+", code))
    assert "task_time_limit" in words
    assert not {name for name in DEFAULTS if name.startswith(_checks._BACKEND_PREFIXES)} & words


@pytest.mark.parametrize("configuration", CONFIGURATIONS)
def test_the_mesh_agrees_with_the_worker(tmp_path, broker, configuration):
    settings = values(configuration)
    expected = on_worker(tmp_path / "worker", broker, settings, [*settings])
    assert expected == {name: CONFIGURATIONS[configuration][name][1] for name in settings}
    switched = {**settings, "broker_transport": "coflux.celery:Transport"}
    with Application("oracle", tmp_path, redis=broker, settings=switched).deployed() as oracle:
        assert "Celery's setting" not in oracle.deploy_output
        assert oracle.evaluate(f"observe({[*settings]}, {TIMEOUT:.0f})") == expected


@pytest.mark.skipif(not os.environ.get("COFLUX_SLOW"), reason="needs COFLUX_SLOW=1")
@pytest.mark.parametrize(
    ("configuration", "name"), [(c, name) for c in CONFIGURATIONS for name in values(c)]
)
def test_a_scenario_depends_on_its_setting(tmp_path, broker, configuration, name):
    others = {other: value for other, value in values(configuration).items() if other != name}
    # Several scenarios never finish without their setting.
    observed = on_worker(tmp_path, broker, others, [name], timeout=15)[name]
    print(name, observed)
    assert observed != CONFIGURATIONS[configuration][name][1]
