"""Runs every command that the console shows for the dead letters of a wallet function.

Usage: with-servers --postgres python3 console_wallet.py

A spend has no case, because the ledger stores nothing of a spend, or of its void, that the wallet rejects.
"""

import contextlib
import os
import pathlib
import re
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from console_page import expect, paste, texts, visit
from driver import WIDTHS, Browser, browser
from ledgers import DATA, PROGRAM, QUIET, Service, directory, run, serve

MANUAL = pathlib.Path(__file__).resolve().parents[2] / "docs/ledger/own-tables.md"
NO_DEBT = "ALTER TABLE wallet ADD CONSTRAINT no_debt CHECK (balance >= 0)"


def sql(url: str, statement: str) -> str:
    command = ["psql", "--no-psqlrc", "--no-align", "--tuples-only", "--command", statement, url]
    return subprocess.check_output(command, text=True).strip()


def database(home: pathlib.Path, name: str) -> str:
    """Returns the URL of a new ledger."""
    server = "postgres://{PGUSER}@{PGHOST}:{PGPORT}".format_map(os.environ)
    sql(f"{server}/{os.environ['PGDATABASE']}", f"CREATE DATABASE {name}")
    run(home, "migrate", f"--store={server}/{name}")
    return f"{server}/{name}"


def register_wallet(url: str) -> None:
    [wallet] = re.findall(r"-- wallet.sql\n(.*?)```", MANUAL.read_text(), re.DOTALL)
    sql(url, wallet + NO_DEBT)


def gold_of(url: str, player: int) -> int:
    return int(
        sql(url, f"SELECT coalesce(sum(balance), 0) FROM wallet WHERE player = {player} AND item = 'gold'")
    )


def shown_verbs(opened: Browser) -> list[str]:
    return [line.split()[2] for line in texts(opened, "code")]


def resolve_each(opened: Browser, service: Service, verb: str, verbs: list[str], cards: list[str]) -> None:
    """Checks the overview's cards, and runs the command `verb` of each, oldest first."""
    for done in range(len(cards) + 1):
        visit(opened, service, "", "Overview")
        expect(texts(opened, ".case h3"), cards[done:])
        expect(shown_verbs(opened), verbs * len(cards[done:]))
        if cards[done:]:
            ended = paste(opened, service, f"outbox {verb}", reason="checked")
            assert ended.returncode == 0, ended


def refund_part(service: Service, key: str) -> None:
    service.post("partial-refunds", (200, 202), source_key=key, refunded=3, price=10, reason="goodwill")


def refund(service: Service, key: str) -> None:
    service.post("refunds", (200, 202), source_key=key, reason="chargeback")


@dataclass
class Debt:
    """The player buys 1,000 gold and spends some, before the steps."""

    spent: int
    steps: list[Callable[[Service, str], None]]
    owed: list[int]
    # The player's gold after the steps.
    left: int


DEBTS = [
    Debt(900, [refund], [1000], 100),
    Debt(900, [refund_part], [300], 100),
    Debt(900, [refund_part, refund], [300, 700], 100),
    Debt(500, [refund_part, refund], [700], 200),
]


def every_command_of_a_debt_works(opened: Browser) -> None:
    with directory() as home:
        url = database(home, "debts")
        register_wallet(url)
        cases = [(debt, verb) for debt in DEBTS for verb in ("retry", "discard")]
        with serve(home, url, "--trust-local-users") as service:
            for player, (debt, verb) in enumerate(cases, 1):
                service.grant(player, "pack", {"gold": 1000}, source_key=f"pi_{player}")
                service.spend(player, "shop", debt.spent, "sword")
                for step in debt.steps:
                    step(service, f"pi_{player}")
                service.grant(player, "gift", {"gold": 2000})
                cards = [f"Take back {amount:,} gold not applied" for amount in debt.owed]
                resolve_each(opened, service, verb, ["retry", "discard"], cards)
                taken = sum(debt.owed) if verb == "retry" else 0
                expect((debt, verb, gold_of(url, player)), (debt, verb, debt.left + 2000 - taken))


def every_command_of_an_imported_grant_works(opened: Browser) -> None:
    """The grant was pending in its former ledger, which may have delivered it since."""
    for verb, gold in (("retry", 100), ("discard", 0)):
        with directory() as home:
            run(home, "create", "--outbox", "--store=sled:old")
            with serve(home, "sled:old", "--trust-local-users") as old:
                old.grant(42, "pack", {"gold": 100})
            url = database(home, f"imported_{verb}")
            register_wallet(url)
            move = [str(PROGRAM), "move", "--from=sled:old", f"--store={url}"]
            expect(subprocess.run(move, cwd=home, env=QUIET, capture_output=True).returncode, 3)
            with serve(home, url, "--trust-local-users") as service:
                resolve_each(opened, service, verb, ["retry", "discard"], ["Give 100 gold may be applied"])
            expect(gold_of(url, 42), gold)


@contextlib.contextmanager
def debts_without_a_wallet(kind: str) -> Iterator[Service]:
    """The debts of a partly refunded purchase, on sled, or on PostgreSQL after the wallet was removed."""
    with directory() as home:
        store = "sled:ledger" if kind == "sled" else database(home, "without_wallet")
        run(home, "import", f"--store={store}", f"--from={DATA / '0.9.0/owed-sled.jsonl'}")
        if kind == "postgres":
            sql(store, "SELECT ledger.ledger_set_wallet(NULL)")
        with serve(home, store, "--trust-local-users") as service:
            yield service


def a_partly_refunded_purchase_needs_a_wallet(opened: Browser) -> None:
    for kind in ("sled", "postgres"):
        with debts_without_a_wallet(kind) as service:
            rows = service.get("outbox?retries=true")["deliveries"]
            expect((kind, [row["retry"] for row in rows]), (kind, ["needs_wallet"] * 2))
            for row in rows:
                service.post(f"outbox/{row['delivery_id']}/retry", (409,), reason="checked")
            cards = [f"Take back {amount} gold may be applied" for amount in (150, 350)]
            resolve_each(opened, service, "discard", ["discard"], cards)


def main() -> None:
    with browser() as opened:
        opened.resize(max(WIDTHS), "light")
        for case in (
            every_command_of_a_debt_works,
            every_command_of_an_imported_grant_works,
            a_partly_refunded_purchase_needs_a_wallet,
        ):
            case(opened)
            print(f"{case.__name__}: ok")


if __name__ == "__main__":
    main()
