"""Consecutive jobs share a process, and none is affected by an earlier one."""

import shutil
import subprocess
import sys

import harness
import pytest
from conftest import HERE
from helpers import notes, unique
from shop.models import Note

import coflux

SETTINGS = """
DATABASES["default"].update(CONN_MAX_AGE=600, CONN_HEALTH_CHECKS=True)
DATABASES["lite"].update(CONN_MAX_AGE=600)
DATABASES["pooled"] = {
    **DATABASES["default"], "CONN_MAX_AGE": 0, "OPTIONS": {"pool": {"min_size": 1}}
}
"""

TASKS = """
from django.utils import timezone, translation

@task
def visit(alias, text, statement=None):
    state = [timezone.get_current_timezone_name(), translation.get_language()]
    Note.objects.using(alias).create(text=text)
    timezone.activate("Asia/Tokyo")
    translation.activate("ja")
    server = None if alias == "lite" else connections[alias].connection.info.backend_pid
    if statement:
        eval(statement, globals(), {"alias": alias})
    return {"process": os.getpid(), "server": server, "state": state}

@task
async def visit_async(alias, text, statement=None):
    from asgiref.sync import sync_to_async

    return await sync_to_async(visit.func)(alias, text, statement)
"""


def copy_project(directory, tasks):
    project = shutil.copytree(HERE / "project", directory / "project")
    additions = {
        "mysite/settings.py": SETTINGS,
        "shop/tasks.py": tasks,
    }
    for name, text in additions.items():
        (project / name).write_text((project / name).read_text() + text)
    return project


@pytest.fixture(scope="module")
def client(databases, tmp_path_factory):
    mesh = harness.Mesh(tmp_path_factory.mktemp("mesh"))
    with pytest.MonkeyPatch.context() as patch:
        patch.delenv("COFLUX_TOKEN", raising=False)
        try:
            mesh.add_nodes(1)
            mesh.cli("deploy", str(copy_project(tmp_path_factory.mktemp("shop"), TASKS)))
            mesh.cli("triggers", "pause", "relay_outbox")
            yield coflux.Client(mesh.host)
        finally:
            mesh.stop()


def visit_twice(client, alias, statement=None, task="visit"):
    """Returns the results of two jobs in one process. Each must succeed and commit its row."""
    results = {}

    def process_was_reused():
        text = unique()
        result = client.submit(f"shop.tasks/{task}", alias, text, statement).result()
        assert Note.objects.using("lite").filter(text=text) if alias == "lite" else notes(text)
        earlier = results.setdefault(result["process"], result)
        return earlier is not result and (earlier, result)

    return harness.wait_for(process_was_reused)


@pytest.mark.parametrize("alias", ["default", "pooled"])
def test_connection_is_kept_but_not_the_time_zone_or_language(client, alias):
    first, second = visit_twice(client, alias)
    assert first == second and second["state"] == ["America/Chicago", "en-us"]


@pytest.mark.parametrize("alias", ["default", "pooled"])
def test_async_task(client, alias):
    _, second = visit_twice(client, alias, task="visit_async")
    assert second["state"] == ["America/Chicago", "en-us"]


@pytest.mark.parametrize("alias", ["default", "pooled", "lite"])
@pytest.mark.parametrize(
    "statement",
    [
        "transaction.atomic(alias).__enter__()",
        "transaction.set_autocommit(False, alias)",
        "connections[alias].cursor().execute('begin')",
    ],
)
def test_transaction_that_is_left_open(client, alias, statement):
    visit_twice(client, alias, statement)


def test_broken_connection(client):
    first, second = visit_twice(client, "default", "connections[alias].connection.close()")
    assert first["server"] != second["server"]


OPTIONS = {
    "": True,
    "timeout=5, retries=2, secrets=['KEY'], lease=60, cleanup=0": True,
    "reuse_process=False": False,
    "durable=True": False,
    "strict=True": False,
    "once='key'": False,
    "cleanup=60": False,
    "limits={'memory': '1G'}": False,
    "needs={'gpu': 1}": False,
    "linger=60": False,
    "share_process=5": False,
}

LIST_REUSE = f"""
import coflux.django
coflux.django.setup()
from coflux._definitions import _registry
print([bool(_registry.find("shop.tasks", f"task{{i}}").reuse) for i in range({len(OPTIONS)})])
"""


@pytest.mark.parametrize("is_old", [False, True])
def test_default_yields_to_other_options(tmp_path, monkeypatch, is_old):
    tasks = (f"@task\n@options({o})\nasync def task{i}(): pass\n" for i, o in enumerate(OPTIONS))
    project = copy_project(tmp_path, "".join(tasks))
    if is_old:
        monkeypatch.setenv("COFLUX_OLD_DEFAULTS", "all")
    output = subprocess.check_output([sys.executable, "-c", LIST_REUSE], cwd=project, text=True)
    assert output.strip() == str([is_reused and not is_old for is_reused in OPTIONS.values()])
