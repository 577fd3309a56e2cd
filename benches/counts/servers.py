"""PostgreSQL and a lease-store node, each under a meter."""

import os
import shlex
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from urllib.request import urlopen

from database import program, query
from meters import Meter

from cluster import Port, wait_until

# The manual's grants for a worker, and those that `Ledger::on_postgres` adds.
SETUP = """
    SELECT ledger.ledger_keep_balances();
    GRANT USAGE ON SCHEMA ledger TO game;
    GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA ledger TO game;
    GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA ledger TO app;
    GRANT USAGE, SELECT ON ALL SEQUENCES IN SCHEMA ledger TO app;

    CREATE TABLE orders (id text PRIMARY KEY, price bigint NOT NULL, paid boolean NOT NULL DEFAULT false);
    INSERT INTO orders SELECT id, 1999 FROM generate_series(1, 1000) id;
    GRANT SELECT, UPDATE ON orders TO game;
"""


class Postgres:
    def __init__(self, port: int) -> None:
        self.port = port
        self.run("CREATE USER game; CREATE USER app IN ROLE game")

    def run(self, sql: str, database: str = "postgres") -> list[list[str]]:
        return query(self.port, f"SET client_min_messages = warning; {sql}", "postgres", database)

    def install(self, tree: Path) -> None:
        """Replaces the database `rewards` with one that has the tree's ledger."""
        self.run("DROP DATABASE IF EXISTS rewards WITH (FORCE); CREATE DATABASE rewards")
        installer = subprocess.check_output(tree / "scripts/ledger-schema", text=True)
        self.run(f"SET reward.schema = ledger; {installer}; RESET search_path; {SETUP}", "rewards")

    def sessions(self) -> list[int]:
        """The process ids of a worker's sessions."""
        rows = self.run("SELECT pid FROM pg_stat_activity WHERE usename <> 'postgres' ORDER BY pid")
        return [int(pid) for (pid,) in rows]

    def end_sessions(self) -> None:
        for pid in self.sessions():
            self.run(f"SELECT pg_terminate_backend({pid}, 60000)")


@contextmanager
def running_postgres(meter: Meter, directory: Path) -> Iterator[Postgres]:
    """with-servers takes the programs from the PATH, so wrappers in `directory` add the meter."""
    programs = Path(subprocess.check_output(["pg_config", "--bindir"], text=True).strip())
    # Autovacuum would change the plans at an arbitrary time.
    server = [*meter.command(), str(programs / "postgres"), "-c", "autovacuum=off"]
    for name, command in ("initdb", [str(programs / "initdb")]), ("postgres", server):
        (directory / name).write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
        (directory / name).chmod(0o755)
    launch = [program("with-servers"), "--postgres", "sh", "-c", 'echo "$PGPORT"; cat']
    environment = os.environ | {"PATH": f"{directory}:{os.environ['PATH']}"}
    with subprocess.Popen(launch, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment) as launcher:
        assert launcher.stdout
        yield Postgres(int(launcher.stdout.readline()))


@contextmanager
def running_store(meter: Meter, tree: Path) -> Iterator[tuple[int, int]]:
    """Yields the process id and the port of a single node, which syncs to a new directory."""
    client, admin = Port(), Port()

    def is_ready() -> bool:
        assert node.poll() is None, "the node has exited"
        with suppress(OSError), urlopen(f"http://{admin}/readyz"):
            return True
        return False

    with tempfile.TemporaryDirectory() as data:
        options = ["--data-dir", data, "--listen", str(client), "--admin", str(admin)]
        command = [*meter.command(), str(tree / "target/counts/lease-store"), *options]
        with subprocess.Popen(
            command, env=os.environ | {"LEASE_STORE_LOG": "error"}, stdout=subprocess.DEVNULL
        ) as node:
            try:
                wait_until("the node is ready", is_ready)
                yield node.pid, client.number
            finally:
                node.kill()
