"""The scenarios of lease-store."""

from random import Random

from load import Load
from scenario import DATA, Scenario
from store import StoreClient, check_store, serve

BATCH_SIZES = (1, 10)


class StoreScenario(Scenario):
    def __init__(self, random: Random) -> None:
        super().__init__(random)
        self.load = Load(StoreClient, random)

    def check(self, cut_at: float) -> None:
        with serve(DATA) as server:
            check_store(server, self.load.acknowledged(cut_at))


class StoreFirstStart(StoreScenario):
    def act(self) -> None:
        with serve(DATA) as server:
            self.load.run(server, 3)


class StoreRestart(StoreScenario):
    def prepare(self) -> None:
        with serve(DATA) as server:
            self.load.run(server, 3)

    def act(self) -> None:
        with serve(DATA) as server:
            self.load.run(server, 30, BATCH_SIZES)


class StoreUnderLoad(StoreRestart):
    """A snapshot and a new log file, a kill, and a restart."""

    def act(self) -> None:
        with serve(DATA) as server, self.load.running(server, BATCH_SIZES):
            self.load.wait_until(lambda: any(DATA.glob("snapshots/*.snapshot")))
            self.load.wait_until(lambda: len(list(DATA.glob("log/*.wal"))) > 1)
            self.load.wait_for_more(30)
        super().act()
