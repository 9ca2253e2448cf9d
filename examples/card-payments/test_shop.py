from collections.abc import Iterator
from threading import Thread

import pytest
from mock_provider import Provider
from shop import place

from coflux import EffectRefused, EffectUnknown, OnceError
from coflux.pytest_plugin import Mesh


@pytest.fixture
def provider(coflux_mesh: Mesh, monkeypatch: pytest.MonkeyPatch) -> Iterator[Provider]:
    with Provider() as server:
        Thread(target=server.serve_forever, args=(0.01,)).start()
        monkeypatch.setenv("SERVICES_URL", f"http://127.0.0.1:{server.server_port}")
        yield server
        server.shutdown()


def actions(provider: Provider) -> list[str]:
    return [action for action, _ in provider.effects]


def test_second_submission_is_not_charged(coflux_mesh: Mesh, provider: Provider) -> None:
    for card in ("visa", "visa", "amex"):
        assert coflux_mesh.run(place, "A1", 2500, card, "1 Main St") == "ship_2"
    with pytest.raises(OnceError, match="different arguments: cents"):
        coflux_mesh.run(place, "A1", 9900, "visa", "1 Main St")
    assert actions(provider) == ["charge", "ship"]


def test_another_card_after_a_decline(coflux_mesh: Mesh, provider: Provider) -> None:
    with pytest.raises(EffectRefused, match="expired"):
        coflux_mesh.run(place, "A1", 2500, "expired", "1 Main St")
    coflux_mesh.run(place, "A1", 2500, "visa", "1 Main St")
    assert actions(provider) == ["charge", "ship"]


def test_refunded_order_is_paid_again(coflux_mesh: Mesh, provider: Provider) -> None:
    provider.lose_response = {"charge", "refund"}
    with pytest.raises(EffectRefused, match="unknown address"):
        coflux_mesh.check_replay(place, "A1", 2500, "visa", "nowhere")
    coflux_mesh.check_replay(place, "A1", 2500, "visa", "1 Main St")
    assert actions(provider) == ["charge", "refund", "charge", "ship"]


def test_decline_after_a_lost_response(coflux_mesh: Mesh, provider: Provider) -> None:
    provider.lose_response = {"charge"}
    for card in ("expired", "visa"):
        with pytest.raises(EffectUnknown, match="coflux failures resolve"):
            coflux_mesh.run(place, "A1", 2500, card, "1 Main St")
    assert actions(provider) == []


def cancel_after_a_lost_response(coflux_mesh: Mesh, provider: Provider) -> None:
    provider.lose_response = {"charge"}
    cancelled = coflux_mesh.submit(place, "A1", 2500, "visa", "1 Main St")
    coflux_mesh.wait_until_idle()
    cancelled.cancel()


def test_customer_returns_within_the_window(coflux_mesh: Mesh, provider: Provider) -> None:
    cancel_after_a_lost_response(coflux_mesh, provider)
    coflux_mesh.advance("22h")
    coflux_mesh.run(place, "A1", 2500, "visa", "1 Main St")
    assert actions(provider) == ["charge", "ship"]


def test_provider_has_forgotten_the_key(coflux_mesh: Mesh, provider: Provider) -> None:
    cancel_after_a_lost_response(coflux_mesh, provider)
    coflux_mesh.advance("2d")
    provider.forget_keys()
    with pytest.raises(EffectUnknown, match="once_window= has ended"):
        coflux_mesh.run(place, "A1", 2500, "visa", "1 Main St")
    assert actions(provider) == ["charge"]
