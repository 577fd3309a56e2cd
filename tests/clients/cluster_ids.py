"""Scenarios in which a client's addresses belong to different clusters. Each node is a cluster of its own."""

import contextlib
import re
import socket
import subprocess
from collections.abc import Iterator

from cluster import HOST, WAIT_S, Node, Port, cluster, program, wait_until
from driver import running

LONG_MS = 10 * WAIT_S * 1000
ACQUIRE = f"acquire job {LONG_MS} 0"


def info(node: Node, field: str) -> str:
    with socket.create_connection((HOST, node.client.number), WAIT_S) as link, link.makefile("rb") as stream:
        link.sendall(b"INFO\r\n")
        text = stream.read(int(stream.readline()[1:])).decode()
    return str(re.findall(rf"{field}:(\w+)", text)[0])


def restart(node: Node) -> None:
    node.kill()
    node.start()
    wait_until("the node is ready", node.is_ready)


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


def restarted_test_server(command: list[str]) -> None:
    with cluster(1) as (node,), running(command, [node.client]) as driver:
        driver.ask(ACQUIRE, "granted")
        restart(node)
        driver.ask(ACQUIRE, "granted")


def restored_cluster(command: list[str]) -> None:
    """Of three addresses, one is dead, one is frozen, and one comes back with a restored directory."""
    dead, frozen = Port(), Port()
    frozen.socket.listen()
    with cluster(1) as (node,):
        old, new = node.log.with_name("old"), node.log.with_name("new")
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
            driver.ask(f"acquire job {LONG_MS} {WAIT_S * 1000 // 2}", "granted")


SCENARIOS = (clusters_without_a_majority, stray_node, pinned_cluster, restarted_test_server, restored_cluster)
