"""Tests get the variables that pyproject.toml declares for all workspaces."""

import os
import subprocess
import sys
from pathlib import Path

PROJECT = """
[tool.coflux]
env = { LAKE = "/tmp/lake", DEBUG = true, PORT = 5432, REGION = "eu" }
workspaces.default.env.LAKE = "/srv/lake"
"""

TESTS = """
import os

SEEN = [os.environ[name] for name in ("LAKE", "DEBUG", "PORT", "REGION")]

def test_import():
    assert SEEN == ["/tmp/lake", "true", "5432", "from the shell"]
"""


def test_variables_are_set_before_imports(tmp_path: Path) -> None:
    (tmp_path / "pyproject.toml").write_text(PROJECT)
    (tmp_path / "test_project.py").write_text(TESTS)
    subprocess.run(
        [sys.executable, "-m", "pytest", "-p", "coflux.pytest_plugin"],
        cwd=tmp_path,
        env={**os.environ, "REGION": "from the shell"},
        check=True,
    )
