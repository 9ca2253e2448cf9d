"""@workflow(cleanup=) under the fixture."""

import pytest

import coflux
from coflux import task, workflow

effects = []


@pytest.fixture(autouse=True)
def _reset():
    effects.clear()


@task
def do(name):
    effects.append(name)


@workflow(durable=True, strict=True, cleanup="2h")
def rent():
    try:
        do("start")
        coflux.sleep("1d")
    finally:
        coflux.sleep("1h")
        do("stop")


@workflow(durable=True, strict=True, cleanup="2h")
async def rent_async():
    try:
        await do.submit("start")
        await coflux.asleep("1d")
    finally:
        await do.submit("stop")


@workflow(timeout="1h", cleanup="2h")
def rent_briefly():
    rent.fn()


@pytest.mark.parametrize("target", [rent, rent_async])
@pytest.mark.parametrize("force", [False, True])
def test_cancel(coflux_mesh, target, force):
    run = coflux_mesh.submit(target)
    coflux_mesh.advance("1h")
    run.cancel(force=force)
    with pytest.raises(coflux.ExecutionCancelled):
        run.result()
    assert effects == (["start"] if force else ["start", "stop"])


def test_timeout(coflux_mesh):
    with pytest.raises(coflux.ExecutionTimeout):
        coflux_mesh.submit(rent_briefly).result()
    assert effects == ["start", "stop"]


@pytest.mark.parametrize("target", [rent, rent_async])
def test_check_replay(coflux_mesh, target):
    coflux_mesh.check_replay(target)


@pytest.mark.parametrize("options", [dict(cleanup=True), dict(cleanup=5, reuse_process=True)])
def test_invalid_options(options):
    with pytest.raises(TypeError, match="cleanup"):
        workflow(**options)


@workflow
def shields_without_option():
    with coflux.shield():
        pass


def test_shield_needs_the_option(coflux_mesh):
    with pytest.raises(RuntimeError, match="cleanup="):
        coflux_mesh.submit(shields_without_option).result()
