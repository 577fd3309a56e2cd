"""The servers, and a ledger that is installed as the manual describes."""

import os
import subprocess
from pathlib import Path
from typing import Literal

ROOT = Path(__file__).resolve().parents[2]
ROLES = """
    CREATE USER owner IN ROLE pg_read_all_stats;
    CREATE USER game;
    CREATE USER app;
    CREATE DATABASE rewards OWNER owner;
"""


def program(name: str) -> str:
    return str(Path(os.environ["LEASE_TEST_PROGRAMS"], name))


def query(port: int, sql: str, role: str = "owner", database: str = "rewards") -> list[list[str]]:
    url = f"postgres://{role}@127.0.0.1:{port}/{database}"
    psql = ["psql", "--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1", url]
    return [row.split("|") for row in subprocess.check_output(psql, input=sql, text=True).splitlines()]


def manual_sql(containing: str, page: str = "operate/postgres.md") -> str:
    command = [ROOT / "tests/clients/code-block", ROOT / "docs" / page]
    return subprocess.check_output([*command, "sql", containing], text=True)


def install(port: int) -> None:
    query(port, ROLES, role="postgres", database="postgres")
    installer = subprocess.check_output(ROOT / "scripts/ledger-schema", text=True)
    query(port, f"CREATE SCHEMA ledger; SET search_path = ledger; {installer}")
    query(port, manual_sql("-- wallet.sql", "ledger/own-tables.md") + manual_sql("ON wallet TO game"))
    # `Ledger::on_postgres` needs the privileges of the service.
    query(port, manual_sql("SCHEMA ledger TO app") + "GRANT SELECT, INSERT, UPDATE ON wallet TO app")


def cancel_waits(port: int) -> None:
    cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
    query(port, cancel, role="postgres")


class Pair:
    """A primary and its synchronous standby. Both are removed when the `with` block ends."""

    def __enter__(self) -> "Pair":
        pipe = subprocess.PIPE
        self.launcher = subprocess.Popen(program("postgres-pair"), stdin=pipe, stdout=pipe, text=True)
        self.read_ports()
        return self

    def __exit__(self, *_: object) -> None:
        self.launcher.communicate()

    def run(self, command: Literal["stall", "freeze", "kill", "promote"]) -> None:
        print(command, file=self.launcher.stdin, flush=True)
        self.read_ports()

    def read_ports(self) -> None:
        assert self.launcher.stdout
        ports = self.launcher.stdout.readline().split()
        assert ports, "postgres-pair has failed"
        self.primary, self.standby = map(int, ports)
