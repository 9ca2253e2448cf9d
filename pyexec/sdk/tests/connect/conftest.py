"""Fixtures for the tests that connect to real nodes. .ci/connect runs them.

COFLUX_TEST_PROGRAMS is the directory that contains coflux and coflux-node.
"""

from __future__ import annotations

import sys
import venv
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import pytest
from harness import Mesh, Project


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers", "last: runs last, so that its background wait overlaps with other tests"
    )


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    items.sort(key=lambda item: item.get_closest_marker("last") is not None)


@pytest.fixture(scope="session")
def shared_mesh(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Mesh]:
    mesh = Mesh(tmp_path_factory.mktemp("mesh"))
    try:
        mesh.add_nodes(3)
        yield mesh
    finally:
        mesh.stop()


@pytest.fixture
def mesh(shared_mesh: Mesh, monkeypatch: pytest.MonkeyPatch) -> Mesh:
    """Three nodes that all tests share, with the packages of this interpreter."""
    monkeypatch.setenv("COFLUX_HOST", shared_mesh.host)
    return shared_mesh


@pytest.fixture
def start_mesh(
    tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Callable[..., Mesh]]:
    """A function that starts a dedicated mesh, so that the test may kill or add nodes."""
    meshes: list[Mesh] = []

    def start(nodes: int = 3, python: str = sys.executable, flags: Sequence[str] = ()) -> Mesh:
        meshes.append(mesh := Mesh(tmp_path_factory.mktemp("mesh")))
        mesh.add_nodes(nodes, python, flags)
        monkeypatch.setenv("COFLUX_HOST", mesh.host)
        return mesh

    yield start
    for mesh in meshes:
        mesh.stop()


@pytest.fixture(scope="session")
def bare_python(tmp_path_factory: pytest.TempPathFactory) -> str:
    """An interpreter of the same version as this one, without any packages."""
    directory = tmp_path_factory.mktemp("bare")
    venv.create(directory, symlinks=True)
    return str(directory / "bin" / "python")


@pytest.fixture
def project(tmp_path: Path) -> Iterator[Project]:
    """Runs scripts as __main__: project.run(mesh, source)."""
    project = Project(tmp_path)
    yield project
    project.close()
