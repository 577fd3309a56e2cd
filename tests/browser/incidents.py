"""The dashboard shows nothing false while leases change and nodes fail, and forces only what it has shown."""

import pathlib
import re
import sys

from client import Client
from driver import Browser
from nodes import PASSWORD, dashboard, guarded_dashboard, paused
from page import addresses, click, open_lease, press_force, sign_in, text_of, wait_for, wait_for_form, wait_for_text

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "clients"))
from cluster import cluster, wait_for_leader


def stale_for(opened: Browser, selector: str) -> float:
    found = re.search(r"Stale: the last update was ([\d.]+) s ago", text_of(opened, selector))
    return float(found[1]) if found else 0


def a_force_spares_a_member_that_joined_later(opened: Browser) -> None:
    for join, leave, count in (("HSET lock {} 1", "HDEL", "HLEN"), ("ZADD lock 1 {}", "ZREM", "ZCARD")):
        with dashboard(opened) as (_, client):
            client.call(*join.format("alice").split())
            open_lease(opened, "lock")
            client.call(*join.format("bob").split())
            client.call(leave, "lock", "alice")
            press_force(opened)
            wait_for_text(opened, "#forced", "Nothing to force")
            assert client.call(count, "lock") == ":1\r\n", "the force ended bob"
            wait_for_text(opened, "#lease-changed", "another member has joined it")
            opened.press("Escape")
            wait_for("the row names bob alone", lambda: "\tbob\t" in text_of(opened, "#leases"))
            open_lease(opened, "lock")
            press_force(opened)
            wait_for_text(opened, "#forced", "Deleted.")


def a_row_follows_a_member_that_leaves(opened: Browser) -> None:
    with dashboard(opened) as (_, client):
        client.call("SADD", "lock", "alice", "bob")
        wait_for_text(opened, "#leases", "alice, bob")
        client.call("SREM", "lock", "alice")
        wait_for("alice is gone", lambda: "alice" not in text_of(opened, "#leases"))


def each_force_has_its_own_outcome(opened: Browser) -> None:
    with dashboard(opened) as (node, client):
        client.call("MSET", "first", "worker", "second", "worker")
        open_lease(opened, "first")
        with paused(node):
            press_force(opened)
            wait_for_text(opened, "#forced", "Pending")
            opened.press("Escape")
            click(opened, "#leases tbody tr:nth-child(2) button")
        wait_for("the first outcome", lambda: re.search(r"first, token \d+: Deleted", text_of(opened, "#forces")))
        wait_for_form(opened)
        assert text_of(opened, "#forced") == ""
        node.kill()
        press_force(opened)
        wait_for_text(opened, "#forced", "Outcome unknown")


def a_force_that_gets_no_reply_is_unknown(opened: Browser) -> None:
    with dashboard(opened) as (node, client):
        client.call("SET", "job", "worker")
        open_lease(opened, "job")
        with paused(node):
            press_force(opened)
            wait_for_text(opened, "#forced", "Outcome unknown")
            assert stale_for(opened, "#lease") >= 5


def a_silent_nodes_page_is_stale_even_while_the_user_types(opened: Browser) -> None:
    def types_and_sees(age: float) -> bool:
        opened.call("Input.insertText", text="j")
        opened.evaluate("new Promise((resolve) => setTimeout(resolve, 300))")
        return stale_for(opened, "main") >= age

    def expect_stale(age: float) -> None:
        wait_for("the page is stale", lambda: types_and_sees(age))
        assert text_of(opened, "#state").startswith("Node ")
        assert not re.search(r"\bUp\b|< 1 s ago", text_of(opened, "#nodes"))

    with cluster() as nodes:
        leader = wait_for_leader(nodes)
        opened.open(addresses(leader)[1])
        wait_for_text(opened, "#nodes", "< 1 s ago")
        opened.evaluate("document.getElementById('filter').focus()")
        with paused(leader):
            expect_stale(4)
        wait_for("the page recovers", lambda: text_of(opened, "#state") == "Ready" and not stale_for(opened, "main"))
        leader.kill()
        expect_stale(1)


