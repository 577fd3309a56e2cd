"""Scenarios in which one client has many calls at once. docs/leases/clients.md states the rules."""

import itertools
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from client_relay import ClientRelays
from cluster import wait_until
from cluster_ids import LONG_MS
from driver import Driver, running
from store import single_store
from timing import CHECKS_TIMES, RENEWED_TTL_MS, within

ACQUIRES_IN_FLIGHT_MAX = 256
# The platform threads and the virtual threads of a burst.
JAVA_CALLERS = {"java": 500, "java-virtual": 10_000}
FROZEN_TTL_MS = 1000
# The time that the store and the harness may take to act on the expiries.
EXPIRY_DELAY_S = 0.1


def start(driver: Driver, call: str, names: str, mode: str = "exclusive", ttl_ms: int = LONG_MS) -> None:
    driver.ask(f"start {call} {names} {mode} {ttl_ms} {LONG_MS}", "started")


def finish(driver: Driver, *calls: str) -> None:
    for call in calls:
        driver.ask(f"finish {call}", "ok")
        driver.outcome(call, "ok")


def frozen_waiters(command: list[str]) -> None:
    """Of a frozen process's calls for a name, at most one is granted ahead of the successor."""
    # For each contended name, the names and the mode of its calls.
    requests = {
        "single": [("single", "exclusive")] * 10,
        "pair": [("pair,other", "exclusive"), ("other,pair", "exclusive")] * 5,
        "common": [(f"own-{number},common", "exclusive") for number in range(10)],
        "mixed": [("mixed", "shared"), ("mixed", "exclusive")] * 5,
        "semaphore": [("semaphore", "2")] * 20,
    }
    calls = {f"{name}-{number}": each for name in requests for number, each in enumerate(requests[name])}
    with single_store() as store, running(command, store.ports) as driver:

        def take_over(name: str) -> None:
            before = store.grants(name)
            mode = "LIMIT 2" if name == "semaphore" else ""
            reply = store.call(f"LEASE.LOCK 1 {name} successor {LONG_MS} request {mode} WAIT {LONG_MS}")
            assert reply[0] == "granted", reply
            ahead = store.grants(name) - before - 1
            assert ahead <= 1, f"{ahead} frozen calls were granted {name} ahead of the successor"
            store.call(f"LEASE.RELEASE {name} {reply[1]}")

        for call, (names, mode) in calls.items():
            start(driver, call, names, mode, FROZEN_TTL_MS)
        for name in requests:
            wait_until(f"a call waits for {name}", partial(store.is_awaited, name))
        limit_s = 2 * FROZEN_TTL_MS / 1000 + EXPIRY_DELAY_S
        with driver.stopped(), within(limit_s, "the takeover"), ThreadPoolExecutor(len(requests)) as pool:
            list(pool.map(take_over, requests))

        for call in calls:
            driver.ask(f"finish {call}", "ok")
        for call in calls:
            driver.outcome(call, "ok", "lost")


def crowd_on_another_name(command: list[str]) -> None:
    """More calls wait for one name than the client has wait connections."""
    crowd = 300
    with single_store() as store, running(command, store.ports) as driver:
        with store.holding("a"):
            driver.ask(f"burst crowd a {crowd} {crowd} {LONG_MS} {LONG_MS}", "started")
            store.wait_for_waiters(1)
            with within(0.5, "the wait for the other name"):
                with store.holding("b"):
                    start(driver, "single", "b")
                    wait_until("the call for b is in the store's queue", lambda: store.is_awaited("b"))
                driver.wait_for_entry("single")
            with within(0.5, "a wait of 0.2 s behind the crowd"):
                driver.ask(f"acquire a {LONG_MS} 200", "held")
            driver.ask(f"acquire a {LONG_MS} 0", "held")
            assert store.waiters() == 1, f"{store.waiters()} calls are in the store's queue"
        driver.outcome("crowd", "ok")
        assert store.grants("a") == 1 + crowd


def clients_take_turns(command: list[str]) -> None:
    with (
        single_store() as store,
        running(command, store.ports) as one,
        running(command, store.ports) as other,
    ):
        calls = [f"call-{number}" for number in range(4)]
        with store.holding("job"):
            for waiters, driver in enumerate((one, other), start=1):
                for call in calls:
                    start(driver, call, "job")
                store.wait_for_waiters(waiters)
        turns = list(itertools.product(calls, (one, other)))
        while turns:
            call, driver = turns.pop(0)
            driver.wait_for_entry(call)
            store.wait_for_waiters(min(2, len(turns)))
            finish(driver, call)
        assert one.entered == other.entered == calls


def order_across_modes(command: list[str]) -> None:
    with single_store() as store, running(command, store.ports) as driver:
        for call in ("reader-1", "reader-2"):
            start(driver, call, "a", "shared")
            driver.wait_for_entry(call)
        # The calls behind this one move up when it gives up.
        driver.ask(f"start impatient a exclusive {LONG_MS} 300", "started")
        start(driver, "writer", "a")
        start(driver, "reader-3", "a", "shared")
        start(driver, "pair", "b,a")
        start(driver, "reserved", "b")
        driver.outcome("impatient", "held")
        assert driver.entered == ["reader-1", "reader-2"], driver.entered
        order = ["reader-1", "reader-2", "writer", "reader-3", "pair", "reserved"]
        finish(driver, *order)
        assert driver.entered == order, driver.entered


def burst_of_free_names(command: list[str], client: str) -> None:
    """Bursts with and without a wait follow each other for longer than the TTL of an unrelated lease."""
    callers = JAVA_CALLERS.get(client, 5000 if CHECKS_TIMES else 1000)
    calls = max(callers, 50_000 if CHECKS_TIMES else 2000)
    with single_store() as store, running(command, store.ports) as driver:
        driver.ask(f"acquire unrelated {RENEWED_TTL_MS} 0", "granted")
        for burst, wait_ms in enumerate(itertools.cycle((0, LONG_MS))):
            before = store.last_token()
            driver.ask(f"burst {burst} free-{burst}-# {calls} {callers} {LONG_MS} {wait_ms}", "started")
            driver.outcome(str(burst), "ok")
            assert store.last_token() - before == calls
            assert not driver.losses, driver.losses
            if burst > 0 and store.lease("unrelated")["held"] > RENEWED_TTL_MS:
                break
        driver.ask("check unrelated", "valid")
        driver.ask("release unrelated", "released")
        wait_until("all names are released", lambda: store.call("DBSIZE") == 0)


def bounded_acquires(command: list[str]) -> None:
    """A connection that gets no replies shows how many acquires the client sends at once."""
    calls = 2 * ACQUIRES_IN_FLIGHT_MAX
    with single_store() as store:
        relays = ClientRelays([store.node])
        with running(command, relays.ports, DRIVER_TIMEOUT_MS=str(LONG_MS)) as driver:
            driver.ask(f"acquire first {LONG_MS} 0", "granted")
            relays.drop_silently()
            driver.ask(f"burst all free-# {calls} {calls} {LONG_MS} 0", "started")
            driver.outcome("all", "ok")
        sent = max(flow.discarded_requests.count(b"LEASE.ACQUIRE") for flow in relays.flows)
        assert 0 < sent <= ACQUIRES_IN_FLIGHT_MAX, f"{sent} acquires were in flight"


SCENARIOS = (
    frozen_waiters,
    crowd_on_another_name,
    clients_take_turns,
    order_across_modes,
    bounded_acquires,
)
