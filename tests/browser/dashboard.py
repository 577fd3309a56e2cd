"""Uses the dashboard of a node as a person does, at several widths, in light and dark, by keyboard and with a password.

Usage: dashboard.py DIRECTORY

Starts $LEASE_TEST_PROGRAMS/lease-store in memory. Somebody holds leases and somebody waits; the page shows them, names as text,
and ends one by force, with a reason. Others ask for a password, and three are a cluster. Screenshots go to DIRECTORY.
"""

import contextlib
import hashlib
import pathlib
import sys
import tempfile
import threading
from collections.abc import Iterator

from client import Client
from driver import SCHEMES, WIDTHS, Browser, browser
from figures import FIGURES
from forces import FORCES
from incidents import INCIDENTS
from page import addresses, open_lease, press_force, text_of, wait_for, wait_for_text
from visits import VISITS

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "clients"))
from cluster import Node, cluster, wait_for_leader

# A name that would run as a script, if it were put in as markup.
BAD_NAME = "<img/src=x/onerror=alert(1)>"


def force(opened, name):
    """Through the page, as a person does."""
    open_lease(opened, name)
    wait_for_text(opened, "#history", "still held")
    press_force(opened)


def end_by_force(opened, name, heir):
    """The one in line is served then."""
    force(opened, name)
    wait_for_text(opened, "#forced", "Released.")
    granted = heir.socket.recv(1 << 16).decode()
    if "granted" not in granted:
        raise SystemExit(f"error: the one in line was answered {granted!r}")
    wait_for_text(opened, "#history", "the worker hangs")


def look_at_leases(opened, resp, admin, directory):
    holder, heir, wrong = Client(resp), Client(resp), []
    for number in range(12):
        holder.call("LEASE.ACQUIRE", f"reward:player-{number}", f"worker-{number}@host-1", "600000")
    holder.call("LEASE.ACQUIRE", BAD_NAME, "somebody", "600000")
    holder.call("LEASE.LOCK", "1", "gateway", "caller", "600000", "call-1", "LIMIT", "8", "PERMITS", "3")
    for width in WIDTHS:
        for scheme in SCHEMES:
            place = f"{width}-{scheme}"
            holder.call("LEASE.ACQUIRE", f"job:{place}", "first", "600000")
            heir.send("LEASE.ACQUIRE", f"job:{place}", "second", "600000", "WAIT", "60000")
            opened.resize(width, scheme)
            opened.open(admin)
            wait_for("it serves", lambda: text_of(opened, "#state") == "Ready")
            wait_for_text(opened, "#figures", "p99 commit latency")
            wait_for("all leases", lambda: f"job:{place}" in text_of(opened, "#leases") and BAD_NAME in text_of(opened, "#leases"))
            wait_for_text(opened, "#leases", "caller (3 of 8 permits)")
            opened.shoot(directory / f"dashboard-{place}.png")
            found = opened.complaints(admin)
            end_by_force(opened, f"job:{place}", heir)
            opened.shoot(directory / f"dashboard-{place}-lease.png")
            found += opened.complaints(admin)
            print(f"{width} px, {scheme}: {'ok' if not found else '; '.join(found)}")
            wrong += found
    return wrong


def use_the_keyboard(opened, admin):
    """Opens a lease and closes it again; the focus is where it was then."""
    opened.open(admin)
    wait_for_text(opened, "#leases", BAD_NAME)
    focused = "document.activeElement.closest('#leases')?.contains(document.activeElement) && document.activeElement.innerText"
    for _ in range(20):
        opened.press("Tab")
        if name := opened.evaluate(focused):
            break
    else:
        raise SystemExit("error: Tab reaches no lease")
    opened.press("Enter")
    wait_for_text(opened, "#lease-name", name)
    wait_for_text(opened, "#history", "still held")
    opened.press("Escape")
    wait_for("the focus is back", lambda: opened.evaluate(focused) == name)
    print("by keyboard: ok")


