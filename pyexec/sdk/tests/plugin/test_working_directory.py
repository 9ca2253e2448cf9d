"""working-directory = "project" gives each execution and each item its own copy of the project."""

import functools
import importlib
import os
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import coflux
from coflux._definitions._manifest import describe_target

SOURCE = """
import os
from pathlib import Path
import coflux

@coflux.task
def item(number):
    seen = [Path("conf/rate").read_text(), sorted(os.listdir())]
    if number == 1:
        Path("conf/rate").write_text("20")
    elif number == 2:
        os.rename("conf", "moved")
    elif number == 3:
        Path("new").touch()
    return seen

@coflux.workflow
def main():
    Path("out.csv").touch()
    assets = coflux.asset(), coflux.asset(at="conf")
    return item.map(range(5), chunksize=5), [e.path for asset in assets for e in asset.entries]

@coflux.workflow
def directory():
    return os.getcwd()
"""


def test_copies(coflux_mesh, tmp_path, monkeypatch, request):
    for name, text in {
        "pyproject.toml": "[tool.coflux]\nworking-directory = 'project'",
        "copied.py": SOURCE,
        "conf/rate": "19",
        "env/pyvenv.cfg": "",
    }.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.syspath_prepend(tmp_path)
    module = importlib.import_module("copied")
    request.addfinalizer(lambda: sys.modules.pop("copied"))
    if coflux_mesh.run(module.directory) == os.getcwd():
        pytest.skip("threads cannot have their own working directory")
    seen, assets = coflux_mesh.run(module.main)
    assert seen == [["19", ["conf", "copied.py", "pyproject.toml"]]] * 5
    assert assets == ["out.csv", "rate"]
    assert (tmp_path / "conf/rate").read_text() == "19"


def test_hydra_supplies_the_configuration(coflux_mesh):
    hydra = {"__name__": "hydra.main"}
    exec("def main(fn): return lambda config=None: fn(config or {'rate': 3})", hydra)

    def train(config):
        return config["rate"]

    flow = coflux.workflow(functools.wraps(train)(hydra["main"](train)))
    assert describe_target(flow)["parameters"][0]["optional"]
    assert coflux_mesh.run(flow) == 3
    assert coflux_mesh.run(flow, {"rate": 4}) == 4


def test_threads_and_subprocesses_follow_their_call(coflux_mesh):
    both_have_written = threading.Barrier(2)

    @coflux.workflow
    def where():
        return os.getcwd()

    @coflux.task
    def read_back(text):
        os.mkdir("output")
        os.chdir("output")
        Path("text").write_text(text)
        both_have_written.wait(60)
        seen = [subprocess.check_output(["cat", "text"], text=True)]
        thread = threading.Thread(target=lambda: seen.append(Path("text").read_text()))
        thread.start()
        thread.join()
        with ThreadPoolExecutor(1, initializer=os.chdir, initargs=("..",)) as pool:
            return [*seen, pool.submit(Path("output/text").read_text).result()]

    start = os.getcwd()
    if coflux_mesh.run(where) == start:
        pytest.skip("threads cannot have their own working directory")

    @coflux.workflow
    def both():
        return read_back.map("ab")

    assert coflux_mesh.run(both) == [["a"] * 3, ["b"] * 3]
    assert os.getcwd() == start
