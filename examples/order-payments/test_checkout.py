from collections.abc import Iterator
from threading import Thread

import pytest
from checkout import call, place
from mock_services import Services

from coflux.pytest_plugin import Mesh

ORDER = ("A1", "lamp", 2500, "1 Main St")


@pytest.fixture
def services(coflux_mesh: Mesh) -> Iterator[Services]:
    with Services() as server:
        Thread(target=server.serve_forever, args=(0.01,)).start()
        coflux_mesh.set_secret("SERVICES_URL", f"http://127.0.0.1:{server.server_port}")
        yield server
        server.shutdown()


def actions(services: Services) -> list[str]:
    return [action for action, _ in services.effects]


def send_callback(mesh: Mesh, status: str = "paid", cents: int = 2500) -> None:
    mesh.send_event("payment:A1", {"id": "evt_A1", "status": status, "cents": cents})


def test_ships_after_the_callback(coflux_mesh: Mesh, services: Services) -> None:
    run = coflux_mesh.submit(place, *ORDER)
    coflux_mesh.advance("59m")
    assert actions(services) == ["reserve", "open_payment"]
    send_callback(coflux_mesh)
    assert run.result() == "shipped"
    assert actions(services) == ["reserve", "open_payment", "ship"]


def test_ships_if_the_callback_is_lost(coflux_mesh: Mesh, services: Services) -> None:
    run = coflux_mesh.submit(place, *ORDER)
    coflux_mesh.wait_until_idle()
    services.handle_action("pay", "A1", {})
    assert run.result() == "shipped"


def test_second_submission_places_no_order(coflux_mesh: Mesh, services: Services) -> None:
    send_callback(coflux_mesh)
    assert [coflux_mesh.run(place, *ORDER) for _ in range(2)] == ["shipped", "shipped"]
    assert actions(services) == ["reserve", "open_payment", "ship"]


def test_out_of_stock(coflux_mesh: Mesh, services: Services) -> None:
    assert coflux_mesh.run(place, "A1", "unicorn", 2500, "1 Main St") == "cancelled: out of stock"
    assert actions(services) == []


def test_unpaid_order_is_released(coflux_mesh: Mesh, services: Services) -> None:
    assert coflux_mesh.check_replay(place, *ORDER) == "cancelled: payment expired"
    assert actions(services) == ["reserve", "open_payment", "close_payment", "release"]


def test_wrong_amount_is_refunded(coflux_mesh: Mesh, services: Services) -> None:
    send_callback(coflux_mesh, cents=25)
    assert coflux_mesh.run(place, *ORDER) == "cancelled: paid 25 cents instead of 2500"
    assert actions(services) == ["reserve", "open_payment", "refund", "release"]


def test_compensation_survives_crashes(coflux_mesh: Mesh, services: Services) -> None:
    services.lose_response = {"reserve", "open_payment", "refund", "release"}
    send_callback(coflux_mesh)
    result = coflux_mesh.check_replay(place, "A1", "lamp", 2500, "nowhere")
    assert result == "cancelled: unknown address"
    assert actions(services) == ["reserve", "open_payment", "refund", "release"]
    assert coflux_mesh.calls(call) == 5 + 4  # One retry for each lost response.


def test_lost_shipping_response_is_not_refunded(coflux_mesh: Mesh, services: Services) -> None:
    services.lose_response = {"ship"}
    send_callback(coflux_mesh)
    assert coflux_mesh.check_replay(place, *ORDER) == "shipped"
    assert actions(services) == ["reserve", "open_payment", "ship"]
    assert coflux_mesh.calls(call) == 3 + 1
