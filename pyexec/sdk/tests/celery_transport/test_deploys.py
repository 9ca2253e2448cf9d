"""What a deploy or a change of variables does to queued tasks."""

import shutil

import shop
from conftest import HERE, start_mesh
from helpers import get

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
