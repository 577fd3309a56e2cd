"""What a trial needs from a scenario."""

from abc import ABC, abstractmethod
from random import Random

from disks import DISK

# Two levels, so that a program that creates it must make both durable.
DATA = DISK / "lib" / "data"


class Scenario(ABC):
    """Each method runs with a disk mounted at `DISK`."""

    def __init__(self, random: Random) -> None:
        self.random = random

    def prepare(self) -> None:  # noqa: B027
        """Writes what is safely on the disk before the power can fail."""

    @abstractmethod
    def act(self) -> None:
        """Does the work that the power cuts interrupt."""

    @abstractmethod
    def check(self, cut_at: float) -> None:
        """Raises `AssertionError` unless the disk is right for a cut at this monotonic time."""