def the_dialog_follows_its_lease(opened: Browser) -> None:
    with dashboard(opened) as (_, client):
        client.call("SET", "job", "alice")
        open_lease(opened, "job")
        wait_for_text(opened, "#history", "alice: still held")
        client.call("SET", "job", "alice", "XX", "PX", "1")
        wait_for_text(opened, "#history", "alice: expired")
        wait_for_text(opened, "#lease", "That grant has ended.")
        client.call("SET", "job", "bob")
        wait_for_text(opened, "#lease-facts", "bob")
        wait_for_text(opened, "#history", "bob: still held")
        press_force(opened)
        wait_for_text(opened, "#forced", "Nothing to force")
        assert "bob" in client.call("GET", "job")


def the_longest_queue_is_first(opened: Browser) -> None:
    with dashboard(opened) as (node, client):
        client.fill("lock:", 2000)
        waiters = {Client(addresses(node)[0]): name for name in ("lock:1500", "lock:1999", "lock:1999")}
        for waiter, name in waiters.items():
            waiter.send("LEASE.ACQUIRE", name, "heir", "60000", "WAIT", "60000")
        wait_for("the queues lead", lambda: re.findall(r"lock:\d+", text_of(opened, "#leases"))[:2] == ["lock:1999", "lock:1500"])
        wait_for_text(opened, "#leases-note", "Showing 200 leases")


def an_ended_leases_history_opens_and_says_that_it_is_cut(opened: Browser) -> None:
    with dashboard(opened) as (_, client):
        for number in range(30):
            client.call("SET", "job", f"worker-{number}")
        client.call("DEL", "job")
        opened.evaluate("document.getElementById('filter').focus()")
        opened.enter("job")
        wait_for_text(opened, "#history", "worker-29: deleted")
        wait_for_text(opened, "#history", "Only the last 50 events")
        assert not opened.evaluate("document.getElementById('force').checkVisibility()")


def a_large_value_is_cut(opened: Browser) -> None:
    with dashboard(opened) as (_, client):
        client.call("SET", "large", "v" * 200_000)
        open_lease(opened, "large")
        assert len(text_of(opened, "#leases")) < 300
        wait_for_text(opened, "#history", "still held")
        wait_for_text(opened, "#lease-facts", "(200000 bytes)")
        assert len(text_of(opened, "#lease")) < 5000


def a_password_may_have_any_letter(opened: Browser) -> None:
    with guarded_dashboard(opened):
        sign_in(opened, "密码")
        wait_for_text(opened, "#login", "Incorrect password.")
        sign_in(opened, PASSWORD)
        wait_for_text(opened, "#leases", "job")


def a_restricted_user_sees_its_names_behind_many_others(opened: Browser) -> None:
    with guarded_dashboard(opened) as client:
        client.fill("other:", 9000)
        client.call("SET", "tenant:job", "worker")
        sign_in(opened, "tenant")
        wait_for_text(opened, "#leases", "tenant:job")
        assert "other:" not in text_of(opened, "#leases")


def a_refused_user_signs_in_again(opened: Browser) -> None:
    with guarded_dashboard(opened):
        sign_in(opened, "backup")
        wait_for_text(opened, "#state", "the user backup may not do this")
        click(opened, "#sign-in")
        sign_in(opened, "looker")
        open_lease(opened, "job")
        press_force(opened)
        click(opened, "#force-sign-in")
        sign_in(opened, PASSWORD)
        wait_for_text(opened, "#user", "root")
        click(opened, "#force-button")
        wait_for_text(opened, "#forced", "Deleted.")


INCIDENTS = (
    a_force_spares_a_member_that_joined_later,
    a_row_follows_a_member_that_leaves,
    each_force_has_its_own_outcome,
    a_force_that_gets_no_reply_is_unknown,
    a_silent_nodes_page_is_stale_even_while_the_user_types,
    the_dialog_follows_its_lease,
    the_longest_queue_is_first,
    an_ended_leases_history_opens_and_says_that_it_is_cut,
    a_large_value_is_cut,
    a_password_may_have_any_letter,
    a_restricted_user_sees_its_names_behind_many_others,
    a_refused_user_signs_in_again,
)
