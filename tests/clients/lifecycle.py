"""Scenarios in which a client starts, reconnects or closes. docs/leases/clients.md states the rules."""

import contextlib
import time

from client_relay import ClientRelays
from cluster import wait_until
from cluster_ids import LONG_MS, restart
from driver import Driver, running
from store import single_store
from timing import CHECKS_TIMES, RENEWED_TTL_MS, within
from waiting import finish, start

ACQUIRE = f"acquire job {LONG_MS} 0"
REQUEST_TIMEOUT_S = 2
OPERATION_TIMEOUT_S = 5
# On a busy host, a process can need more than the default timeout to start.
STARTUP_SETTINGS = {} if CHECKS_TIMES else {"DRIVER_TIMEOUT_MS": str(LONG_MS)}


def close_during_work(command: list[str]) -> None:
    with (
        single_store() as store,
        running(command, store.ports, DRIVER_CLOSE_TIMEOUT_MS=str(LONG_MS)) as driver,
    ):
        driver.ask(f"acquire plain {LONG_MS} 0", "granted")
        start(driver, "work", "a,b", ttl_ms=RENEWED_TTL_MS)
        driver.wait_for_entry("work")
        start(driver, "first-waiter", "a")
        start(driver, "second-waiter", "a")
        store.wait_for_waiters(1)

        driver.ask("close closing", "started")
        driver.outcome("first-waiter", "error")
        driver.outcome("second-waiter", "error")
        driver.ask(ACQUIRE, "error")
        wait_until("the wait is cancelled", lambda: store.waiters() == 0)
        store.wait_for_renewal("a")
        driver.ask("check work", "valid")
        assert "closing" not in driver.outcomes, "close returned during the work"

        with within(0.5, "closing after the work"):
            finish(driver, "work")
            driver.outcome("closing", "ok")
        assert store.end_reasons("a") == store.end_reasons("b") == ["released"]
        assert store.end_reasons("plain") == [], "the plain lease was not left to expire"
        driver.finish()


def work_outlasts_close(command: list[str]) -> None:
    with single_store() as store, running(command, store.ports, DRIVER_CLOSE_TIMEOUT_MS="200") as driver:
        start(driver, "work", "job", ttl_ms=RENEWED_TTL_MS)
        driver.wait_for_entry("work")
        with within(0.7, "closing with a timeout of 0.2 s"):
            driver.ask("close closing", "started")
            driver.outcome("closing", "ok")
        driver.ask("check work", "invalid")
        reasons = wait_until("the lease ends", lambda: store.end_reasons("job"))
        assert reasons == ["expired"], reasons
        driver.ask("finish work", "ok")
        driver.outcome("work", "lost")
        driver.finish()


def store_starts_late(command: list[str]) -> None:
    """A refused connection leaves no trace, so a relay at a second address shows when the client begins."""
    with single_store() as store, contextlib.ExitStack() as stack:
        store.node.kill()
        relays = ClientRelays([store.node])
        driver = Driver(command, [*store.ports, *relays.ports], **STARTUP_SETTINGS)
        stack.callback(driver.kill)
        wait_until("the client begins to connect", lambda: relays.flows)
        time.sleep(0.5)
        restart(store.node)
        driver.reply("ready")
        driver.ask(ACQUIRE, "granted")


def paused_while_connecting(command: list[str]) -> None:
    with single_store() as store, contextlib.ExitStack() as stack:
        relays = ClientRelays([store.node])
        relays.connected.clear()
        driver = Driver(command, relays.ports, **STARTUP_SETTINGS)
        stack.callback(driver.kill)
        wait_until("the client begins to connect", lambda: relays.flows)
        with driver.stopped():
            time.sleep((OPERATION_TIMEOUT_S if CHECKS_TIMES else REQUEST_TIMEOUT_S) + 0.2)
        relays.connected.set()
        driver.reply("ready")
        driver.ask(ACQUIRE, "granted")


def created_while_store_is_down(command: list[str]) -> None:
    with single_store() as store:
        store.node.kill()
        with running(command, store.ports, DRIVER_LAZY="1", DRIVER_TIMEOUT_MS="1000") as driver:
            start(driver, "patient", "job")
            with within(1 + REQUEST_TIMEOUT_S, "the failure of all calls with a timeout of 1 s"):
                driver.ask(f"burst refused free-# 1000 1000 {LONG_MS} 0", "started")
                driver.outcome("refused", "error")
            restart(store.node)
            driver.wait_for_entry("patient")


def dropped_idle_connections(command: list[str]) -> None:
    """Each kind of request in turn is the first to find that all connections are dead."""
    with single_store() as store:
        relays = ClientRelays([store.node])
        with running(command, relays.ports) as driver:
            # Concurrent waits fill the pool of wait connections.
            names = [f"busy-{number}" for number in range(4)]
            with contextlib.ExitStack() as stack:
                for name in names:
                    stack.enter_context(store.holding(name))
                    start(driver, name, name)
                store.wait_for_waiters(len(names))
            finish(driver, *names)

            with store.holding("busy"), within(OPERATION_TIMEOUT_S, "joining the store's queue"):
                relays.drop_silently()
                start(driver, "waiter", "busy")
                store.wait_for_waiters(1)
            finish(driver, "waiter")

            for request, reply in ((ACQUIRE, "granted"), ("release job", "released")):
                # This reopens the connections that the previous step did not use.
                driver.ask(f"acquire other {LONG_MS} 0", "granted")
                driver.ask("release other", "released")
                relays.drop_silently()
                driver.ask(request, reply)
            assert store.end_reasons("job") == ["released"]


def dropped_renewal_connection(command: list[str]) -> None:
    with single_store() as store:
        relays = ClientRelays([store.node])
        with running(command, relays.ports) as driver:
            driver.ask("acquire job 6000 0", "granted")
            store.wait_for_renewal("job")
            relays.drop_silently()
            store.wait_for_renewal("job")
            driver.ask("check job", "valid")


CLOSE_SCENARIOS = (close_during_work, work_outlasts_close)
SCENARIOS = (
    store_starts_late,
    paused_while_connecting,
    created_while_store_is_down,
    dropped_idle_connections,
    dropped_renewal_connection,
)
