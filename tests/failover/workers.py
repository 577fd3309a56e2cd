"""Runs the workers, and records what they report.

A worker's last two arguments are its first player and its number of callers. Each caller has one player,
grants it 1 gold for one event after another, and repeats each grant until it succeeds. The worker prints
`paid PLAYER EVENT` for each success, and `failed PLAYER EVENT` for each error that can be retried. When its
standard input ends, it finishes the current grants and exits.
"""

import subprocess
import threading
import time
from contextlib import suppress
from dataclasses import dataclass

from database import ROOT, program

CALLERS = 8
EXIT_TIME_MAX_S = 30


def commands(ports: list[int], moving_port: int) -> dict[str, list[str]]:
    """sqlx and pg take one address, which must follow the primary. The other drivers take a list."""
    hosts = ",".join(f"127.0.0.1:{port}" for port in ports)
    moving_url = f"postgres://game@127.0.0.1:{moving_port}/rewards"
    classpath = (ROOT / "target/failover/classpath").read_text()
    java = ["java", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.log.com.zaxxer=error"]
    jdbc_url = f"jdbc:postgresql://{hosts}/rewards?user=game&targetServerType=primary&socketTimeout=10"
    return {
        "own": [program("failover-worker"), "own", f"postgres://app@{hosts}/rewards"],
        "sqlx": [program("failover-worker"), "sqlx", moving_url],
        "node": ["node", str(ROOT / "tests/failover/node/dist/worker.js"), moving_url],
        "java": [*java, "-cp", classpath, "FailoverWorker", jdbc_url],
    }


@dataclass(frozen=True)
class Report:
    time: float
    is_paid: bool
    player: int
    event: str


class Worker:
    def __init__(self, name: str, command: list[str], first_player: int) -> None:
        self.name = name
        self.players = range(first_player, first_player + CALLERS)
        self.reports: list[Report] = []
        command = [*command, str(first_player), str(CALLERS)]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.reader = threading.Thread(target=self.read_reports, daemon=True)
        self.reader.start()

    def read_reports(self) -> None:
        assert self.process.stdout
        for line in self.process.stdout:
            outcome, player, event = line.split()
            self.reports.append(Report(time.monotonic(), outcome == "paid", int(player), event))

    def reports_since(self, start: float) -> list[Report]:
        assert self.process.poll() is None, f"{self.name} has exited with {self.process.returncode}"
        return [report for report in self.reports if report.time >= start]

    def recovery_times(self, start: float) -> list[float]:
        """The seconds from `start` to the next success, for each caller that has had one."""
        times: dict[int, float] = {}
        for report in self.reports_since(start):
            if report.is_paid:
                times.setdefault(report.player, report.time - start)
        return list(times.values())

    def stop(self) -> None:
        assert self.process.stdin
        self.process.stdin.close()
        with suppress(subprocess.TimeoutExpired):
            self.process.wait(EXIT_TIME_MAX_S)
        self.process.kill()
        self.process.wait()
        self.reader.join()
