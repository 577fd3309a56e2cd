"""Runs the upgrade loop of deploy/README.md while each client holds leases, and fails if one is lost.

Every restarted node gets a new loopback address, and its old one stops answering. Every node and client has
its own DNS cache, which expires at a random phase. tests/faults resolves the names, without DNS.

Clients are given as in scenarios.py. The cluster starts on $LEASE_TEST_OLD_SERVER, if that is set.
"""

import argparse
import contextlib
import os
import random
import shlex
import socket
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path

from cluster import WAIT_S, Port, clean_up_on_sigterm, program, wait_until
from driver import Driver, running
from host_names import Resolver, host_name

README = Path(__file__).parents[2] / "deploy/README.md"
DOCUMENTED_CACHE_S = 30
TTL_MS = 10_000
LEASES_PER_CLIENT = 4
# The arguments are the program and the nodes' admin addresses. A deletion waits for a line of input.
KUBECTL = """
program=$1 admins=("${@:2}")
kubectl() {
    case $1 in
        exec) "$program" cluster health --admin "http://${admins[${2##*-}]}" 2>&1 ;;
        delete) echo "delete ${3##*-}"; read -r || exit ;;
    esac
}
"""


class Pod:
    """A node with its own resolver, which gets new client and peer addresses at each restart."""

    def __init__(self, node_id: int, directory: Path) -> None:
        self.id, self.log = node_id, directory / f"{node_id}.log"
        self.client, self.admin, self.peer = Port(), Port(), Port()
        self.arguments: list[object] = ["--listen", self.client, "--admin", self.admin]
        self.arguments += ["--node-id", node_id, "--peer-listen", self.peer]
        self.arguments += ["--data-dir", directory / str(node_id)]
        self.environment: dict[str, str] = {}
        self.abandoned: list[socket.socket] = []

    def launch(self, server: Path) -> None:
        command = [str(word) for word in (server, *self.arguments)]
        with self.log.open("w") as log:
            environment = os.environ | self.environment
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=environment)

    def is_ready(self) -> bool:
        assert self.process.poll() is None, self.log.read_text()
        return "ready resp=" in self.log.read_text()

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def replace(self, generation: int) -> None:
        self.process.terminate()
        assert self.process.wait(WAIT_S) == 0, self.log.read_text()
        for port in (self.client, self.peer):
            # Once its backlog is full, a socket drops attempts to connect, as a vanished host does.
            port.socket.listen(0)
            self.abandoned.append(port.socket)
            port.bind(f"127.{self.id}.{generation // 256}.{generation % 256}", port.number)
        self.launch(program())


@contextlib.contextmanager
def dns_cache(pods: list[Pod], cache_s: float) -> Iterator[dict[str, str]]:
    """Yields the environment for a process with a cache of its own."""
    with tempfile.TemporaryDirectory() as directory:
        resolver, stopped = Resolver(directory, {pod.id: pod.client for pod in pods}), threading.Event()

        def expire(after_s: float) -> None:
            while not stopped.wait(after_s):
                resolver.refresh()
                after_s = cache_s

        thread = threading.Thread(target=expire, args=[random.uniform(0, cache_s)])
        thread.start()
        try:
            yield resolver.environment
        finally:
            stopped.set()
            thread.join()


def upgrade(pods: list[Pod], generation: int, cache_s: float) -> None:
    loop = README.read_text().split("### Upgrade")[1].split("```")[1].removeprefix("bash")
    loop = loop.replace(f"sleep {DOCUMENTED_CACHE_S}", f"sleep {cache_s}")
    limit_s = len(pods) * (2 * cache_s + WAIT_S)
    command = ["timeout", str(limit_s), "bash", "-c", KUBECTL + loop, "upgrade", str(program())]
    command += [str(pod.admin) for pod in pods]
    replaced = []
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as shell:
        for line in shell.stdout or ():
            if line.startswith("delete "):
                replaced.append(pods[int(line.split()[1])])
                replaced[-1].replace(generation)
                print(file=shell.stdin, flush=True)
    assert shell.returncode == 0 and replaced == pods, "\n".join(pod.log.read_text() for pod in pods)


def run(commands: dict[str, list[str]], upgrades: int, cache_s: float) -> None:
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        pods = [Pod(node_id, Path(directory)) for node_id in (1, 2, 3)]
        members = ",".join(f"{pod.id}={host_name(pod.id)}:{pod.peer.number}" for pod in pods)
        for pod in pods:
            pod.arguments += ["--cluster", members]
            pod.environment = stack.enter_context(dns_cache(pods, cache_s))
            pod.launch(Path(os.environ.get("LEASE_TEST_OLD_SERVER", program())))
            stack.callback(pod.kill)
        wait_until("the nodes are ready", lambda: all(pod.is_ready() for pod in pods))

        addresses = [f"{host_name(pod.id)}:{pod.client.number}" for pod in pods]
        holders: dict[str, Driver] = {}
        for name, command in commands.items():
            environment = stack.enter_context(dns_cache(pods, cache_s))
            driver = stack.enter_context(running(command, addresses, **environment))
            holders |= {f"{name}:{number}": driver for number in range(LEASES_PER_CLIENT)}
        for lease, driver in holders.items():
            driver.ask(f"acquire {lease} {TTL_MS} {WAIT_S * 1000}", "granted")

        for generation in range(1, upgrades + 1):
            upgrade(pods, generation, cache_s)
            for lease, driver in holders.items():
                assert not driver.losses, driver.losses
                driver.ask(f"check {lease}", "valid")
            print(f"upgrade {generation}: all {len(holders)} leases are held", flush=True)
        for lease, driver in holders.items():
            driver.ask(f"release {lease}", "released")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("clients", nargs="+", metavar="NAME=COMMAND")
    parser.add_argument("--upgrades", type=int, default=20)
    parser.add_argument(
        "--cache", type=float, default=DOCUMENTED_CACHE_S, metavar="SECONDS", help="also the loop's pause"
    )
    parser.add_argument("--seed", type=int, default=0, help="chooses the phases of the caches")
    arguments = parser.parse_args()
    pairs = (client.partition("=") for client in arguments.clients)
    commands = {name: shlex.split(command) for name, _, command in pairs}
    if not all(commands.values()):
        parser.error("each client must be given as NAME=COMMAND")
    if arguments.upgrades < 1 or arguments.cache <= 0:
        parser.error("--upgrades and --cache must be positive")
    random.seed(arguments.seed)
    clean_up_on_sigterm()
    run(commands, arguments.upgrades, arguments.cache)


if __name__ == "__main__":
    main()
