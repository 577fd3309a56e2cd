"""Runs docs/operate/sled.md under traffic, and checks every balance.

Usage: with-servers --shared-postgres python3 sled_page.py      with shop, reward-ledger and psql on the PATH,
                                                                and tests/clients on PYTHONPATH
"""

import contextlib
import http.client
import json
import os
import resource
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from cluster import WAIT_S, Port, clean_up_on_sigterm, cluster, wait_until
from run_page import BLOCK
from shop import steps

DOCS = Path(__file__).resolve().parents[2] / "docs/operate"
DATABASE_URL = f"postgres:///postgres?user=postgres&host={os.environ['LEASE_TEST_POSTGRES']}"
GAME, SECOND, SERVICE, EXTRA = Port(), Port(), Port(), Port()


def blocks(page: str, language: str) -> list[str]:
    return [code for found, code in BLOCK.findall((DOCS / page).read_text()) if found == language]


def ask(port: Port, method: str, path: str) -> Any:
    """Returns None if the shop is down or refuses."""
    connection = http.client.HTTPConnection(port.host, port.number, timeout=WAIT_S)
    with contextlib.closing(connection), contextlib.suppress(ConnectionError, http.client.HTTPException):
        connection.request(method, path)
        response = connection.getresponse()
        return json.load(response) if response.status == 200 else None
    return None


def gold(port: Port, player: int) -> Any:
    return ask(port, "GET", f"/players/{player}/balances/gold")


def play(port: Port, player: int) -> bool:
    """Leaves the player with 400 gold and a sword, if it returns true."""
    return all(ask(port, "POST", path) for path in steps(player))


class Traffic:
    """Plays one new player after another, on both servers in turn."""

    def __init__(self) -> None:
        self.started: list[int] = []
        self.finished: list[int] = []
        self.stop = threading.Event()

    def run(self) -> None:
        while not self.stop.wait(0.05):
            player = 1000 + len(self.started)
            self.started.append(player)
            if play((GAME, SECOND)[player % 2], player):
                self.finished.append(player)

    def advance(self) -> None:
        wanted = len(self.finished) + 6
        wait_until("more players have finished", lambda: len(self.finished) >= wanted)


@contextlib.contextmanager
def running(*command: str, **options: Any) -> Iterator["subprocess.Popen[str]"]:
    """Runs a program, and ends it with its children."""
    with subprocess.Popen(command, text=True, start_new_session=True, **options) as process:
        try:
            yield process
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def run_block(shell: "subprocess.Popen[str]", code: str, store: str) -> None:
    for port, address in {7420: store, 3000: GAME, 3001: SECOND, 7430: SERVICE}.items():
        code = code.replace(f"127.0.0.1:{port}", str(address))
    done = Path(f"done-{time.monotonic_ns()}")
    print(f"{code}touch {done}", file=shell.stdin, flush=True)
    wait_until("the commands have run", lambda: done.exists() or shell.poll() is not None)
    assert done.exists(), code


def check_paused_server(store: str) -> None:
    """A server is paused with its grant in flight. The other one pays, and the late grant is refused."""
    path = "/players/7/quests/1"
    with socket.create_server(("127.0.0.1", 0)) as network, ThreadPoolExecutor() as pool:
        network.settimeout(WAIT_S)
        with running("shop", store, f"http://127.0.0.1:{network.getsockname()[1]}", str(EXTRA)) as paused:
            pool.submit(wait_until, "the call ends", lambda: ask(EXTRA, "POST", path) or paused.poll())
            with network.accept()[0] as delayed:
                delayed.settimeout(WAIT_S)
                assert delayed.recv(4096).startswith(b"GET /v1/settings")
                delayed.sendall(b"HTTP/1.1 200 OK\r\nledger-version: 1\r\ncontent-length: 0\r\n\r\n")
                request = delayed.recv(4096)
                while not request.endswith(b"}"):
                    request += delayed.recv(4096)
                paused.send_signal(signal.SIGSTOP)
                assert ask(GAME, "POST", path)["outcome"] == "applied"
    with socket.create_connection((SERVICE.host, SERVICE.number), WAIT_S) as late:
        late.sendall(request)
        response = http.client.HTTPResponse(late)
        response.begin()
        assert json.load(response)["type"].endswith("stale-token")
    assert gold(SECOND, 7) == 500


def check_full_disk(store: str) -> None:
    """A limit on the size of files stands for the disk. The shop exits, and its next start has the gold."""
    command = ["shop", store, "full-data", str(EXTRA)]
    subprocess.run(["shop", "create-ledger", "full-data"], check=True)
    # Python ignores SIGXFSZ, so without restore_signals the write fails instead of killing the shop.
    with running(*command, restore_signals=False) as shop:
        wait_until("the shop pays", lambda: ask(EXTRA, "POST", "/players/8/quests/1"))
        resource.prlimit(shop.pid, resource.RLIMIT_FSIZE, (1, 1))
        assert ask(EXTRA, "POST", "/players/8/quests/2") is None
        assert shop.wait(WAIT_S) != 0
    with running(*command):
        wait_until("the shop has the gold", lambda: gold(EXTRA, 8) == 500)


def check_repair(store: str) -> None:
    """An audit closes the ledger of check_full_disk. It loses its index, and the shop reports the repair."""
    subprocess.run(["reward-ledger", "audit", "--store", "sled:full-data"], check=True)
    shutil.rmtree("full-data/index")
    with running("shop", store, "full-data", str(EXTRA), stderr=subprocess.PIPE) as shop:
        wait_until("the shop has the gold", lambda: gold(EXTRA, 8) == 500)
        shop.kill()
        log = shop.communicate()[1]
    assert "repairing" in log, log


