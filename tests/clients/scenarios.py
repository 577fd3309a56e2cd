"""Runs the project's own clients through the same faults, all at once on three nodes.

Each client is given as NAME=COMMAND, where COMMAND starts a driver as described in driver.py.
scripts/suites/clients builds the drivers and calls this program.
"""

import argparse
import contextlib
import itertools
import math
import shlex
import socket
import sys
import time
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, TypeVar

import cluster_ids
import host_names
import lifecycle
import slow_renewals
import waiting
from client_relay import ClientRelays
from cluster import HOST, WAIT_S, Node, clean_up_on_sigterm, cluster, wait_for_leader, wait_until
from driver import Driver, Line
from failover import frozen, killed, partitioned
from store import read_reply
from timing import CHECKS_TIMES

DEFAULT_TTL_MS = 10_000
SHORT_TTL_MS = 2_000
# Longer than any wait of these tests, so that nothing passes because a lease expired.
LONG_MS = 10 * WAIT_S * 1000

T = TypeVar("T")


def send(node: Node, request: bytes) -> Any:
    """Returns the reply to a request that is safe to repeat, and repeats it during an election."""

    def attempt() -> list[Any]:
        with contextlib.suppress(OSError), socket.create_connection((HOST, node.client.number), 5) as link:
            link.sendall(request)
            return [read_reply(link.makefile("rb"))]
        return []

    return wait_until(f"node {node.id} answers {request!r}", attempt)[0]


def token_of(reply: Line) -> int:
    return int(reply.text.split()[1])


class Client:
    """Two processes of one client. `worker` connects to the nodes directly, and `rival` through relays."""

    def __init__(self, name: str, command: list[str], nodes: list[Node]) -> None:
        self.name = name
        # The harness asks this node, which no scenario disturbs.
        self.witness = nodes[-1]
        self.relays = ClientRelays(nodes)
        self.worker = Driver(command, [node.client for node in nodes])
        self.rival = Driver(command, self.relays.ports)

    def finish(self) -> None:
        self.worker.finish()
        self.rival.finish()

    def stored(self, name: str) -> dict[str, Any]:
        """The lease as the store has it. Empty if the name is free."""
        fields = send(self.witness, f"LEASE.GET {name}\r\n".encode()) or []
        return dict(zip(("owner", "token", "remaining", "held", "waiters"), fields, strict=False))

    def wait_for_renewal(self, name: str, token: int) -> None:
        least = math.inf

        def renewed() -> bool:
            nonlocal least
            lease = self.stored(name)
            assert lease.get("token") == token, f"{name} had the token {token}, and is now {lease}"
            least = min(least, lease["remaining"])
            # An election also adds a little to the remaining time.
            return bool(lease["remaining"] > least + 1000)

        wait_until(f"{name} is renewed", renewed)


def take(driver: Driver, name: str, ttl_ms: int) -> int:
    return token_of(driver.ask(f"acquire {name} {ttl_ms} {LONG_MS}", "granted"))


def lost_replies(client: Client) -> None:
    name = f"{client.name}:lost-reply"
    trap = client.relays.catch(name, forwards=True)
    client.rival.send(f"acquire {name} {LONG_MS} 0")
    token = wait_until("the acquire is applied", lambda: client.stored(name).get("token"))
    assert trap.request, "the relay missed the acquire"
    trap.close_connection()
    assert token_of(client.rival.reply("granted")) == token, "the retry got another token"

    trap = client.relays.catch("LEASE.RELEASE", name, forwards=True)
    client.rival.send(f"release {name}")
    wait_until("the release is applied", lambda: not client.stored(name))
    assert trap.request, "the relay missed the release"
    successor = take(client.worker, name, LONG_MS)
    trap.close_connection()
    client.rival.reply("released")
    assert client.stored(name).get("token") == successor, "the repeated release ended the next lease"
    client.worker.ask(f"release {name}", "released")


def late_request(client: Client) -> None:
    """The first attempt arrives after its retry was refused and the name has become free."""
    name = f"{client.name}:late-request"
    take(client.worker, name, LONG_MS)
    trap = client.relays.catch(name, forwards=False)
    client.rival.send(f"acquire {name} {LONG_MS} 0")
    wait_until("the relay has caught the acquire", lambda: trap.request)
    trap.close_connection()
    client.rival.reply("held")
    client.worker.ask(f"release {name}", "released")
    send(client.witness, trap.request)
    wait_until("the late request holds nothing", lambda: not client.stored(name))


