"""The tasks of a group share requests, and each is sent once before apply_async() returns."""

import contextlib
import uuid

import pytest
import shop
from celery import chord, group
from harness import TIMEOUT
from helpers import get, noted
from kombu.exceptions import EncodeError, OperationalError

from coflux._client import _errors, _submissions, _transport
from coflux.celery import _groups


@pytest.fixture
def paths(monkeypatch):
    """The paths of all submissions, with batches that do not depend on timing."""
    seen, request = [], _transport.Mesh.request

    def record(self, method, path, *args, **options):
        if path.startswith(_submissions.PATH):
            seen.append(path)
        return request(self, method, path, *args, **options)

    monkeypatch.setattr(_transport.Mesh, "request", record)
    monkeypatch.setattr(_groups, "MAX_DELAY", TIMEOUT)
    return seen


def additions(count):
    return [shop.add.s(n, 1).set(task_id=str(uuid.uuid4())) for n in range(count)]


def test_a_chord_shares_requests(mesh, paths, monkeypatch):
    monkeypatch.setattr(_groups, "MAX_COUNT", 5)
    result = chord(shop.add.s(n, 0) for n in range(9))(shop.total.s())
    assert paths == [_submissions.PATH, *[_submissions.BATCH_PATH] * 2]
    assert get(result) == 36
    assert len(mesh.runs(shop.add.delay(1, 2))) == 1


def test_a_task_sends_a_group(mesh):
    result = (shop.add.s(1, 1) | group(shop.add.s(n) for n in range(8)) | shop.total.s()).delay()
    assert get(result) == 44


def test_a_group_with_the_callers_producer(mesh, paths):
    with shop.app.producer_or_acquire() as producer:
        group(additions(3)).apply_async(producer=producer)
        assert paths == [_submissions.PATH] * 3


@pytest.mark.parametrize(
    ("bad", "error", "match"),
    [
        (shop.add.s(object(), 1), EncodeError, "JSON"),
        (shop.app.signature("shop.missing"), LookupError, "no Celery task shop.missing"),
    ],
)
def test_an_error_keeps_the_earlier_tasks(mesh, paths, bad, error, match):
    tasks = additions(3)
    with pytest.raises(error, match=match):
        group(*tasks, bad).delay()
    assert [len(mesh.runs(task)) for task in tasks] == [1, 1, 1]


def test_a_refusal_is_raised_although_another_sender_has_caught_it(mesh, paths):
    def tasks():
        yield from [*additions(2), shop.app.signature("shop.missing"), *additions(3)]
        with contextlib.suppress(LookupError):
            shop.add.delay(1, 2)

    with pytest.raises(LookupError, match="shop.missing"):
        group(tasks()).delay()


def test_a_generator_waits_for_its_tasks(mesh):
    words = [uuid.uuid4().hex for _ in range(6)]

    def tasks():
        yield from map(shop.tick.s, words)
        noted(words[2])

    group(tasks()).delay()
    noted(words[-1])


@pytest.mark.parametrize("lost", [2, 99])
def test_lost_replies(mesh, paths, monkeypatch, lost):
    request, tasks = _transport.Mesh.request, additions(4)

    def unreliable(self, method, path, *args, **options):
        reply = request(self, method, path, *args, **options)
        if path.startswith(_submissions.PATH) and 1 < len(paths) <= 1 + lost:
            options.get("on_unknown", bool)()
            raise _errors.error(ConnectionError, "no reply", "no_answer", unknown=True)
        return reply

    monkeypatch.setattr(_transport.Mesh, "request", unreliable)
    if lost == 2:
        group(tasks).delay()
    else:
        with pytest.raises(OperationalError, match="no reply"):
            group(tasks).delay()
    assert [len(mesh.runs(task)) for task in tasks] == [1] * 4