def check_missing_mount(back_up: str) -> None:
    """Someone creates a ledger in place of the real one. The job fails every night, and changes no backup."""
    backups = {path: path.read_text() for path in Path().rglob("*.jsonl")}
    assert backups
    subprocess.run(["shop", "create-ledger", "empty-data"], check=True)
    environment = os.environ | {"REWARD_LEDGER_STORE": "sled:empty-data"}
    for _night in range(2):
        job = subprocess.run(["sh", "-ec", back_up], env=environment, capture_output=True, check=False)
        assert {path: path.read_text() for path in Path().rglob("*.jsonl")} == backups, "a backup changed"
        assert job.returncode == 1 and b"fewer claims" in job.stderr, job


def run_into_debt() -> None:
    """Player 9 buys 400 gold and spends 300. One refund leaves a debt, and another precedes its purchase."""
    for path in ("purchases/a", "purchases/b", "orders/1", "orders/2", "orders/3"):
        assert ask(GAME, "POST", f"/players/9/{path}"), path
    assert all(ask(GAME, "POST", f"/refunds/{payment}") for payment in ("a", "early"))
    assert gold(GAME, 9) == -100


def check_debtor() -> None:
    """The debt, the refunds and the purchase that remains refundable have all moved."""
    assert gold(GAME, 9) == -100
    assert ask(GAME, "POST", "/players/9/orders/4") is None
    assert ask(GAME, "POST", "/players/9/orders/3")["outcome"] == "replayed"
    for payment in ("a", "early"):
        assert ask(GAME, "POST", f"/players/9/purchases/{payment}")["outcome"] == "voided"
    assert ask(GAME, "POST", "/refunds/a")["reversals"] == 0
    assert ask(GAME, "POST", "/refunds/b")["balances"] == {"gold": -300}


def check_failed_restores(store: str) -> None:
    """The shop refuses a missing ledger, and what an import of a damaged backup leaves."""
    backup = Path("backups/latest").read_text()
    for name, damaged in {"empty": "", "headless": backup[1:], "cut": backup[:-200]}.items():
        command = ["reward-ledger", "import", "--store", f"sled:{name}"]
        imported = subprocess.run(command, input=damaged, text=True, capture_output=True, check=False)
        assert imported.returncode == 1, imported
        command = ["shop", store, name, str(EXTRA)]
        refused = subprocess.run(command, text=True, capture_output=True, timeout=WAIT_S, check=False)
        cause = "was not finished" if name == "cut" else "there is no ledger"
        assert refused.returncode == 1 and cause in refused.stderr, refused


def follow_page(shell: "subprocess.Popen[str]", store: str, traffic: Traffic) -> list[int]:
    """Returns the players who finished between the backup and the restore."""
    create, serve, refund, back_up, restore, add_server, move = blocks("sled.md", "sh")
    run_block(shell, create, store)
    run_block(shell, serve, store)
    assert gold(GAME, 42) == 700
    run_block(shell, refund, store)
    for _night in range(2):
        traffic.advance()
        backed_up = len(traffic.finished)
        run_block(shell, back_up, store)
    check_missing_mount(back_up)
    check_failed_restores(store)
    traffic.advance()
    run_block(shell, restore, store)
    traffic.advance()
    at_risk = traffic.finished[backed_up:]
    run_block(shell, add_server, store)
    check_paused_server(store)
    assert any(player % 2 for player in traffic.finished), "the second server had no traffic"
    run_into_debt()
    run_block(shell, move, store)
    check_debtor()
    traffic.advance()
    return at_risk


def check_wallet(players: list[int]) -> None:
    query = "SELECT player, item, balance FROM ledger.ledger_kept_balances"
    found = subprocess.check_output(["psql", DATABASE_URL, "-Atc", query], text=True).split()
    expected = {f"{player}|{balance}" for player in players for balance in ("gold|400", "sword|1")}
    assert set(found) ^ expected == {"7|gold|500", "9|gold|-300", "9|sword|3"}, set(found) ^ expected
    subprocess.run(["reward-ledger", "audit", "--store", DATABASE_URL], check=True)


def main() -> None:
    clean_up_on_sigterm()
    os.environ.update(DATABASE_URL=DATABASE_URL, no_proxy="*", NO_PROXY="*")
    with (
        cluster(1) as (node,),
        tempfile.TemporaryDirectory() as home,
        contextlib.chdir(home),
        ThreadPoolExecutor() as pool,
        running("bash", "-eu", stdin=subprocess.PIPE) as shell,
    ):
        check_full_disk(str(node.client))
        check_repair(str(node.client))
        traffic = Traffic()
        playing = pool.submit(traffic.run)
        try:
            at_risk = follow_page(shell, str(node.client), traffic)
        finally:
            traffic.stop.set()
        playing.result()
        # The others are not played again, because that would hide a loss.
        repeated = set(traffic.started) - set(traffic.finished) | set(at_risk)
        assert all(pool.map(lambda player: play(GAME, player), repeated))
        check_wallet([42, *traffic.started])
    print(f"\n{len(traffic.started)} balances are exact; {len(repeated)} players repeated their calls")


if __name__ == "__main__":
    main()
