"""Deploys one of the directories in applications/ to a mesh of its own."""

import json
import os
import shutil
import subprocess
import sys
from contextlib import contextmanager

from conftest import HERE, Mesh
from harness import SDK, TIMEOUT, base_environment, program


class Application:
    """A copy of an application. Its module reads config from config.json."""

    def __init__(self, name, directory, **config):
        self.name, self.data, self.source = name, directory, directory / "source"
        shutil.copytree(HERE / "applications" / name, self.source)
        (self.source / "config.json").write_text(json.dumps({"data": str(directory), **config}))
        (self.source / "pyproject.toml").write_text(
            f'[tool.coflux]\nname = "{name}"\nsetup = "coflux.celery:setup"\npackages = false\n'
        )
        self.env = {
            **base_environment(),
            "PYTHONPATH": os.pathsep.join([str(SDK), str(self.source)]),
        }

    def run(self, *command):
        options = {"capture_output": True, "text": True, "timeout": 2 * TIMEOUT}
        done = subprocess.run(command, cwd=self.source, env=self.env, **options)
        assert done.returncode == 0, done.stdout + done.stderr
        return done

    def evaluate(self, expression):
        """Returns the value of an expression in the application's module, in a new sender."""
        source = "import gc\ngc.disable()\n"  # see collect_garbage_between_tests
        source += f"from {self.name} import *\nprint(json.dumps({expression}))"
        return json.loads(self.run(sys.executable, "-c", source).stdout.splitlines()[-1])

    def notes(self, name):
        path = self.data / name
        return path.read_text().splitlines() if path.exists() else []

    @contextmanager
    def deployed(self, nodes=1):
        self.mesh = Mesh(self.data)
        try:
            self.mesh.add_nodes(nodes)
            self.env["COFLUX_HOST"] = self.mesh.host
            self.mesh.cli("env", "set", "CELERY_APP", self.name)
            done = self.run(program("coflux"), "deploy")
            self.deploy_output = " ".join((done.stdout + done.stderr).split())
            yield self
        finally:
            self.mesh.stop()
