"""Writes to a server from several connections, and remembers what it acknowledged, and when."""

import itertools
import time
from collections.abc import Callable, Iterator
from concurrent.futures import FIRST_EXCEPTION, Future, ThreadPoolExecutor, wait
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPException
from random import Random
from typing import Protocol

from programs import WAIT_MAX_S, Server

CONNECTIONS = 3
LOOK_EVERY_S = 0.005


class Lost(AssertionError):
    """Something that was acknowledged before the cut is gone."""


class Client(Protocol):
    def write(self, numbers: list[int]) -> dict[int, int]:
        """Makes one write for each number, and returns the ids of those that the server acknowledged."""

    def close(self) -> None: ...


@dataclass(frozen=True)
class Receipt:
    at: float
    number: int
    # The claim id or the fencing token.
    id: int


class Load:
    def __init__(self, connect: Callable[[Server], Client], random: Random) -> None:
        self.connect = connect
        self.random = random
        self.numbers = itertools.count(1)
        self.receipts: list[Receipt] = []
        self.writers: list[Future[None]] = []

    def continue_after(self, earlier: "Load") -> None:
        self.receipts = list(earlier.receipts)
        self.numbers = itertools.count(next(earlier.numbers))

    @contextmanager
    def running(self, server: Server, batch_sizes: tuple[int, ...] = (1,)) -> Iterator[None]:
        """Writes meanwhile, and ends by killing the server in the middle of its work."""
        with ThreadPoolExecutor(CONNECTIONS) as pool:
            self.writers = [pool.submit(self.write, server, batch_sizes) for _ in range(CONNECTIONS)]
            try:
                yield
            finally:
                server.kill()
        for writer in self.writers:
            writer.result()

    def run(self, server: Server, count: int, batch_sizes: tuple[int, ...] = (1,)) -> None:
        with self.running(server, batch_sizes):
            self.wait_for_more(count)

    def wait_for_more(self, count: int) -> None:
        wanted = len(self.receipts) + count
        self.wait_until(lambda: len(self.receipts) >= wanted)

    def wait_until(self, condition: Callable[[], bool]) -> None:
        deadline = time.monotonic() + WAIT_MAX_S
        while not condition():
            assert time.monotonic() < deadline, "the load makes no progress"
            for failed in wait(self.writers, LOOK_EVERY_S, FIRST_EXCEPTION).done:
                failed.result()

    def write(self, server: Server, batch_sizes: tuple[int, ...]) -> None:
        try:
            with closing(self.connect(server)) as client:
                while True:
                    ids = client.write(list(itertools.islice(self.numbers, self.random.choice(batch_sizes))))
                    now = time.monotonic()
                    self.receipts.extend([Receipt(now, number, id) for number, id in ids.items()])
        except (OSError, HTTPException):
            if not server.is_killed:
                raise

    def acknowledged(self, before: float) -> dict[int, int]:
        return {receipt.number: receipt.id for receipt in self.receipts if receipt.at < before}


def require_kept(acknowledged: dict[int, int], found: dict[int, int]) -> None:
    lost = [number for number, id in acknowledged.items() if found.get(number) != id]
    if lost:
        raise Lost(f"{len(lost)} of {len(acknowledged)} acknowledged writes are lost, such as {lost[:5]}")
