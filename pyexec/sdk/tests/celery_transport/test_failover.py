"""A task that was accepted gets a result, whichever node dies."""

import pytest
import shop
from celery import exceptions
from harness import wait_for
from helpers import fails, get, noted, notes, release


@pytest.mark.parametrize("victim", ["leader", "follower"])
def test_node_dies(three_nodes, victim):
    mesh, leader = three_nodes, three_nodes.leader()
    node = leader if victim == "leader" else next(n for n in mesh.nodes if n is not leader)

    def start_on_victim(task):
        def attempt():
            results = [task.apply_async(link_error=shop.errback.s()) for _ in range(6)]
            there = [r for r in results if noted("started", r.id) == [node.name]][:1]
            for result in results:
                if result not in there:
                    release(result)
            return there

        return wait_for(attempt)[0]

    early, late = start_on_victim(shop.held), start_on_victim(shop.held_late)
    retrying = shop.flaky.delay(1, countdown=5)
    noted("task_retry", retrying.id)
    sums = [shop.add.delay(i, 1) for i in range(100)]
    node.kill()
    sums += [shop.add.delay(i, 1) for i in range(100, 200)]
    release(late)
    assert get(late) is True and get(retrying) == 1
    fails(early, exceptions.WorkerLostError)
    assert noted("errback", early.id) == ["WorkerLostError"]
    assert len(notes("started", early.id)) == 1
    lost = 0
    for i, result in enumerate(sums):
        wait_for(result.ready)  # get() alone may wait a second for a result that is already there
        value = result.get(timeout=120, propagate=False)
        assert value == i + 1 or isinstance(value, exceptions.WorkerLostError)
        assert len(notes("task_prerun", result.id)) <= 1
        lost += value != i + 1
    assert lost <= 2  # the node's other slots
