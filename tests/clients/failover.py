"""Freezes, kills and partitions the leader of a cluster while each Sentinel client holds a lock.

Each client runs in a probe process, which reads LEASE_SENTINELS (host:port,..; service lease-store),
LEASE_PASSWORD and, for TLS, LEASE_CA_FILE. It takes a lock of its own with a long TTL. About every 100 ms
until it is terminated, it renews the lock, reads its token, and prints `ok TOKEN` or `error TEXT`.
"""

import contextlib
import itertools
import os
import secrets
import signal
import subprocess
import threading
import time
from collections.abc import Iterator

from cluster import Node, cluster, environment, in_background, wait_for_leader, wait_until

RECOVERY_AFTER_KILL_S = 4
# The bound is for an election of one round. Split votes are random, and tests/cluster/kills.rs measures them.
ONE_ELECTION_S = 2
# A client that has not recovered by then is stuck.
STUCK_S = 30
# A client has recovered once it has renewed this many times in a row.
STEADY = 5
# These clients stay with a node that answers with errors, until it closes their connections.
STICKY_CLIENTS = ("redis-py", "ioredis", "ioredis6")
RECOVERY_FROM_STUTTER_S = 8


class Probe:
    def __init__(self, name, command, env):
        self.name = name
        self.lines = []
        self.process = subprocess.Popen(
            command,
            env=env,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )
        in_background(self.read)

    def read(self):
        for line in self.process.stdout:
            self.lines.append((time.monotonic(), line.rstrip()))

    def stop(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def results(self, since):
        """The time and success of each renewal after `since`. Other lines are the client's log."""
        lines = [(at, line) for at, line in self.lines if at > since]
        return [(at, line.startswith("ok ")) for at, line in lines if line.startswith(("ok ", "error "))]

    def wait_until_steady(self, since, within_s=STUCK_S):
        def steady():
            assert self.process.poll() is None, f"{self.name} exited"
            return [ok for _, ok in self.results(since)[-STEADY:]] == [True] * STEADY

        try:
            wait_until(f"{self.name} renews its lock", steady, within_s)
        except (AssertionError, TimeoutError):
            without_stack_frames = [line for _, line in self.lines if not line.startswith("\t")]
            print(*without_stack_frames[-40:], sep="\n")
            raise
        tokens = {int(line[3:]) for _, line in self.lines if line.startswith("ok ")}
        assert len(tokens) == 1 and min(tokens) > 0, f"{self.name} saw the tokens {tokens}"

    def recovery_s(self, fault):
        """The end of the longest gap between successes, since a reply can be in flight at the fault."""
        times = [fault, *(at for at, ok in self.results(fault) if ok)]
        return max(itertools.pairwise(times), key=lambda gap: gap[1] - gap[0])[1] - fault


@contextlib.contextmanager
def frozen(node):
    os.kill(node.pid, signal.SIGSTOP)
    yield
    os.kill(node.pid, signal.SIGCONT)


@contextlib.contextmanager
def stuttering(node: Node) -> Iterator[None]:
    """Stops the node for 0.9 s of every second, so that it answers just before a client's timeout."""
    healed = threading.Event()

    def stutter() -> None:
        while not healed.is_set():
            with frozen(node):
                healed.wait(0.9)
            healed.wait(0.1)

    thread = threading.Thread(target=stutter)
    thread.start()
    try:
        yield
    finally:
        healed.set()
        thread.join()


@contextlib.contextmanager
def killed(node):
    node.kill()
    yield
    node.start()


@contextlib.contextmanager
def partitioned(node):
    node.isolate()
    yield
    node.heal()


def inject(fault, nodes, probes, repeats=2):
    """Applies `fault` to the leader until every probe works without it. Returns their recovery times."""
    leader = wait_for_leader(nodes)
    began = time.monotonic()
    with fault(leader):
        wait_for_leader([node for node in nodes if node is not leader])
        elected = time.monotonic()
        print(f"node {leader.id} {fault.__name__}: new leader after {elected - began:.1f} s", flush=True)
        for probe in probes:
            probe.wait_until_steady(elected)
        recovery = {probe.name: probe.recovery_s(began) for probe in probes}
    wait_for_leader(nodes)
    healed = time.monotonic()
    for probe in probes:
        probe.wait_until_steady(healed)
    if fault is killed and elected - began > ONE_ELECTION_S and repeats > 0:
        print("the election took more than one round; killing the leader again", recovery, flush=True)
        return inject(fault, nodes, probes, repeats - 1)
    return recovery


def recoveries(commands, faults, tls):
    """Returns each client's recovery time after each fault."""
    password = secrets.token_hex(16)
    with cluster(password=password, relays=not tls, tls=tls) as nodes, contextlib.ExitStack() as stack:
        # The hardest case comes first: the frozen node is also the first sentinel in each client's list.
        leader = wait_for_leader(nodes)
        nodes = sorted(nodes, key=lambda node: node is not leader)
        env = os.environ | environment(nodes) | {"LEASE_PASSWORD": password}
        env |= {"LEASE_CA_FILE": str(leader.ca)} if tls else {}
        probes = []
        for name, command in commands.items():
            probes.append(Probe(name, command, env))
            stack.callback(probes[-1].stop)
        for probe in probes:
            probe.wait_until_steady(0, within_s=120)
        return {fault.__name__ + (", TLS" if tls else ""): inject(fault, nodes, probes) for fault in faults}


def leave_stuttering_node(commands: dict[str, list[str]]) -> None:
    [times] = recoveries(commands, (stuttering,), tls=False).values()
    for name, seconds in times.items():
        print(f"{name} left a stuttering leader after {seconds:.1f} s")
    assert max(times.values()) <= RECOVERY_FROM_STUTTER_S, f"more than {RECOVERY_FROM_STUTTER_S} s: {times}"


def run(commands):
    """`commands` maps each client's name to the command of its probe."""
    times = recoveries(commands, (frozen, killed, partitioned), tls=False)
    times |= recoveries(commands, (frozen, killed), tls=True)
    print(f"{'recovery (s)':12}", *(f"{fault:>11}" for fault in times))
    for name in commands:
        print(f"{name:12}", *(f"{recovery[name]:11.1f}" for recovery in times.values()))
    for fault in ("killed", "killed, TLS"):
        slow = [name for name, seconds in times[fault].items() if seconds > RECOVERY_AFTER_KILL_S]
        assert not slow, f"more than {RECOVERY_AFTER_KILL_S} s to recover from a leader {fault}: {slow}"
    if sticky := {name: command for name, command in commands.items() if name in STICKY_CLIENTS}:
        leave_stuttering_node(sticky)
