"""Uses the ledger's console as support staff do.

Usage: console.py DIRECTORY

Starts $LEASE_TEST_PROGRAMS/reward-ledger. Screenshots go to DIRECTORY.
"""

import itertools
import pathlib
import sys
import urllib.parse

from console_page import enter_token, expect, paste, press, rows, search, texts, visit, wait_for_view
from console_remedies import (
    a_discarded_grant_stays_in_doubt,
    a_purchase_says_what_became_of_its_refund,
    every_command_of_a_dead_letter_works,
    every_command_of_a_payment_works,
)
from driver import SCHEMES, WIDTHS, Browser, browser
from ledgers import ROLES, TOKENS, Service, Target, empty_ledger, ledger_with_debts, ledger_with_target, shop
from page import is_visible, text_of, wait_for, wait_for_text

MARKUP = "<img src=x onerror=alert(1)>"
# It starts like an option, ends a quote, has substitutions, and reverses the text after it.
HOSTILE_ID = "-x'; touch ran; \"$(touch ran)\" `touch ran` \\' \u202e<b>&#"


def where_did_my_gold_go(opened: Browser, service: Service) -> None:
    """Only the keyboard is used."""
    visit(opened, service, "", "Overview")
    search(opened, "42", "Player 42")
    expect(texts(opened, ".figures a"), ["gems", "gold", "potion", "shield", "sword"])
    expect(texts(opened, ".figures strong"), ["0", "-650", "3", "1", "1"])
    assert "Grant | gift:1 ticket: CS-1042 | +1 potion | 3 potion" in rows(opened), rows(opened)

    press(opened, "gold")
    wait_for("only gold is shown", lambda: texts(opened, ".figures a") == ["gold"] and rows(opened))
    purchase = "purchase:pi_1 Source key: stripe:pi_1"
    notice = "Reason: goodwill price: 10, refunded: 3"
    expect(
        rows(opened),
        [
            f"Refund | {purchase} Reason: chargeback | -35 gems -700 gold | 0 gems -650 gold",
            "Spend | shop:2 | -450 gold +1 shield | 50 gold 1 shield",
            f"Partial refund | {purchase} {notice} | -15 gems -300 gold | 35 gems 500 gold",
            "Spend | shop:1 | -700 gold +1 sword | 800 gold 1 sword",
            f"Purchase | {purchase} | +50 gems +1,000 gold | 50 gems 1,500 gold",
            "Grant | daily:1 | +500 gold +2 potion | 500 gold 2 potion",
        ],
    )
    tips = texts(opened, ".slot")
    expect([tip.split()[-2] for tip in tips], ["500", "1,500", "800", "500", "50", "-650"])

    press(opened, "stripe:pi_1")
    wait_for_view(opened, "Purchase stripe:pi_1")
    expect(texts(opened, "dd"), ["stripe:pi_1", "refunded", "42", "chargeback", "nothing"])
    expect([row.split(" | ")[0] for row in rows(opened)], ["Purchase", "Partial refund", "Refund"])

    search(opened, " stripe:pi_2 ", "Purchase stripe:pi_2")
    expect(texts(opened, "dd")[1:3], ["voided before any grant", "canceled at once"])


def the_overview_sums_each_item(opened: Browser, service: Service) -> None:
    visit(opened, service, "", "Overview")
    expect(texts(opened, ".cards h3"), ["gems", "gold", "potion", "shield", "sword"])
    expect(texts(opened, ".legend")[1], "Grants +500 Purchases +1,000 Spends -1,150 Refunds -1,000")
    visit(opened, service, "#from=2020-01-01&to=2020-01-31", "Overview")
    wait_for_text(opened, "#view", "no entries in this period")


