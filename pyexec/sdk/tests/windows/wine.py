"""Runs Windows programs in the Wine prefix that .ci/windows has prepared."""

from __future__ import annotations

import os
import subprocess
import textwrap
from collections.abc import Mapping
from pathlib import Path, PureWindowsPath

from harness import SDK, TIMEOUT, Mesh, base_environment


def windows_path(path: Path | str) -> str:
    """Returns the name that a file of this machine has under Wine."""
    return str(PureWindowsPath("Z:", path))


class Laptop:
    """A project directory on Windows, with coflux, python and uv on the PATH."""

    def __init__(self, mesh: Mesh, directory: Path) -> None:
        self.directory = directory
        packages = [SDK, Path(os.environ["COFLUX_TEST_PACKAGES"])]
        self._environment = {
            **base_environment(),
            "COFLUX_HOST": mesh.host,
            "PYTHONPATH": ";".join(map(windows_path, packages)),
            "UV_OFFLINE": "1",
        }

    def write(self, name: str, source: str, newline: str = "\r\n") -> None:
        """Writes a file, without the common indentation of source."""
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(textwrap.dedent(source), newline=newline)

    def run(
        self, program: str, *arguments: str, status: int = 0, env: Mapping[str, str] = {}
    ) -> subprocess.CompletedProcess[str]:
        """Runs a program in the project directory, and checks its exit status."""
        result = subprocess.run(
            ["wine", f"{program}.exe", *arguments],
            cwd=self.directory,
            env={**self._environment, **env},
            input="",
            capture_output=True,
            text=True,
            errors="replace",
            timeout=TIMEOUT,
        )
        assert result.returncode == status, f"{result.stdout}\n{result.stderr}"
        return result

    def python(self, source: str, status: int = 0) -> subprocess.CompletedProcess[str]:
        """Runs source as a script."""
        self.write("script.py", source)
        return self.run("python", "script.py", status=status)
