"""The tools under which processes run, and how their counters are read."""

import re
import subprocess
from collections import Counter
from pathlib import Path
from statistics import median
from typing import Protocol

# The number of these system calls depends on how threads are scheduled.
WAITS = "futex|^epoll_p?wait|^p?poll|yield|sleep"
REPLY_TIME_MAX_S = 60


class Meter(Protocol):
    def command(self) -> list[str]:
        """What precedes a program's command line. The program keeps its process id."""

    def read(self, pid: int) -> Counter[str]:
        """The counts of a process since some earlier time."""

    def typical(self, counts: list[int]) -> float:
        """The count of a call in which no timer or garbage collector ran."""


class Strace:
    """Counts system calls and page faults. Under Valgrind, both would include that tool's own."""

    def __init__(self, directory: Path) -> None:
        self.prefix = directory / "strace"
        # The threads that each process has had. The calls of one that has ended still count.
        self.threads: dict[int, set[str]] = {}

    def command(self) -> list[str]:
        selection = [f"--trace=!/{WAITS}", "--raw=all", "--signal=none"]
        return ["strace", "-D", "-ff", "-qq", *selection, f"--output={self.prefix}"]

    def read(self, pid: int) -> Counter[str]:
        threads = self.threads.setdefault(pid, set())
        threads.update(task.name for task in Path(f"/proc/{pid}/task").iterdir())
        traces = [Path(f"{self.prefix}.{thread}") for thread in threads]
        calls = sum(trace.read_bytes().count(b"\n") for trace in traces if trace.exists())
        # These are the fields after the program's name. Minor and major faults are the 10th and 12th of all.
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        return Counter({"system calls": calls, "page faults": int(fields[7]) + int(fields[9])})

    def typical(self, counts: list[int]) -> float:
        return median(counts)


class Callgrind:
    """Counts the instructions outside the kernel, without hardware counters, which most VMs lack."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.pipes = f"--vgdb-prefix={directory}/vgdb"
        self.counted: set[int] = set()

    def command(self) -> list[str]:
        tool = [
            "--tool=callgrind",
            "--instr-atstart=no",
            f"--callgrind-out-file={self.directory}/callgrind.%p",
        ]
        return ["valgrind", "--quiet", "--trace-children=yes", "--read-inline-info=no", *tool, self.pipes]

    def read(self, pid: int) -> Counter[str]:
        if pid not in self.counted:
            self.request(pid, "instrumentation on")
            self.counted.add(pid)
        threads = re.findall(r"^events-\d+: (\d+)", self.request(pid, "status internal"), re.MULTILINE)
        assert threads, f"Callgrind has no counts for process {pid}"
        return Counter({"instructions": sum(map(int, threads))})

    def typical(self, counts: list[int]) -> float:
        """Calls are slow here, so that timers fall into many of them."""
        return min(counts)

    def request(self, pid: int, command: str) -> str:
        vgdb = ["vgdb", self.pipes, f"--pid={pid}", "--max-invoke-ms=10", command]
        # Valgrind replies only to its own user.
        owner = Path(f"/proc/{pid}").stat()
        reply = subprocess.run(
            vgdb,
            user=owner.st_uid,
            group=owner.st_gid,
            capture_output=True,
            text=True,
            timeout=REPLY_TIME_MAX_S,
        )
        assert reply.returncode == 0, reply.stderr
        return reply.stdout
