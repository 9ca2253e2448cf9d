"""Arguments arrive as they would through a broker, and only the worker role can send pickles."""

import base64
import os
import pickle
import random
import uuid
from datetime import date, datetime, timezone
from decimal import Decimal
from fractions import Fraction

import pytest
import shop
from celery.utils.saferepr import saferepr
from conftest import DATA
from harness import wait_for
from helpers import get
from kombu.utils import json as kombu_json

import coflux
from coflux.celery import _messages

SCALARS = [
    *(None, True, 0, -1, 2**53 + 1, 10**30, -0.0, 1.0, 1e-7, 1e300, float("inf"), float("nan")),
    *("", "a(b,)", "grüß 😀", "\x00\n\u2028", "\ud800", "<&>", "x" * 5000, b"\xff", b"text"),
    *(
        Decimal("1.10"),
        date(2026, 1, 2),
        datetime(2026, 1, 2, tzinfo=timezone.utc),
        uuid.UUID(int=7),
    ),
]


def generate(rng, depth=0):
    if depth == 3 or rng.random() < 0.5:
        return rng.choice(SCALARS)
    items = [generate(rng, depth + 1) for _ in range(rng.randrange(4))]
    keys = rng.sample(["z", "a", "type", "items", "value", "ü", ""], len(items))
    return rng.choice([items, tuple(items), dict(zip(keys, items))])


def test_generated_arguments(mesh):
    rng = random.Random(int(os.environ.get("COFLUX_SEED", 1)))
    calls = [([generate(rng)], {"b": generate(rng), "a": 1}) for _ in range(200)]
    calls += [([value], {}) for value in (*SCALARS, "x" * 2_000_000)]
    results = [
        shop.describe.apply_async(*call, compression=rng.choice([None] * 9 + ["zlib"]))
        for call in calls
    ]
    for call, result in zip(calls, results):
        args, kwargs = kombu_json.loads(kombu_json.dumps(call))
        assert get(result) == ascii([tuple(args), kwargs])


def test_descriptions_are_those_of_celery():
    rng = random.Random(int(os.environ.get("COFLUX_SEED", 1)))
    values = [generate(rng) for _ in range(5000)]
    values += ["it's", '"', "\\", "'\"", b"'", [[[]]], [[[1]]], {"it's": {"a": {}}}]
    values += [["x" * length, "y"] for length in range(990, 1030)]
    for value in values:
        for part in ((value,), {"a": value}):
            assert _messages.describe(part, b"") == saferepr(part, 1024)


def test_hidden_arguments_stay_hidden(mesh):
    result = shop.describe.apply_async(["hunter2"], argsrepr="(<password>,)")
    assert "hunter2" in get(result)
    (step,) = mesh.run(mesh.finished(result)["runId"])["steps"].values()
    assert "<password>" in str(step["arguments"]) and "hunter2" not in str(step["arguments"])


def test_pickle_needs_the_worker_role(mesh, monkeypatch):
    assert get(shop.add.apply_async([1, 2], serializer="msgpack")) == 3
    with pytest.raises(coflux.ClientError, match="x-python-serialize.*role worker"):
        shop.describe.apply_async([Fraction(1, 3)], serializer="pickle")
    mesh.use(monkeypatch, "worker")
    assert "Fraction(1, 3)" in get(shop.describe.apply_async([Fraction(1, 3)], serializer="pickle"))
    assert get(shop.flaky.apply_async([1], {"serializer": "pickle"}, serializer="pickle")) == 1


class Marker:
    def __reduce__(self):
        return os.mkdir, (str(DATA / "unpickled"),)


@pytest.mark.parametrize("workflow", ["shop/describe", "celery/record-cancellation"])
def test_json_cannot_carry_a_pickle(mesh, workflow):
    envelope = {
        "headers": {
            "id": str(uuid.uuid4()),
            "task": "shop.describe",
            "argsrepr": "a",
            "kwargsrepr": "k",
        },
        "properties": {},
        "queue": "celery",
        "body": base64.b64encode(pickle.dumps([[Marker()], {}, {}])).decode(),
        "content_type": "application/x-python-serialize",
        "content_encoding": "binary",
    }
    first = [False] if workflow.startswith("celery") else []
    client = coflux.Client().with_labels(celery_id=envelope["headers"]["id"])
    run = client.submit(workflow, *first, "a", "k", envelope)
    wait_for(lambda: mesh.results(run.id)[0][0] == "error")
    run.cancel()
    assert not (DATA / "unpickled").exists()


def test_the_sender_runs_no_decoder(mesh):
    class Model:
        pass

    decoded = []
    kombu_json.register_type(Model, "model", lambda model: 7, decoded.append)
    shop.describe.apply_async([Model()], countdown=3600)
    assert not decoded


def test_standard_types_stay_readable(mesh):
    result = shop.describe.delay(*SCALARS[-6:])
    (step,) = mesh.run(mesh.finished(result)["runId"])["steps"].values()
    assert "__type__" in str(step["arguments"][0])
