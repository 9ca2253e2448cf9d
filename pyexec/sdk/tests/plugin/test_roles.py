"""A test can act with a role, and the submit role sends models as data."""

import dataclasses
import enum
import uuid
from datetime import date, datetime, timezone
from decimal import Decimal
from zoneinfo import ZoneInfo

import pytest

import coflux
from coflux import workflow

pydantic = pytest.importorskip("pydantic")

client = coflux.Client("127.0.0.1:1")
received = []


class Size(enum.Enum):
    SMALL = "s"


@dataclasses.dataclass
class Line:
    price: Decimal
    size: Size = Size.SMALL
    days: tuple[date, ...] = (date(2026, 1, 31),)


class Order(pydantic.BaseModel):
    id: uuid.UUID = pydantic.Field(default_factory=uuid.uuid4)
    customer: str = pydantic.Field("", alias="customerName")
    lines: list[Line] = []
    at: datetime | None = None
    url: pydantic.HttpUrl | None = None
    stock: dict[int, set[str]] = {}
    extra: object = None
    password: pydantic.SecretStr | None = None
    _note: str = ""


class RushOrder(Order):
    pass


@workflow
def checkout(order: Order | None, dry: bool = pydantic.Field(False), lines: list[Line] = ()):
    received[:] = order, dry, lines


@workflow
def untyped(order):
    return type(order).__name__


@pytest.mark.parametrize("target", [checkout, f"{__name__}/checkout"])
def test_models_arrive_as_they_were_sent(coflux_mesh, target):
    coflux_mesh.set_role("submit")
    lines = [Line(Decimal("0.10"))]
    order = Order(
        id=uuid.uuid4(),
        customerName="Joe",
        lines=lines * 2,
        at=datetime.now(timezone.utc),
        url="http://localhost/a",
        stock={2: {"a", "b"}, 1: set()},
        extra={"type": "default", "a": 2**70},
    )
    for _ in range(2):
        client.submit(target, order, lines=lines).result()
        assert received == [order, False, lines]
        assert received[0].model_fields_set == order.model_fields_set
        assert list(received[0].stock) == [2, 1]


def test_large_model_with_a_generated_default(coflux_mesh):
    coflux_mesh.set_role("submit")
    order = Order(lines=[Line(Decimal(n)) for n in range(3000)], extra=["x" * 2**20] * 2)
    coflux_mesh.run(checkout, order)
    assert received[0].model_dump() == order.model_dump()


def with_note():
    order = Order()
    order._note = "gift"
    return order


@pytest.mark.parametrize(
    "target, order, reason",
    [
        (untyped, Order(), "it is not annotated with Order"),
        (f"{__name__}/untyped", Order(), "it is not annotated with Order"),
        (checkout, RushOrder(), "it is not annotated with RushOrder"),
        (checkout, with_note(), "_note would change"),
        (checkout, Order(extra=[date.today()]), r"extra\[0\] would change"),
        (checkout, Order(password="dummy-value"), "password would change"),
        (checkout, Order(at=datetime.now(ZoneInfo("Europe/Paris"))), "at would change"),
        (checkout, Order.model_construct(at="never"), ".* raises ValidationError"),
    ],
)
def test_lossy_models_need_the_worker_role(coflux_mesh, target, order, reason):
    coflux_mesh.set_role("submit")
    with pytest.raises(coflux.ClientError, match=f"role worker.*'order'.* because {reason}"):
        client.submit(target, order)
    coflux_mesh.set_role("worker")
    assert client.submit(target, order).result() == "Order" or received[0] == order


def test_role_does_not_limit_the_setup(coflux_mesh):
    coflux_mesh.set_role("read")
    coflux_mesh.set_state("count", 1)
    coflux_mesh.set_secret("KEY", "dummy-value")
    assert coflux.Client().get_state("count") == 1
    with pytest.raises(coflux.ClientError) as refusal:
        coflux_mesh.run(untyped, 1)
    assert refusal.value.code == "forbidden"
    with pytest.raises(ValueError, match="'root' is not a role"):
        coflux_mesh.set_role("root")


def test_next_test_is_admin_again(coflux_mesh):
    assert coflux_mesh.run(untyped, Order()) == "Order"


def test_placeholders_in_batches_and_keys(coflux_mesh):
    @coflux.task
    def scale(n, factor=pydantic.Field(2)):
        return n * factor

    @coflux.task(once="load:{table}")
    def load(table=pydantic.Field("sales")):
        return table

    @workflow(durable=True)
    def flow():
        return scale.map(range(3), chunksize=2), load()

    assert coflux_mesh.check_replay(flow) == ([0, 2, 4], "sales")
