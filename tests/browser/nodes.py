"""Starts nodes, and opens their dashboards."""

import contextlib
import hashlib
import os
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator

from client import Client
from driver import Browser
from page import addresses, wait_for, wait_for_text

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "clients"))
from cluster import Control, Node, cluster, program

PASSWORD = "pässwörd-密码"
USERS = {
    "backup": "~* &* +@admin",
    "looker": "~* &* +@read",
    "oncall": "~* &* +@force",
    "tenant": "~tenant:* +@read",
}


@contextlib.contextmanager
def dashboard(opened: Browser) -> Iterator[tuple[Node, Client]]:
    with cluster(1) as [node]:
        resp, admin = addresses(node)
        opened.open(admin)
        wait_for_text(opened, "#state", "Ready")
        yield node, Client(resp)


def user_line(name: str, password: str, rules: str) -> str:
    return f"user {name} on #{hashlib.sha256(password.encode()).hexdigest()} {rules}\n"


@contextlib.contextmanager
def guarded_dashboard(opened: Browser, more_users: str = "") -> Iterator[Client]:
    """Each of USERS has its name as its password, and the user root has PASSWORD. The key `job` is set."""
    with tempfile.TemporaryDirectory() as home:
        users = pathlib.Path(home, "users")
        lines = [user_line(name, name, rules) for name, rules in USERS.items()]
        users.write_text("".join([*lines, user_line("root", PASSWORD, "~* &* +@all"), more_users]))
        with cluster(1, flags=["--users-file", users]) as [node]:
            resp, admin = addresses(node)
            client = Client(resp)
            assert client.call("AUTH", "root", PASSWORD) == "+OK\r\n"
            client.call("SET", "job", "worker")
            opened.open(admin)
            yield client


@contextlib.contextmanager
def empty_node(*flags: str) -> Iterator[Node]:
    """Starts a node that waits for `cluster init` or `cluster add`."""
    control = Control("single")
    with tempfile.TemporaryDirectory() as home, control.process:
        node = Node(control, 1, pathlib.Path(home), None)
        peer = f"127.0.0.1:{control.request('free_port')}"
        node.arguments += ["--data-dir", pathlib.Path(home, "data"), "--peer-listen", peer, *flags]
        node.spawn()
        wait_for("the node listens", lambda: is_listening(node))
        yield node


def is_listening(node: Node) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((node.admin.host, node.admin.number)) == 0


def initialize(node: Node, hold_off: str) -> None:
    command = [program(), "cluster", "init", "--hold-off", hold_off, "--admin", str(node.admin)]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    node.wait_until_ready()


@contextlib.contextmanager
def paused(node: Node) -> Iterator[None]:
    assert node.pid
    os.kill(node.pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(node.pid, signal.SIGCONT)