def the_overview_shows_adopted_entries(opened: Browser) -> None:
    with empty_ledger("--trust-local-users") as service:
        service.grant(42, "opening-balance", {"gold": 700}, metadata={"ledger.adopted": "true"})
        visit(opened, service, "", "Overview")
        expect(texts(opened, ".legend"), ["Adopted +700"])
        bar = "getComputedStyle(document.querySelector('rect.adopted'))"
        assert opened.evaluate(f"{bar}.getPropertyValue('--series')"), "the bar has no color"


def a_search_finds_each_meaning_of_an_id(opened: Browser, service: Service) -> None:
    search(opened, "order-1", "Order order-1")
    expect(texts(opened, "h3"), ["Attempt a-1 approved"])
    expect(texts(opened, "dd")[1:3], ["1,999 in the gateway's unit, such as cents", "usd"])
    expect(texts(opened, "code"), [])
    search(opened, "no such id", "Search for no such id")
    wait_for_text(opened, "#view", "No player, source key or order")
    expect(opened.evaluate("document.getElementById('query').value"), "no such id")
    service.grant(8, "purchase:8", {"gems": 1}, source_key="8")
    search(opened, "8", "Search for 8")
    expect(texts(opened, "li"), ["The player 8", "The purchase 8"])


def older_entries_continue_the_balance(opened: Browser, service: Service) -> None:
    for day in range(70):
        service.grant(7, f"daily:{day}", {"gems": 10})
    visit(opened, service, "#player=7", "Player 7")
    expect(len(rows(opened)), 50)
    press(opened, "Load older entries")
    wait_for_text(opened, "#view", "no older entries")
    expect(rows(opened), [f"Grant | daily:{n} | +10 gems | {n + 1}0 gems" for n in reversed(range(70))])
    expect(len(texts(opened, ".slot")), 70)


def an_address_opens_the_same_view(opened: Browser, service: Service) -> None:
    visit(opened, service, "#player=42", "Player 42")
    opened.evaluate("document.getElementById('item').focus()")
    opened.enter("potion")
    wait_for("it is filtered", lambda: len(rows(opened)) == 2)
    expect(opened.evaluate("document.activeElement.id"), "item")
    wait_for_text(opened, "#view", "No older entry matches this filter.")
    address, shown = opened.evaluate("location.href"), rows(opened)
    expect(address, f"{service.url}/#player=42&item=potion")
    opened.evaluate("history.back()")
    wait_for("it goes back", lambda: len(rows(opened)) == 7)

    # The first tab supplies the token.
    first_tab = opened.call("Target.getTargetInfo")["targetInfo"]["targetId"]
    opened.add_tab()
    opened.open(address)
    wait_for("the new tab shows it", lambda: rows(opened) == shown)
    opened.call("Target.closeTarget", targetId=first_tab)
    visit(opened, service, "#player=42&from=2020-01-01&to=2020-12-31", "Player 42")
    wait_for_text(opened, "#view", "No entry matches")
    visit(opened, service, "#player=42&from=2026-02-30", "Player 42")
    wait_for_text(opened, "[role=alert]", "2026-02-30 is not a day")


def old_data_is_marked(opened: Browser, service: Service) -> None:
    visit(opened, service, "#player=42", "Player 42")
    assert not is_visible(opened, "#old")
    opened.evaluate("{ const now = Date.now; Date.now = () => now() + 6 * 60_000; }")
    wait_for_text(opened, "#old", "over 5 minutes old")
    service.grant(42, "gift:2", {"potion": 1})
    press(opened, "Refresh")
    wait_for_text(opened, "tbody", "gift:2")
    assert not is_visible(opened, "#old")


