"""Uses the dashboard of a node as a person does, at several widths, in light and dark, by keyboard and with a password.

Usage: dashboard.py SERVER DIRECTORY

Starts SERVER (the binary lease-store) in memory. Somebody holds leases and somebody waits; the page shows them, names as text,
and ends one by force, with a reason. Others ask for a password, and three are a cluster. Screenshots go to DIRECTORY.
"""

import hashlib
import pathlib
import sys
import tempfile

from driver import SCHEMES, WIDTHS, browser
from store import Client, free_addresses, nodes, wait_for

# A name that would run as a script, if it were put in as markup.
BAD_NAME = "<img/src=x/onerror=alert(1)>"


def text_of(opened, selector):
    return opened.evaluate(f"document.querySelector('{selector}').innerText")


def wait_for_text(opened, selector, text):
    wait_for(f"{selector} says {text!r}", lambda: text in text_of(opened, selector))


def force(opened, name):
    """Through the page, as a person does."""
    click = f"[...document.querySelectorAll('#leases button')].find(button => button.textContent === '{name}')"
    opened.evaluate(f"{click}.click()")
    wait_for_text(opened, "#history", "still held")
    opened.evaluate("document.getElementById('reason').value = 'the worker hangs'")
    opened.evaluate("document.querySelector('#force button').click()")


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


def show_a_password(opened, server, directory):
    """Whoever may only read is told so when it forces."""
    with tempfile.TemporaryDirectory() as home:
        password, users = pathlib.Path(home, "password"), pathlib.Path(home, "users")
        password.write_text("s3cret\n")
        users.write_text(f"user looker on #{hashlib.sha256(b'looks').hexdigest()} ~* &* +@read\n")
        with nodes(server, ["--memory", "--password-file", password, "--users-file", users]) as [(resp, admin)]:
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


def look_at_a_cluster(opened, server, directory):
    """Each of three nodes shows all of them, and who leads."""
    peers = free_addresses(3)
    members = ",".join(f"{node}={peer}" for node, peer in enumerate(peers, 1))
    with tempfile.TemporaryDirectory() as home:
        arguments = [["--node-id", str(node), "--data-dir", f"{home}/{node}", "--cluster", members, "--peer-listen", peer]
                     for node, peer in enumerate(peers, 1)]
        with nodes(server, *arguments) as started:
            leaders = set()
            for _, admin in started:
                opened.open(admin)
                wait_for("three nodes", lambda: opened.evaluate("document.querySelectorAll('#nodes > div').length") == 3)
                leaders.add(wait_for("one leads", lambda: text_of(opened, "#nodes .leads dd")))
            opened.shoot(directory / "dashboard-cluster.png")
    if len(leaders) != 1:
        raise SystemExit(f"error: the nodes name several leaders: {leaders}")
    print("a cluster: ok")


def main():
    if len(sys.argv) != 3:
        raise SystemExit(__doc__)
    server, directory = sys.argv[1], pathlib.Path(sys.argv[2])
    directory.mkdir(parents=True, exist_ok=True)
    with browser() as opened:
        with nodes(server, ["--memory"]) as [(resp, admin)]:
            wrong = look_at_leases(opened, resp, admin, directory)
            use_the_keyboard(opened, admin)
        show_a_password(opened, server, directory)
        look_at_a_cluster(opened, server, directory)
    return 1 if wrong else 0


sys.exit(main())
