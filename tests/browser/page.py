"""Reads and operates the dashboard."""

import json
import pathlib
import sys

from client import WITHIN_S
from driver import Browser

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "clients"))
from cluster import wait_until


def wait_for(what, condition):
    return wait_until(what, condition, WITHIN_S)


def addresses(node):
    """Where a node serves RESP, and the URL of its dashboard."""
    return str(node.client), f"http://{node.admin}"


def text_of(opened, selector):
    return opened.evaluate(f"document.querySelector('{selector}')?.innerText ?? ''")


def wait_for_text(opened, selector, text):
    wait_for(f"{selector} says {text!r}", lambda: text in text_of(opened, selector))


def is_visible(opened: Browser, selector: str) -> bool:
    return bool(opened.evaluate(f"document.querySelector('{selector}')?.checkVisibility()"))


def click(opened: Browser, selector: str) -> None:
    wait_for(f"{selector} is visible", lambda: is_visible(opened, selector))
    opened.evaluate(f"document.querySelector('{selector}').click()")


def sign_in(opened: Browser, password: str) -> None:
    wait_for("it asks", lambda: opened.evaluate("document.activeElement.id === 'password'"))
    opened.enter(password)


def wait_for_form(opened: Browser) -> None:
    wait_for("the lease can be forced", lambda: is_visible(opened, "#force"))


def open_lease(opened: Browser, name: str) -> None:
    button = f"[...document.querySelectorAll('#leases button')].find(button => button.textContent === {json.dumps(name)})"
    wait_for(f"{name} is listed", lambda: opened.evaluate(f"{button} !== undefined"))
    opened.evaluate(f"{button}.click()")
    wait_for_form(opened)


def open_name(opened: Browser, name: str) -> None:
    opened.evaluate("document.getElementById('filter').select()")
    opened.evaluate("document.getElementById('filter').focus()")
    opened.enter(name)


def press_force(opened: Browser) -> None:
    opened.evaluate("document.getElementById('reason').value = 'the worker hangs'")
    click(opened, "#force-button")
