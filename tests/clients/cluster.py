"""Starts lease-store nodes on free ports, for the client tests and the example workers.

Usage: cluster.py COMMAND..

Runs COMMAND against three nodes of $LEASE_TEST_PROGRAMS/lease-store, and sets for it:
    LEASE_NODES       a line for each node: client address, admin address, process id
    LEASE_SENTINELS   the client addresses, separated by commas
"""

import contextlib
import json
import os
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from pathlib import Path

HOST = "127.0.0.1"
WAIT_S = 60
# The dialing node's id in the peer handshake, as in tests/src/proxy/connection.rs.
HELLO_SENDER = slice(28, 36)


def wait_until(what, condition, within_s=WAIT_S):
    deadline = time.monotonic() + within_s
    while not (found := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"not within {within_s} s: {what}")
        time.sleep(0.05)
    return found


def program():
    return Path(os.environ["LEASE_TEST_PROGRAMS"], "lease-store")


def in_background(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


def clean_up_on_sigterm():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))


class Port:
    """A port that stays reserved while its server is down: it is bound here, but never listened on."""

    def __init__(self):
        self.bind(HOST, 0)

    def bind(self, host, number):
        self.host = host
        self.socket = socket.socket()
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.socket.bind((host, number))
        self.number = self.socket.getsockname()[1]

    def __str__(self):
        return f"{self.host}:{self.number}"


class Relay(Port):
    """Forwards peer connections to a node, and holds their bytes while either end is partitioned."""

    def __init__(self, node, nodes):
        super().__init__()
        self.node, self.nodes = node, nodes
        self.socket.listen()
        in_background(self.accept)

    def accept(self):
        while True:
            in_background(self.serve, self.socket.accept()[0])

    def serve(self, caller):
        with caller, contextlib.suppress(OSError):
            hello = caller.recv(HELLO_SENDER.stop, socket.MSG_PEEK | socket.MSG_WAITALL)
            sender = int.from_bytes(hello[HELLO_SENDER], "little")
            ends = [node for node in self.nodes if node.id in (sender, self.node.id)]
            with socket.create_connection((HOST, self.node.peer.number)) as callee:
                in_background(self.copy, callee, caller, ends)
                self.copy(caller, callee, ends)

    @staticmethod
    def copy(source, target, ends):
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(65536):
                for node in ends:
                    node.connected.wait()
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)


class Node:
    def __init__(self, node_id, directory, ca):
        self.id, self.ca = node_id, ca
        self.client, self.admin, self.peer = Port(), Port(), Port()
        self.log = directory / f"{node_id}.log"
        self.arguments = ["--listen", self.client, "--admin", self.admin]
        if ca:
            name = ca.with_name(f"node-{node_id}")
            self.arguments += ["--tls-cert", f"{name}.pem", "--tls-key", f"{name}.key", "--tls-ca", ca]
        self.process = None
        # Cleared to partition the node from its peers, if the cluster has relays.
        self.connected = threading.Event()
        self.connected.set()

    def start(self):
        with self.log.open("w") as log:
            self.process = subprocess.Popen([program(), *map(str, self.arguments)], stdout=log, stderr=log)

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def is_ready(self):
        if self.process.poll() is not None:
            raise RuntimeError(f"node {self.id} exited:\n{self.log.read_text()}")
        return "ready resp=" in self.log.read_text()

    def status(self):
        url = f"{'https' if self.ca else 'http'}://{self.admin}/v1/cluster"
        context = ssl.create_default_context(cafile=self.ca) if self.ca else None
        try:
            with urllib.request.urlopen(url, timeout=2, context=context) as response:
                return json.load(response)
        except OSError:
            return {}


def wait_for_leader(nodes):
    """Returns the one among `nodes` that they all name as the leader."""

    def agreed():
        named = {node.status().get("leader") for node in nodes}
        return next((node for node in nodes if named == {node.id}), None)

    return wait_until("the nodes agree on a leader", agreed)


def environment(nodes):
    return {
        "LEASE_NODES": "\n".join(f"{node.client} {node.admin} {node.process.pid}" for node in nodes),
        "LEASE_SENTINELS": ",".join(str(node.client) for node in nodes),
    }


@contextlib.contextmanager
def cluster(size=3, *, flags=(), password=None, relays=False, tls=False):
    """Yields the nodes once they are ready. A single node keeps its data in memory. Relays exclude TLS."""
    with tempfile.TemporaryDirectory() as name, contextlib.ExitStack() as stack:
        directory = Path(name)
        ca = directory / "ca.pem" if tls else None
        if tls:
            subprocess.run([program(), "certs", "--dir", directory], check=True, stdout=subprocess.DEVNULL)
        nodes = [Node(node_id, directory, ca) for node_id in range(1, size + 1)]
        members = ",".join(f"{node.id}={Relay(node, nodes) if relays else node.peer}" for node in nodes)
        if password:
            (directory / "password").write_text(password)
            flags = [*flags, "--password-file", directory / "password"]
        for node in nodes:
            member = ["--node-id", node.id, "--cluster", members, "--peer-listen", node.peer]
            storage = ["--memory"] if size == 1 else [*member, "--data-dir", directory / str(node.id)]
            node.arguments += [*storage, *flags]
            stack.callback(node.kill)
            node.start()
        for node in nodes:
            wait_until(f"node {node.id} is ready", node.is_ready)
        yield nodes


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    clean_up_on_sigterm()
    with cluster() as started:
        sys.exit(subprocess.call(sys.argv[1:], env=os.environ | environment(started)))
