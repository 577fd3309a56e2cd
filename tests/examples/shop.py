"""Checks that examples/shop.rs stays exact while callers hang up and the shop is killed.

Usage: shop.py PROGRAM
"""

import contextlib
import http.client
import json
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from cluster import WAIT_S, Port, clean_up_on_sigterm, cluster, wait_until

KILLS = 3
PLAYERS_PER_KILL = 40
PORT = Port()


def steps(player: int) -> list[str]:
    own = f"/players/{player}"
    return [f"{own}/quests/1", f"{own}/purchases/pi_{player}", f"{own}/orders/1", f"/refunds/pi_{player}"]


# The gold and swords of a player after 0 to 4 steps.
STATES = [(0, 0), (500, 0), (700, 0), (600, 1), (400, 1)]


def connect() -> contextlib.closing[http.client.HTTPConnection]:
    return contextlib.closing(http.client.HTTPConnection(PORT.host, PORT.number, timeout=WAIT_S))


def ask(method: str, path: str) -> Any:
    with connect() as connection:
        connection.request(method, path)
        response = connection.getresponse()
        assert response.status == 200, (path, response.status, response.read())
        return json.load(response)


def state(player: int) -> tuple[int, ...]:
    return tuple(ask("GET", f"/players/{player}/balances/{item}") for item in ("gold", "sword"))


def play(player: int, acknowledged: list[int]) -> None:
    """Hangs up on each step within 10 ms, and then repeats it. Stops when the shop is gone."""
    with contextlib.suppress(ConnectionError, http.client.HTTPException):
        for path in steps(player):
            with connect() as connection:
                connection.request("POST", path)
                time.sleep(player % 10 / 1000)
            ask("POST", path)
            acknowledged.append(player)


@contextlib.contextmanager
def shop(command: list[str]) -> Iterator[None]:
    """Runs the shop, and ends it with SIGKILL."""
    with subprocess.Popen(command) as process:

        def is_listening() -> bool:
            assert process.poll() is None, "the shop exited"
            with socket.socket() as probe:
                return probe.connect_ex((PORT.host, PORT.number)) == 0

        try:
            wait_until("the shop listens", is_listening)
            yield
        finally:
            process.kill()


def kill_under_load(command: list[str], players: range, after_steps: int) -> list[int]:
    """Returns the player of each acknowledged step."""
    acknowledged: list[int] = []
    with ThreadPoolExecutor(len(players)) as pool, shop(command):
        callers = [pool.submit(play, player, acknowledged) for player in players]
        while len(acknowledged) < after_steps and not all(caller.done() for caller in callers):
            time.sleep(0.001)
    for caller in callers:
        caller.result()
    return acknowledged


def main() -> None:
    clean_up_on_sigterm()
    players = range(KILLS * PLAYERS_PER_KILL)
    with cluster(1) as (node,), tempfile.TemporaryDirectory() as data:
        command = [sys.argv[1], str(node.client), data, str(PORT)]
        subprocess.run([sys.argv[1], "create-ledger", data], check=True)
        acknowledged = []
        for kill in range(KILLS):
            acknowledged += kill_under_load(command, players[kill::KILLS], (kill + 1) * PLAYERS_PER_KILL)
        with shop(command), ThreadPoolExecutor(len(players)) as pool:
            for player in players:
                done = acknowledged.count(player)
                assert state(player) in STATES[done : done + 2], (player, done, state(player))
            list(pool.map(lambda player: play(player, []), players))
            for player in players:
                assert state(player) == STATES[-1], (player, state(player))
    print(f"{len(players)} balances are exact; {len(acknowledged)} steps preceded {KILLS} kills")


if __name__ == "__main__":
    main()
