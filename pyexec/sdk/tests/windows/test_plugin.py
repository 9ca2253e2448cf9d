"""The pytest plugin on Windows, which cannot run a node."""

from __future__ import annotations

from wine import Laptop


def test_only_the_mesh_fixture_fails_and_it_names_wsl(laptop: Laptop) -> None:
    laptop.write(
        "test_flows.py",
        """
        from coflux import task

        @task()
        def double(number):
            return 2 * number

        def test_local_call():
            assert double(2) == 4

        def test_on_a_mesh(coflux_mesh):
            pass
        """,
    )
    arguments = ["-m", "pytest", "-p", "coflux.pytest_plugin", "--tb=short"]
    report = laptop.run("python", *arguments, status=1).stdout
    assert "1 passed, 1 error" in report
    assert "WSL" in report
