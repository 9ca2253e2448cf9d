"""The build backend (PEP 517) that pip and uv call in the repository root.

It checks that Go is installed, and runs the release command to build the wheel.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path


def build_wheel(
    wheel_directory: str, config_settings: object = None, metadata_directory: str | None = None
) -> str:
    """Builds the wheel for this machine and returns its file name."""
    # The release command must run on this machine. It is built with the same settings as the
    # programs, so shared packages are compiled only once.
    env = {**os.environ, "CGO_ENABLED": "0", "GOOS": "", "GOARCH": "", "GOWORK": "off"}
    go = _find_go(env)
    with tempfile.TemporaryDirectory(prefix="coflux-wheel-") as out:
        command = [
            go,
            "run",
            "-trimpath",
            "./cmd/internal/dev/release",
            "--only",
            "wheel",
            "--out",
            out,
        ]
        if subprocess.run(command, env=env, check=False).returncode != 0:
            sys.exit("coflux-node could not be built: see the output above.")
        (wheel,) = Path(out).glob("*.whl")
        shutil.copyfile(wheel, Path(wheel_directory, wheel.name))
        return wheel.name


def build_editable(
    wheel_directory: str, config_settings: object = None, metadata_directory: str | None = None
) -> str:
    """Fails, because source changes would not affect the compiled programs."""
    sys.exit(
        "coflux-node cannot be installed as editable, because its programs are compiled: run 'pip install .' after each change."
    )


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    """Fails, because the repository itself is the source distribution."""
    sys.exit("coflux-node has no source distribution: build only the wheel, with --wheel.")


def _find_go(env: dict[str, str]) -> str:
    """Returns a go command that can build this source, or exits with installation advice."""
    (required_version,) = re.findall(
        r"(?m)^go (\d+\.\d+)", Path("go.mod").read_text(encoding="utf-8")
    )
    go = shutil.which("go")
    if go is None:
        problem = "'go' was not found on PATH"
    else:
        # Go 1.21 and later download the toolchain that go.mod names, unless that is disabled or
        # fails.
        result = subprocess.run(
            [go, "version"], env=env, capture_output=True, text=True, errors="replace", check=False
        )
        found = re.search(r"\bgo(\d+\.\d+)", result.stdout)
        if found is None:
            last_line = (result.stdout + result.stderr).strip().rpartition("\n")[2]
            problem = f"{go} printed {last_line!r}"
            if "download" in result.stderr:
                problem += " (without a network, set GOTOOLCHAIN=local to use the installed Go)"
        elif _parse_version(found[1]) < _parse_version(required_version):
            problem = f"{go} is Go {found[1]}"
            if _parse_version(found[1]) >= [1, 21]:
                problem += " and is not allowed to download a newer one (set GOTOOLCHAIN=auto)"
        else:
            return go
    sys.exit(
        f"Building coflux-node needs Go {required_version} or newer, but {problem}: get it with 'sudo apt install golang-go' (Debian 13),"
        " with 'brew install go', with 'conda install -c conda-forge go-nocgo', or from https://go.dev/dl/, and try again."
    )


def _parse_version(version: str) -> list[int]:
    return [int(part) for part in version.split(".")]
