"""Hints for missing packages."""

import os
import sys
import tempfile
import unittest
import unittest.mock
from importlib.metadata import PackageNotFoundError
from pathlib import Path

from coflux._code import _layout
from coflux._runtime._discovery import _discover
from coflux._runtime._reporting import _error_hints, _install_hints


class InstallHintsTest(unittest.TestCase):
    def test_install_command(self):
        for module, deployed, pattern in (
            (
                "yaml",
                "",
                f"Tasks run with {sys.executable}, because it was specified explicitly. If yaml is a package, .* install .*pyyaml$",
            ),
            ("yaml", "/code", "list pyyaml in requirements.txt"),
            ("os.nothing", "", "^$"),
        ):
            with unittest.mock.patch.dict(
                os.environ,
                COFLUX_DEPLOYED=deployed,
                COFLUX_PYTHON_REASON="it was specified explicitly",
            ):
                self.assertRegex(_install_hints.hint(ModuleNotFoundError(name=module)), pattern)

    def test_shared_libraries(self) -> None:
        for error, text in {
            ImportError("libpq.so.5: cannot open shared object file: No such file or directory"): (
                "lacks the shared library libpq.so.5."
            ),
            OSError("Error loading shared library libgeos.so: No such file"): "library libgeos.so.",
            ImportError("/lib/libstdc++.so.6: version `GLIBCXX_3.4.32' not found"): (
                "has an older libstdc++.so.6"
            ),
        }.items():
            self.assertIn(text, _discover._describe_error("flows", error)["hint"])
            self.assertIn(text, _error_hints.hint(error, "/code/flows.py", "/node"))

    def test_module_compiled_for_other_nodes(self) -> None:
        built = {"files": ["src/shop/_fast.abi3.so"], "targets": ["Python 3.12 on arm64 macos 15"]}
        with unittest.mock.patch.dict(_layout.built, built):
            hint = _install_hints.hint(ModuleNotFoundError(name="shop._fast"))
        self.assertIn("compiled for Python 3.12 on arm64 macos 15", hint)

    def test_project_files(self):
        with (
            tempfile.TemporaryDirectory() as root,
            unittest.mock.patch.dict(os.environ, COFLUX_DEPLOYED=root),
        ):
            for name in ("lib/common.py", "a-b/shop/db/models.py", "code/job.py", ".tool/config"):
                Path(root, name).parent.mkdir(parents=True)
                Path(root, name).touch()
            for module, text in {
                "common": "import it as lib.common",
                "shop": "The project has a-b/shop,",
                "lib._version": 'include = ["lib/_version.py"]',
                "code.job": "code is imported from the standard library",
            }.items():
                hint = _install_hints.hint(ModuleNotFoundError(name=module))
                self.assertIn(text, hint)
                self.assertNotIn("requirements.txt", hint)
            error = _discover._describe_error("shop.flows", PackageNotFoundError("shop"))
            self.assertIn("[build-system]", error["hint"])
            hint = _error_hints.for_missing_paths({".tool/config": False}, f"{root}/a.py", root)
            self.assertIn('working-directory = "project"', hint)
            wrapper = ValueError("as Click raises it")
            wrapper.cmd, wrapper.__context__ = object(), FileNotFoundError(2, "", ".tool/config")
            hint = _error_hints.hint(wrapper, f"{root}/a/b/c.py", root)
            self.assertIn('working-directory = "project"', hint)
            self.assertNotIn("Use ", hint)


if __name__ == "__main__":
    unittest.main()
