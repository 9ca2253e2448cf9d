"""The plugin in other pytest processes: loading, the node's lifetime, xdist and the debugger."""

import os
import re
import signal
import subprocess
import sys
import textwrap
import time
from pathlib import Path

import pytest

DOC_PATH = Path(__file__).parents[4] / "node" / "docs" / "testing.md"

WORKFLOW = """
import os, time
import coflux

@coflux.workflow
def greet():
    coflux.sleep("1d")
    return "hello"
"""


@pytest.fixture
def project(tmp_path):
    """Returns a function that starts pytest on the given tests, with an empty TMPDIR."""
    (tmp_path / "tmp").mkdir()

    def start(tests, *arguments, **variables):
        (tmp_path / "test_project.py").write_text(WORKFLOW + textwrap.dedent(tests))
        return subprocess.Popen(
            [sys.executable, "-m", "pytest", "-p", "coflux.pytest_plugin", *arguments],
            cwd=tmp_path,
            env={**os.environ, "TMPDIR": str(tmp_path / "tmp"), **variables},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    return start


def assert_passes(process, stdin_text=""):
    output, _ = process.communicate(stdin_text)
    assert process.returncode == 0, output
    return output


def test_unused_plugin_imports_and_starts_nothing(project):
    tests = """
    def test_plain():
        import sys
        assert not [name for name in sys.modules if name.startswith("coflux._testing")]
    """
    assert_passes(project(tests, COFLUX_PYTEST_NODE="missing"))


@pytest.mark.parametrize(
    "program, message",
    [("missing", "which is not an executable file"), ("false", "did not start as a test node")],
)
def test_invalid_node_binary_is_reported(project, program, message):
    process = project("def test_run(coflux_mesh): pass", COFLUX_PYTEST_NODE=program)
    assert message in process.communicate()[0]


def test_settings_are_ignored_and_no_files_remain(project, tmp_path):
    (tmp_path / "coflux.toml").write_text('project = "production"')
    tests = """
    def test_run(coflux_mesh):
        assert coflux_mesh.run(greet) == "hello"
        run = coflux.Client().submit("test_project/greet")
        coflux_mesh.advance("25h")
        assert run.result() == "hello"

    def test_settings_are_restored():
        assert os.environ["COFLUX_WORKSPACE"] == "production"
    """
    settings = {"COFLUX_HOST": "127.0.0.1:0", "COFLUX_WORKSPACE": "production"}
    assert_passes(project(tests, COFLUX_NODE_VOTERS="invalid", COFLUX_TOKEN="invalid", **settings))
    assert list((tmp_path / "tmp").iterdir()) == []


def test_node_exits_when_pytest_is_killed(project, tmp_path):
    tests = """
    def test_run(coflux_mesh):
        coflux_mesh.run(greet)
        assert os.listdir(os.environ["TMPDIR"])
        os.kill(os.getpid(), 9)
    """
    process = project(tests)
    process.communicate()
    assert process.returncode == -signal.SIGKILL
    deadline = time.monotonic() + 60
    while list((tmp_path / "tmp").iterdir()):  # the node removes its directory as it exits
        assert time.monotonic() < deadline
        time.sleep(0.01)


def test_dead_node_is_replaced(project):
    tests = """
    from coflux import pytest_plugin

    def test_node_dies(coflux_mesh):
        run = coflux_mesh.submit(greet)
        pytest_plugin._node._process.terminate()
        pytest_plugin._node._process.wait()
        run.result()

    def test_run(coflux_mesh):
        assert coflux_mesh.run(greet) == "hello"
    """
    output, _ = project(tests).communicate()
    assert "the test node has exited" in output and "1 failed, 1 passed" in output


def test_xdist(project):
    pytest.importorskip("xdist")
    tests = """
    import pytest

    @pytest.mark.parametrize("number", range(8))
    def test_run(coflux_mesh, number):
        assert (coflux_mesh.run(greet), coflux_mesh.calls(greet)) == ("hello", 1)
    """
    assert "8 passed" in assert_passes(project(tests, "-n", "2"))


def test_clock_is_paused_at_a_breakpoint(project):
    tests = """
    @coflux.task
    def inspect(value):
        start = coflux.now()
        breakpoint()
        return coflux.now() - start

    def test_run(coflux_mesh):
        coflux_mesh.run(inspect.with_timeout("1h"), 21)
    """
    stdin_text = "p value * 2\np coflux.now() == (time.sleep(0.05) or coflux.now())\ncontinue\n"
    assert re.search(r"42\n.*True\n", assert_passes(project(tests), stdin_text))


def test_documentation_examples(project, tmp_path):
    text = DOC_PATH.read_text().partition("## Django")[0]  # .ci/web runs that example
    module, *tests = re.findall(r"^```python.*?\n(.*?)^```", text, re.M | re.S)
    (tmp_path / "shop.py").write_text(module)
    count = sum(block.count("def test_") for block in tests)
    assert f"{count} passed" in assert_passes(project("\n".join(tests)))


def test_directory_of_coflux_fix_is_not_collected(project, tmp_path):
    (tmp_path / "fix-R1" / ".coflux").mkdir(parents=True)
    for directory, name in [("fix-R1/code", "test_project.py"), ("fix-ups", "test_other.py")]:
        (tmp_path / directory).mkdir()
        (tmp_path / directory / name).write_text("def test_copy(): pass")
    for arguments, passed in [((), "2 passed"), (("fix-R1/code",), "1 passed")]:
        output, _ = project("def test_original(): pass", *arguments).communicate()
        assert passed in output, output


FAILING = """
@coflux.task
def divide(n):
    return 1 / n

@coflux.workflow
async def report():
    return divide.submit(0).result()

def test_mesh(coflux_mesh):
    coflux_mesh.run(report)

def test_plain():
    report()

def test_map():
    divide.map([1, 0])
"""


@pytest.mark.parametrize("full", [False, True])
def test_tracebacks_show_user_frames(project, full):
    output, _ = project(FAILING, *["--full-trace"] * full).communicate()
    assert len(re.findall(r"^> +return 1 / n", output, re.M)) == 3, output
    assert "return divide.submit(0).result()" in output.partition("_ test_plain _")[0], output
    files = set(re.findall(r"^(\S+\.py):\d+:", output, re.M))
    assert any("/coflux/" in name for name in files) if full else files == {"test_project.py"}, (
        output
    )
