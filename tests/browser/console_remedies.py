"""Runs every command that the console shows, for each kind of dead letter and each state of a payment.

Each command gets a ledger of its own, in which the condition that the card states for it is true.
"""

import itertools
from collections.abc import Callable
from dataclasses import dataclass

from console_page import expect, paste, texts, visit
from driver import Browser
from ledgers import Service, Target, empty_ledger, ledger_with_target
from page import wait_for

PLAYER, GOLD = 42, 100


def settle(service: Service) -> None:
    wait_for("the outbox is idle", lambda: "\nreward_ledger_outbox_open 0\n" in service.metrics())


def grant(service: Service) -> None:
    service.grant(PLAYER, "purchase:1", {"gold": GOLD}, source_key="pi_1")


def refund(service: Service) -> None:
    service.post("refunds", source_key="pi_1", reason="chargeback")


def discard_grant(service: Service) -> None:
    service.post("outbox/1/discard", reason="looked up")


@dataclass
class DeadLetter:
    steps: list[Callable[[Service], None]]
    # For each command of the cards: the target's replies before it, and the player's gold after it.
    commands: dict[str, tuple[list[str], int]]


DEAD_LETTERS = {
    "a refused grant": DeadLetter([grant], {"retry 1": (["refuse"], GOLD), "discard 1": (["refuse"], 0)}),
    "a grant in doubt": DeadLetter([grant], {"retry 1": (["lose"], GOLD), "discard 1": (["hide"], GOLD)}),
    "a refused refund": DeadLetter(
        [grant, refund], {"retry 2": (["apply", "refuse"], 0), "discard 2": (["apply", "refuse"], GOLD)}
    ),
    "a refund in doubt": DeadLetter(
        [grant, refund], {"retry 2": (["apply", "lose"], 0), "discard 2": (["apply", "hide"], 0)}
    ),
    "a refused grant that was refunded": DeadLetter([grant, refund], {"discard 1": (["refuse"], 0)}),
    # After the discard, the next case takes the gold back.
    "a grant in doubt that was refunded": DeadLetter(
        [grant, refund], {"retry 1": (["lose"], 0), "discard 1": (["hide"], GOLD)}
    ),
    "the refund of a discarded grant": DeadLetter(
        [grant, refund, discard_grant], {"retry 2": (["hide"], 0), "discard 2": (["lose"], 0)}
    ),
}


def shown_retries(opened: Browser) -> list[str]:
    return [" ".join(line.split()[2:4]) for line in texts(opened, "code")]


def every_command_of_a_dead_letter_works(opened: Browser) -> None:
    for name, case in DEAD_LETTERS.items():
        for part, (replies, gold) in case.commands.items():
            target = Target(iter(replies))
            with ledger_with_target(target) as service:
                for step in case.steps:
                    step(service)
                    settle(service)
                visit(opened, service, "#purchase=pi_1", "Purchase")
                beside_purchase = texts(opened, "code")
                visit(opened, service, "", "Overview")
                expect((name, shown_retries(opened)), (name, list(case.commands)))
                assert set(beside_purchase) <= set(texts(opened, "code")), (name, beside_purchase)
                done = paste(opened, service, part, reason="checked")
                assert done.returncode == 0, (name, done)
                settle(service)
                expect((name, part, target.gold), (name, part, gold))


APPROVED: dict[str, object] = {"result": "approved", "amount": 1999, "reference": "pi_1"}
FULFILLED = {**APPROVED, "recorded": True}
SECOND_CHARGE = {**APPROVED, "reference": "pi_2"}
FAILED: dict[str, object] = {"result": "failed", "note": "card_declined"}
TOO_LITTLE = {**APPROVED, "amount": 999}


@dataclass
class Payment:
    state: str
    reports: list[dict[str, object]]
    # For each value of --as on the card, the attempt's state after that command.
    commands: dict[str, str]
    # The reports of the order's next attempt, which precede the last report of the first.
    next_attempt: list[dict[str, object]] | None = None


