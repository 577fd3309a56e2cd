"""The dashboard through sign-ins, reloads and tabs, and on a node that cannot grant yet."""

import re

from driver import Browser
from nodes import PASSWORD, dashboard, empty_node, guarded_dashboard, initialize, user_line
from page import addresses, click, open_lease, press_force, sign_in, text_of, wait_for, wait_for_text

ANYBODY_READS = "user default on nopass ~* &* +@read\n"
# The number of connections that Chromium opens to one host.
CONNECTIONS_MAX = 6


def has_trace_of(opened: Browser, text: str) -> bool:
    """Searches the hidden elements too."""
    parts = "[...document.querySelectorAll('header, main, dialog')].map(part => part.textContent).join()"
    return text in opened.evaluate(parts)


def a_wrong_password_is_refused_where_anybody_may_read(opened: Browser) -> None:
    with guarded_dashboard(opened, ANYBODY_READS):
        open_lease(opened, "job")
        press_force(opened)
        click(opened, "#force-sign-in")
        sign_in(opened, "wrong")
        wait_for_text(opened, "#login", "Incorrect password.")
        wait_for_text(opened, "#user", "Not signed in")
        sign_in(opened, "oncall")
        wait_for_text(opened, "#user", "Signed in as oncall")
        click(opened, "#force-button")
        wait_for_text(opened, "#forced", "Deleted.")


def a_password_of_two_users_is_refused_with_the_cause(opened: Browser) -> None:
    with guarded_dashboard(opened, user_line("twin", "looker", "~* &* +@read")):
        sign_in(opened, "looker")
        wait_for_text(opened, "#login", "Not signed in: ")
        sign_in(opened, "oncall")
        wait_for_text(opened, "#leases", "job")


def the_next_user_sees_nothing_of_the_last(opened: Browser) -> None:
    with guarded_dashboard(opened) as client:
        client.call("MSET", "secret:forced", "secret-1", "secret:held", "secret-2")
        sign_in(opened, PASSWORD)
        open_lease(opened, "secret:forced")
        press_force(opened)
        wait_for_text(opened, "#forces", "secret:forced")
        opened.press("Escape")

        click(opened, "#sign-in")
        sign_in(opened, "backup")
        wait_for_text(opened, "#state", "the user backup may not do this")
        assert not has_trace_of(opened, "secret")

        click(opened, "#sign-in")
        sign_in(opened, "looker")
        wait_for_text(opened, "#user", "Signed in as looker")
        open_lease(opened, "secret:held")
        opened.press("Escape")
        click(opened, "#sign-out")
        wait_for_text(opened, "#state", "Password required")
        assert not has_trace_of(opened, "secret") and not has_trace_of(opened, "looker")
        assert opened.evaluate("document.getElementById('password').value") == ""


def a_hidden_tab_holds_no_connection(opened: Browser) -> None:
    with dashboard(opened) as (node, client):
        client.call("SET", "job", "worker", "PX", "600000")
        wait_for_text(opened, "#leases", "job")
        first, tabs = opened.session, []
        try:
            for _ in range(CONNECTIONS_MAX - 1):
                tabs.append(opened.add_tab())
                opened.open(addresses(node)[1])
                wait_for_text(opened, "#state", "Ready")
            open_lease(opened, "job")
            press_force(opened)
            wait_for_text(opened, "#forced", "Released.")
        finally:
            opened.session = None
            for tab in tabs:
                opened.call("Target.closeTarget", targetId=tab)
            opened.session = first
            opened.call("Page.bringToFront")
        wait_for_text(opened, "#leases-note", "No leases")


def a_reload_keeps_the_database_and_the_prefix(opened: Browser) -> None:
    with dashboard(opened) as (_, client):
        client.call("SELECT", "3")
        client.call("MSET", "a&b #1", "worker", "other", "worker")
        for field, text in (("database", "3"), ("filter", "a&b #")):
            opened.evaluate(f"document.getElementById('{field}').focus()")
            opened.evaluate(f"document.getElementById('{field}').select()")
            opened.call("Input.insertText", text=text)

        def is_filtered() -> bool:
            return re.findall("a&b #1|other", text_of(opened, "#leases")) == ["a&b #1"]

        wait_for("the filter applies", is_filtered)
        opened.events = []
        opened.call("Page.reload")
        opened.wait_for("Page.loadEventFired")
        wait_for("the filter still applies", is_filtered)


def a_hold_off_is_shown_with_its_time_left(opened: Browser) -> None:
    with empty_node() as node:
        initialize(node, hold_off="10h")
        opened.open(addresses(node)[1])
        wait_for_text(opened, "main", "grants nothing until its hold-off ends in 10.0 h")
        wait_for_text(opened, "#state", "Holding off")


def a_joining_node_names_cluster_add(opened: Browser) -> None:
    with empty_node("--join") as node:
        opened.open(addresses(node)[1])
        wait_for_text(opened, "main", "cluster add")


VISITS = (
    a_wrong_password_is_refused_where_anybody_may_read,
    a_password_of_two_users_is_refused_with_the_cause,
    the_next_user_sees_nothing_of_the_last,
    a_hidden_tab_holds_no_connection,
    a_reload_keeps_the_database_and_the_prefix,
    a_hold_off_is_shown_with_its_time_left,
    a_joining_node_names_cluster_add,
)
