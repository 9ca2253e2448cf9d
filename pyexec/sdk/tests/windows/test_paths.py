"""Paths between Windows and Linux, where neither can create the other's class of Path."""

from __future__ import annotations

import json

import pytest
from harness import Mesh
from wine import Laptop


@pytest.fixture
def deployed(laptop: Laptop) -> Laptop:
    laptop.write(
        "flows.py",
        """
        from dataclasses import dataclass
        from pathlib import Path, PureWindowsPath

        from coflux import File, workflow

        @dataclass
        class Settings:
            path: Path

        @workflow()
        def configure(settings: Settings):
            return str(settings.path)

        @workflow()
        def drive_of(path: PureWindowsPath):
            return path.drive

        @workflow()
        def typed(path: Path):
            return str(path)

        @workflow()
        def write(name: str):
            Path(name).write_text("content")
            return File(name)

        @workflow()
        def names(files: list[File]):
            return [file.name for file in files]

        @workflow()
        def describe(path):
            return f"{type(path).__name__} {path}"

        @workflow()
        def locate():
            return {"report": Path("out/report.csv")}
        """,
    )
    laptop.run("coflux", "deploy")
    return laptop


def test_argument_arrives_as_a_linux_path(deployed: Laptop) -> None:
    script = deployed.python(r"""
        from pathlib import Path

        import coflux

        print(coflux.Client().submit("flows/describe", Path(r"data\in.csv")).result())
    """)
    assert script.stdout == "PosixPath data/in.csv\n"


def test_result_arrives_as_a_windows_path(deployed: Laptop) -> None:
    script = deployed.python("""
        import coflux

        path = coflux.Client().submit("flows/locate").result()["report"]
        print(type(path).__name__, path)
    """)
    assert script.stdout == "WindowsPath out\\report.csv\n"


def test_error_for_a_path_with_a_drive_suggests_file(deployed: Laptop) -> None:
    script = deployed.python(r"""
        from pathlib import Path

        import coflux

        try:
            coflux.Client().submit("flows/describe", Path(r"C:\data\in.csv")).result()
        except Exception as error:
            print(error)
    """)
    assert "in.csv" in script.stdout
    assert "coflux.File" in script.stdout


def test_path_in_data_is_converted_or_refused(mesh: Mesh, deployed: Laptop) -> None:
    token = json.loads(mesh.cli("tokens", "create", "--name=joe", "--role=submit", "-o", "json"))
    deployed.write(
        "script.py",
        r"""
        from pathlib import Path

        import coflux
        from flows import Settings

        client = coflux.Client()
        print(client.submit("flows/configure", Settings(Path(r"data\a.csv"))).result())
        client.submit("flows/configure", Settings(Path(r"C:\a.csv")))
        """,
    )
    script = deployed.run("python", "script.py", status=1, env={"COFLUX_TOKEN": token["token"]})
    assert script.stdout == "data/a.csv\n"
    assert "cannot be sent as data" in script.stderr
    assert "Windows drive" in script.stderr


def test_paths_on_the_command_line(deployed: Laptop) -> None:
    submit = "coflux", "submit", "--result"
    assert json.loads(deployed.run(*submit, "flows/typed", r"data\a.csv").stdout) == "data/a.csv"
    refused = deployed.run(*submit, "flows/typed", "--arg", "path=C:/a.csv", status=2)
    assert "Windows drive" in refused.stderr
    assert json.loads(deployed.run(*submit, "flows/drive_of", r"C:\a.csv").stdout) == "C:"

    for name in "a.csv", "b.csv", "c.txt":
        deployed.write(f"more/{name}", name)
    uploaded = deployed.run(*submit, "flows/names", r"more\*.csv")
    assert json.loads(uploaded.stdout) == ["a.csv", "b.csv"]


def test_file_result_gets_a_valid_name(deployed: Laptop) -> None:
    script = deployed.python(r"""
        import coflux

        for name in r"..\up.txt", "nul", "a?.txt", "r-10:00.txt":
            file = coflux.Client().submit("flows/write", name).result()
            print(file.name, file.read_text())
    """)
    names = ".._up.txt", "_nul", "a_.txt", "r-10_00.txt"
    assert script.stdout.splitlines() == [f"{name} content" for name in names]


def test_notebook_sends_a_global_path_and_gets_one_back(laptop: Laptop) -> None:
    script = laptop.python(r"""
        from pathlib import Path

        import coflux

        DATA = Path(r"data\sales")

        @coflux.task()
        def locate(name):
            return type(DATA).__name__, DATA / name

        with coflux.connect():
            remote_class, path = locate(Path("may.csv"))
        print(remote_class, type(path).__name__, path)
    """)
    assert script.stdout == "PosixPath WindowsPath data\\sales\\may.csv\n"
