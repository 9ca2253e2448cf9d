"""What a deploy or a change of variables does to queued tasks."""

import json
import re
import shutil

import shop
from conftest import HERE, start_mesh
from harness import wait_for
from helpers import fails, get

TASKS = """
@app.task(bind=True, autoretry_for=[OSError])
def version(self, n, {keyword}=0):
    return [{number}, os.environ.get("MODE")]
"""


def test_queued_tasks_get_the_current_code_and_variables(redis, tmp_path, monkeypatch):
    project = shutil.copytree(HERE / "project", tmp_path / "project")
    source = (project / "shop.py").read_text()

    def deploy(mesh, **fields):
        (project / "shop.py").write_text(source + TASKS.format(**fields))
        return mesh.cli("deploy", str(project), "-o", "json")

    for mesh in start_mesh(tmp_path, 1):
        mesh.use(monkeypatch)
        deploy(mesh, number=1, keyword="old")
        mesh.cli("workspaces", "pause")
        fits = shop.app.send_task("shop.version", [1])
        stays = shop.app.send_task("shop.version", [1], {"old": 1})
        assert "has no parameter old" in deploy(mesh, number=2, keyword="new")
        mesh.cli("env", "set", "MODE=fixed")
        mesh.cli("workspaces", "resume")
        assert [get(fits), get(stays)] == [[2, "fixed"], [1, None]]


RECEIPT = """
@app.task(autoretry_for=[KeyError], default_retry_delay=3600)
def receipt():
    return {{"receipt": "Thanks"}}["{key}"]
"""


def test_a_rollback_moves_retrying_tasks(redis, tmp_path, monkeypatch):
    project = shutil.copytree(HERE / "project", tmp_path / "project")
    source = (project / "shop.py").read_text()
    for mesh in start_mesh(tmp_path, 1):
        mesh.use(monkeypatch)
        for key in "receipt", "receipts":
            (project / "shop.py").write_text(source + RECEIPT.format(key=key))
            name = json.loads(mesh.cli("deploy", str(project), "-o", "json"))["name"]
        result = shop.app.send_task("shop.receipt")
        fails(shop.app.send_task("shop.receipt", retries=3), KeyError)
        wait_for(
            lambda mesh=mesh: re.search(r"shop/receipt +1 +1 .*KeyError", mesh.cli("failures"))
        )
        rollback = json.loads(mesh.cli("rollback", name, "--move-started=false", "-o", "json"))
        assert rollback["started"]["movable"]
        mesh.cli("rollback", name, "--move-started")
        mesh.cli("failures", "retry", "--status", "retrying", "--yes")
        assert get(result) == "Thanks"
