"""Checks that every success that a client reports is in the wallet exactly once after PostgreSQL failovers.

Run tests/failover/build first. LEASE_TEST_PROGRAMS must have postgres-pair and failover-worker.
"""

import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Literal

from database import Pair, cancel_waits, install, query
from relay import Relay
from workers import CALLERS, Worker, commands

Fault = Literal["kill", "freeze"]

LOOK_EVERY_S = 0.2
WAIT_MAX_S = 60
WITHOUT_CONFIRMATION = """
    CREATE OR REPLACE FUNCTION ledger.ledger_commit_id() RETURNS text LANGUAGE sql AS 'SELECT NULL::text'
"""


def wait_for_each(workers: list[Worker], what: str, condition: Callable[[Worker], bool]) -> None:
    deadline = time.monotonic() + WAIT_MAX_S
    while late := [worker.name for worker in workers if not condition(worker)]:
        assert time.monotonic() < deadline, f"{late} did not {what} within {WAIT_MAX_S} s"
        time.sleep(LOOK_EVERY_S)


def wait_for_successes(workers: list[Worker], start: float) -> None:
    wait_for_each(workers, "pay every player", lambda worker: len(worker.recovery_times(start)) == CALLERS)


@contextmanager
def running(chosen: dict[str, list[str]]) -> Iterator[list[Worker]]:
    workers: list[Worker] = []
    with ExitStack() as stack:
        for name, command in chosen.items():
            workers.append(Worker(name, command, first_player=1 + len(workers) * CALLERS))
            stack.callback(workers[-1].stop)
        wait_for_successes(workers, time.monotonic())
        yield workers
    for worker in workers:
        assert worker.process.returncode == 0, f"{worker.name} has exited with {worker.process.returncode}"


def cancel_during_stall(workers: list[Worker], port: int) -> Counter[str]:
    """Cancels waits until each worker has ended a call that began in the stall. Counts their failures."""
    start = time.monotonic()

    def has_ended_a_call(worker: Worker) -> bool:
        if len(worker.reports_since(start)) > CALLERS:
            return True
        cancel_waits(port)
        return False

    wait_for_each(workers, "end a call in the stall", has_ended_a_call)
    return Counter(
        worker.name for worker in workers for report in worker.reports_since(start) if not report.is_paid
    )


def print_recovery(workers: list[Worker], promotion: float) -> None:
    wait_for_successes(workers, promotion)
    for worker in workers:
        times = worker.recovery_times(promotion)
        print(f"  {worker.name}: first success in {min(times):.1f} s, every caller in {max(times):.1f} s")


def fail_over(pair: Pair, relay: Relay, workers: list[Worker], fault: Fault) -> Counter[str]:
    """Runs one round, and counts each worker's failures during its stall."""
    print(f"stall, cancel the waits, {fault}, promote")
    pair.run("stall")
    failures = cancel_during_stall(workers, pair.primary)
    print(f"  failures during the stall: {dict(failures)}")
    pair.run(fault)
    pair.run("promote")
    relay.target = pair.primary
    print_recovery(workers, time.monotonic())
    return failures


def successes(worker: Worker) -> Counter[tuple[int, str]]:
    return Counter((report.player, report.event) for report in worker.reports if report.is_paid)


def entries(worker: Worker, port: int) -> Counter[tuple[int, str]]:
    rows = query(port, "SELECT player, event FROM ledger.ledger_history")
    return Counter((int(player), event) for player, event in rows if int(player) in worker.players)


def check_ledger(workers: list[Worker], port: int) -> None:
    expected_balances: Counter[int] = Counter()
    for worker in workers:
        paid, stored = successes(worker), entries(worker, port)
        assert not paid - stored, f"{worker.name} reported successes that are lost: {list(paid - stored)}"
        assert not stored - paid, f"{worker.name} has repeated or unreported entries: {list(stored - paid)}"
        assert set(stored.values()) == {1}, f"{worker.name} paid an event twice: {stored.most_common(1)}"
        expected_balances.update(player for player, _ in paid)
        print(f"{worker.name}: each of {len(paid)} successes is in the ledger once")
    rows = query(port, "SELECT player, balance FROM wallet")
    balances = Counter({int(player): int(balance) for player, balance in rows})
    assert balances == expected_balances, f"the wallet has {balances} instead of {expected_balances}"
    differences = query(port, "SELECT * FROM ledger.ledger_audit_wallet('wallet')")
    assert not differences, f"the wallet audit found {differences}"


def failovers_lose_no_success() -> None:
    with Pair() as pair, Relay(pair.primary) as relay:
        install(pair.primary)
        with running(commands([pair.primary, pair.standby], relay.port)) as workers:
            # The freeze is last, because the next standby gets a port that is not in the lists of hosts.
            stalls = [fail_over(pair, relay, workers, fault) for fault in ("kill", "kill", "freeze")]
        check_ledger(workers, pair.primary)
    for worker in workers:
        assert all(failures[worker.name] for failures in stalls), f"{worker.name} did not fail in every stall"


def sqlx_loses_successes_without_the_confirmation() -> None:
    with Pair() as pair, Relay(pair.primary) as relay:
        install(pair.primary)
        query(pair.primary, WITHOUT_CONFIRMATION)
        with running({"sqlx": commands([], relay.port)["sqlx"]}) as [worker]:
            fail_over(pair, relay, [worker], "kill")
        lost = successes(worker) - entries(worker, pair.primary)
    assert lost, "the test cannot detect a lost success"
    print(f"sqlx: {len(lost)} successes are lost, as expected")


if __name__ == "__main__":
    for test in (failovers_lose_no_success, sqlx_loses_successes_without_the_confirmation):
        print(f"\n>>> {test.__name__}")
        test()
