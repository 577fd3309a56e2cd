"""A single node in memory, which a scenario inspects and uses without the client under test."""

import contextlib
import socket
from collections.abc import Iterator
from typing import Any, BinaryIO

from cluster import WAIT_S, Node, cluster, wait_until
from cluster_ids import LONG_MS, info

LEASE_FIELDS = ("owner", "token", "remaining", "held", "waiters")


def read_reply(stream: BinaryIO) -> Any:
    line = stream.readline().decode()
    kind, text = line[:1], line[1:-2]
    if kind in ("", "-"):
        raise OSError(text or "the connection was closed")
    if kind in "$*" and text == "-1":
        return None
    if kind == "$":
        return stream.read(int(text) + 2)[:-2].decode()
    if kind == "*":
        return [read_reply(stream) for _ in range(int(text))]
    return int(text) if kind == ":" else text


class Store:
    def __init__(self, node: Node) -> None:
        self.node = node
        self.ports = [node.client]

    def call(self, command: str) -> Any:
        with socket.create_connection((self.node.client.host, self.node.client.number), WAIT_S) as link:
            link.sendall(f"{command}\r\n".encode())
            return read_reply(link.makefile("rb"))

    @contextlib.contextmanager
    def holding(self, name: str) -> Iterator[None]:
        outcome, token, *_ = self.call(f"LEASE.ACQUIRE {name} harness {LONG_MS} WAIT {LONG_MS}")
        assert outcome == "granted", outcome
        yield
        self.call(f"LEASE.RELEASE {name} {token}")

    def lease(self, name: str) -> dict[str, Any]:
        """Fails if the name is free."""
        fields = self.call(f"LEASE.GET {name}")
        assert fields, f"{name} is free; its leases ended as {self.end_reasons(name)}"
        return dict(zip(LEASE_FIELDS, fields, strict=False))

    def history(self, name: str) -> list[list[Any]]:
        """Returns the name's events, oldest first."""
        return list(reversed(self.call(f"LEASE.HISTORY {name} COUNT 1000")))

    def grants(self, name: str) -> int:
        return sum(event == "granted" for event, *_ in self.history(name))

    def end_reasons(self, name: str) -> list[str]:
        return [reason for event, *_, reason in self.history(name) if event == "ended"]

    def last_token(self) -> int:
        return int(info(self.node, "lease_last_token"))

    def waiters(self) -> int:
        """Counts the waiters for all names."""
        return int(info(self.node, "lease_waiters"))

    def is_awaited(self, name: str) -> bool:
        fields = self.call(f"LEASE.GET {name}")
        return bool(fields and fields[LEASE_FIELDS.index("waiters")])

    def wait_for_waiters(self, count: int) -> None:
        wait_until(f"the store has {count} waiters", lambda: self.waiters() >= count)

    def wait_for_renewal(self, name: str) -> None:
        def deadline_ms() -> int:
            lease = self.lease(name)
            return int(lease["held"] + lease["remaining"])

        # The margin covers the rounding of both fields.
        later_ms = deadline_ms() + 100
        wait_until(f"{name} is renewed", lambda: deadline_ms() > later_ms)


@contextlib.contextmanager
def single_store() -> Iterator[Store]:
    with cluster(1) as (node,):
        yield Store(node)
