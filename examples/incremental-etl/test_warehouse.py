from pathlib import Path
from typing import Any

import pytest
import warehouse
from sample_data import add_sales
from warehouse import Sale, last_id, load, sync, transaction

from coflux.pytest_plugin import Mesh


@pytest.fixture(autouse=True)
def databases(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SHOP_DB", str(tmp_path / "shop.db"))
    monkeypatch.setenv("WAREHOUSE_DB", str(tmp_path / "warehouse.db"))
    monkeypatch.setattr(warehouse, "BATCH_SIZE", 2)
    add_sales(5)


def query(sql: str) -> list[Any]:
    with transaction("WAREHOUSE_DB") as db:
        return db.execute(sql).fetchall()


def test_loads_only_new_sales(coflux_mesh: Mesh) -> None:
    assert coflux_mesh.run(sync) == 5
    assert coflux_mesh.run(sync) == 0
    add_sales(1, "2026-03-03T08:00:00Z")
    assert coflux_mesh.run(sync) == 1
    assert query("SELECT * FROM revenue") == [("2026-03-02", 2000), ("2026-03-03", 400)]


def test_failed_run_does_not_lose_or_duplicate_rows(coflux_mesh: Mesh) -> None:
    real_load = load.fn

    def load_and_fail(sales: list[Sale]) -> None:
        real_load(sales)
        raise RuntimeError("failed after the commit")

    mock = coflux_mesh.replace(load, side_effect=load_and_fail)
    with pytest.raises(RuntimeError):
        coflux_mesh.run(sync)
    assert coflux_mesh.get_state(last_id) == 0
    assert query("SELECT cents FROM revenue") == [(800,)]

    mock.side_effect = real_load
    assert coflux_mesh.run(sync) == 5
    assert query("SELECT cents FROM revenue") == [(2000,)]


def test_sales_during_a_run_are_left_for_the_next_run(coflux_mesh: Mesh) -> None:
    coflux_mesh.replace(load, side_effect=lambda sales: add_sales(1))
    assert coflux_mesh.run(sync) == 5
    assert coflux_mesh.run(sync) == 3


def test_overlapping_runs_read_each_sale_once(coflux_mesh: Mesh) -> None:
    runs = [coflux_mesh.submit(sync) for _ in range(3)]
    assert sorted(run.result() for run in runs) == [0, 0, 5]


def test_bad_row_does_not_block_the_watermark(coflux_mesh: Mesh) -> None:
    add_sales(1, "yesterday")
    add_sales(1)
    coflux_mesh.run(sync)
    assert query("SELECT id FROM rejected") == [(6,)]
    assert query("SELECT count(*) FROM sales") == [(6,)]
    assert coflux_mesh.get_state(last_id) == 7


def test_restored_shop_is_reported(coflux_mesh: Mesh) -> None:
    coflux_mesh.set_state(last_id, 9)
    with pytest.raises(ValueError, match="the watermark is 9"):
        coflux_mesh.run(sync)


def test_survives_crashes(coflux_mesh: Mesh) -> None:
    assert coflux_mesh.check_replay(sync) == 5
    assert coflux_mesh.calls(load) == 3
    assert coflux_mesh.get_state(last_id) == 5
