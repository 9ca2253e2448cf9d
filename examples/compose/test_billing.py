from billing import invoice, store_invoice

from coflux.pytest_plugin import Mesh


def test_invoice(coflux_mesh: Mesh) -> None:
    stored: dict[str, int] = {}
    coflux_mesh.replace(store_invoice, stored.__setitem__)
    assert coflux_mesh.run(invoice, "7", 1000) == 1200
    assert stored == {"7": 1200}
