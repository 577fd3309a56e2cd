"""Rolling restarts of nodes that the clients know by name. tests/faults resolves the names, without DNS."""

import contextlib
import tempfile
from collections.abc import Iterator
from pathlib import Path

from cluster import WAIT_S, Address, Node, program, wait_for_leader, wait_until
from driver import Driver
from store import Store
from timing import CHECKS_TIMES

# On a busy machine, an election can take several rounds. Both are below the 30 s of the JVM's cache.
TTL_MS = 10_000 if CHECKS_TIMES else 20_000
# Longer than the default request timeout.
SLOW_LOOKUP_MS = 2500


def host_name(node_id: int) -> str:
    return f"node-{node_id}.test"


class Resolver:
    """The resolver of the clients' host. Like a cache, it keeps its answers until `refresh`."""

    def __init__(self, directory: str, addresses: dict[int, Address]) -> None:
        library = program().with_name("libfaults.so")
        # The loader would only warn, and the names would reach the real resolver.
        assert library.exists(), f"{library} is missing; build the package faults"
        self.addresses = addresses
        self.orders = Path(directory, "orders")
        self.environment = {
            "LD_PRELOAD": str(library),
            "FAULTS_UNDER": directory,
            "FAULTS_ORDER": str(self.orders),
        }
        self.refresh()

    def refresh(self, delay_ms: int = 0) -> None:
        answers = [f"dns {host_name(node_id)} {address.host}" for node_id, address in self.addresses.items()]
        draft = self.orders.with_suffix(".new")
        draft.write_text("\n".join([f"dns delay {delay_ms}", *answers]))
        draft.replace(self.orders)


@contextlib.contextmanager
def holders(
    commands: dict[str, list[str]], nodes: list[Node]
) -> Iterator[tuple[Resolver, dict[str, Driver]]]:
    """Yields a driver of each client, which holds a lease with the client's name."""
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        resolver = Resolver(directory, {node.id: node.client for node in nodes})
        addresses = [f"{host_name(node.id)}:{node.client.number}" for node in nodes]
        wait_for_leader(nodes)
        drivers = {}
        for name, command in commands.items():
            drivers[name] = Driver(command, addresses, **resolver.environment)
            stack.callback(drivers[name].kill)
        for name, driver in drivers.items():
            driver.reply("ready")
            driver.ask(f"acquire {name} {TTL_MS} {WAIT_S * 1000}", "granted")
        yield resolver, drivers


def stopped_in_turn(nodes: list[Node]) -> Iterator[Node]:
    """Restarts the followers and then the leader, and yields each while it is down."""
    leader = wait_for_leader(nodes)
    for node in sorted(nodes, key=lambda node: node is leader):
        node.stop()
        yield node
        node.start()
        wait_for_leader(nodes)


def slow_lookups(nodes: list[Node], resolver: Resolver) -> None:
    for _ in stopped_in_turn(nodes):
        resolver.refresh(SLOW_LOOKUP_MS)


def new_addresses(nodes: list[Node], resolver: Resolver) -> None:
    """A node's name has its old address until the next node stops. The last name is never corrected."""
    for node in stopped_in_turn(nodes):
        resolver.refresh()
        node.client.host = f"127.0.1.{node.id}"


def assert_lease_is_kept(node: Node, name: str, driver: Driver) -> None:
    def deadline_ms() -> int:
        assert not driver.losses, driver.losses
        # The node refuses reads during an election.
        with contextlib.suppress(OSError):
            lease = Store(node).lease(name)
            return int(lease["held"] + lease["remaining"])
        return 0

    # An election also adds a little to the deadline.
    later_ms = wait_until(f"node {node.id} answers", deadline_ms) + 1000
    wait_until(f"{name} is renewed", lambda: deadline_ms() > later_ms)
    driver.ask(f"acquire {name}:next {TTL_MS} {TTL_MS}", "granted")
    driver.ask(f"check {name}", "valid")
    for lease_name in (name, f"{name}:next"):
        driver.ask(f"release {lease_name}", "released")


SCENARIOS = (slow_lookups, new_addresses)
