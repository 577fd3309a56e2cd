"""The dashboard states the real effect of a force, and its real outcome."""

import re

from client import Client
from driver import Browser
from nodes import dashboard
from page import (
    addresses,
    click,
    is_visible,
    open_lease,
    open_name,
    press_force,
    text_of,
    wait_for,
    wait_for_form,
    wait_for_text,
)

# The next force reaches the node, but its reply does not reach the page.
LOSE_A_REPLY = """{
  const send = window.fetch;
  window.fetch = async (path, options) => {
    const answer = await send(path, options);
    if (path !== "/v1/force") return answer;
    window.fetch = send;
    throw new TypeError("the connection broke");
  };
}"""


def a_force_wakes_the_waiter_of_a_redisson_lock(opened: Browser) -> None:
    with dashboard(opened) as (node, client):
        client.call("HINCRBY", "lock", "alice:1", "1")
        client.call("PEXPIRE", "lock", "600000")
        waiter = Client(addresses(node)[0])
        waiter.call("SUBSCRIBE", "redisson_lock__channel:{lock}")
        open_lease(opened, "lock")
        press_force(opened)
        assert "message" in waiter.socket.recv(1 << 16).decode()


def a_key_that_may_be_no_lock_is_deleted_with_a_warning(opened: Browser) -> None:
    with dashboard(opened) as (_, client):
        for command, contents in (
            ("SET permits 3", "3"),
            ("ZADD {permits}:timeout 1700000000000 <b>permit</b>", "<b>permit</b> = 1700000000000"),
            ("RPUSH queue first second", "first\nsecond"),
        ):
            client.call(*command.split())
            open_lease(opened, command.split()[1])
            wait_for_text(opened, "#force", "This deletes the key")
            assert "may not recover" in text_of(opened, "#force")
            assert text_of(opened, "#contents") == contents
            press_force(opened)
            wait_for_text(opened, "#forced", "Deleted.")
            opened.press("Escape")


def the_dialog_names_all_who_end(opened: Browser) -> None:
    readers = [f"reader-{number}" for number in range(20)]
    with dashboard(opened) as (_, client):
        client.call("HSET", "lock", "mode", "read", *(word for reader in readers for word in (reader, "1")))
        client.call("PEXPIRE", "lock", "600000")
        open_lease(opened, "lock")
        wait_for_text(opened, "#force", "Every holder in this hash ends.")
        assert re.findall(r"reader-\d+", text_of(opened, "#force")) == sorted(readers)
        opened.press("Escape")

        client.call("SADD", "crowd", *map(str, range(250)))
        open_lease(opened, "crowd")
        assert text_of(opened, "#contents").endswith("and 50 more")


def queue_behind(address: str, client: Client, opened: Browser) -> Client:
    """Opens a lease of alice for which bob waits, and returns bob's connection."""
    client.call("LEASE.ACQUIRE", "job", "alice", "600000")
    waiter = Client(address)
    waiter.send("LEASE.ACQUIRE", "job", "bob", "600000", "WAIT", "60000")
    open_lease(opened, "job")
    return waiter


def a_second_click_keeps_the_outcome(opened: Browser) -> None:
    with dashboard(opened) as (node, client), queue_behind(addresses(node)[0], client, opened).socket:
        press_force(opened)
        wait_for_text(opened, "#forced", "Released.")
        press_force(opened)
        assert text_of(opened, "#forced") == "Released."
        wait_for_text(opened, "#lease-facts", "bob")
        assert text_of(opened, "#lease-changed").endswith("of alice. That grant has ended.")


def a_repeat_after_a_lost_reply_says_that_the_grant_has_ended(opened: Browser) -> None:
    with dashboard(opened) as (node, client), queue_behind(addresses(node)[0], client, opened).socket:
        opened.evaluate(LOSE_A_REPLY)
        press_force(opened)
        wait_for_text(opened, "#forced", "Outcome unknown")
        press_force(opened)
        wait_for_text(opened, "#forced", "this grant has ended, because it was already forced")
        wait_for_text(opened, "#lease-facts", "bob")
        assert text_of(opened, "#lease-changed").endswith("of alice. That grant has ended.")


def an_outcome_can_be_dismissed(opened: Browser) -> None:
    with dashboard(opened) as (_, client):
        client.call("SET", "job", "worker", "PX", "600000")
        open_lease(opened, "job")
        press_force(opened)
        wait_for_text(opened, "#forces", "Released.")
        opened.press("Escape")
        click(opened, "#forces button")
        assert text_of(opened, "#forces") == ""


def a_lease_that_was_opened_by_name_can_be_forced(opened: Browser) -> None:
    with dashboard(opened) as (_, client):
        client.call("SET", "job", "alice", "PX", "600000")
        open_name(opened, "job")
        wait_for_form(opened)
        client.call("SET", "job", "bob", "PX", "600000")
        wait_for_text(opened, "#lease-facts", "bob")
        press_force(opened)
        wait_for_text(opened, "#forced", "Nothing to force")
        opened.press("Escape")

        open_name(opened, "job")
        press_force(opened)
        wait_for_text(opened, "#forced", "Released.")
        assert client.call("EXISTS", "job") == ":0\r\n"


def each_co_holder_has_its_time_left(opened: Browser) -> None:
    times = r"alice .*, \d min \d+ s left\nbob .*, 2\.0 h left"
    with dashboard(opened) as (_, client):
        for name, mode in (("shared", ["SHARED"]), ("semaphore", ["LIMIT", "8"])):
            client.call("LEASE.LOCK", "1", name, "alice", "590000", "first", *mode)
            client.call("LEASE.LOCK", "1", name, "bob", "7200000", "second", *mode)
            open_name(opened, name)
            wait_for("both times", lambda: re.search(times, text_of(opened, "#lease")))
            assert "no expiry" not in text_of(opened, "#lease")
            assert not is_visible(opened, "#force")

            click(opened, "#co-holders button")
            wait_for_text(opened, "#effect", "only the hold of alice")
            press_force(opened)
            wait_for("bob remains", lambda: re.fullmatch("bob .*", text_of(opened, "#co-holder-list")))
            assert "no expiry" not in text_of(opened, "#lease")
            opened.press("Escape")


FORCES = (
    a_force_wakes_the_waiter_of_a_redisson_lock,
    a_key_that_may_be_no_lock_is_deleted_with_a_warning,
    the_dialog_names_all_who_end,
    a_second_click_keeps_the_outcome,
    a_repeat_after_a_lost_reply_says_that_the_grant_has_ended,
    an_outcome_can_be_dismissed,
    a_lease_that_was_opened_by_name_can_be_forced,
    each_co_holder_has_its_time_left,
)
