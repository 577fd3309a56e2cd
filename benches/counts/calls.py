"""Runs the workers.

A worker reads lines such as `grant 7`, which name a call and an id. For each it makes that call, and prints
`true` if the call took effect.

- `acquire` acquires a free lease and releases it.
- `grant` grants one item to a new player, under that player's lease.
- `purchase` grants that player another, with a source key.
- `refund` voids that source key.
- `payment` pays the order with that id through a gateway that approves it at once.
"""

import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from database import ROOT
from meters import REPLY_TIME_MAX_S, Meter
from relay import Relay

# Grants precede the larger statements, after which glibc would keep more of a session's memory.
LEDGER_CALLS = ["grant", "purchase", "refund"]
ALL_CALLS = ["acquire", *LEDGER_CALLS, "payment"]
# The first three clients share Rust's lease client, and only sqlx has a checkout.
CALLS = {"sled": LEDGER_CALLS, "postgres": LEDGER_CALLS} | dict.fromkeys(["sqlx", "node", "java"], ALL_CALLS)
# These only interpret, because a compiler works at arbitrary times. Their heaps are touched at the start.
# V8 would otherwise move whole pages of its young heap to the old one, and replace them with untouched pages.
NODE_OPTIONS = ["--max-opt=0", "--single-threaded", "--max-semi-space-size=1", "--no-page-promotion"]
JAVA_OPTIONS = ["-Xint", "-XX:+UseSerialGC", "-Xms64m", "-Xmx64m", "-XX:+AlwaysPreTouch"]
# HikariCP checks a connection that has been idle for this long. Callgrind's readings can exceed its default.
HIKARI_IDLE_TIME_S = 5
JAVA_PROPERTIES = [
    f"-Dcom.zaxxer.hikari.aliveBypassWindowMs={HIKARI_IDLE_TIME_S * 1000}",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
]
PAUSE_S = 0.005


def command(client: str, tree: Path, store_port: int, postgres_port: int, directory: str) -> list[str]:
    store, database = f"127.0.0.1:{store_port}", f"127.0.0.1:{postgres_port}/rewards"
    rust = [str(tree / "target/counts/counts-worker"), client, store]
    node = ["node", *NODE_OPTIONS, str(ROOT / "target/counts/worker.cjs")]
    java = ["java", *JAVA_OPTIONS, *JAVA_PROPERTIES]
    classpath = (tree / "target/failover/classpath").read_text()
    return {
        "sled": [*rust, directory],
        "postgres": [*rust, f"postgres://app@{database}"],
        "sqlx": [*rust, f"postgres://game@{database}"],
        "node": [*node, str(tree / "clients/node"), store, f"postgres://game@{database}"],
        "java": [*java, "-cp", classpath, "CountsWorker", store, f"jdbc:postgresql://{database}?user=game"],
    }[client]


class Worker:
    def __init__(self, process: "subprocess.Popen[str]", relays: dict[str, Relay]) -> None:
        self.process = process
        self.relays = relays
        self.last_ids = dict.fromkeys(ALL_CALLS, 0)

    def call(self, name: str) -> None:
        assert self.process.stdout
        self.last_ids[name] += 1
        print(name, self.last_ids[name], file=self.process.stdin, flush=True)
        reply = self.process.stdout.readline()
        assert reply == "true\n", f"the worker has replied {reply!r} to {name} {self.last_ids[name]}"
        self.wait_for_release()

    def wait_for_release(self) -> None:
        """A lease is released in the background, and must not share a round trip with the next call."""
        deadline = time.monotonic() + REPLY_TIME_MAX_S
        time.sleep(PAUSE_S)
        while any(relay.unanswered for relay in self.relays.values()):
            assert time.monotonic() < deadline, "a server has not replied"
            time.sleep(PAUSE_S)


@contextmanager
def running_worker(
    meter: Meter, client: str, tree: Path, store_port: int, postgres_port: int
) -> Iterator[Worker]:
    with (
        tempfile.TemporaryDirectory() as directory,
        Relay(store_port) as store,
        Relay(postgres_port) as postgres,
    ):
        metered = [*meter.command(), *command(client, tree, store.port, postgres.port, directory)]
        with subprocess.Popen(metered, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
            try:
                yield Worker(process, {"store": store, "database": postgres})
            finally:
                process.kill()
