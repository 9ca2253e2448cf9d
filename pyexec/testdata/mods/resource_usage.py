"""Tasks that use known amounts of memory, CPU time and file I/O."""

import atexit
import mmap
import os
import subprocess
import sys
import time

from coflux import task

MIB = 1 << 20

AT_IMPORT = b"x" * (40 * MIB)

CHILD = """
import sys, time
kept = b"x" * (100 << 20)
while time.process_time() < 0.3:
    pass
print(flush=True)
sys.stdin.read()
"""


def work(seconds):
    end = time.process_time() + seconds
    while time.process_time() < end:
        pass


@task()
def spike():
    size = len(b"x" * (200 * MIB))
    work(0.3)
    return size


@task()
def children():
    """Starts three children that are still running when it returns."""
    global started
    started = [
        subprocess.Popen(
            [sys.executable, "-c", CHILD], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        for _ in range(3)
    ]
    for child in started:
        child.stdout.readline()
    atexit.register(time.sleep, 600)  # the test ends the process


@task()
def files():
    with open("data", "wb") as file:
        for _ in range(200):
            file.write(b"x" * MIB)
    with open("data", "rb") as file:
        while file.read(MIB):
            pass
        global mapped
        mapped = mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ)
    os.remove("data")
    atexit.register(time.sleep, 600)
    work(0.1)
    return mapped.find(b"y")


@task()
def crash():
    kept = b"x" * (200 * MIB)
    work(0.3)
    os.kill(os.getpid(), 9)
    return len(kept)


@task(reuse_process=True)
def reused_process(size, seconds):
    work(seconds)
    return len(b"x" * (size * MIB))


@task(needs={"cpu": 2})
def cpu_weight():
    with open("/proc/self/cgroup") as file:
        own = file.read().strip().rpartition("::")[2]
    with open(f"/sys/fs/cgroup{own}/cpu.weight") as file:
        return int(file.read())