def a_failure_never_looks_like_an_empty_result(opened: Browser, service: Service) -> None:
    visit(opened, service, "", "Overview")
    opened.call("Network.setBlockedURLs", urls=["*/v1/outbox*", "*/v1/purchases/*"])
    search(opened, "stripe:pi_1", "Search for")
    expect(texts(opened, "#view"), ["Cannot load this: the service is unreachable. Try again"])
    press(opened, "Overview")
    wait_for_view(opened, "Overview")
    assert "Cannot load this" in texts(opened, "section")[1] and texts(opened, ".cards h3")
    opened.call("Network.setBlockedURLs", urls=[])
    press(opened, "Try again")
    wait_for("it has recovered", lambda: texts(opened, "section")[1] == "Dead letters None.")

    visit(opened, service, "#player=42", "Player 42")
    assert "As of" in text_of(opened, ".heading")
    service.stop()
    press(opened, "Refresh")
    wait_for("both parts fail", lambda: len(texts(opened, "#view [role=alert]")) == 2)
    expect(rows(opened), [])
    assert "As of" not in text_of(opened, ".heading")


def tokens_are_checked_and_forgotten(opened: Browser) -> None:
    with empty_ledger(*ROLES) as service:
        service.grant(42, "daily:1", {"gold": 500})
        opened.open(f"{service.url}/#player=42")
        enter_token(opened, "pässwörd-密码")
        wait_for_text(opened, "#refused", "does not accept this token")
        enter_token(opened, TOKENS["app-token"])
        wait_for_text(opened, "#refused", "the application's token")
        expect(rows(opened), [])
        for token in (TOKENS["support-token"], TOKENS["token"]):
            enter_token(opened, token)
            wait_for_text(opened, "tbody", "daily:1")
            assert token not in opened.evaluate("JSON.stringify([sessionStorage, localStorage])")
            press(opened, "Sign out")
            wait_for("it is signed out", lambda: is_visible(opened, "#sign-in"))
            assert "gold" not in opened.evaluate("document.body.textContent")


def back_does_not_sign_in_again(opened: Browser) -> None:
    with empty_ledger(*ROLES) as service, empty_ledger("--trust-local-users") as other_site:
        service.grant(42, "daily:1", {"gold": 500})
        visit(opened, service, "#player=42", "Player 42")
        # A browser that keeps the page sends these events when the user leaves and returns.
        for event in ("pagehide", "pageshow"):
            opened.evaluate(f"dispatchEvent(new PageTransitionEvent('{event}', {{ persisted: true }}))")
        wait_for("it asks for the token", lambda: is_visible(opened, "#sign-in"))
        assert "gold" not in opened.evaluate("document.body.textContent")

        visit(opened, service, "#player=42", "Player 42")
        opened.open(other_site.url)
        console = opened.call("Page.getNavigationHistory")["entries"][-2]
        opened.events = []
        opened.call("Page.navigateToHistoryEntry", entryId=console["id"])
        opened.wait_for("Page.frameNavigated")
        wait_for("it asks for the token", lambda: is_visible(opened, "#sign-in"))
        expect(opened.evaluate("location.href"), console["url"])
        expect(rows(opened), [])


def it_works_without_tokens(opened: Browser) -> None:
    for access in ("--trust-local-users", "--insecure"):
        with empty_ledger(access) as service:
            service.grant(42, "daily:1", {"gold": 500})
            visit(opened, service, "", "Overview")
            expect(texts(opened, ".legend"), ["Grants +500"])
            search(opened, "42", "Player 42")
            expect(rows(opened), ["Grant | daily:1 | +500 gold | 500 gold"])
            expect(opened.complaints(service.url), [])


