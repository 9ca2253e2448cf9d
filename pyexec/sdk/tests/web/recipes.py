"""Turns the code blocks of documentation pages into projects, and runs them."""

from __future__ import annotations

import contextlib
import re
import sys
from collections.abc import Iterator
from pathlib import Path

from harness import SDK, Mesh, Node, Project

DOCS = SDK.parents[1] / "node" / "docs"


def copy_blocks(project: Project, page: str, *names: str) -> None:
    """Writes the code blocks of a page whose first lines are comments with these file names."""
    text = (DOCS / page).read_text()
    for name in names:
        (block,) = re.findall(rf"^```\w+\n(# {re.escape(name)}\n.*?)^```$", text, re.M | re.S)
        project.write(name, block)


@contextlib.contextmanager
def running_mesh(directory: Path) -> Iterator[Mesh]:
    """Starts a node that serves deployed code, with this process's packages and environment."""
    mesh = Mesh(directory)
    try:
        mesh.nodes.append(Node("a", directory / "a", ["--python", sys.executable]))
        mesh.nodes[0].wait_until_up()
        yield mesh
    finally:
        mesh.stop()


def deploy(mesh: Mesh, project: Project) -> None:
    mesh.cli("deploy", str(project.directory))
