"""Fixtures for the tests of the Windows client. .ci/windows runs them."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness import Mesh, Node
from wine import Laptop


@pytest.fixture
def mesh(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Mesh]:
    """A Linux node that serves deployed code."""
    mesh = Mesh(tmp_path_factory.mktemp("mesh"))
    try:
        mesh.nodes.append(Node("a", mesh.directory / "a", ["--python", sys.executable]))
        mesh.nodes[0].wait_until_up()
        yield mesh
    finally:
        mesh.stop()


@pytest.fixture
def laptop(mesh: Mesh, tmp_path: Path) -> Laptop:
    return Laptop(mesh, tmp_path)
