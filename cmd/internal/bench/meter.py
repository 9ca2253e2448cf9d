"""Measures the resource usage of process trees: python meter.py PID...

It prints an empty line when it starts measuring, and the usage as JSON when its input is closed.
It is a separate process so that neither its CPU time nor a busy interpreter affects the result.
"""

import contextlib
import glob
import json
import os
import pathlib
import select
import sys
from collections.abc import Iterable, Iterator

SAMPLE_SECONDS = 0.02
SAMPLES_PER_SCAN = 5


def read(path: str) -> str:
    with contextlib.suppress(OSError):  # the process has exited
        return pathlib.Path(path).read_text()
    return ""


def number(path: str, label: str) -> int:
    rest = read(path).partition(f"\n{label}:")[2]
    return int(rest.split(maxsplit=1)[0]) if rest else 0


def stat(pid: str) -> list[str]:
    """Returns the fields after the process's name."""
    return read(f"/proc/{pid}/stat").rpartition(")")[2].split()


def processes(roots: list[str]) -> list[str]:
    """Returns the roots and their descendants, except for this process."""
    children: dict[str, list[str]] = {}
    for pid in glob.glob("[0-9]*", root_dir="/proc"):
        if int(pid) != os.getpid() and (fields := stat(pid)):
            children.setdefault(fields[1], []).append(pid)

    def walk(pids: Iterable[str]) -> Iterator[str]:
        for pid in pids:
            yield pid
            yield from walk(children.get(pid, ()))

    return list(walk(roots))


def counters(pids: list[str]) -> tuple[float, int]:
    """Returns the CPU seconds and the bytes written, including those of reaped children."""
    ticks = sum(int(field) for pid in pids for field in stat(pid)[11:15])
    written = sum(number(f"/proc/{pid}/io", "write_bytes") for pid in pids)
    return ticks / os.sysconf("SC_CLK_TCK"), written


def memory(pids: list[str]) -> tuple[dict[str, int], int]:
    """Returns each process's anonymous bytes, and their sum plus the machine's shared memory."""
    private = {pid: number(f"/proc/{pid}/status", "RssAnon") * 1024 for pid in pids}
    return private, sum(private.values()) + number("/proc/meminfo", "Shmem") * 1024


def main(roots: list[str]) -> None:
    pids = processes(roots)
    (cpu, written), (idle, idle_total) = counters(pids), memory(pids)
    print(flush=True)
    samples = peak = process_peak = 0
    while not select.select([sys.stdin], [], [], SAMPLE_SECONDS)[0]:
        samples += 1
        if samples % SAMPLES_PER_SCAN == 0:
            pids = processes(roots)
        private, total = memory(pids)
        peak = max(peak, total - idle_total)
        process_peak = max(process_peak, *(private[pid] - idle.get(pid, 0) for pid in pids))
    final_cpu, final_written = counters(processes(roots))
    usage = {
        "CPU": final_cpu - cpu,
        "written": (final_written - written) / 1e6,
        "peak": peak / 1e6,
        "process peak": process_peak / 1e6,
    }
    print(json.dumps(usage))


if __name__ == "__main__":
    main(sys.argv[1:])
