"""Hints for missing packages."""

import os
import sys
import unittest
import unittest.mock

from coflux._runtime import _install_hints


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


if __name__ == "__main__":
    unittest.main()
