"""Starts lease-store nodes for the client tests, through the program node-control of tests/servers."""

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
from dataclasses import dataclass
from pathlib import Path
from typing import Any

HOST = "127.0.0.1"
WAIT_S = 60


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


@dataclass
class Address:
    host: str
    number: int

    def __str__(self) -> str:
        return f"{self.host}:{self.number}"


class Port(Address):
    """A port that stays reserved while its server is down: it is bound here, but never listened on."""

    def __init__(self):
        self.bind(HOST, 0)

    def bind(self, host, number):
        self.host = host
        self.socket = socket.socket()
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.socket.bind((host, number))
        self.number = self.socket.getsockname()[1]


class Control:
    """A node-control process. It kills its nodes when its input ends."""

    def __init__(self, topology: str) -> None:
        command = [str(program().with_name("node-control")), topology]
        # In its own session, it survives Ctrl-C and cleans up.
        self.process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True
        )
        self.lock = threading.Lock()

    def request(self, request: object) -> Any:
        assert self.process.stdout
        with self.lock:
            print(json.dumps(request), file=self.process.stdin, flush=True)
            reply = self.process.stdout.readline()
        assert reply, f"node-control failed at {request}"
        return json.loads(reply)


class Node:
    """Changes to `client` and `arguments` take effect at the next start."""

    def __init__(self, control: Control, node_id: int, directory: Path, ca: Path | None) -> None:
        self.control, self.id, self.directory, self.ca = control, node_id, directory, ca
        self.client = Address(HOST, control.request("free_port"))
        self.admin = Address(HOST, control.request("free_port"))
        self.arguments: list[object] = []
        if ca:
            name = ca.with_name(f"node-{node_id}")
            self.arguments += ["--tls-cert", f"{name}.pem", "--tls-key", f"{name}.key", "--tls-ca", ca]
        self.pid: int | None = None

    def spawn(self) -> None:
        addresses = {"listen": str(self.client), "admin": str(self.admin)}
        arguments = [str(argument) for argument in self.arguments]
        self.pid = self.control.request({"spawn": {"id": self.id, "arguments": arguments, **addresses}})

    def wait_until_ready(self) -> None:
        self.control.request({"wait_until_ready": self.id})

    def start(self) -> None:
        self.spawn()
        self.wait_until_ready()

    def stop(self) -> None:
        self.control.request({"stop": self.id})
        self.pid = None

    def kill(self) -> None:
        if self.pid:
            self.control.request({"kill": self.id})
        self.pid = None

    def isolate(self) -> None:
        """Holds the node's peer traffic until `heal`. The cluster must have relays."""
        self.control.request({"isolate": self.id})

    def heal(self) -> None:
        self.control.request("heal")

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
        "LEASE_NODES": "\n".join(f"{node.client} {node.admin} {node.pid}" for node in nodes),
        "LEASE_SENTINELS": ",".join(str(node.client) for node in nodes),
    }


@contextlib.contextmanager
def cluster(size=3, *, flags=(), password=None, relays=False, tls=False):
    """Yields the nodes once they are ready. A single node keeps its data in memory. Relays exclude TLS."""
    control = Control({1: "single", 3: "relayed" if relays else "cluster"}[size])
    with tempfile.TemporaryDirectory() as name, control.process:
        directory = Path(name)
        ca = directory / "ca.pem" if tls else None
        if tls:
            subprocess.run([program(), "certs", "--dir", directory], check=True, stdout=subprocess.DEVNULL)
        nodes = [Node(control, node_id, directory, ca) for node_id in range(1, size + 1)]
        if password:
            (directory / "password").write_text(password)
            flags = [*flags, "--password-file", directory / "password"]
        for node in nodes:
            node.arguments += ["--memory", *flags] if size == 1 else flags
            node.spawn()
        for node in nodes:
            node.wait_until_ready()
        yield nodes