def stopped_client(client: Client) -> None:
    name = f"{client.name}:stopped"
    token = take(client.worker, name, SHORT_TTL_MS)
    with client.worker.stopped():
        successor = take(client.rival, name, LONG_MS)
        client.worker.send(f"check {name}")
    client.worker.reply("invalid")
    client.worker.loss(name)
    client.worker.ask(f"release {name}", "gone")
    assert client.stored(name).get("token") == successor > token
    client.rival.ask(f"release {name}", "released")


def cut_off_client(client: Client) -> float:
    """Returns how long before its successor's grant the client reported the loss."""
    name = f"{client.name}:cut-off"
    token = take(client.rival, name, SHORT_TTL_MS)
    client.relays.connected.clear()
    grant = client.worker.ask(f"acquire {name} {LONG_MS} {LONG_MS}", "granted")
    client.rival.ask(f"check {name}", "invalid")
    loss = client.rival.loss(name)
    client.relays.connected.set()
    client.rival.ask(f"release {name}", "gone")
    assert client.stored(name).get("token") == token_of(grant) > token
    client.worker.ask(f"release {name}", "released")
    return grant.at - loss.at


def forced_release(client: Client) -> None:
    name = f"{client.name}:forced"
    take(client.worker, name, DEFAULT_TTL_MS)
    send(client.witness, f"LEASE.FORCE {name} maintenance\r\n".encode())
    loss = client.worker.loss(name).text
    assert "forced" in loss.removeprefix(f"lost {name}"), loss
    client.worker.ask(f"check {name}", "invalid")
    client.worker.ask(f"release {name}", "gone")


def hold_with_waiter(client: Client, fault: str, ttl_ms: int) -> int:
    name = f"{client.name}:{fault}"
    token = take(client.worker, name, ttl_ms)
    client.rival.send(f"acquire {name} {ttl_ms} {LONG_MS}")
    wait_until("the rival waits", lambda: client.stored(name).get("waiters") == 1)
    return token


def recover(client: Client, fault: str, tokens: dict[str, int], began: float) -> tuple[float, float]:
    """Returns the time from the fault to a new grant, and from the release to the waiter's grant."""
    for attempt in itertools.count():
        other = f"{client.name}:{fault}:{attempt}"
        grant = client.worker.ask(f"acquire {other} {LONG_MS} 0", "granted", "error")
        if grant.text.startswith("granted"):
            break
        assert grant.at - began < WAIT_S, grant.text
    client.worker.ask(f"release {other}", "released")

    name, token = f"{client.name}:{fault}", tokens[client.name]
    client.wait_for_renewal(name, token)
    client.worker.ask(f"check {name}", "valid")
    released = time.monotonic()
    client.worker.ask(f"release {name}", "released")
    successor = client.rival.reply("granted")
    assert token_of(successor) > token_of(grant) > token
    client.rival.ask(f"release {name}", "released")
    assert not client.worker.losses and not client.rival.losses
    return grant.at - began, successor.at - released


def each(clients: list[Client], step: Callable[[Client], T]) -> dict[str, T]:
    """Runs `step` for all clients at once, and exits if it fails for any."""
    return at_once({client.name: partial(step, client) for client in clients})


def at_once(steps: dict[str, Callable[[], T]]) -> dict[str, T]:
    pool = ThreadPoolExecutor(len(steps))
    futures = {name: pool.submit(step) for name, step in steps.items()}
    pool.shutdown(wait=False)
    failed = {name: error for name, future in futures.items() if (error := future.exception())}
    for name, error in failed.items():
        print(f"{name} FAILED", *traceback.format_exception(error), sep="\n", file=sys.stderr)
    if failed:
        sys.exit(f"failed: {', '.join(failed)}")
    return {name: future.result() for name, future in futures.items()}


@contextlib.contextmanager
def started(commands: dict[str, list[str]], nodes: list[Node]) -> Iterator[tuple[list[Client], Node]]:
    """Yields new processes of each client, and the leader, which is the first address that they know."""
    leader = wait_for_leader(nodes)
    nodes = sorted(nodes, key=lambda node: node is not leader)
    with contextlib.ExitStack() as stack:
        clients = [Client(name, command, nodes) for name, command in commands.items()]
        drivers = [driver for client in clients for driver in (client.worker, client.rival)]
        for driver in drivers:
            stack.callback(driver.kill)
        for driver in drivers:
            driver.reply("ready")
        yield clients, leader
        each(clients, Client.finish)


