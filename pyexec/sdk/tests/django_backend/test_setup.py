"""coflux.django:setup on real nodes."""

import os
import re
import shutil
import subprocess
import sys

import harness
import pytest
from conftest import HERE
from django.core.management import call_command
from helpers import finish, value
from shop import tasks as shop

import coflux
from coflux.django import _config


def test_django_is_imported_once_despite_daphne(mesh):
    # After another test has changed a variable, the new fork server may still be starting.
    harness.wait_for(lambda: value(shop.process.enqueue())["forked"])
    assert value(shop.process.enqueue()) == {"forked": True, "reactor": False, "server": "Server"}


def test_reused_process_reconnects_for_each_call(mesh):
    connections = {}

    def process_was_reused():
        pid, connection = value(shop.reused.enqueue())
        connections.setdefault(pid, []).append(connection)
        return connections[pid][1:] and connections[pid]

    assert len(set(harness.wait_for(process_was_reused))) == 2


def test_each_item_of_a_batch_reconnects(mesh):
    assert [len(set(pids)) for pids in coflux.Client().submit(shop.batched).result()] == [3, 3]


def test_forked_child_has_its_own_connection(mesh):
    before, child, after = value(shop.forking.enqueue())
    assert before == after != child


@pytest.fixture
def project(tmp_path):
    return shutil.copytree(HERE / "project", tmp_path / "project")


def set_up(project, **variables):
    """Calls setup() as a node does, and returns the last line of the output."""
    code = "import coflux.django, django.conf; coflux.django.setup(); print(django.conf.settings)"
    variables = {**os.environ, "COFLUX_PROJECT_DIR": str(project), **variables}
    result = subprocess.run(
        [sys.executable, "-c", code], cwd=project, env=variables, capture_output=True, text=True
    )
    return (result.stdout + result.stderr).splitlines()[-1]


def test_variable_overrides_manage_py(project):
    (project / "production.py").write_text("from mysite.settings import *")
    assert set_up(project, DJANGO_SETTINGS_MODULE="production") == '<Settings "production">'


def test_settings_of_another_project(project):
    assert "its own workspace" in set_up(project, DJANGO_SETTINGS_MODULE="other.settings")


def test_unknown_settings(project):
    (project / "manage.py").write_text("")
    assert "manage.py does not set it. Set it with 'coflux env set" in set_up(project)
    (project / "manage.py").unlink()
    assert "there is no manage.py in" in set_up(project)


def test_relative_sqlite_file(project):
    assert "a relative path" in set_up(project, SHOP_SQLITE="db.sqlite3")
    assert "<Settings" in set_up(project, SHOP_SQLITE="file:db.sqlite3?mode=ro")


def test_fallback_to_sqlite_is_never_silent(databases, project, tmp_path, monkeypatch):
    other = harness.Mesh(tmp_path)
    with monkeypatch.context() as patch:
        patch.delenv("SHOP_POSTGRES")
        other.add_nodes(1, flags=["--path", str(project), "--repo=shop.tasks"])
    try:
        with pytest.raises(AssertionError, match="db.sqlite3, which is inside the deployed code"):
            other.cli("deploy", "--replace", str(project))
        monkeypatch.delenv("COFLUX_TOKEN", raising=False)
        client = coflux.Client(other.host)
        monkeypatch.setattr(_config.Config, "client", lambda self: client)
        (error,) = finish(shop.note.enqueue("lost")).errors
        assert "uses postgresql, but on this node" in error.traceback
    finally:
        other.nodes[0].kill()


def test_package_is_embedded_completely():
    root = harness.SDK
    patterns = re.search(r"//go:embed (.*)", (root / "embed.go").read_text())[1].split()
    embedded = {path for pattern in patterns for path in root.glob(pattern)}
    assert set((root / "coflux").rglob("*.py")) <= embedded


def test_migrations_match_the_model(databases):
    call_command("makemigrations", "coflux", check=True, dry_run=True)
