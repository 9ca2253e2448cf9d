import subprocess
import sys
import tempfile
import unittest

from coflux import shell


class ShellTest(unittest.TestCase):
    def test_command_runs_in_a_cron_like_environment(self):
        code = """from coflux import shell; shell.run('echo "$GREETING" "$PATH"; pwd; cat; test "$LOGNAME" = "$USER"', {"GREETING": "hello", "HOME": "/", "LOGNAME": "joe"}, "text")"""
        result = subprocess.run([sys.executable, "-c", code], capture_output=True, check=True)
        self.assertEqual(result.stdout, b"hello /usr/bin:/bin\n/\ntext")

    def test_command_gets_the_system_environment(self):
        with tempfile.NamedTemporaryFile("w") as file:
            file.write(
                "# all users\nPATH=/games\nexport LANG='de_DE.UTF-8'  # German\nhttp_proxy=\"http://proxy:3128/\"\nno variable\n"
            )
            file.flush()
            code = f"""from coflux import shell; shell._FILES = ({file.name!r}, "/none"); shell.run('echo $LANG $http_proxy $PATH')"""
            result = subprocess.run([sys.executable, "-c", code], capture_output=True, check=True)
        self.assertEqual(result.stdout, b"de_DE.UTF-8 http://proxy:3128/ /usr/bin:/bin\n")

    def test_whoami(self):
        self.assertEqual(
            shell.whoami(),
            subprocess.run(
                ["id", "-un"], capture_output=True, check=True, text=True
            ).stdout.strip(),
        )

    def test_run_raises_if_the_command_fails(self):
        with self.assertRaisesRegex(subprocess.CalledProcessError, "exit 3.* exit status 3"):
            shell.run("exit 3")
