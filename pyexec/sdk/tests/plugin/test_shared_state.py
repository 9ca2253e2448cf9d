"""Threads share what processes do not, so the fixture fails where a node would differ."""

import asyncio
import contextlib
import dataclasses
import decimal
import functools
import itertools
import os

import pytest

from coflux import task, workflow
from coflux._runtime._isolation import _usage

DRY_RUN = False


@dataclasses.dataclass
class Order:
    number: int
    status: str = "new"

    @functools.cached_property
    def label(self):
        return f"order {self.number}"


@task
def drop_refunds(amounts):
    refunds = [amount for amount in amounts if amount < 0]
    amounts[:] = [amount for amount in amounts if amount >= 0]
    return len(refunds)


@task
async def drop_later(amounts):
    amounts.pop()


@task
def delegate(amounts):
    drop_refunds(amounts)


@task
def drop_in(data):
    data["amounts"].pop()


@task
def median(amounts):
    amounts.sort()
    return amounts[len(amounts) // 2]


@task
def cleaned(amounts):
    amounts.remove(-40)
    return amounts


@task
def pay(order):
    order.status = "paid"
    return order.label


@task
def label(order):
    return order.label


@task
def echo(value):
    return value


@task
def purge():
    return DRY_RUN


def returns(amounts):
    drop_refunds(amounts)
    return amounts


def returns_in_a_container(amounts):
    drop_refunds.submit(amounts).result()
    return {"rows": [amounts]}


def passes(amounts):
    cleaned(amounts)
    echo(amounts)


def passes_to_a_map(amounts):
    drop_refunds(amounts)
    echo.map([1, 2, amounts], chunksize=3)


def passes_a_part(amounts):
    drop_in({"amounts": amounts})
    echo(amounts)


def maps(amounts):
    drop_refunds.map([[1], amounts])
    return amounts


def maps_in_batches(amounts):
    drop_refunds.map([[1], [2], [3], amounts], chunksize=2)
    return amounts


def delegates(amounts):
    delegate(amounts)
    return amounts


def awaits(amounts):
    async def main():
        await drop_later(amounts)
        return len(amounts)

    return asyncio.run(main())


def sums(amounts):
    print("dropped", drop_refunds(amounts))
    return sum(amounts)


def iterates(amounts):
    median(amounts)
    return [amount * 2 for amount in amounts]


def catches(amounts):
    drop_refunds(amounts)
    with contextlib.suppress(Exception):
        echo(amounts)


def assigns(amounts):
    amounts = cleaned(amounts)
    return echo(amounts), sum(amounts)


def assigns_in_place(amounts):
    amounts[:] = cleaned(amounts)
    return echo(amounts), sum(amounts)


def extends(amounts):
    result = list(cleaned(amounts))
    amounts.clear()
    amounts.extend(result)
    return amounts, sum(amounts)


def uses_scratch_space(amounts):
    return median(amounts), drop_refunds([-1])


def ignores_the_order(amounts):
    middle = median(amounts)
    return middle, sum(amounts), len(amounts)


def leaves_early(amounts):
    if drop_refunds(amounts):
        return None
    return sum(amounts)


def passes_another_part(amounts):
    data = {"amounts": amounts, "settings": [1]}
    drop_in(data)
    return echo(data["settings"])


def shares_scratch_space_in_a_map(amounts):
    return median.map(itertools.repeat(amounts, 70), chunksize=1)


def reads_another_attribute(_):
    order = Order(1)
    pay(order)
    return order.number


def fills_a_cache(_):
    order = Order(1)
    return label(order), label(order), order


@workflow
def apply(function):
    return function([100, -40, 60])


@pytest.mark.parametrize(
    ("function", "use"),
    [
        (returns, "returns"),
        (returns_in_a_container, "returns"),
        (passes, "passes"),
        (passes_to_a_map, "passes"),
        (passes_a_part, "passes"),
        (maps, "returns"),
        (maps_in_batches, "returns"),
        (delegates, "returns"),
        (awaits, "reads"),
        (sums, "reads"),
        (iterates, "reads"),
        (catches, "passes"),
    ],
)
def test_stale_argument(coflux_mesh, function, use):
    where = r"\(test_shared_state.py, line \d+\)"
    message = f"changed its argument '(amounts|data)' {where}.* apply then {use} .*Return the new"
    with pytest.raises(RuntimeError, match=message):
        coflux_mesh.run(apply, function)


@pytest.mark.parametrize(
    "function",
    [
        assigns,
        assigns_in_place,
        extends,
        uses_scratch_space,
        ignores_the_order,
        leaves_early,
        passes_another_part,
        shares_scratch_space_in_a_map,
        reads_another_attribute,
        fills_a_cache,
    ],
)
def test_correct_use_of_a_changed_argument(request, function):
    in_plain_python = apply(function)
    assert request.getfixturevalue("coflux_mesh").run(apply, function) == in_plain_python


@workflow
def status():
    order = Order(1)
    pay(order)
    return order.status


def test_stale_attribute(coflux_mesh):
    with pytest.raises(RuntimeError, match="pay has changed its argument 'order' at 'status'"):
        coflux_mesh.run(status)


@task
def fill_missing(frame):
    frame["a"] = frame["a"].fillna(0)
    return frame


@task
def describe(frame):
    return len(frame.groupby("a").sum().describe())


@workflow
def prepare(assigns_result):
    import pandas

    frame = pandas.DataFrame({"a": [1, None], "b": [2, 3]})
    describe(frame)
    result = fill_missing(frame)
    return len(echo(result if assigns_result else frame))


@workflow
def summarize():
    import pandas

    frame = pandas.DataFrame({"a": [1, None], "b": [2, 3]})
    fill_missing(frame)
    return float(frame["b"].mean())


@workflow
def summarize_changed():
    import pandas

    frame = pandas.DataFrame({"a": [1, None], "b": [2, 3]})
    fill_missing(frame)
    return float(frame["b"].mean()) + float(frame["a"].mean())


@task
def add_count(frame):
    frame["count"] = 2


@workflow
def read_count():
    import pandas

    frame = pandas.DataFrame({"count": [1]})
    add_count(frame)
    return list(frame["count"])


def test_summary_of_a_stale_column(coflux_mesh):
    pytest.importorskip("pandas")
    with pytest.raises(RuntimeError, match="reads the unchanged object"):
        coflux_mesh.run(read_count)
    assert coflux_mesh.run(summarize) == 2.5
    with pytest.raises(RuntimeError, match="reads the unchanged object"):
        coflux_mesh.run(summarize_changed)


def test_dataframe(coflux_mesh):
    pytest.importorskip("pandas")
    assert coflux_mesh.run(prepare, True) == 2
    with pytest.raises(RuntimeError, match="fill_missing has changed its argument 'frame'"):
        coflux_mesh.run(prepare, False)


@workflow
def rehearse():
    global DRY_RUN
    DRY_RUN = True
    return purge()


@workflow
def stage():
    os.environ["STAGE"] = "test"
    return echo(1)


def test_variable_that_does_not_reach_a_task(coflux_mesh, monkeypatch):
    monkeypatch.setitem(globals(), "DRY_RUN", False)
    monkeypatch.setenv("STAGE", "live")
    message = r"rehearse has changed \S*DRY_RUN, but purge .* \(test_shared_state.py, line \d+\)"
    with pytest.raises(RuntimeError, match=message):
        coflux_mesh.run(rehearse)
    with pytest.raises(RuntimeError, match="environment variable STAGE.*coflux env set"):
        coflux_mesh.run(stage)
    assert coflux_mesh.run(purge) is True  # the test itself may set variables


@task
def cents(amount):
    return str(round(amount, 2))


@task
def printed(amount):
    return f"{amount:.2f}"


def use_half_up():
    decimal.getcontext().rounding = decimal.ROUND_HALF_UP


@task
def cents_half_up(amount):
    use_half_up()
    return str(round(amount, 2))


@workflow
def round_half_up(callee, amount):
    with decimal.localcontext() as context:
        context.rounding = decimal.ROUND_HALF_UP
        return globals()[callee](amount)


def test_decimal_context_that_does_not_reach_a_task(coflux_mesh):
    amount = decimal.Decimal("2.665")
    with pytest.raises(RuntimeError, match="context of decimal, but cents"):
        coflux_mesh.run(round_half_up, "cents", amount)
    with pytest.raises(RuntimeError, match="context of decimal, but printed"):
        coflux_mesh.run(round_half_up, "printed", amount)
    assert coflux_mesh.run(round_half_up, "cents_half_up", amount) == "2.67"
    assert coflux_mesh.run(round_half_up, "echo", amount) == amount
    assert coflux_mesh.run(round_half_up, "cents", 2.5) == "2.5"


def test_check_gives_up_on_a_large_program():
    class Parser:
        def parse(self):
            return self

    with pytest.raises(_usage.TooLarge):
        _usage.Usage([Parser().parse for _ in range(600)])
