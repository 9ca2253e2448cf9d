"""Deploys from Windows, and runs the deployed code."""

from __future__ import annotations

import json
import os
import shutil
import zipfile
from pathlib import Path

import pytest
from wine import Laptop, windows_path

SCRIPT_RUNNER = """
    import pathlib
    import subprocess

    from coflux import task, workflow

    @task()
    def run_script():
        script = pathlib.Path(__file__).parent / "bin" / "hello.sh"
        return subprocess.check_output([script], text=True)

    @workflow()
    def hello():
        return run_script()
"""


def submit(laptop: Laptop, *arguments: str) -> object:
    return json.loads(laptop.run("coflux", "submit", "--result", *arguments).stdout)


def write_wheel(directory: Path) -> None:
    """Writes the package greeting."""
    files = {
        "greeting.py": "TEXT = 'hello from a wheel'\n",
        "greeting-1.0.dist-info/METADATA": "Metadata-Version: 2.1\nName: greeting\nVersion: 1.0\n",
        "greeting-1.0.dist-info/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n",
        "greeting-1.0.dist-info/RECORD": "",
    }
    with zipfile.ZipFile(directory / "greeting-1.0-py3-none-any.whl", "w") as wheel:
        for name, text in files.items():
            wheel.writestr(name, text)


def test_deployed_package_serves_submit_and_client(laptop: Laptop) -> None:
    laptop.write("shop/__init__.py", "")
    laptop.write(
        "shop/flows.py",
        """
        import sys

        from coflux import task, workflow

        @task()
        def double(number):
            return 2 * number

        @workflow()
        def total(count: int):
            return [sys.platform, sum(double.map(range(count)))]
        """,
    )
    laptop.run("coflux", "deploy")
    assert submit(laptop, "shop.flows/total", "4") == ["linux", 12]

    script = laptop.python("""
        import sys

        import coflux
        from shop.flows import total

        print(sys.platform, *coflux.Client().submit(total, 5).result())
    """)
    assert script.stdout == "win32 linux 20\n"


@pytest.mark.parametrize("name", ["wheels", "my wheels"])
def test_deploy_takes_packages_from_a_directory(
    laptop: Laptop, tmp_path_factory: pytest.TempPathFactory, name: str
) -> None:
    wheels = tmp_path_factory.mktemp("links") / name
    shutil.copytree(os.environ["COFLUX_TEST_WHEELS"], wheels)
    write_wheel(wheels)
    laptop.write("requirements.txt", "greeting\n")
    laptop.write(
        "flows.py",
        """
        import greeting
        from coflux import workflow

        @workflow()
        def greet():
            return greeting.TEXT
        """,
    )
    laptop.run("coflux", "deploy", env={"UV_FIND_LINKS": windows_path(wheels)})
    assert submit(laptop, "flows/greet") == "hello from a wheel"


def test_deployed_script_is_executable(laptop: Laptop) -> None:
    laptop.write("flows.py", SCRIPT_RUNNER)
    laptop.write("bin/hello.sh", "#!/bin/sh\necho hello\n", newline="\n")
    assert "CRLF" not in laptop.run("coflux", "deploy").stderr
    assert submit(laptop, "flows/hello") == "hello\n"


def test_script_with_crlf_runs(laptop: Laptop) -> None:
    laptop.write("flows.py", SCRIPT_RUNNER)
    laptop.write("bin/hello.sh", "#!/bin/sh\necho hello\n")
    laptop.run("coflux", "deploy")
    assert submit(laptop, "flows/hello") == "hello\n"


def test_script_with_a_byte_order_mark_runs_without_git(laptop: Laptop) -> None:
    laptop.write("flows.py", SCRIPT_RUNNER)
    (laptop.directory / "bin").mkdir()
    (laptop.directory / "bin" / "hello.sh").write_bytes(b"\xef\xbb\xbf#!/bin/sh\necho marked\n")
    (laptop.directory / ".git").mkdir()
    warnings = laptop.run("coflux", "deploy").stderr
    assert "Without Git, only the files that start with #!" in warnings
    assert submit(laptop, "flows/hello") == "marked\n"


def test_init_names_wsl(laptop: Laptop) -> None:
    laptop.write("flows.py", SCRIPT_RUNNER)
    result = laptop.run("coflux", "init", "-y")
    assert "dev' in WSL" in result.stdout
    assert "virtual environment" not in result.stderr
