"""The dashboard shows only what the store knows, and says where its knowledge or a list ends."""

import pathlib
import sys

from client import Client
from driver import Browser
from nodes import dashboard, guarded_dashboard
from page import addresses, click, open_lease, open_name, sign_in, text_of, wait_for, wait_for_text

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "clients"))
from cluster import cluster, wait_for_leader


def the_count_of_waiters_is_labeled_as_the_stores_queue(opened: Browser) -> None:
    with dashboard(opened) as (_, client):
        client.call("HINCRBY", "lock", "alice:1", "1")
        open_lease(opened, "lock")
        assert "Queued\n0 in the store" in text_of(opened, "#lease-facts")
        assert "wait in the client" in text_of(opened, "main")
        assert "Waiters" not in text_of(opened, "body")


def a_dead_nodes_lag_is_unknown_to_a_new_leader(opened: Browser) -> None:
    with cluster() as nodes:
        dead = wait_for_leader(nodes)
        dead.kill()
        leader = wait_for_leader([node for node in nodes if node is not dead])
        opened.open(addresses(leader)[1])
        wait_for_text(opened, f"#nodes > div:nth-child({dead.id})", "Replication lag\nunknown")


def a_member_that_has_left_is_not_still_held(opened: Browser) -> None:
    with dashboard(opened) as (_, client):
        for commands in (
            ("ZADD sorted 1 a", "ZADD sorted 2 b", "ZREM sorted b"),
            ("SADD set a b", "SREM set b"),
            ("RPUSH list a b", "LREM list 0 b"),
        ):
            for command in commands:
                client.call(*command.split())
            open_lease(opened, commands[0].split()[1])
            wait_for_text(opened, "#history", "a: still held (granted to a, b)")
            assert "b: still held" not in text_of(opened, "#history")
            opened.press("Escape")


def the_mode_of_a_read_write_lock_is_no_holder(opened: Browser) -> None:
    with dashboard(opened) as (_, client):
        client.call("HSET", "lock", "mode", "read")
        client.call("HSET", "lock", "alice:1", "1")
        wait_for_text(opened, "#leases", "\talice:1\t")
        client.call("HSET", "lock", *(word for number in range(5) for word in (f"reader:{number}", "1")))
        wait_for_text(opened, "#leases", "\talice:1, reader:0, reader:1, reader:2 and 2 more\t")
        open_lease(opened, "lock")
        assert "mode" not in text_of(opened, "#lease-facts") + text_of(opened, "#history")
        client.call("DEL", "lock")
        wait_for_text(opened, "#history", "alice:1: deleted")
        assert "mode" not in text_of(opened, "#history")


def a_list_of_holders_says_where_it_is_cut(opened: Browser) -> None:
    with dashboard(opened) as (_, client):
        for number in range(200):
            client.call("LEASE.LOCK", "1", "shared", f"reader-{number}", "600000", "request", "SHARED")
        open_name(opened, "shared")
        wait_for_text(opened, "#co-holders", "reader-199")
        assert "Only the" not in text_of(opened, "#co-holders")
        client.call("LEASE.LOCK", "1", "shared", "one-more", "600000", "request", "SHARED")
        wait_for_text(opened, "#co-holders", "Only the 200 oldest holders are shown.")


def a_reserved_name_shows_its_waiter(opened: Browser) -> None:
    with dashboard(opened) as (node, client):
        client.call("LEASE.ACQUIRE", "first", "alice", "600000")
        waiter = Client(addresses(node)[0])
        waiter.send("LEASE.LOCK", "2", "first", "second", "bob", "600000", "request", "WAIT", "600000")
        open_name(opened, "second")
        wait_for_text(opened, "#lease-facts", "Reserved for\nbob")
        wait_for("the filter applies", lambda: "first" not in text_of(opened, "#leases"))
        wait_for_text(opened, "#reserved", "second is not held, but reserved for bob")
        assert text_of(opened, "#leases-note") == ""


def a_refusal_is_not_stale_data(opened: Browser) -> None:
    with guarded_dashboard(opened):
        sign_in(opened, "tenant")
        wait_for_text(opened, "#user", "Signed in as tenant")
        open_name(opened, "job")
        wait_for_text(opened, "#lease", "the user tenant has no access to this name")
        opened.evaluate("new Promise((resolve) => setTimeout(resolve, STALE_AFTER_MS + 2 * AGE_EVERY_MS))")
        wait_for("the refusal is current", lambda: "Stale" not in text_of(opened, "#lease"))


def a_reason_is_limited_in_bytes(opened: Browser) -> None:
    with dashboard(opened) as (_, client):
        client.call("SET", "job", "worker", "PX", "600000")
        open_lease(opened, "job")
        assert "up to 256 bytes" in text_of(opened, "#force")
        for reason, outcome in (("x" * 257, "has 257"), ("é" * 129, "has 258"), ("é" * 128, "Released.")):
            opened.evaluate("document.getElementById('reason').focus()")
            opened.evaluate("document.getElementById('reason').select()")
            opened.call("Input.insertText", text=reason)
            click(opened, "#force-button")
            wait_for_text(opened, "#forced", outcome)


def an_invalid_database_is_reported_beside_the_list(opened: Browser) -> None:
    with dashboard(opened) as (node, client):
        client.call("SET", "job", "worker")
        for database in ("-1", "1.5", "64"):
            opened.open(f"{addresses(node)[1]}/?database={database}")
            wait_for_text(opened, "#leases-note", "The database must be a whole number from 0 to 63.")
            wait_for_text(opened, "#state", "Ready")
            assert "job" not in text_of(opened, "#leases")


FIGURES = (
    the_count_of_waiters_is_labeled_as_the_stores_queue,
    a_dead_nodes_lag_is_unknown_to_a_new_leader,
    a_member_that_has_left_is_not_still_held,
    the_mode_of_a_read_write_lock_is_no_holder,
    a_list_of_holders_says_where_it_is_cut,
    a_reserved_name_shows_its_waiter,
    a_refusal_is_not_stale_data,
    a_reason_is_limited_in_bytes,
    an_invalid_database_is_reported_beside_the_list,
)