def show_a_password(opened, directory):
    """A user who may only read gets an error for a force."""
    with tempfile.TemporaryDirectory() as home:
        users = pathlib.Path(home, "users")
        users.write_text(f"user looker on #{hashlib.sha256(b'looks').hexdigest()} ~* &* +@read\n")
        with cluster(1, password="s3cret\n", flags=["--users-file", users]) as [node]:
            resp, admin = addresses(node)
            holder = Client(resp)
            holder.call("AUTH", "s3cret")
            holder.call("LEASE.ACQUIRE", "job", "worker", "600000")
            is_asked = "document.activeElement.id === 'password'"
            opened.open(admin)
            wait_for("it asks", lambda: opened.evaluate(is_asked))
            opened.shoot(directory / "dashboard-password.png")
            # The page hears of its end before this does.
            closed = "document.getElementById('login').addEventListener('close', () => { window.wasClosed = true; }, { once: true })"
            opened.evaluate(f"void {closed}")
            opened.press("Escape")
            wait_for("it asks again", lambda: opened.evaluate(f"window.wasClosed === true && {is_asked}"))
            opened.enter("wrong")
            wait_for_text(opened, "#login", "Incorrect password.")
            opened.enter("s3cret")
            wait_for_text(opened, "#leases", "job")
            opened.open(admin)
            wait_for("it has forgotten the password", lambda: opened.evaluate(is_asked))
            opened.enter("looks")
            wait_for_text(opened, "#leases", "job")
            force(opened, "job")
            wait_for_text(opened, "#forced", "the user looker may not do this")
    print("with a password: ok")


def look_at_a_cluster(opened, directory):
    """Each of three nodes shows all of them, and who leads."""
    with cluster() as nodes:
        leaders = set()
        for _, admin in map(addresses, nodes):
            opened.open(admin)
            wait_for("three nodes", lambda: opened.evaluate("document.querySelectorAll('#nodes > div').length") == 3)
            leaders.add(wait_for("one leads", lambda: text_of(opened, "#nodes .leads dd")))
        opened.shoot(directory / "dashboard-cluster.png")
    if len(leaders) != 1:
        raise SystemExit(f"error: the nodes name several leaders: {leaders}")
    print("a cluster: ok")


@contextlib.contextmanager
def slowed(node: Node) -> Iterator[None]:
    """Holds the node's peer traffic for 0.7 s of every 0.8 s."""
    done = threading.Event()

    def hold_traffic() -> None:
        while not done.wait(0.1):
            node.isolate()
            done.wait(0.7)
            node.heal()

    thread = threading.Thread(target=hold_traffic)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def expect_fault(opened: Browser, viewer: Node, state: str, faulty: Node, condition: str) -> None:
    """Opens the viewer's dashboard, and waits until it reports the faulty member."""
    opened.open(addresses(viewer)[1])
    wait_for_text(opened, "#state", state)
    wait_for_text(opened, "#cluster-id", viewer.status()["cluster_id"])
    wait_for_text(opened, f"#nodes > div:nth-child({faulty.id})", condition.capitalize())
    wait_for_text(opened, "#degraded", f"node {faulty.id} is {condition}")


def degrade_a_cluster(opened: Browser, directory: pathlib.Path) -> list[str]:
    """Every running node reports a slow or dead member. Returns layout and console errors."""
    with cluster(relays=True) as nodes:
        leader = wait_for_leader(nodes)
        faulty, follower = (node for node in nodes if node is not leader)
        with slowed(faulty):
            for viewer, state in ((faulty, "Not ready"), (leader, "Degraded"), (follower, "Degraded")):
                expect_fault(opened, viewer, state, faulty, "slow")
                wait_for_text(opened, "main", "The cluster is degraded.")
        wait_for_text(opened, "#state", "Ready")
        wait_for("the warning is gone", lambda: "degraded" not in text_of(opened, "main"))

        faulty.kill()
        errors = []
        for viewer, width, scheme in ((leader, max(WIDTHS), "light"), (follower, min(WIDTHS), "dark")):
            opened.resize(width, scheme)
            expect_fault(opened, viewer, "Degraded", faulty, "unreachable")
            wait_for_text(opened, "main", "The cluster is degraded.")
            opened.shoot(directory / f"dashboard-degraded-{scheme}.png")
            errors += opened.complaints(addresses(viewer)[1])

        leader.kill()
        expect_fault(opened, follower, "Not ready", leader, "unreachable")
        wait_for_text(opened, "main", "No quorum: nothing can be granted")
    print(f"a degraded cluster: {'; '.join(errors) or 'ok'}")
    return errors


def main():
    if len(sys.argv) != 2:
        raise SystemExit(__doc__)
    directory = pathlib.Path(sys.argv[1])
    directory.mkdir(parents=True, exist_ok=True)
    with browser() as opened:
        with cluster(1) as [node]:
            resp, admin = addresses(node)
            wrong = look_at_leases(opened, resp, admin, directory)
            use_the_keyboard(opened, admin)
        show_a_password(opened, directory)
        look_at_a_cluster(opened, directory)
        for incident in (*INCIDENTS, *FIGURES, *FORCES, *VISITS):
            incident(opened)
            print(f"{incident.__name__}: ok")
        wrong += degrade_a_cluster(opened, directory)
    return 1 if wrong else 0


sys.exit(main())
