"""Threads share what processes do not, so the fixture warns where a node would differ."""

import subprocess
import sys

SUITE = """
import os
from coflux import task, workflow

DRY_RUN, LIMIT = False, 1

@task
def purge(rows):
    rows.append((DRY_RUN, LIMIT, os.environ["STAGE"]))

@workflow
def rehearse():
    global DRY_RUN
    DRY_RUN = True
    purge.map([[], [], [], []], chunksize=2)

def test_rehearse(coflux_mesh, monkeypatch):
    monkeypatch.setenv("STAGE", "test")
    monkeypatch.setitem(globals(), "LIMIT", 2)
    coflux_mesh.run(rehearse)
"""


def test_warnings_are_in_the_summary_and_fail_no_test(tmp_path):
    (tmp_path / "test_suite.py").write_text(SUITE)
    command = [sys.executable, "-m", "pytest", "-pcoflux.pytest_plugin", "-Werror::RuntimeWarning"]
    output = subprocess.check_output(command, cwd=tmp_path, text=True)
    assert "test_suite.py:11: RuntimeWarning: rehearse has changed test_suite.DRY_RUN" in output
    assert "purge has changed its argument 'rows'" in output
    assert output.count("has changed") == 2