def report(title: str, seconds: dict[str, float]) -> None:
    print(f"{title:52}", *(f"{name} {value:5.2f} s " for name, value in seconds.items()), flush=True)


def run(commands: dict[str, list[str]], within_s: float | None) -> list[str]:
    """Returns the missed time limits."""
    missed = []
    # On a busy machine, an election can take several rounds.
    ttl_ms = DEFAULT_TTL_MS if within_s else 2 * DEFAULT_TTL_MS
    with cluster(relays=True) as nodes:
        for inject in (killed, frozen, partitioned):
            fault = inject.__name__
            with started(commands, nodes) as (clients, leader):
                tokens = each(clients, partial(hold_with_waiter, fault=fault, ttl_ms=ttl_ms))
                began = time.monotonic()
                with inject(leader):
                    times = each(clients, partial(recover, fault=fault, tokens=tokens, began=began))
            recovery = {name: first for name, (first, _) in times.items()}
            report(f"{fault} leader: works again after", recovery)
            report("    a waiter is granted after the release within", {n: t[1] for n, t in times.items()})
            slow = [name for name, seconds in recovery.items() if within_s and seconds > within_s]
            missed += [f"{name} needed more than {within_s} s after a {fault} leader" for name in slow]

        with started(commands, nodes) as (clients, _):
            for scenario in (lost_replies, late_request, stopped_client, forced_release):
                each(clients, scenario)
                print(f"{scenario.__name__.replace('_', ' ')}: ok", flush=True)
            notice = each(clients, cut_off_client)
            report("cut-off client: loss reported ahead of the grant by", notice)
            late = [name for name, seconds in notice.items() if within_s and seconds < 0]
            missed += [f"{name} reported a loss after the next grant" for name in late]
    return missed


def run_on_own_nodes(commands: dict[str, list[str]], *scenarios: Callable[[list[str]], None]) -> None:
    for scenario in scenarios:
        at_once({name: partial(scenario, command) for name, command in commands.items()})
        print(f"{scenario.__name__.replace('_', ' ')}: ok", flush=True)


def run_host_names(commands: dict[str, list[str]]) -> None:
    with cluster() as nodes:
        for scenario in host_names.SCENARIOS:
            with host_names.holders(commands, nodes) as (resolver, drivers):
                scenario(nodes, resolver)
                check = partial(host_names.assert_lease_is_kept, wait_for_leader(nodes))
                at_once({name: partial(check, name, driver) for name, driver in drivers.items()})
            print(f"{scenario.__name__.replace('_', ' ')}: ok", flush=True)


def run_bursts(commands: dict[str, list[str]]) -> None:
    # A timed burst needs an idle host, and each burst keeps two cores busy.
    groups = [[name] for name in commands] if CHECKS_TIMES else [list(commands)]
    for names in groups:
        at_once({name: partial(waiting.burst_of_free_names, commands[name], name) for name in names})
    print("burst of free names: ok", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("clients", nargs="+", metavar="NAME=COMMAND")
    parser.add_argument(
        "--within",
        type=float,
        metavar="SECONDS",
        help="fail if a client recovers more slowly or reports a loss late; needs an idle machine",
    )
    parser.add_argument("--only", choices=["host-names"], help="run only these scenarios")
    arguments = parser.parse_args()
    pairs = (client.partition("=") for client in arguments.clients)
    commands = {name: shlex.split(command) for name, _, command in pairs}
    if not all(commands.values()):
        parser.error("each client must be given as NAME=COMMAND")
    clean_up_on_sigterm()
    if arguments.only:
        run_host_names(commands)
        return
    run_bursts(commands)
    # This driver differs from the other Java driver only in the threads of a burst.
    commands.pop("java-virtual", None)
    run_on_own_nodes(commands, *cluster_ids.SCENARIOS, *slow_renewals.SCENARIOS)
    run_on_own_nodes(commands, *waiting.SCENARIOS, *lifecycle.SCENARIOS)
    run_host_names(commands)
    # The Rust client has no `close`: its leases keep it running.
    if closable := {name: command for name, command in commands.items() if name != "rust"}:
        run_on_own_nodes(closable, *lifecycle.CLOSE_SCENARIOS)
    if missed := run(commands, arguments.within):
        sys.exit("\n".join(missed))


if __name__ == "__main__":
    main()
