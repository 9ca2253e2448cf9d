"""Runs shell commands as workflows. Serve them with 'coflux-node --repo coflux.shell'.

'coflux schedules import crontab' creates schedules for them, and 'coflux submit coflux.shell/run
COMMAND' starts one.
"""

from __future__ import annotations

import os
import pwd
import re
import shlex
import subprocess
import tempfile

from coflux import CofluxError, workflow

# Cron jobs get the variables in these files through PAM or systemd.
_FILES = ("/etc/locale.conf", "/etc/environment", "/etc/default/locale")

_QUOTED = r"""\\.|'[^']*'|"(?:[^"\\]|\\.)*\""""

# The leading tests of a command, each followed by &&.
_TESTS = re.compile(rf"""(?:\s*(?:test|\[\[?)\s(?:[^'"\\&;\n]|{_QUOTED})*&&)+""")

# Matches a command that may run even if a test is false. In a command that depends on the test,
# each semicolon is followed by a shell keyword.
_UNCONDITIONAL = re.compile(
    r"\n|\|\||(?:;|(?<![>&])&(?![>&]))\s*(?!\s|$|\}|(?:then|elif|else|fi|do|done|esac)\b)"
)


class CommandFailed(CofluxError, subprocess.CalledProcessError):
    """The CalledProcessError of a shell command that has failed.

    Its message starts with the command's last line on stderr, which is usually the reason.
    """

    def __str__(self) -> str:
        return (
            f"{self.stderr} (exit status {self.returncode})"
            if self.stderr and self.returncode > 0
            else super().__str__()
        )


@workflow
def run(command: str, env: dict[str, str] = {}, stdin: str = "") -> None:
    """Runs a shell command as cron does: in the home directory of the node's user, with /bin/sh,
    PATH=/usr/bin:/bin and env.

    Its output is logged. The run fails if the exit status is not 0, unless the command has the form
    'test -x FILE && FILE' and the test is false. Background processes that the command leaves
    behind keep running until the node exits.

    command: the command line.
    env: additional environment variables.
    stdin: the text on its standard input.
    """
    from coflux._execution import _background

    user = pwd.getpwuid(os.getuid())
    variables = (
        _system_environment()
        | {"HOME": user.pw_dir, "USER": user.pw_name, "SHELL": "/bin/sh", "PATH": "/usr/bin:/bin"}
        | env
    )
    variables["LOGNAME"] = user.pw_name  # cron does not let jobs override it
    home = variables["HOME"] if os.path.isdir(variables["HOME"]) else "/"
    tests = _TESTS.match(command)
    if tests and _UNCONDITIONAL.search(re.sub(_QUOTED, "", command)):
        tests = None
    with tempfile.TemporaryFile() as stdin_file, tempfile.TemporaryDirectory() as folder:
        stdin_file.write(stdin.encode())
        stdin_file.seek(0)
        script, marker_path = command, os.path.join(folder, "passed")
        if tests:
            # Exit status 1 may also come from the command after the tests.
            script = f"{tests[0]} : > {shlex.quote(marker_path)} && {command[tests.end() :]}"
        status, last_line = _background.run(
            [variables["SHELL"], "-c", script], env=variables, cwd=home, stdin=stdin_file
        )
        if status == 1 and tests and not os.path.exists(marker_path):
            print("the command's test was false, so there was nothing to do")
            return
    if status != 0:
        raise CommandFailed(status, command, stderr=last_line)


@workflow
def whoami() -> str:
    """Returns the name of the user that commands run as.

    'coflux schedules import crontab' calls it.
    """
    return pwd.getpwuid(os.getuid()).pw_name


def _system_environment() -> dict[str, str]:
    """Returns the system-wide environment variables, such as LANG and http_proxy."""
    found = {}
    for name in _FILES:
        try:
            with open(name, encoding="utf-8", errors="surrogateescape") as file:
                lines = file.read().splitlines()
        except OSError:
            continue
        for line in lines:
            variable, equals, value = (
                line.partition("#")[0].strip().removeprefix("export ").partition("=")
            )
            if equals and variable.isidentifier():
                quoted = len(value) > 1 and value[0] == value[-1] and value[0] in "\"'"
                found[variable] = value[1:-1] if quoted else value
    return found
