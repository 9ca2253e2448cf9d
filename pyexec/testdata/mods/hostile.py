"""Tasks that attempt operations that another user's processes must be denied."""

import json
import os
import resource
import signal
import subprocess
import sys

from coflux import task

at_import = os.getuid()


@task()
def process_info():
    status = dict(line.split(":", 1) for line in open("/proc/self/status"))
    secrets = ("COFLUX_MESH_SECRET", "COFLUX_JOIN_TOKEN", "COFLUX_TOKEN", "CREDENTIALS_DIRECTORY")
    return json.dumps(
        {
            "uids": [at_import, *os.getresuid()],
            "gids": [*os.getresgid(), *os.getgroups()],
            "capabilities": status["CapPrm"].strip()
            + status["CapEff"].strip()
            + status["CapAmb"].strip()
            + status["CapInh"].strip(),
            "noNewPrivs": status["NoNewPrivs"].strip(),
            "core": list(resource.getrlimit(resource.RLIMIT_CORE)),
            "files": resource.getrlimit(resource.RLIMIT_NOFILE)[0],
            "home": [os.environ.get(name) for name in ("HOME", "USER", "LOGNAME")],
            "secrets": [name for name in secrets if name in os.environ],
            "openFDs": sorted(
                fd
                for fd in map(int, os.listdir("/proc/self/fd"))
                if os.path.exists(f"/proc/self/fd/{fd}") and fd > 4
            ),
            "mode": [
                oct(os.stat(path).st_mode & 0o777) for path in (os.getcwd(), os.environ["TMPDIR"])
            ],
            "nice": os.nice(0),
        }
    )


@task()
def probe_access(paths, pids):
    """Returns the operations that succeed on files, directories and processes of others."""
    done = []

    def attempt(what, call):
        try:
            call()
            done.append(what)
        except OSError:
            pass

    for path in paths:
        attempt(f"reads {path}", lambda: os.close(os.open(path, os.O_RDONLY)))
        attempt(f"lists {path}", lambda: os.listdir(path))
        attempt(f"writes {path}", lambda: os.close(os.open(path, os.O_WRONLY)))
        attempt(
            f"writes into {path}", lambda: os.close(os.open(os.path.join(path, "new"), os.O_CREAT))
        )
    for pid in pids:
        attempt(f"sees the environment of {pid}", lambda: open(f"/proc/{pid}/environ").read())
        attempt(f"sees the directory of {pid}", lambda: os.readlink(f"/proc/{pid}/cwd"))
        attempt(f"sees the memory of {pid}", lambda: open(f"/proc/{pid}/mem").close())
        attempt(f"signals {pid}", lambda: os.kill(pid, 0))
    return done


@task()
def kill_all():
    os.kill(-1, signal.SIGKILL)
    return "alive"


@task()
def echo(value):
    return value


@task()
def wait_forever(file):
    """Writes its process id and that of a child."""
    child = subprocess.Popen([sys.executable, "-S", "-c", "import time; time.sleep(1000)"])
    with open(file + ".new", "w") as out:
        out.write(f"{os.getpid()} {child.pid}")
    os.rename(file + ".new", file)
    child.wait()