UNFULFILLED = {"approved": "unrecorded", "failed": "failed"}
PAYMENTS = [
    Payment("approved", [FULFILLED], {}),
    Payment("failed", [FAILED], {}),
    Payment("pending", [{"result": "pending"}], {}),
    Payment("unknown", [{"result": "unknown"}], {}),
    Payment("expired", [], UNFULFILLED),
    Payment("mismatched", [TOO_LITTLE], UNFULFILLED),
    Payment("mismatched", [TOO_LITTLE, SECOND_CHARGE], UNFULFILLED),
    Payment("unrecorded", [APPROVED], {"closed": "closed"}),
    Payment("contradicted", [APPROVED, FAILED], UNFULFILLED),
    Payment("contradicted", [FAILED, APPROVED], UNFULFILLED),
    Payment("contradicted", [FULFILLED, FAILED], {"approved": "approved", "failed": "failed"}),
    Payment("contradicted", [FULFILLED, TOO_LITTLE], {"approved": "approved", "failed": "failed"}),
    Payment("contradicted", [FULFILLED, SECOND_CHARGE], {"approved": "approved"}),
    Payment("contradicted", [APPROVED, SECOND_CHARGE], {"approved": "unrecorded"}),
    Payment("contradicted", [FAILED, SECOND_CHARGE], {"failed": "failed"}, [FULFILLED]),
    Payment("contradicted", [FAILED, SECOND_CHARGE], {"failed": "failed"}, [{"result": "pending"}]),
]


def play(service: Service, case: Payment) -> int:
    """Returns the gold that the order has granted."""
    if case.next_attempt:
        service.pay("order-1", "a-1", *case.reports[:-1])
        service.pay("order-1", "a-2", *case.next_attempt)
        service.report("order-1", "a-1", case.reports[-1])
    else:
        service.pay("order-1", "a-1", *case.reports)
    if FULFILLED not in case.reports + (case.next_attempt or []):
        return 0
    grant(service)
    return GOLD


def shown_results(opened: Browser) -> list[str]:
    words = " ".join(texts(opened, "code")).split()
    return [word.removeprefix("--as=") for word in words if word.startswith("--as=")]


def every_command_of_a_payment_works(opened: Browser) -> None:
    for case in PAYMENTS:
        for result in case.commands or [""]:
            with empty_ledger("--trust-local-users") as service:
                gold = play(service, case)
                visit(opened, service, "#order=order-1", "Order")
                assert f"Attempt a-1 {case.state}" in texts(opened, "h3"), (case, texts(opened, "h3"))
                expect((case, shown_results(opened)), (case, list(case.commands)))
                # An operator who has refunded a charge of a fulfilled order must not be told to fail it.
                assert not (gold and "you have refunded" in texts(opened, "#view")[0]), case
                expect(texts(opened, "dd a[href^='#purchase']"), ["pi_1"] if gold else [])
                if not result:
                    continue
                done = paste(opened, service, f"--as={result}", reference="pi_1", reason="checked")
                assert done.returncode == 0, (case, done)
                visit(opened, service, "#order=order-1", "Order")
                assert f"Attempt a-1 {case.commands[result]}" in texts(opened, "h3"), (case, result)
                expect(service.get(f"players/{PLAYER}/balances/gold")["balance"], str(gold))
                can_be_charged = result == "failed" and not case.next_attempt
                service.start("order-1", "a-3", (201,) if can_be_charged else (409,))


def a_purchase_says_what_became_of_its_refund(opened: Browser) -> None:
    target = Target(itertools.chain(["apply"], itertools.repeat("wait")))
    with ledger_with_target(target) as service:
        grant(service)
        settle(service)
        refund(service)
        visit(opened, service, "#purchase=pi_1", "Purchase")
        expect(texts(opened, "dd")[-1], "a refund whose delivery is not confirmed")
        target.replies = itertools.repeat("refuse")
        settle(service)
        visit(opened, service, "#purchase=pi_1", "Purchase")
        expect(paste(opened, service, "discard", reason="forgiven").returncode, 0)
        visit(opened, service, "#purchase=pi_1", "Purchase")
        expect(texts(opened, "dd")[-1], "nothing")
        expect(texts(opened, ".badge"), ["refunded", "discarded"])
