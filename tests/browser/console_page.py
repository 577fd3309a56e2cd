"""Reads and operates the ledger's console."""

import json
import os
import subprocess
from typing import Any

from driver import Browser
from ledgers import PROGRAM, TOKENS, Service
from page import is_visible, wait_for, wait_for_text

# More controls than any view of the tests has.
TAB_STOPS_MAX = 60


def expect(found: object, expected: object) -> None:
    assert found == expected, f"found {found!r}, expected {expected!r}"


def texts(opened: Browser, selector: str) -> list[str]:
    """The text of each match, with single spaces."""
    script = (
        f"[...document.querySelectorAll({json.dumps(selector)})].map(it => it.innerText ?? it.textContent)"
    )
    return [" ".join(text.split()) for text in opened.evaluate(script)]


def rows(opened: Browser) -> list[str]:
    """The entries, without their times."""
    cells = texts(opened, "tbody td:not(:first-child)")
    width = len(texts(opened, "th")) - 1
    return [" | ".join(cells[start : start + width]) for start in range(0, len(cells), max(width, 1))]


def wait_for_view(opened: Browser, title: str) -> None:
    wait_for_text(opened, "#title", title)
    wait_for("it has loaded", lambda: not texts(opened, "[aria-busy]"))


def visit(opened: Browser, service: Service, fragment: str, title: str) -> None:
    """Loads the page anew, as a link in a ticket does."""
    opened.open("about:blank")
    opened.open(f"{service.url}/{fragment}")
    if service.has_tokens:
        enter_token(opened, TOKENS["support-token"])
        wait_for("it is signed in", lambda: is_visible(opened, "#sign-out"))
        # The browser logs the requests that were refused before the sign-in.
        opened.events = [event for event in opened.events if "status of 401" not in json.dumps(event)]
    wait_for_view(opened, title)


def enter_token(opened: Browser, token: str) -> None:
    wait_for("it asks for the token", lambda: opened.evaluate("document.activeElement.id") == "token")
    opened.enter(token)


def search(opened: Browser, text: str, title: str) -> None:
    opened.evaluate("document.getElementById('query').focus()")
    opened.evaluate("document.getElementById('query').select()")
    opened.enter(text)
    wait_for_view(opened, title)


def press(opened: Browser, label: str) -> None:
    """Reaches a link or a button with Tab, and presses Enter."""
    for _ in range(TAB_STOPS_MAX):
        opened.press("Tab")
        if texts(opened, ":is(a, button):focus-visible") == [label]:
            opened.press("Enter")
            return
    raise AssertionError(f"the keyboard does not reach {label!r}")


def paste(opened: Browser, service: Service, part: str, **filled: str) -> subprocess.CompletedProcess[str]:
    """Runs the first shown command that contains `part` in a shell, with its empty options filled in."""
    commands: Any = opened.evaluate("[...document.querySelectorAll('code')].map(code => code.textContent)")
    command = next(command for command in commands if part in command)
    for option, value in filled.items():
        command = command.replace(f"--{option}=''", f"--{option}={value}")
    settings = {"PATH": f"{PROGRAM.parent}:{os.environ['PATH']}", "REWARD_LEDGER_STORE_TOKEN_FILE": "token"}
    return subprocess.run(
        ["sh", "-c", command], cwd=service.home, env=settings, capture_output=True, text=True
    )
