"""What the setup makes of beat's settings. These tests need no node."""

import pytest
import test_setup
from test_setup import workflows

python, discover = test_setup.python, test_setup.discover

SCHEDULER = "conf.beat_scheduler = 'celery.beat:Scheduler'\n"
OPTION = "conf.broker_transport_options = {'beat': True}\n"


def test_the_deploy_names_the_option_until_it_is_set(discover):
    source = SCHEDULER + "beat(5); conf.beat_max_loop_interval = 5\n"
    source += "signals.beat_init.connect(lambda **_: None, weak=False)\n"
    (warning,) = discover(source)["warnings"]
    assert "keep running 'celery beat'" in warning and '"beat": True' in warning
    manifest = discover(source + OPTION)
    assert [name for name in workflows(manifest) if "beat" in name] == ["celery/beat-scheduler"]
    assert "warnings" not in manifest


@pytest.mark.parametrize(
    "source, message",
    [
        (OPTION, "beat_scheduler is not set"),
        (OPTION + "conf.beat_scheduler = 'gone:Scheduler'", "cannot import beat_scheduler"),
        (OPTION + "conf.beat_scheduler = dict", "not a subclass"),
        ("conf.broker_transport_options = {'beat': 'false'}", "True or False"),
    ],
)
def test_refusals(discover, source, message):
    assert message in discover(source)["errors"][0]["message"]


@pytest.mark.parametrize("flags", [[], ["--quiet"]])
def test_a_second_beat_is_refused(python, flags):
    process = python(SCHEDULER + OPTION + "beat(1)", "-m", "celery", *flags, "beat")
    assert "send each task twice" in process.stderr and process.returncode


def test_a_scheduler_that_only_the_command_line_selects(discover, tmp_path):
    (tmp_path / "settings.py").write_text(
        "INSTALLED_APPS = ['django_celery_beat']; CELERY_REDBEAT_KEY_PREFIX = 'shop'"
    )
    source = "app.config_from_object('django.conf:settings', namespace='CELERY')"
    first, second = discover(source, DJANGO_SETTINGS_MODULE="settings")["warnings"]
    assert "DatabaseScheduler" in first and "RedBeatScheduler" in second


def test_explicit_result_expires_is_cleaned_up_without_a_schedule(discover):
    source = "conf.result_backend = f'file://{os.getcwd()}'\n"
    assert "celery.beat/celery-backend_cleanup" not in workflows(discover(source))
    source += "conf.result_expires = conf.result_expires"
    assert "celery.beat/celery-backend_cleanup" in workflows(discover(source))


def test_relative_intervals_follow_local_time(discover):
    manifest = discover("""
conf.timezone = "Asia/Kolkata"
conf.beat_schedule = {
    f"s{seconds}": {"task": "application.ping", "schedule": seconds, "relative": True}
    for seconds in (90, 7200, 86400, 172800)
}
""")
    found = {name: [*w.get("schedule", {}).values()] for name, w in workflows(manifest).items()}
    assert 60_000 in found["celery.beat/s90"] and "0 */2 * * *" in found["celery.beat/s7200"]
    assert "0 0 * * *" in found["celery.beat/s86400"]
    assert "Asia/Kolkata" in found["celery.beat/s86400"]
    (warning,) = manifest["warnings"]
    assert "'s172800'] is relative" in warning
