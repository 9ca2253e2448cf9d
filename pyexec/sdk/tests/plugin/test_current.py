import asyncio
import dataclasses
from concurrent.futures import ThreadPoolExecutor

import pytest

import coflux
from coflux import Checkpoint, current, task, workflow

seen = []


@pytest.fixture(autouse=True)
def reset():
    seen.clear()


@dataclasses.dataclass
class Order:
    cents: int


@task
def key(value=None):
    return current().idempotency_key


@task(retries=1)
def flaky(value):
    keys = (current().idempotency_key, key(), *key.map([None, None]), key())
    seen.append(keys)
    if seen.count(keys) == 1 and len(seen) < 100:
        raise ValueError("once")
    return keys


@task
def fails_first():
    seen.append(current().idempotency_key)
    if len(seen) == 1:
        raise ValueError("once")


@workflow(durable=True, retries=1)
def replaces():
    fails_first()


@workflow(retries=1)
def twice():
    seen.append([current().idempotency_key, key(1), key(1), *key.map([1] * 80), *key.map([1] * 2)])
    if current().attempt == 1:
        raise ValueError("once")


@workflow(retries=1)
def changes():
    attempt = current().attempt
    seen.append(key.map([0, 1, attempt], chunksize=3 if attempt == 1 else 1))
    if attempt == 1:
        raise ValueError("once")


def change_first_item(chunksize):
    first = current().attempt
    seen.append([key.map([first, 10, 10], chunksize=chunksize) for _ in range(2)])
    if first == 1:
        raise ValueError("once")


plain_change = workflow(name="plain_change", retries=1)(change_first_item)
durable_change = workflow(name="durable_change", retries=1, durable=True, strict=False)(
    change_first_item
)


@workflow(durable=True, strict=False, retries=1)
def duplicates_an_item():
    keys = key.map([current().attempt, 2])
    if current().attempt == 1:
        raise ValueError("once")
    return keys


@workflow(retries=1)
def maps_in_threads():
    keys = {}
    for first in (1, 2) if current().attempt == 1 else (2, 1):
        with ThreadPoolExecutor(1) as pool:
            keys[first] = pool.submit(key.map, [first, 10]).result()
    seen.append(keys)
    if current().attempt == 1:
        raise ValueError("once")


@workflow
def maps_in_loop():
    for page in range(position.get(), 3):
        seen.extend(key.map([10, 10]))
        position.set(page + 1)
        coflux.suspend()


def retry_items():
    return flaky.map([1, 1, Order(5), {"b": 1, "a": b"x"}], chunksize=4)


plain_items = workflow(name="plain_items")(retry_items)
durable_items = workflow(name="durable_items", durable=True)(retry_items)


@workflow(durable=True)
def draws():
    values = [str(current().uuid4()), str(current().uuid4()), current().random.random()]
    key(values)
    seen.append(values)
    coflux.sleep("1h")
    return len(set(values))


@workflow
def threads():
    call = current()
    call.uuid4()
    with ThreadPoolExecutor(1) as pool:
        pool.submit(call.uuid4, "named").result()
        pool.submit(call.uuid4).result()


position = Checkpoint("position", default=0)


@workflow
def loop(delay):
    if position.get() < 3 and len(seen) < 3:
        seen.append(key())
        if not delay:
            position.set(position.get() + 1)
        coflux.suspend(delay)


@workflow(recurrent=True)
def recurs():
    seen.extend([current().idempotency_key, key()])
    return len(seen) == 4 or None


def test_a_retried_workflow_makes_the_same_calls(coflux_mesh):
    coflux_mesh.run(twice)
    coflux_mesh.run(twice)
    assert seen[0] == seen[1]
    assert len({*seen[0], *seen[2]}) == 2 * 85


def test_a_new_step_for_a_failed_call_has_its_key(coflux_mesh):
    coflux_mesh.run(replaces)
    assert seen == [seen[0]] * 2


def test_the_key_of_an_item_depends_on_its_value_and_not_on_its_batch(coflux_mesh):
    coflux_mesh.run(changes)
    assert [a == b for a, b in zip(*seen)] == [True, True, False]


@pytest.mark.parametrize("chunksize", [None, 2])
@pytest.mark.parametrize("target", [plain_change, durable_change])
def test_items_keep_their_keys_when_the_first_one_changes(coflux_mesh, target, chunksize):
    coflux_mesh.run(target, chunksize)
    for before, after in zip(*seen):
        assert [a == b for a, b in zip(before, after)] == [False, True, True]
    assert len({key for keys in seen[1] for key in keys}) == 6


def test_an_item_that_becomes_equal_to_another_has_its_own_key(coflux_mesh):
    assert len(set(coflux_mesh.run(duplicates_an_item))) == 2


def test_maps_keep_their_keys_when_threads_change_their_order(coflux_mesh):
    coflux_mesh.run(maps_in_threads)
    assert seen[0] == seen[1]
    assert len({*seen[0][1], *seen[0][2]}) == 4


def test_maps_of_a_checkpointed_loop_have_their_own_keys(coflux_mesh):
    coflux_mesh.run(maps_in_loop)
    assert len(set(seen)) == len(seen) == 6


@pytest.mark.parametrize("target", [plain_items, durable_items])
def test_an_item_and_its_calls_keep_their_keys_when_retried_alone(coflux_mesh, target):
    results = coflux_mesh.run(target)
    assert results == seen[:4]
    assert len({key for keys in results for key in keys}) == 20


def test_random_values_are_replayed(coflux_mesh):
    assert coflux_mesh.run(draws) == 3
    assert seen == [seen[0]] * 3  # after the sleep, and in the fixture's check


def test_threads_cannot_share_a_sequence(coflux_mesh):
    with pytest.raises(RuntimeError, match="several threads"):
        coflux_mesh.run(threads)


@pytest.mark.parametrize("delay", [None, 60])
def test_iterations_have_their_own_keys(coflux_mesh, delay):
    coflux_mesh.run(loop, delay)
    assert len(set(seen)) == 3


def test_recurrences_have_their_own_keys(coflux_mesh):
    coflux_mesh.run(recurs)
    assert len(set(seen)) == 4


@task
async def async_key():
    return current().idempotency_key


@workflow
async def gathers():
    return [current().idempotency_key, *await asyncio.gather(async_key(), async_key())]


def test_plain_python():
    assert len({key(), key(), *key.map([1, 1]), *gathers()}) == 7
    with pytest.raises(RuntimeError, match="inside a task or workflow"):
        current()


@task
def record(*keys):
    seen.extend(keys)
    return len(seen)


@workflow(durable=True)
def continues():
    if record(current().idempotency_key, key()) < 8:
        coflux.continue_as_new()


def test_continuations_have_their_own_keys(coflux_mesh):
    coflux_mesh.run(continues)
    assert len(set(seen)) == 8


def test_continuations_have_their_own_keys_in_plain_python():
    continues()
    assert len(set(seen)) == 8
