"""Paths between Windows and Linux, where neither can create the other's class of Path."""

from __future__ import annotations

import pytest
from wine import Laptop


@pytest.fixture
def deployed(laptop: Laptop) -> Laptop:
    laptop.write(
        "flows.py",
        """
        from pathlib import Path

        from coflux import workflow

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
