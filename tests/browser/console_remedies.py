"""Runs every command that the console shows, for each kind of dead letter and each state of a payment.

Each command gets a ledger of its own, in which the condition that the card states for it is true.
"""

import itertools
from collections.abc import Callable
from dataclasses import dataclass

from console_page import expect, paste, texts, visit
from driver import Browser
from ledgers import Service, Target, empty_ledger, ledger_with_target, run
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


@dataclass(frozen=True)
class Remedy:
    # The words by which an operator chooses the command.
    words: str
    # The attempt's charges that stand at the gateway, once those words are true.
    charges: int


ACCEPT = Remedy("If the gateway has charged it, and you accept the amount", 1)
KEEP_ONE = Remedy(
    "If you accept the amount of pi_1, keep that charge, refund pi_2 unless you already have", 1
)
UNCHARGED = Remedy("If it was not charged, or you have refunded all of its charges", 0)
NEVER_CHARGED = Remedy("Only if it was never charged", 0)
SUPERSEDED = Remedy("Refund what this one has charged unless you already have", 0)
UNFULFILLABLE = Remedy("Only if it can never be fulfilled, refund it", 0)


@dataclass
class Payment:
    state: str
    reports: list[dict[str, object]]
    # For each command of the card, the attempt's state after it.
    commands: dict[Remedy, str]
    # The reports of the order's next attempt, which precede the last report of the first.
    next_attempt: list[dict[str, object]] | None = None
    # Whether the buyer has the gold in the end, after trying to pay once more.
    is_sold: bool = True


PENDING: dict[str, object] = {"result": "pending"}
UNFULFILLED = {ACCEPT: "unrecorded", UNCHARGED: "failed"}
PAYMENTS = [
    Payment("approved", [FULFILLED], {}),
    Payment("failed", [FAILED], {}),
    Payment("pending", [PENDING], {}, is_sold=False),
    Payment("unknown", [{"result": "unknown"}], {}, is_sold=False),
    Payment("closed", [APPROVED], {}, is_sold=False),
    Payment("expired", [], UNFULFILLED),
    Payment("mismatched", [TOO_LITTLE], UNFULFILLED),
    Payment("mismatched", [TOO_LITTLE, SECOND_CHARGE], {KEEP_ONE: "unrecorded", UNCHARGED: "failed"}),
    Payment("unrecorded", [APPROVED], {UNFULFILLABLE: "closed"}, is_sold=False),
    Payment("contradicted", [APPROVED, FAILED], UNFULFILLED),
    Payment("contradicted", [FAILED, APPROVED], UNFULFILLED),
    Payment("contradicted", [FULFILLED, FAILED], {ACCEPT: "approved", NEVER_CHARGED: "failed"}),
    Payment("contradicted", [FULFILLED, TOO_LITTLE], {ACCEPT: "approved", NEVER_CHARGED: "failed"}),
    Payment("contradicted", [FULFILLED, SECOND_CHARGE], {KEEP_ONE: "approved"}),
    Payment("contradicted", [APPROVED, SECOND_CHARGE], {KEEP_ONE: "unrecorded"}),
    Payment("contradicted", [FAILED, SECOND_CHARGE], {SUPERSEDED: "failed"}, [FULFILLED]),
    Payment("contradicted", [FAILED, SECOND_CHARGE], {SUPERSEDED: "failed"}, [PENDING], is_sold=False),
]


def play(service: Service, case: Payment) -> bool:
    """Returns whether the order was fulfilled."""
    if case.next_attempt:
        service.pay("order-1", "a-1", *case.reports[:-1])
        service.pay("order-1", "a-2", *case.next_attempt)
        service.report("order-1", "a-1", case.reports[-1])
    else:
        service.pay("order-1", "a-1", *case.reports)
    if case.state == "closed":
        service.post("payments/order-1/a-1/close", reason="refunded")
    is_fulfilled = FULFILLED in case.reports + (case.next_attempt or [])
    if is_fulfilled:
        grant(service)
    return is_fulfilled


def check_out_again(service: Service) -> int:
    """The buyer tries to pay once more, and the game fulfills whatever is due. Returns the new charges."""
    is_started = service.start("order-1", "a-3", (201, 409), 86_400_000) == 201
    if is_started:
        service.report("order-1", "a-3", {**APPROVED, "reference": "pi_3"})
    for attempt in service.get("payments?status=unrecorded")["attempts"]:
        service.grant(PLAYER, f"fulfilled:{attempt['attempt_id']}", {"gold": GOLD})
    return int(is_started)


def follow(opened: Browser, service: Service, remedy: Remedy) -> None:
    """Runs the command that the card shows under the remedy's words."""
    shown = zip(texts(opened, "div:has(> .command)"), texts(opened, "code"), strict=True)
    [command] = [command for purpose, command in shown if remedy.words in purpose]
    done = paste(opened, service, command, reference="pi_1", reason="checked")
    assert done.returncode == 0, (remedy, done)
    if remedy == NEVER_CHARGED:
        refund(service)


def every_command_of_a_payment_works(opened: Browser) -> None:
    for case in PAYMENTS:
        remedies: list[Remedy | None] = [*case.commands]
        for remedy in remedies or [None]:
            with empty_ledger("--trust-local-users") as service:
                is_fulfilled = play(service, case)
                visit(opened, service, "#order=order-1", "Order")
                assert f"Attempt a-1 {case.state}" in texts(opened, "h3"), (case, texts(opened, "h3"))
                expect((case, len(texts(opened, "code"))), (case, len(case.commands)))
                # An operator who has refunded a charge of a fulfilled order must not be told to fail it.
                assert not (is_fulfilled and "you have refunded" in texts(opened, "#view")[0]), case
                expect(texts(opened, "dd a[href^='#purchase']"), ["pi_1"] if is_fulfilled else [])
                charges = int(is_fulfilled)
                if remedy:
                    follow(opened, service, remedy)
                    visit(opened, service, "#order=order-1", "Order")
                    assert f"Attempt a-1 {case.commands[remedy]}" in texts(opened, "h3"), (case, remedy)
                    charges = remedy.charges + (case.next_attempt or []).count(FULFILLED)
                charges += check_out_again(service)
                gold = int(service.get(f"players/{PLAYER}/balances/gold")["balance"])
                sales = int(case.is_sold)
                expect((case, remedy, charges, gold), (case, remedy, sales, sales * GOLD))


def a_discarded_grant_stays_in_doubt(opened: Browser) -> None:
    for reply, status, note in (
        ("hide", "discarded, may be applied", "discarded, may be applied"),
        ("refuse", "delivery discarded", "discarded"),
    ):
        with ledger_with_target(Target(iter([reply]))) as service:
            grant(service)
            settle(service)
            discard_grant(service)
            visit(opened, service, "#purchase=pi_1", "Purchase")
            expect(texts(opened, ".badge"), [status, note])
            history = run(service.home, "history", str(PLAYER), f"--store={service.url}")
            assert history.rstrip().endswith(f"  {note}"), history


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
