"""A Django site that loses each node in turn has the outcomes that it has on undisturbed Celery."""

import json
from collections import Counter

from deployment import Application
from harness import wait_for
from services import celery_program, sentry_receiver

ORDERS = "abc"  # each is in progress when the node of that name dies
CALLS = {"book": 6, "price": 8, "total": 1, "charge": 1, "decline": 1, "remind": 4}  # per order


class Site(Application):
    def __init__(self, directory, sentry, **config):
        dsn, self.sentry = sentry
        super().__init__("website", directory, sentry=dsn, **config)
        self.evaluate("migrate()")

    def place(self, order):
        assert self.evaluate(f"visit('/orders/{order}', '{order}')") == 200

    def health(self):
        return self.evaluate("visit('/health/')")

    def events(self, names=CALLS):
        return [e for e in map(json.loads, self.notes("events")) if e["event"] in names]

    def errors(self):
        """Returns the task, exception and trace of each error that a task has sent to Sentry."""
        return sorted(
            (item["transaction"], e["type"], e["value"], item["contexts"]["trace"]["trace_id"])
            for item in self.sentry
            if "exception" in item and item.get("transaction", "").startswith("website.")
            for e in item["exception"]["values"]
        )

    def traced(self):
        """Returns the names of Sentry's transactions and streamed spans."""
        names = {item["transaction"] for item in self.sentry if "spans" in item}
        return names | {span.get("name") for item in self.sentry for span in item.get("items", ())}

    def wait_until_done(self, order):
        def is_done():
            calls = {(e["event"], e["number"]) for e in self.events() if e["order"] == order}
            return Counter(task for task, _ in calls) == {**CALLS, "charge": 3}

        wait_for(is_done, f"order {order}")

    def outcomes(self):
        def results():
            rows = self.evaluate("results()")
            ended = sum(status in ("SUCCESS", "FAILURE") for _, status, _ in rows)
            return ended >= len(ORDERS) * sum(CALLS.values()) and rows

        rows = wait_for(results, "the results")
        wait_for(lambda: len(self.errors()) >= len(ORDERS), "Sentry's errors")
        wait_for(lambda: self.traced() >= {f"website.{task}" for task in CALLS}, "Sentry's traces")
        events = self.events()
        orders = {e["request_id"]: e["order"] for e in self.events(["request"])}
        assert all(e["task_id"] == e["own_id"] for e in events)
        # acks_late repeats an interrupted task, but with the same ID.
        sent = {(e["event"], e["order"], e["number"], e["task_id"]) for e in events}
        return {
            "results": rows,
            "ledger": [(e["order"], e["number"]) for e in events if e["event"] == "book"],
            "totals": sorted(e["order"] for e in events if e["event"] == "total"),
            "sent": Counter(call[:3] for call in sent),
            "context": {
                (
                    e["event"],
                    e["order"],
                    orders.get(e.get("request_id")),
                    e["is_in_trace"],
                    *sorted(e),
                )
                for e in events
            },
            "errors": self.errors(),
        }


def on_celery(site):
    worker = "worker -c 1 --without-mingle --without-gossip"
    with (
        celery_program(site, f"{worker} -n default@test -Q celery"),
        celery_program(site, f"{worker} -n ledger@test -Q ledger"),
        celery_program(site, "beat"),
    ):
        for order in ORDERS:
            site.place(order)
        for order in ORDERS:
            site.wait_until_done(order)
        outcomes = site.outcomes()
        wait_for(lambda: site.health() == 200, "the health check")
    return {**outcomes, "health without workers": site.health()}


def lose_node(site, node):
    order = node.name
    (hold := site.data / f"hold {order}").touch()
    site.place(order)
    # Sentry sends in the background, so a crash could lose the error.
    wait_for(lambda: any(order in error for error in site.errors()), "Sentry's error")
    booking = wait_for(lambda: site.notes(f"held {order} book"), "the ledger")
    wait_for(lambda: node.name in booking + site.notes(f"held {order} price"), "a task to lose")
    node.kill()
    hold.unlink()
    site.wait_until_done(order)
    wait_for(lambda: site.health() == 200, "the health check")
    node.start()
    site.mesh.wait_until_ready()


def on_mesh(site):
    with site.deployed(nodes=3):
        site.env["COFLUX_HOST"] = ",".join(node.host for node in site.mesh.nodes)
        for node in site.mesh.nodes:
            lose_node(site, node)
        outcomes = site.outcomes()
        site.mesh.cli("deployments", "remove", site.name)
        return {**outcomes, "health without workers": site.health()}


def test_the_site_survives_the_loss_of_each_node(tmp_path, broker):
    with sentry_receiver() as sentry:
        expected = on_celery(Site(tmp_path / "celery", sentry, redis=broker))
    assert expected["ledger"] == [(order, n) for order in ORDERS for n in range(CALLS["book"])]
    assert {*expected["sent"].values()} == {1}
    assert expected["errors"] == [("website.decline", "ValueError", o, o * 32) for o in ORDERS]
    assert ("total", "a", "a", True) in {context[:4] for context in expected["context"]}
    assert expected["health without workers"] == 500
    with sentry_receiver() as sentry:
        assert on_mesh(Site(tmp_path, sentry)) == expected
