"""Fixes on Windows a run whose code was deployed from Linux."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from harness import Mesh
from wine import Laptop

FLOWS = """
import os
from pathlib import Path

from coflux import workflow

@workflow()
def executables():
    print("\\N{CHECK MARK}")
    raise RuntimeError("the real failure")
    files = Path(__file__).parent.glob("*.sh")
    return sorted(file.name for file in files if os.access(file, os.X_OK))
"""
FAILURE = 'raise RuntimeError("the real failure")'


@pytest.fixture
def project(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("project")
    (directory / "flows.py").write_text(FLOWS)
    return directory


def start_run(mesh: Mesh, laptop: Laptop, project: Path) -> str:
    """Returns the ID of a failed run."""
    mesh.cli("deploy", cwd=project)
    laptop.run("coflux", "submit", "flows/executables", status=1)
    return mesh.latest_run()


def test_fix_keeps_modes(mesh: Mesh, laptop: Laptop, project: Path) -> None:
    (project / "plain.sh").write_text("echo\n")
    (project / "plain.sh").chmod(0o755)
    (project / "sourced.sh").write_text("#!/bin/sh\n")
    run = start_run(mesh, laptop, project)
    assert "'" not in laptop.run("coflux", "fix", run, "--no-run").stderr.splitlines()[-1]
    failed = laptop.run("coflux", "fix", run, status=1)
    assert "\N{CHECK MARK}" in failed.stdout
    assert "the real failure" in failed.stderr

    laptop.write(f"fix-{run}/code/flows.py", FLOWS.replace(FAILURE, "return Path.cwd()"))
    laptop.run("coflux", "fix", run)
    refused = laptop.run("coflux", "fix", run, "--done", "--use-local-result", status=2)
    assert "Windows drive" in refused.stderr

    laptop.write(f"fix-{run}/code/flows.py", FLOWS.replace(FAILURE, ""))
    laptop.write(f"fix-{run}/code/plain.sh", "echo edited\n", newline="\n")
    laptop.run("coflux", "fix", run, "--done", "-y")
    assert json.loads(mesh.cli("submit", "--result", "flows/executables")) == ["plain.sh"]


def test_fix_suggests_wsl_for_similar_names(mesh: Mesh, laptop: Laptop, project: Path) -> None:
    (project / "a.txt").touch()
    (project / "A.txt").touch()
    run = start_run(mesh, laptop, project)
    assert "WSL" in laptop.run("coflux", "fix", run, status=1).stderr
