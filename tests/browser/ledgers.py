"""Starts the ledger's service, and fills the ledgers that the console's tests look at."""

import contextlib
import http.server
import json
import os
import pathlib
import subprocess
import tempfile
import threading
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from client import WITHIN_S

PROGRAM = pathlib.Path(os.environ["LEASE_TEST_PROGRAMS"], "reward-ledger").resolve()
DATA = pathlib.Path(__file__).resolve().parents[2] / "reward-ledger/tests/data"
QUIET = {**os.environ, "REWARD_LEDGER_LOG": "off"}
TOKENS = {
    "token": "the-token-of-the-operator",
    "app-token": "the-token-of-the-game-servers",
    "support-token": "the-token-of-the-support-staff",
}
ROLES = [f"--{name}-file={name}" for name in TOKENS]
HEADERS = {"content-type": "application/json", "authorization": f"Bearer {TOKENS['token']}"}


@dataclass
class Service:
    url: str
    home: pathlib.Path
    process: subprocess.Popen[str]
    has_tokens: bool

    def get(self, path: str) -> Any:
        request = urllib.request.Request(f"{self.url}/v1/{path}", headers=HEADERS)
        with urllib.request.urlopen(request, timeout=WITHIN_S) as reply:
            return json.load(reply)

    def post(self, path: str, expected: tuple[int, ...] = (200, 201), /, **body: object) -> int:
        request = urllib.request.Request(f"{self.url}/v1/{path}", json.dumps(body).encode(), HEADERS)
        try:
            reply = urllib.request.urlopen(request, timeout=WITHIN_S)
        except urllib.error.HTTPError as refusal:
            reply = refusal
        with reply:
            assert reply.status in expected, (path, body, reply.read())
            return int(reply.status)

    def grant(self, player: int, event: str, items: dict[str, int], **more: object) -> None:
        amounts = {item: str(amount) for item, amount in items.items()}
        self.post("grants", player_id=player, reward_event_id=event, items=amounts, unfenced=True, **more)

    def spend(self, player: int, event: str, gold: int, item: str) -> None:
        trade = {"cost": {"gold": gold}, "items": {item: 1}}
        self.post("spends", (201,), player_id=player, reward_event_id=event, unfenced=True, **trade)

    def start(self, order: str, attempt: str, expected: tuple[int, ...], key_lifetime_ms: int = 0) -> int:
        gateway = {"name": "stripe", "key_lifetime_ms": key_lifetime_ms}
        terms = {"resource": "lock:orders", "fence_token": 1, "currency": "usd", "amount": 1999}
        return self.post("payments", expected, order_id=order, attempt_id=attempt, gateway=gateway, **terms)

    def report(self, order: str, attempt: str, report: dict[str, object]) -> None:
        ids = urllib.parse.urlencode({"order_id": order, "attempt_id": attempt})
        self.post(f"payments/-/-/report?{ids}", (200, 409), fence_token=1, **report)

    def pay(self, order: str, attempt: str, *reports: dict[str, object]) -> None:
        """Starts an attempt of 1,999 cents, which expires at once if it gets no report."""
        self.start(order, attempt, (201,), 86_400_000 if reports else 0)
        for report in reports:
            self.report(order, attempt, report)

    def metrics(self) -> str:
        with urllib.request.urlopen(f"{self.url}/metrics", timeout=WITHIN_S) as reply:
            return str(reply.read().decode())

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait(WITHIN_S)


def run(home: pathlib.Path, *words: str) -> str:
    return subprocess.check_output([PROGRAM, *words], cwd=home, env=QUIET, text=True)


@contextlib.contextmanager
def directory() -> Iterator[pathlib.Path]:
    """A temporary directory with the token files."""
    with tempfile.TemporaryDirectory() as name:
        home = pathlib.Path(name)
        for file, token in TOKENS.items():
            (home / file).write_text(token)
        yield home


@contextlib.contextmanager
def serve(home: pathlib.Path, store: str, *options: str) -> Iterator[Service]:
    command = [str(PROGRAM), "serve", f"--store={store}", "--listen=127.0.0.1:0", "--allow-unfenced"]
    with subprocess.Popen(
        [*command, *options], cwd=home, env=QUIET, stdout=subprocess.PIPE, text=True
    ) as process:
        assert process.stdout
        url = process.stdout.readline().strip().removeprefix("ready http=")
        service = Service(url, home, process, has_tokens=ROLES[0] in options)
        try:
            yield service
        finally:
            service.stop()


@contextlib.contextmanager
def empty_ledger(*access: str) -> Iterator[Service]:
    with directory() as home, serve(home, "memory:", "--keep-balances", *access) as service:
        yield service


@contextlib.contextmanager
def shop() -> Iterator[Service]:
    """Player 42 has bought gold, spent it, and had the purchase refunded. Half of that was imported."""
    with directory() as home:
        with serve(home, "memory:", "--keep-balances", *ROLES) as old:
            old.grant(42, "daily:1", {"gold": 500, "potion": 2})
            old.grant(42, "purchase:pi_1", {"gold": 1000, "gems": 50}, source_key="stripe:pi_1")
            old.spend(42, "shop:1", 700, "sword")
            run(home, "export", f"--store={old.url}", "--store-token-file=token", "--to=old.jsonl")
        run(home, "import", "--store=sled:ledger", "--from=old.jsonl")
        with serve(home, "sled:ledger", "--keep-balances", *ROLES) as new:
            new.post("partial-refunds", source_key="stripe:pi_1", refunded=3, price=10, reason="goodwill")
            new.post("refunds", source_key="stripe:pi_2", reason="canceled at once")
            new.grant(42, "purchase:pi_2", {"gold": 5000}, source_key="stripe:pi_2")
            new.post("rewards/42/quest:9/void", reason="a bug")
            new.grant(42, "quest:9", {"gold": 9000})
            new.grant(42, "gift:1", {"potion": 1}, metadata={"ticket": "CS-1042"})
            new.spend(42, "shop:2", 450, "shield")
            new.post("refunds", source_key="stripe:pi_1", reason="chargeback")
            approval = {"result": "approved", "reference": "stripe:pi_1", "amount": 1999, "recorded": True}
            new.pay("order-1", "a-1", approval)
            yield new


@contextlib.contextmanager
def ledger_with_debts() -> Iterator[Service]:
    """Its wallet rejected a partial refund of pi_1, and then the rest. It keeps no balances."""
    with directory() as home:
        run(home, "import", "--store=sled:ledger", f"--from={DATA / '0.9.0/owed-sled.jsonl'}")
        with serve(home, "sled:ledger", "--trust-local-users") as service:
            yield service


@dataclass
class Target:
    """Holds one balance, and keeps no keys. It applies every row once its `replies` have run out."""

    replies: Iterator[str]
    gold: int = 0

    def receive(self, amount: int) -> int:
        """Returns the status. `lose` and `hide` both leave the row in doubt, but `hide` applies it."""
        reply = next(self.replies, "apply")
        if reply in ("apply", "hide"):
            self.gold += amount
        return {"apply": 200, "refuse": 422, "wait": 429, "lose": 500, "hide": 500}[reply]


@contextlib.contextmanager
def ledger_with_target(target: Target) -> Iterator[Service]:
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.rfile.read(int(self.headers["content-length"]))
            self.send_response_only(target.receive(int(self.headers["signed-amount"])))
            self.end_headers()

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server, directory() as home:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}/grants"
        options = [f"--target={url}", "--target-remembers=0", "--target-no-status"]
        try:
            with serve(home, "memory:", "--trust-local-users", *options) as service:
                yield service
        finally:
            server.shutdown()
