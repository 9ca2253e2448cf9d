"""Sent code runs with the packages of a deployment, and only on its own Python version."""

import os
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

UV = shutil.which("uv", path=os.pathsep.join([os.path.dirname(sys.executable), os.environ["PATH"]]))


@pytest.fixture(scope="module")
def other_python():
    """An interpreter of another version, such as the one that .ci/pythons has unpacked."""
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
    path = os.pathsep.join([os.environ["PATH"], str(cache / "coflux-ci" / "python" / "bin")])
    for minor in range(14, 9, -1):
        python = minor != sys.version_info.minor and shutil.which(f"python3.{minor}", path=path)
        if python and subprocess.run([python, "-V"], capture_output=True).returncode == 0:
            return python
    pytest.skip("no other Python version is installed")


def write_wheel(directory, version):
    """Writes a wheel of the package tinydep, and returns its file name."""
    name, info = f"tinydep-{version}-py3-none-any.whl", f"tinydep-{version}.dist-info"
    with zipfile.ZipFile(directory / name, "w") as wheel:
        wheel.writestr("tinydep.py", f"VERSION = {version}")
        metadata = f"Metadata-Version: 2.1\nName: tinydep\nVersion: {version}\n"
        wheel.writestr(f"{info}/METADATA", metadata)
        wheel.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n")
        wheel.writestr(f"{info}/RECORD", "")
    return name


@pytest.mark.skipif(UV is None, reason="deploying packages requires uv")
@pytest.mark.parametrize("module", ["import coflux\n@coflux.task\ndef t(): 1", ""])
def test_packages_of_a_deployment(start_mesh, bare_python, project, monkeypatch, module):
    monkeypatch.setenv("PATH", os.pathsep.join([os.path.dirname(UV), os.environ["PATH"]]))
    mesh = start_mesh(1, bare_python)
    directory = project.write("deployed/flows.py", module).parent

    def deploy(version):
        project.write("deployed/requirements.txt", f"./{write_wheel(directory, version)}")
        mesh.cli("deploy", "--name", "tiny", cwd=directory)

    deploy(1)
    script = project.start(
        mesh,
        """
        import coflux, pytest

        @coflux.task
        def version():
            import tinydep
            return tinydep.VERSION

        @coflux.task
        def missing():
            import absent

        @coflux.workflow
        def nested():
            return version()

        with pytest.raises(LookupError, match="no active deployment tin"):
            coflux.connect(deployment="tin")
        with coflux.connect(deployment="tiny"):
            assert version() == nested() == coflux.Client().submit(nested).result() == 1
            with pytest.raises(ModuleNotFoundError, match="'absent' on node a. Add the package"):
                missing()
            assert version.with_cache(True)() == 1
            input("redeploy")
            assert version() == nested() == coflux.Executor().submit(version.fn).result() == 2
            input("roll back")
            assert version() == 1
        with coflux.connect(), pytest.raises(ModuleNotFoundError, match="'tinydep' on node a"):
            version.with_cache(True)()
        """,
    )
    script.wait_for(lambda: "redeploy" in script.stdout)
    deploy(2)
    script.resume()
    script.wait_for(lambda: "roll back" in script.stdout)
    mesh.cli("rollback", "tiny")
    script.resume()
    script.wait()


def test_setup_of_a_deployment(start_mesh, bare_python, project):
    mesh = start_mesh(1, bare_python)
    project.write("site/pyproject.toml", "[tool.coflux]\nsetup = 'flows:setup'")
    project.write(
        "site/flows.py",
        """
        import os, coflux

        def setup():
            os.environ["SETUPS"] = os.environ.get("SETUPS", "") + "x"

        @coflux.task
        def noop(): pass
        """,
    )
    mesh.cli("deploy", cwd=project.directory / "site")
    project.run(
        mesh,
        """
        import os, coflux

        @coflux.task
        def setups():
            return os.environ.get("SETUPS")

        with coflux.connect(deployment="site"):
            assert setups() == setups() == "x"
        with coflux.connect():
            assert setups() is None
        """,
    )


def test_other_python_version(start_mesh, other_python, project):
    mesh = start_mesh(1, other_python)
    project.write("served/flows.py", "import coflux\n@coflux.workflow\ndef call(f): return f()")
    mesh.cli("deploy", cwd=project.directory / "served")
    project.run(
        mesh,
        """
        import coflux, pytest

        @coflux.workflow
        def flow(): pass

        client = coflux.Client()
        for call in (coflux.connect, coflux.Executor, lambda: client.submit(flow)):
            with pytest.raises(RuntimeError, match="(?s)node a has Python 3.*--python"):
                call()
        with pytest.raises(ValueError, match="node a runs .* the same Python version"):
            client.submit("flows/call", lambda: 1).result()
        """,
    )
    mesh.add_nodes(1)
    script = project.run(
        mesh,
        """
        import os, coflux

        with coflux.Executor() as pool:
            assert set(pool.map(os.getenv, ["TEST_NODE"] * 20)) == {"b"}
        """,
    )
    assert script.stderr.count("node a gets no calls from this program") == 1
