"""Tasks that flood their output, and tasks that exit in unusual ways."""

import mmap
import os
import sys
import threading
import time

from coflux import log_info, task, workflow

MAY_DETACH = "COFLUX_TEST_PORTABLE" not in os.environ

MB = 1 << 20


@task()
def echo(value):
    return value


@workflow()
def print_lines(n):
    for _ in range(n):
        print("line")
    return n


@workflow()
def one_line(how, size):
    """Writes one line of size bytes, and returns the result of a call made halfway through."""
    fd = 2 if how == "stderr" else 1
    if how == "print":
        print("x" * (size // 2), end="")
        got = echo("done")
        print("x" * (size // 2))
        return got
    block = b"x" * MB
    for written in range(0, size, MB):
        write(fd, block)
        if written == size // MB // 2 * MB:
            got = echo("done")
    write(fd, b"\n")
    return got


@workflow()
def binary(size):
    """Writes bytes that are invalid in any encoding, including all kinds of line endings."""
    block = bytes(range(256)) * 4096
    for _ in range(0, size, len(block)):
        write(1, block)
        write(2, block[::-1])
    return echo("done")


@workflow()
def write_from_child(size):
    import subprocess

    subprocess.run(["head", "-c", str(size), "/dev/zero"], check=True)
    return echo("done")


@workflow()
def flood_all_channels(seconds):
    """Floods stdout and stderr while making calls. Returns the number of bytes and calls."""
    deadline, total = time.monotonic() + seconds, [0, 0]

    def flood(fd):
        line = (b"y" * 1023 + b"\n") * 64
        while time.monotonic() < deadline:
            write(fd, line)
            total[fd - 1] += len(line)

    threads = [threading.Thread(target=flood, args=(fd,)) for fd in (1, 2)]
    for thread in threads:
        thread.start()
    calls = 0
    while time.monotonic() < deadline:
        echo(calls)
        calls += 1
    for thread in threads:
        thread.join()
    return [sum(total), calls]


@task()
def write_and_count(file):
    """Writes forever, and counts the bytes written in the first eight bytes of the file."""
    with open(file, "r+b") as f:
        count = mmap.mmap(f.fileno(), 8)
    total, block = 0, b"z" * 1023 + b"\n"
    while True:
        total += os.write(1, block)
        count[:8] = total.to_bytes(8, "little")


def write(fd, data):
    while data:
        data = data[os.write(fd, data) :]


@task()
def recurse():
    return recurse.fn()


@task()
def ping(n=0):
    return pong(n)


def pong(n):
    return ping.fn(n + 1)


@task()
def fork(how):
    """Forks a child that finishes the task first, and must not be mistaken for the parent."""
    child = os.fork()
    if child == 0:
        if how == "raise":
            raise ValueError("from the child")
        if how == "exit":
            sys.exit(7)
        print("child output")
        return "child"
    return ["parent", os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])]


@task()
def daemon_thread():
    """Leaves a thread behind that writes forever."""

    def write_output():
        while True:
            print("still here")

    threading.Thread(target=write_output, daemon=True).start()
    return "done"


@task()
def daemon_logger():
    """Leaves a thread behind that logs forever."""

    def write_output():
        while True:
            log_info("{n}", n=1)

    threading.Thread(target=write_output, daemon=True).start()
    return "done"


@task()
def late_thread(file):
    """Returns while a thread is still running. The process exits when the thread is done."""

    def write_late():
        time.sleep(0.2)
        with open(file, "w") as f:
            f.write("late")

    threading.Thread(target=write_late).start()
    return "done"


@task()
def endless_thread():
    threading.Thread(target=time.sleep, args=(1000,)).start()
    return "done"


@task()
def broken_streams():
    sys.stdout = None
    os.close(1)
    os.close(2)
    return "done"


@task()
def closed_channel():
    for fd in range(3, 64):
        try:
            os.close(fd)
        except OSError:
            pass
    return "done"


@task()
def long_message(size):
    raise ValueError("m" * size)


@task()
def record_sigterm(directory, how):
    """Records SIGTERM here and in a child in the same group. Both exit or ignore it."""
    import signal
    import subprocess

    exit_command = "" if how == "ignore_sigterm" else "exit;"
    # The shell reports readiness late, and the task must be ready last.
    shell = f"trap 'sleep 0.1; echo yes > {directory}/child; {exit_command}' TERM; echo $$ > {directory}/shell; while :; do sleep 0.01; done"
    child = subprocess.Popen(["sh", "-c", shell])

    def on_sigterm(*_):
        with open(f"{directory}/task", "w") as f:
            f.write("yes")
        print("received SIGTERM")
        if how != "ignore_sigterm":
            os._exit(0)

    signal.signal(signal.SIGTERM, on_sigterm)
    pids = [os.getpid(), child.pid]
    if how == "ignore_sigterm":
        pids.append(subprocess.Popen(["sleep", "1000"], start_new_session=MAY_DETACH).pid)
    while not os.path.exists(f"{directory}/shell"):
        time.sleep(0.001)
    with open(f"{directory}/tmp", "w") as f:
        f.write(" ".join(map(str, pids)))
    os.rename(f"{directory}/tmp", f"{directory}/pids")
    while True:
        time.sleep(0.01)  # a signal just before a sleep is handled after it


@task()
def leave_processes_running(directory):
    """Leaves a fork, a short-lived child, and two that record SIGTERM (one in a new session)."""
    import subprocess

    pids = [subprocess.Popen(["sleep", "0.05"]).pid, os.fork()]
    if pids[-1] == 0:
        time.sleep(1000)
    for name in ("same_group", "detached"):
        shell = f"trap 'echo yes > {directory}/{name}; exit' TERM; echo $$ > {directory}/{name}.ready; while :; do sleep 0.01; done"
        detach = MAY_DETACH and name == "detached"
        pids.append(subprocess.Popen(["sh", "-c", shell], start_new_session=detach).pid)
        while not os.path.exists(f"{directory}/{name}.ready"):
            time.sleep(0.001)
    with open(f"{directory}/tmp", "w") as f:
        f.write(" ".join(map(str, pids)))
    os.rename(f"{directory}/tmp", f"{directory}/pids")


@task()
def terminate():
    import signal
    import subprocess

    statuses = []
    for number in signal.SIGHUP, signal.SIGINT, signal.SIGTERM:
        child = subprocess.Popen(["sleep", "10"])
        child.send_signal(number)
        statuses.append(child.wait())
    return statuses
