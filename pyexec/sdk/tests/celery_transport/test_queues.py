"""A queue with a limit of 1 is first in, first out, across tasks, nodes and failures."""

from deployment import Application
from harness import program, wait_for


def test_a_serial_queue_fails_over_in_order(tmp_path):
    with Application("ledger", tmp_path).deployed(nodes=3) as ledger:
        assert "queue ledger: 1 task at a time, in order" in ledger.deploy_output
        assert "queues without a limit or an order: celery" in ledger.deploy_output
        assert "declare it in task_queues" in ledger.deploy_output
        assert "'celary', which no route names: did you mean 'celery'?" in ledger.deploy_output
        ledger.evaluate("send(20)")
        (name,) = wait_for(lambda: ledger.notes("held"))
        ledger.run(program("coflux"), "submit", "--no-wait", "ledger/credit", "[20]")
        assert ledger.evaluate("length()") == 15
        next(node for node in ledger.mesh.nodes if node.name == name).kill()
        wait_for(lambda: len(ledger.notes("entries")) == 21)
        assert ledger.notes("entries") == [str(n) for n in range(21)]