def text_stays_text(opened: Browser) -> None:
    with empty_ledger("--trust-local-users") as service:
        key, most = "<b>&player=1#+%20", 2**63 - 1
        items = {MARKUP: most, "__proto__": 2, "constructor": 3}
        service.grant(42, "purchase:1", items, source_key=key, metadata={MARKUP: "a\u202eb"})
        service.post("partial-refunds", source_key=key, refunded=1, price=2, reason=MARKUP)
        service.pay(HOSTILE_ID, HOSTILE_ID)
        opened.resize(min(WIDTHS), "light")
        visit(opened, service, "#player=42", "Player 42")
        assert f"{MARKUP}: a\\u{{202e}}b" in rows(opened)[1], rows(opened)
        assert f"+{most:,} {MARKUP} +2 __proto__ +3 constructor" in rows(opened)[1], rows(opened)
        press(opened, key)
        wait_for_view(opened, f"Purchase {key}")
        assert f"Reason: {MARKUP}" in rows(opened)[1], rows(opened)
        order = "#" + urllib.parse.urlencode({"order": HOSTILE_ID})
        for fragment, title in (("#player=42", "Player"), (order, "Order"), ("", "Overview")):
            visit(opened, service, fragment, title)
            expect(texts(opened, "main :is(img, b)"), [])
            assert "\u202e" not in text_of(opened, "main")
            expect(opened.complaints(service.url), [])

        expect(paste(opened, service, "--as=failed", reason="declined").returncode, 0)
        assert not (service.home / "ran").exists()
        visit(opened, service, order, "Order")
        expect(texts(opened, ".badge"), ["failed"])


def the_shown_commands_resolve_payments(opened: Browser, pictures: pathlib.Path) -> None:
    with empty_ledger(*ROLES) as service:
        approval: dict[str, object] = {"result": "approved", "amount": 1999, "reference": "pi_1"}
        service.pay("order-1", "a-1")
        service.pay("order-2", "a-2", {"result": "failed", "note": "card_declined"}, approval)
        service.pay("order-3", "a-3", {**approval, "amount": 999})
        service.pay("order-4", "a-4", approval)
        service.pay("order-5", "a-5", {"result": "pending"})
        visit(opened, service, "", "Overview")
        expect(texts(opened, ".badge"), ["expired", "contradicted", "mismatched"])
        commands = texts(opened, "code")
        press(opened, "Show other unfinished payments (2)")
        wait_for("they are listed", lambda: texts(opened, ".badge")[3:] == ["unrecorded", "pending"])
        expect(texts(opened, "h2")[0], "Unfinished payments")
        payments = text_of(opened, "section")
        parts = ["These need an operator", "a-3", "These need no operator yet", "a-4"]
        expect(sorted(parts, key=payments.index), parts)
        expect(texts(opened, "code"), commands)
        look_at(opened, service, pictures, {"payments": ("", "Overview")})

        approve = "a-1 --as=approved"
        assert paste(opened, service, approve, reference="pi_9").returncode, "it ran without a reason"
        assert paste(opened, service, approve, reason="seen").returncode, "it ran without a reference"
        for part in (approve, "a-2 --as=failed", "a-3 --as=failed"):
            done = paste(opened, service, part, reference="pi_9", reason="seen")
            assert done.returncode == 0, done
        visit(opened, service, "#order=order-4", "Order")
        expect(paste(opened, service, "--as=closed", reason="refunded").returncode, 0)
        for number, state in enumerate(("unrecorded", "failed", "failed", "closed"), 1):
            visit(opened, service, f"#order=order-{number}", "Order")
            expect(texts(opened, ".badge"), [state])


def a_purchase_shows_what_is_owed(opened: Browser, pictures: pathlib.Path) -> None:
    with ledger_with_debts() as service:
        views = {"owed": ("#purchase=pi_1", "Purchase"), "dead-letters": ("", "Overview")}
        look_at(opened, service, pictures, views)
        expect(
            texts(opened, ".case h3"),
            ["Take back 150 gold may be applied", "Take back 350 gold may be applied"],
        )
        visit(opened, service, "#player=1", "Player 1")
        wait_for_text(opened, "#view", "does not keep the balances")
        press(opened, "Sum the player's entries")
        wait_for("it shows the sums", lambda: texts(opened, ".figures a") == ["gold", "sword"])
        assert "may be applied -350 gold" in rows(opened)[0], rows(opened)
        press(opened, "pi_1")
        wait_for_view(opened, "Purchase pi_1")
        expect(
            texts(opened, "h3"), ["Take back 350 gold may be applied", "Take back 150 gold may be applied"]
        )
        assert "outbox retry" not in text_of(opened, "#view"), "sled cannot send a partly refunded purchase"
        done = paste(opened, service, "outbox discard", reason="forgiven")
        assert done.returncode == 0, done
        visit(opened, service, "#purchase=pi_1", "Purchase")
        expect(texts(opened, "h3"), ["Take back 150 gold may be applied"])


