"""Scenarios in which a client's addresses belong to different clusters. Each node is a cluster of its own."""

import contextlib
import re
import socket
import subprocess
import time
from collections.abc import Iterator

from cluster import HOST, WAIT_S, Node, Port, cluster, program, wait_until
from driver import running

LONG_MS = 10 * WAIT_S * 1000
ACQUIRE = f"acquire job {LONG_MS} 0"
# After a change of cluster, an acquire takes this long.
TTL_MS = 3000


def info(node: Node, field: str) -> str:
    with socket.create_connection((HOST, node.client.number), WAIT_S) as link, link.makefile("rb") as stream:
        link.sendall(b"INFO\r\n")
        text = stream.read(int(stream.readline()[1:])).decode()
    return str(re.findall(rf"{field}:(\w+)", text)[0])


def restart(node: Node) -> None:
    node.kill()
    node.start()


@contextlib.contextmanager
def two_clusters() -> Iterator[tuple[Node, Node]]:
    with cluster(1) as (one,), cluster(1) as (other,):
        yield one, other


def assert_refused(command: list[str], expected: list[str]) -> None:
    ended = subprocess.run(command, input="", capture_output=True, text=True, timeout=WAIT_S)
    assert ended.returncode != 0, "the client connected"
    assert all(text in ended.stderr for text in expected), ended.stderr


def clusters_without_a_majority(command: list[str]) -> None:
    with two_clusters() as (one, other):
        members = [f"{node.client} is in {info(node, 'lease_cluster_id')}" for node in (one, other)]
        assert_refused([*command, f"{one.client},{other.client}"], members)


def stray_node(command: list[str]) -> None:
    """The stray node is listed first, and is still refused when it is the only one left."""
    with (
        two_clusters() as (stray, real),
        running(command, [stray.client, real.client, real.client]) as driver,
    ):
        driver.ask(ACQUIRE, "granted")
        real.kill()
        driver.ask(ACQUIRE, "error")
        assert info(stray, "lease_leases") == "0"


def pinned_cluster(command: list[str]) -> None:
    with two_clusters() as (stray, real):
        pin = info(real, "lease_cluster_id")
        with running(command, [stray.client, stray.client, real.client], pin) as driver:
            driver.ask(ACQUIRE, "granted")
            assert info(real, "lease_leases") == "1"
        address = str(stray.client)
        assert_refused([*command, address, pin], [address, pin, info(stray, "lease_cluster_id")])


def emptied_cluster(command: list[str]) -> None:
    """Each acquire is held off for its own TTL, whether it was queued before the change or comes later."""
    with (
        cluster(1) as (node,),
        running(command, [node.client], DRIVER_TIMEOUT_MS="2000") as idle,
        running(command, [node.client]) as waiter,
    ):
        idle.ask(f"acquire job {LONG_MS} {LONG_MS}", "granted")
        calls = {"queued": "job exclusive", "several": "job,other exclusive", "shared": "job shared"}
        for call, request in calls.items():
            waiter.ask(f"start {call} {request} {TTL_MS} {LONG_MS}", "started")
            waiter.ask(f"finish {call}", "ok")
        wait_until("the first call is in the store's queue", lambda: info(node, "lease_waiters") != "0")
        changed_at = time.monotonic()
        restart(node)

        # This client learns of the change only from the connections that these calls open.
        idle.ask(f"start deadline a,b shared {LONG_MS} 100", "started")
        idle.ask("finish deadline", "ok")
        idle.ask(f"acquire free {LONG_MS} 0", "error")
        idle.outcome("deadline", "error")
        cause = "HOLDOFF the cluster id changed"
        wait_until("the error names the cause", lambda: cause in idle.ask(ACQUIRE, "error").text)
        for call in calls:
            assert waiter.outcome(call, "ok").at - changed_at >= TTL_MS / 1000, f"{call} was granted early"
        assert info(node, "lease_leases") == "0"


def restored_cluster(command: list[str]) -> None:
    """Of three addresses, one is dead, one is frozen, and one comes back with a restored directory."""
    dead, frozen = Port(), Port()
    frozen.socket.listen()
    with cluster(1) as (node,):
        old, new = node.directory / "old", node.directory / "new"
        node.arguments.remove("--memory")
        node.arguments += ["--data-dir", old]
        restart(node)
        old_id = info(node, "lease_cluster_id")
        with running(command, [dead, node.client, frozen]) as driver:
            driver.ask(ACQUIRE, "granted")
            node.kill()
            restore = [program(), "restore", old, "--data-dir", new, "--hold-off", "1s"]
            subprocess.run(restore, check=True, stdout=subprocess.DEVNULL)
            node.arguments[-1] = new
            restart(node)
            assert info(node, "lease_cluster_id") != old_id
            driver.ask(f"acquire job {TTL_MS} {WAIT_S * 1000 // 2}", "granted")


SCENARIOS = (clusters_without_a_majority, stray_node, pinned_cluster, emptied_cluster, restored_cluster)
