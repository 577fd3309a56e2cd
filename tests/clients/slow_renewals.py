"""Scenarios with scripted nodes, at which renewals hang."""

import contextlib
import itertools
import math
import socket
import threading
import time

from cluster import Port, in_background, wait_until
from driver import running

# Three attempts of 2 s, the default request timeout, outlast what remains at the first renewal.
TTL_MS = 8000
# The second attempt has begun by then.
ELECTION_S = 3
OLD_LEADER, NEW_LEADER = 0, 1


class ScriptedCluster:
    """Only the new leader answers renewals, and only those that arrive after its election."""

    def __init__(self) -> None:
        self.elected_at = math.inf
        self.renewed = threading.Event()
        self.ports = [Port() for _ in range(3)]
        for node, port in enumerate(self.ports):
            port.socket.listen()
            in_background(self.accept, node)

    def accept(self, node: int) -> None:
        while True:
            in_background(self.serve, node, self.ports[node].socket.accept()[0])

    def serve(self, node: int, link: socket.socket) -> None:
        with contextlib.suppress(OSError), link, link.makefile("rb") as stream:
            while header := stream.readline():
                words = [stream.read(int(stream.readline()[1:]) + 2) for _ in range(int(header[1:]))]
                reply = self.answer(node, words[0].decode().strip().upper())
                if reply is None:
                    # Replies come in order, so this connection gets no more of them.
                    stream.read()
                else:
                    link.sendall("".join(f"{line}\r\n" for line in reply.split()).encode())

    def answer(self, node: int, command: str) -> str | None:
        """Returns the lines of the reply, separated by spaces."""
        is_elected = time.monotonic() >= self.elected_at
        if command == "INFO":
            return "$33 lease_cluster_id:00000000000000c1"
        if command == "LEASE.LEADER":
            leader, term = (NEW_LEADER, 2) if is_elected and node != OLD_LEADER else (OLD_LEADER, 1)
            return f"*3 :{node} :{leader} :{term}"
        if command == "LEASE.ACQUIRE":
            return f"*4 $7 granted :1 :{TTL_MS} :0"
        if command != "LEASE.MRENEW":
            return "+OK"
        if not self.renews_at(node):
            return None
        self.renewed.set()
        return f"*1 *2 $7 renewed :{TTL_MS}"

    def renews_at(self, node: int) -> bool:
        self.elected_at = min(self.elected_at, time.monotonic() + ELECTION_S)
        return node == NEW_LEADER and time.monotonic() >= self.elected_at


class LossyCluster(ScriptedCluster):
    """The leader stays. As under packet loss, the first three connections with a renewal stall."""

    def __init__(self) -> None:
        self.renewals = itertools.count(1)
        super().__init__()

    def renews_at(self, node: int) -> bool:
        return next(self.renewals) > 3 and node == OLD_LEADER


def assert_lease_is_kept(command: list[str], nodes: ScriptedCluster) -> None:
    with running(command, nodes.ports) as driver:
        driver.ask(f"acquire job {TTL_MS} 0", "granted")
        wait_until("the lease is renewed or lost", lambda: nodes.renewed.is_set() or driver.losses)
        driver.ask("check job", "valid")


def slow_election(command: list[str]) -> None:
    assert_lease_is_kept(command, ScriptedCluster())


def stalled_connections(command: list[str]) -> None:
    assert_lease_is_kept(command, LossyCluster())


SCENARIOS = (slow_election, stalled_connections)
