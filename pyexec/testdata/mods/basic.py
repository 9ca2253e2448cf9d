import os
import sys
import time

import coflux
from coflux import group, log_info, task, workflow

MAY_DETACH = "COFLUX_TEST_PORTABLE" not in os.environ


@task()
def noop():
    return None


@task()
def echo(value):
    return value


@task()
def build_greeting(name):
    return f"Hello, {name}!"


@workflow()
def hello(name):
    print(build_greeting(name))


@task()
def count_down(n):
    return 0 if n == 0 else 1 + count_down(n - 1)


@task()
def add(a, b=10, c=100):
    return a + b + c


@workflow()
def keyword():
    return add(1, c=3)


@task()
def fail(text):
    raise ValueError(text)


@workflow()
def catch():
    try:
        fail("boom")
    except ValueError as exc:
        return [type(exc).__name__, str(exc)]


@workflow()
def uncaught():
    fail("boom")


@workflow()
def fan(n):
    with group("all"):
        handles = [echo.submit(i) for i in range(n)]
    return sum(h.result() for h in handles)


@task()
def write_output():
    print("one")
    log_info("two {x}", x=[1])
    os.write(1, b"three raw\n")
    print("four", file=sys.stderr)
    os.write(2, b"five raw\n")
    print("six without newline", end="")


@task()
def os_exit(code):
    os._exit(code)


@task()
def sys_exit(code):
    sys.exit(code)


@task()
def crash():
    import ctypes

    ctypes.string_at(0)


@task()
def sleep(seconds):
    time.sleep(seconds)


@task()
def wait_until_removed(file):
    open(file, "w").close()
    while os.path.exists(file):
        time.sleep(0.01)


@task()
async def async_echo(x):
    import asyncio

    await asyncio.sleep(0)
    return x


@task()
def kill_self():
    os.kill(os.getpid(), 9)


@task()
def ticks(pause):
    while True:
        yield 1
        time.sleep(pause)


@task()
def print_forever():
    while True:
        print("line")


@task()
def write_forever():
    while True:
        os.write(1, b"x" * 65536)


@task()
def leave_child(how, file):
    """Starts a process that outlives the task and writes forever. Returns its pid."""
    import subprocess

    if how == "fork":
        child = os.fork()
        if child == 0:
            if MAY_DETACH:
                os.setsid()
            open(file, "w").write(str(os.getpid()))
            time.sleep(1000)
        while not os.path.exists(file) or not open(file).read():
            time.sleep(0.001)
        return child
    child = subprocess.Popen(
        [
            sys.executable,
            "-c",
            "import os, time\nopen(%r, 'w').write(str(os.getpid()))\nwhile True: os.write(1, b'noise' * 100 + b'\\n')"
            % file,
        ],
        start_new_session=MAY_DETACH and how == "session",
    )
    while not os.path.exists(file) or not open(file).read():
        time.sleep(0.001)
    return child.pid


@task()
def spawn_children(file):
    """Starts one sleeping child in its process group and one in a new session, then sleeps."""
    import subprocess

    a = subprocess.Popen(["sleep", "1000"])
    b = subprocess.Popen(["sleep", "1000"], start_new_session=MAY_DETACH)
    with open(file + ".tmp", "w") as out:
        out.write(f"{os.getpid()} {a.pid} {b.pid}")
    os.rename(file + ".tmp", file)
    time.sleep(1000)


refused = task(name="refused")(lambda: None)


@workflow()
def submit_refused():
    refused.submit()
    return "the refusal must raise at the end"


@task()
def at_exit():
    import atexit

    atexit.register(lambda: print("bye"))
    print("hi")


open_files = []


@task()
def leave_file_open(path, how):
    """Writes to a file that it never closes, alongside files that cannot be flushed."""
    import atexit
    import pathlib

    file = pathlib.Path(path).open("w") if how == "pathlib" else open(path, "w")
    closed, detached = open(path, "a"), open(path, "a")
    closed.close()
    open_files.extend([file, closed, detached, detached.detach()])
    file.write("task")
    atexit.register(file.write, ", handler")
    if how == "raise":
        raise ValueError("no")


