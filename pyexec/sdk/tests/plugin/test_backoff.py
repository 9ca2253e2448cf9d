"""Exponential backoff, on the fixture's clock."""

import pytest

from coflux import Retries, task, workflow

RETRIES = Retries(3, backoff=("1h", "100h"), exponential=True)


@task(retries=RETRIES)
def fetch():
    raise ConnectionError


@workflow
def calls_task():
    fetch()


@workflow(retries=RETRIES)
def fails_itself():
    raise ConnectionError


@pytest.mark.parametrize("target", [calls_task, fails_itself])
def test_delays_double(coflux_mesh, target):
    run = coflux_mesh.submit(target)
    coflux_mesh.advance("6h")  # the three delays add up to between 7 and 14 hours
    assert not run.done()
    coflux_mesh.advance("9h")
    assert run.done()
    with pytest.raises(ConnectionError):
        run.result()
