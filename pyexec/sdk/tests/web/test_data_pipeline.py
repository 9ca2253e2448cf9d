"""examples/data-pipeline, deployed on a node, with dbt and DuckDB."""

import json
import shutil
import subprocess
import sys
import textwrap
import time

import pytest
from harness import SDK, program
from recipes import running_mesh

import coflux

EXAMPLE = SDK.parents[1] / "examples" / "data-pipeline"


@pytest.fixture
def shop(tmp_path, monkeypatch):
    directory = shutil.copytree(EXAMPLE, tmp_path / "shop")
    monkeypatch.setenv("SOURCES", str(tmp_path / "sources"))
    (tmp_path / "mesh").mkdir()
    with running_mesh(tmp_path / "mesh") as mesh:
        monkeypatch.setenv("COFLUX_HOST", mesh.host)
        mesh.cli("env", "set", f"SOURCES={tmp_path}/sources", f"WAREHOUSE={tmp_path}/shop.duckdb")
        yield Shop(mesh, directory)


class Shop:
    def __init__(self, mesh, directory):
        self.mesh = mesh
        self.directory = directory

    def deploy(self):
        self.mesh.cli("deploy", str(self.directory))

    def deliver(self, source, first, last, cents):
        script = self.directory / "sample_data.py"
        subprocess.run([sys.executable, script, source, first, last, str(cents)], check=True)

    def fails(self, *arguments):
        """Runs a command that must fail, and returns its stderr."""
        result = subprocess.run([program("coflux"), *arguments], capture_output=True, text=True)
        assert result.returncode != 0
        return result.stderr

    def periods(self, workflow):
        return json.loads(self.mesh.cli("workflows", "inspect", workflow, "-o", "json"))["periods"]

    def statuses(self, workflow):
        """Returns the periods that are not done, once none is running."""
        while True:
            time.sleep(1)
            statuses = {p["label"]: p["status"] for p in self.periods(workflow)["periods"]}
            if "running" not in statuses.values():
                return {label: status for label, status in statuses.items() if status != "done"}


def test_late_restated_and_changed_days(shop):
    shop.deploy()
    shop.deliver("orders", "2026-01-05", "2026-01-11", 10000)
    shop.deliver("spend", "2026-01-05", "2026-01-10", 2000)
    shop.mesh.cli("backfill", "orders", "--each", "day=2026-01-05..2026-01-11")
    shop.fails("backfill", "spend", "--each", "day=2026-01-05..2026-01-11")
    assert shop.statuses("daily") == {"2026-01-11": "missing"}
    runs = shop.mesh.cli("runs", "list", "--workflow", "shop/orders")
    assert runs.count("shop/orders") == 7  # daily has reused what the backfill has loaded

    shop.deliver("spend", "2026-01-11", "2026-01-11", 2000)
    shop.mesh.cli("backfill", "daily", "--outdated", "--yes")
    assert shop.statuses("daily") == {}
    shop.mesh.cli("backfill", "weekly", "--each", "sunday=2026-01-11")

    def tuesday():
        return coflux.Client().submit("shop/weekly", "2026-01-11").result()["2026-01-06"]

    for cents, margin in (9000, 15), (2000, 120):  # the second withdraws the restatement
        shop.deliver("spend", "2026-01-06", "2026-01-06", cents)
        shop.mesh.cli(
            "backfill", "spend", "--each", "day=2026-01-06", "--refresh-task", "extract", "--yes"
        )
        assert shop.statuses("daily") == {}
        assert shop.statuses("weekly") == {"2026-01-11": "outdated"}
        assert "--yes" in shop.fails("backfill", "weekly", "--outdated")
        shop.mesh.cli("backfill", "weekly", "--outdated", "--yes")
        assert shop.statuses("weekly") == {}
        assert tuesday() == margin

    model = shop.directory / "warehouse" / "models" / "revenue.sql"
    model.write_text(model.read_text().replace("sum(cents)", "sum(cents) * 2"))
    shop.deploy()
    assert shop.statuses("orders") == {}
    assert set(shop.statuses("daily").values()) == {"outdated"}
    assert "--from" in shop.fails("backfill", "daily", "--outdated", "--yes")
    shop.mesh.cli("backfill", "daily", "--outdated", "--from", "2026-01-05", "--yes")
    assert shop.statuses("daily") == shop.statuses("weekly") == {}
    assert tuesday() == 270


def test_dbt_names_the_failed_model_and_continues_there(shop, tmp_path):
    models = shop.directory / "warehouse" / "models"
    shutil.rmtree(models)
    models.mkdir()
    (models / "first.sql").write_text("select 1 as day")
    (models / "late.sql").write_text(
        f"select day from {{{{ ref('first') }}}}, '{tmp_path}/late.csv'"
    )
    workflow = """
        from dbt_task import dbt
        from coflux import workflow

        @workflow
        def build():
            dbt("build")
    """
    (shop.directory / "shop.py").write_text(textwrap.dedent(workflow))
    shop.deploy()
    (deployed,) = {path.parent for path in shop.mesh.directory.rglob("dbt_project.yml")}
    files = set(deployed.rglob("*"))

    run = coflux.Client().submit("shop/build")
    assert str(run.exception()).startswith("model.shop.late: ")
    (tmp_path / "late.csv").write_text("a\n1\n")
    shop.mesh.cli("runs", "rerun", f"{run.id}:2")
    logs = "".join(run.logs())
    assert logs.count("OK created sql incremental model main.first") == 1
    assert "OK created sql incremental model main.late" in logs
    assert "\x1b" not in logs
    assert set(deployed.rglob("*")) == files
