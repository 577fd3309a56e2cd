"""Upgrades a release's cluster and PostgreSQL ledger while that release's clients use them.

Usage: upgrade.py RELEASE_TREE. scripts/compat builds that tree, and provides the database server.

A worker's arguments are the store's addresses, the database's URL, its first player and its number of
callers. It installs the schema, as a starting application does. Each caller then repeats one round:

1. A purchase of 100 gold, of which 30 are refunded.
2. A purchase that is refunded whole, and a sale that is voided.
3. A sale for 10 gold, in a fenced transaction that also inserts a row of `entrant`.
4. Except in Rust, the checkout of an order.

It prints `paid PLAYER ROUND` after each round, and exits at the first error or when its input ends.
"""

import os
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

from database import program, query
from failovers import running, wait_for_successes
from workers import Worker

from cluster import Node, cluster, wait_for_leader

OLD = Path(sys.argv[1])
PORT = int(os.environ["PGPORT"])
GOLD_PER_ROUND = 60
TABLES = """
    CREATE TABLE entrant (player bigint);
    CREATE TABLE orders (id text PRIMARY KEY, fulfilments int NOT NULL DEFAULT 0);
"""
KEPT_BALANCES = """
    SELECT ledger.ledger_keep_balances();
    CREATE VIEW wallet AS TABLE ledger.ledger_kept_balances;
"""
UNGUARDED_WALLET = """
    CREATE TABLE wallet (player text, item text, balance bigint NOT NULL, PRIMARY KEY (player, item));
    CREATE FUNCTION credit(entry ledger.ledger_entry) RETURNS bigint LANGUAGE sql AS $$
        INSERT INTO wallet VALUES (entry.player_id, entry.item, entry.amount)
        ON CONFLICT (player, item) DO UPDATE SET balance = wallet.balance + entry.amount RETURNING balance
    $$;
    SELECT ledger.ledger_set_wallet('credit', spends => true, guarded => false);
"""


def url(database: str) -> str:
    return f"postgres://game@127.0.0.1:{PORT}/{database}"


def commands(nodes: list[Node], database: str) -> dict[str, list[str]]:
    servers = ",".join(str(node.client) for node in nodes)
    classpath = (OLD / "target/failover/classpath").read_text()
    java = ["java", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"]
    jdbc_url = f"jdbc:postgresql://127.0.0.1:{PORT}/{database}?user=game"
    return {
        "sqlx": [str(OLD / "target/debug/upgrade-worker"), servers, url(database)],
        "node": ["node", str(OLD / "tests/failover/node/worker.mjs"), servers, url(database)],
        "java": [*java, "-cp", classpath, "UpgradeWorker", servers, jdbc_url],
    }


def wait_for_rounds(workers: list[Worker]) -> None:
    """The first round to end may have begun before this call."""
    for _ in range(2):
        wait_for_successes(workers, time.monotonic())


def check_ledger(workers: list[Worker], database: str) -> None:
    def counts(sql: str) -> Counter[int]:
        return Counter({int(key): int(count) for key, count in query(PORT, sql, "game", database)})

    done = {(report.player, report.event) for worker in workers for report in worker.reports}
    rounds = Counter(player for player, _ in done)
    gold = Counter({player: GOLD_PER_ROUND * count for player, count in rounds.items()})
    assert counts("SELECT player, balance FROM wallet WHERE item = 'gold'") == gold
    assert counts("SELECT player, balance FROM wallet WHERE item = 'ticket'") == rounds
    assert counts("SELECT player, count(*) FROM entrant GROUP BY player") == rounds
    buyers = {player for worker in workers if worker.name != "sqlx" for player in worker.players}
    orders = sum(rounds[player] for player in buyers)
    assert counts("SELECT fulfilments, count(*) FROM orders GROUP BY fulfilments") == {1: orders}
    assert counts("SELECT 1, count(*) FROM ledger.payment_attempt") == {1: orders}
    subprocess.run([program("reward-ledger"), "audit", "--store", url(database)], check=True)
    print(f"{len(done)} rounds and {orders} orders were each applied once")


def upgrade(database: str, wallet: str, server: Path) -> None:
    query(PORT, f"CREATE DATABASE {database} OWNER game", "postgres", "postgres")
    migrate = ["migrate", "--store", url(database), "--schema", "ledger"]
    subprocess.run([OLD / "target/debug/reward-ledger", *migrate], check=True, capture_output=True)
    query(PORT, TABLES + wallet, "game", database)
    server.unlink(missing_ok=True)
    server.symlink_to(OLD / "target/debug/lease-store")

    with cluster() as nodes:
        with running(commands(nodes, database)) as workers:
            server.unlink()
            server.symlink_to(program("lease-store"))
            for node in nodes:
                node.stop()
                node.start()
                wait_for_leader(nodes)
                wait_for_rounds(workers)
            subprocess.run([program("reward-ledger"), *migrate], check=True)
            wait_for_rounds(workers)
        # The release's programs start again, as after a rollback, and repeat their first rounds.
        with running(commands(nodes, database)) as restarted:
            wait_for_rounds(restarted)
    check_ledger(workers + restarted, database)


if __name__ == "__main__":
    query(PORT, "CREATE USER game", "postgres", "postgres")
    with tempfile.TemporaryDirectory() as directory:
        link = Path(directory, "lease-store")
        os.environ["LEASE_TEST_SERVER"] = str(link)
        for name, setup in ("kept_balances", KEPT_BALANCES), ("unguarded_wallet", UNGUARDED_WALLET):
            print(f"\n>>> {name}")
            upgrade(name, setup, link)