@task()
def chained():
    try:
        {}["k"]
    except KeyError as exc:
        raise RuntimeError("outer") from exc


@task()
def nan():
    return float("nan")


@task()
def suspend():
    import coflux

    coflux.suspend(5)


@task(retries=coflux.Retries(when=OSError))
def conditional_retry(text):
    raise OSError(text) if text == "transient" else ValueError(text)


@coflux.stub("missing_module")
def call_missing():
    return None


@task()
def working_directory():
    return [os.getcwd(), os.listdir(".")]


@workflow()
def threads():
    import threading

    out = []

    def one(n):
        out.append(echo(n))

    ts = [threading.Thread(target=one, args=(n,)) for n in range(4)]
    for t in ts:
        t.start()
    for t in ts:
        t.join()
    return sorted(out)


@workflow()
def poll():
    h = sleep.submit(1000)
    first = h.poll(0.01, "not yet")
    h.cancel()
    try:
        h.result()
    except Exception as exc:
        return [first, type(exc).__name__, str(exc)]


@task()
def process_info():
    """Returns the process attributes that depend on how it was started."""
    import ctypes
    import signal

    pdeathsig = ctypes.c_int()
    ctypes.CDLL(None).prctl(2, ctypes.byref(pdeathsig), 0, 0, 0)
    with open("/proc/self/environ", "rb") as file:
        environ = dict(entry.split(b"=", 1) for entry in file.read().split(b"\0") if b"=" in entry)
    signals = {}
    with open("/proc/self/status") as file:
        for line in file:
            if line.startswith(("SigBlk", "SigIgn", "SigCgt", "Threads")):
                signals[line.split(":")[0]] = line.split()[1]
    return {
        "pdeathsig": pdeathsig.value,
        "is_group_leader": os.getpgrp() == os.getpid(),
        "parent": os.getppid(),
        "nice": os.nice(0),
        "argv": sys.argv,
        "inherited": sorted(int(fd) for fd in os.listdir("/proc/self/fd") if int(fd) < 5),
        "extra_fds": len([fd for fd in os.listdir("/proc/self/fd") if int(fd) >= 5]),
        "inheritable": [os.get_inheritable(fd) for fd in range(5)],
        "boot": environ[b"COFLUX_BOOT"].decode(),
        "streams": [
            str(sys.__stdin__),
            str(sys.__stdout__),
            str(sys.__stderr__),
            sys.__stdout__.seekable(),
        ],
        "gc_enabled": __import__("gc").isenabled(),
        "signals": signals,
        "handlers": str(signal.getsignal(signal.SIGINT)),
        "environ": sorted(os.environ),
        "path": sys.path,
    }


@task()
def random_values():
    import random

    return [os.getpid(), random.random()]


@task()
def wait_for_file(file):
    while not os.path.exists(file):
        time.sleep(0.005)


@task()
def modify_directory(how, outside=None):
    """Modifies the working directory, and returns its path. Links point into outside."""
    work = os.getcwd()
    if how == "file":
        open("left", "w").write("secret")
    elif how == "hidden":
        open(".left", "w").write("secret")
    elif how == "nested":
        os.makedirs("a/b")
        open("a/b/c", "w").write("secret")
    elif how == "link":
        os.symlink(os.path.join(outside, "victim"), "left")
    elif how == "mode":
        os.chmod(".", 0o777)
    elif how == "locked":
        os.mkdir("a")
        open("a/b", "w").write("secret")
        os.chmod("a", 0)
        os.chmod(".", 0)
    elif how == "attribute":
        os.setxattr(".", "user.left", b"secret")
    elif how == "removed":
        os.rmdir(work)
    elif how == "replaced":
        os.rmdir(work)
        os.mkdir(work, 0o700)
    elif how == "replaced by symlink":
        os.rmdir(work)
        os.symlink(outside, work)
    elif how == "create and delete":
        open("left", "w").close()
        os.remove("left")
    return work