def a_refused_grant_is_a_dead_letter(opened: Browser) -> None:
    with ledger_with_target(Target(itertools.repeat("refuse"))) as service:
        for player in range(1, 8):
            service.grant(player, "purchase:1", {"gold": 100}, source_key=f"pi_{player}")
        wait_for("all are dead", lambda: "\nreward_ledger_outbox_dead 7\n" in service.metrics())
        visit(opened, service, "", "Overview")
        expect(len(texts(opened, ".case")), 5)
        press(opened, "Show more")
        wait_for("all are shown", lambda: texts(opened, ".case h3") == ["Give 100 gold not applied"] * 7)
        press(opened, "Copy")
        wait_for(
            "it is copied",
            lambda: len(texts(opened, ".command button")) > texts(opened, "button").count("Copy"),
        )
        retry = f"reward-ledger outbox retry 6 --store={service.url}"
        expect(opened.evaluate("getSelection().toString().trim()"), retry)
        expect(paste(opened, service, retry).returncode, 0)
        search(opened, "pi_1", "Purchase pi_1")
        expect(texts(opened, ".badge"), ["delivery not confirmed", "not applied"])


def look_at(
    opened: Browser, service: Service, pictures: pathlib.Path, views: dict[str, tuple[str, str]]
) -> None:
    """Each view fits a narrow and a wide screen, logs no error, and loads nothing from another host."""
    for name, (fragment, title) in views.items():
        visit(opened, service, fragment, title)
        for width, scheme in zip(WIDTHS, reversed(SCHEMES), strict=True):
            opened.resize(width, scheme)
            opened.shoot(pictures / f"console-{name}-{width}.png")
            expect(opened.complaints(service.url), [])


def main() -> None:
    if len(sys.argv) != 2:
        raise SystemExit(__doc__)
    pictures = pathlib.Path(sys.argv[1])
    pictures.mkdir(parents=True, exist_ok=True)
    with browser() as opened:
        opened.resize(max(WIDTHS), "light")
        with shop() as service:
            views = {
                "player": ("#player=42", "Player"),
                "purchase": ("#purchase=stripe:pi_1", "Purchase"),
                "order": ("#order=order-1", "Order"),
                "overview": ("", "Overview"),
            }
            look_at(opened, service, pictures, views)
            for visit_of_shop in (
                where_did_my_gold_go,
                the_overview_sums_each_item,
                a_search_finds_each_meaning_of_an_id,
                older_entries_continue_the_balance,
                an_address_opens_the_same_view,
                old_data_is_marked,
                a_failure_never_looks_like_an_empty_result,
            ):
                visit_of_shop(opened, service)
                print(f"{visit_of_shop.__name__}: ok")
        for problem in (the_shown_commands_resolve_payments, a_purchase_shows_what_is_owed):
            problem(opened, pictures)
            print(f"{problem.__name__}: ok")
        for case in (
            a_refused_grant_is_a_dead_letter,
            every_command_of_a_dead_letter_works,
            every_command_of_a_payment_works,
            a_purchase_says_what_became_of_its_refund,
            a_discarded_grant_stays_in_doubt,
            the_overview_shows_adopted_entries,
            tokens_are_checked_and_forgotten,
            back_does_not_sign_in_again,
            it_works_without_tokens,
            text_stays_text,
        ):
            case(opened)
            print(f"{case.__name__}: ok")


if __name__ == "__main__":
    main()
