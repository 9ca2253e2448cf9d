import ctypes
import os
import signal
import threading
import time

from coflux import task


def beat(file, letter):
    """Appends a letter to a file until the file "stop" exists beside it."""
    while not os.path.exists(os.path.join(os.path.dirname(file), "stop")):
        with open(file, "a") as out:
            out.write(letter)
        time.sleep(0.002)


def detach():
    if "COFLUX_TEST_PORTABLE" not in os.environ:
        os.setsid()


def in_child(function):
    pid = os.fork()
    if pid == 0:
        try:
            function()
        finally:
            os._exit(0)
    return pid


@task()
def beat_everywhere(file):
    """Writes from its main thread, a thread, a child, a session, an orphan and a series of processes."""
    signal.signal(signal.SIGHUP, signal.SIG_IGN)

    def session():
        detach()
        beat(file, "s")

    def orphan():
        detach()
        in_child(lambda: beat(file, "o"))

    def once():
        with open(file, "a") as out:
            out.write("f")

    def series():
        while not os.path.exists(os.path.join(os.path.dirname(file), "stop")):
            os.waitpid(in_child(once), 0)

    children = [in_child(f) for f in (lambda: beat(file, "c"), session, orphan, series)]
    threading.Thread(target=beat, args=(file, "t")).start()
    try:
        beat(file, "m")
    finally:
        open(file + ".cleanup", "w").close()
    return [os.waitpid(pid, 0)[1] for pid in children]


@task()
def beat_with_traced_child(file):
    def traced():
        ctypes.CDLL(None).ptrace(0, 0, 0, 0)  # PTRACE_TRACEME
        beat(file, "c")

    os.waitpid(in_child(traced), 0)


@task()
def spawn_slowly(fifo):
    """Waits in vfork until something opens the FIFO."""
    actions = [(os.POSIX_SPAWN_OPEN, 0, fifo, os.O_RDONLY, 0)]
    return os.waitpid(os.posix_spawn("/bin/true", ["true"], {}, file_actions=actions), 0)[1]
