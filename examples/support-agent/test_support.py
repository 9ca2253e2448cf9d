from collections.abc import Iterator
from threading import Thread

import pytest
from mock_api import MockAPI, tool_call
from support import MAX_TURNS, Unavailable, answer, approve, complete, get_order, refund_order

from coflux.pytest_plugin import Mesh

QUESTION = "Order 7 arrived broken"


@pytest.fixture(autouse=True)
def api(coflux_mesh: Mesh) -> Iterator[MockAPI]:
    with MockAPI() as server:
        Thread(target=server.serve_forever, args=(0.01,)).start()
        coflux_mesh.set_secret("LLM_URL", f"http://127.0.0.1:{server.server_port}/v1")
        coflux_mesh.set_secret("LLM_API_KEY", "not-a-real-key")
        coflux_mesh.set_secret("SHOP_URL", f"http://127.0.0.1:{server.server_port}/shop")
        yield server
        server.shutdown()


def test_refund_waits_for_approval(coflux_mesh: Mesh, api: MockAPI) -> None:
    run = coflux_mesh.submit(answer, "ann", QUESTION)
    coflux_mesh.advance("2d")
    assert not run.done() and not api.orders[7]["refunded"]
    coflux_mesh.answer(approve, True)
    assert run.result() == "Your order has been refunded."
    assert api.orders[7]["refunded"]


def test_declined_refund(coflux_mesh: Mesh) -> None:
    coflux_mesh.answer(approve, False)
    assert coflux_mesh.run(answer, "ann", QUESTION) == "Sorry, the refund was declined."
    assert coflux_mesh.calls(refund_order) == 0


@pytest.mark.parametrize(
    ("customer", "name", "arguments"),
    [
        ("joe", "refund_order", '{"order": 7}'),
        ("ann", "refund_order", '{"order": 404}'),
        ("ann", "refund_order", '{"order": "7"}'),
        ("ann", "refund_order", "{"),
        ("ann", "delete_order", '{"order": 7}'),
    ],
)
def test_invalid_tool_call(coflux_mesh: Mesh, customer: str, name: str, arguments: str) -> None:
    model = coflux_mesh.replace(
        complete, side_effect=[tool_call(name, arguments), {"content": "Sorry."}]
    )
    assert coflux_mesh.run(answer, customer, QUESTION) == "Sorry."
    assert "error" in model.call_args.args[0][-1]["content"]
    assert coflux_mesh.calls(refund_order) == 0


def test_turn_limit(coflux_mesh: Mesh) -> None:
    coflux_mesh.replace(complete, return_value=tool_call("get_order", '{"order": 7}'))
    with pytest.raises(RuntimeError, match="has not answered"):
        coflux_mesh.run(answer, "ann", QUESTION)
    assert coflux_mesh.calls(complete) == MAX_TURNS
    assert coflux_mesh.calls(get_order) == MAX_TURNS - 1


@pytest.mark.parametrize(
    ("status", "error", "attempts"), [(503, Unavailable, 9), (401, RuntimeError, 1)]
)
def test_retries(
    coflux_mesh: Mesh, api: MockAPI, status: int, error: type[Exception], attempts: int
) -> None:
    api.errors = [status] * 20
    with pytest.raises(error, match=str(status)):
        coflux_mesh.run(answer, "ann", QUESTION)
    assert coflux_mesh.calls(complete) == attempts


def test_rate_limit_uses_no_retries(coflux_mesh: Mesh, api: MockAPI) -> None:
    api.errors = [429] * 20
    coflux_mesh.answer(approve, True)
    assert coflux_mesh.run(answer, "ann", QUESTION) == "Your order has been refunded."


def test_survives_crashes(coflux_mesh: Mesh, api: MockAPI) -> None:
    api.errors = [429, 429, 503]
    coflux_mesh.answer(approve, side_effect=[True])
    assert coflux_mesh.check_replay(answer, "ann", QUESTION) == "Your order has been refunded."
    assert api.completions == 3
    assert coflux_mesh.calls(refund_order) == 1