@task()
def crash_with_orphan(file):
    """Starts a process in a new session, and is killed while that is still starting."""
    import signal
    import subprocess

    with open(file, "w") as out:
        child = subprocess.Popen(["sleep", "1000"], start_new_session=True)
        out.write(str(child.pid))
        out.flush()
        os.kill(os.getpid(), signal.SIGKILL)


@task()
def start_detached(file, then):
    """Starts a wrapper like timeout(1) and a daemon, outside of its group and environment."""
    import subprocess

    code = f"""import os, time
os.setpgid(0, 0)
inner = os.fork()
if inner and os.fork() == 0:
    os.setsid()
    daemon = os.fork()
    if daemon:
        with open({file + ".new"!r}, "w") as out:
            out.write(f"{{os.getppid()}} {{inner}} {{daemon}}")
        os.rename({file + ".new"!r}, {file!r})
        os._exit(0)
time.sleep(1000)"""
    child = subprocess.Popen([sys.executable, "-S", "-c", code], env={})
    while not os.path.exists(file):
        time.sleep(0.001)
    if then == "crash":
        os.kill(os.getpid(), 9)
    if then != "return":
        child.wait()


@task()
def leave_thread_running(file, seconds, how):
    """Returns or fails while a thread is still running. An exit handler runs afterwards."""
    import atexit
    import threading

    def work(name, seconds):
        time.sleep(seconds)
        with open(file, "a") as out:
            out.write(name + "\n")
        log_info(f"{name} ends")

    atexit.register(work, "handler", 0)
    threading.Thread(target=work, args=("thread", seconds), name="uploader").start()
    if how == "raise":
        raise ValueError("no")


@task()
def record_suspension(file):
    """Suspends like coflux.suspend(), and creates the file once the reply has arrived."""
    from coflux._execution import _context

    print("suspending", end="", flush=True)
    context = _context.execution()
    context.link.request("suspend", {})
    time.sleep(0.2)
    open(file, "w").close()
    context.channel.drain()
    os._exit(0)


@task()
def look_up_path(path, how):
    """Looks up a missing path with one of the functions that do not raise."""
    import glob
    import pathlib

    if how in ("open", "raise"):
        try:
            open(path).close()
        except FileNotFoundError:
            if how == "raise":
                raise
        return
    ways = {
        "exists": os.path.exists,
        "is_file": lambda path: pathlib.Path(path).is_file(),
        "access": lambda path: os.access(path, os.R_OK),
        "glob": lambda path: glob.glob(f"{path}/*"),
        "literal": glob.glob,
        "path": lambda path: list(pathlib.Path(path).glob("*")),
        "rglob": lambda path: list(pathlib.Path(path).rglob("*.py")),
        "walk": lambda path: list(os.walk(path)),
        "make": lambda path: os.makedirs(path, exist_ok=True),
    }
    assert not ways[how](path), path


@task()
def write_files(names, how):
    """Writes files to the working directory, then ends in one way or another."""
    for name in names:
        os.makedirs(os.path.dirname(name) or ".", exist_ok=True)
        open(name, "w").write("x" * 2000)
    if how == "raise":
        raise ValueError(names)
    if how == "exit":
        os._exit(1)
    if how == "remove":
        os.remove(names[0])
    if how == "thread":  # writes after the result
        import threading

        os.remove(names[0])
        threading.Thread(
            target=lambda: (time.sleep(0.2), open(names[0], "w").write("x" * 2000))
        ).start()
    try:
        if how == "upload":
            coflux.asset(names[0])
        if how == "download":
            coflux.AssetEntry(names[0], "key", 1, {}).restore()
    except RuntimeError:
        pass  # the test engine stores no blobs


@task()
def create_temp_files(how):
    """Creates temporary files in several ways, and returns their paths."""
    import subprocess
    import tempfile

    if how == "python":
        return [tempfile.mkdtemp(), tempfile.mkstemp()[1]]
    if how == "shell":
        return subprocess.run(
            "mktemp; mktemp -d", shell=True, check=True, capture_output=True, text=True
        ).stdout.split()
    import multiprocessing

    manager = multiprocessing.Manager()  # listens on a socket in the temporary directory
    return [manager.address] if manager.list([1, 2])[1] == 2 else []
