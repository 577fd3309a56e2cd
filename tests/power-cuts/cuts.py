"""Chooses when the power fails, and which unflushed blocks the disk keeps."""

from collections import Counter
from dataclasses import dataclass
from itertools import cycle, islice
from random import Random

from recording import Block, Epoch

KEPT_SHARES = (0.0, 0.1, 0.5, 0.9)


@dataclass(frozen=True)
class Cut:
    epoch: int
    kept: list[Block]


def choose_cuts(epochs: list[Epoch], began: float, count: int, random: Random) -> list[Cut]:
    """Returns `count` cuts after the time `began`, in order. The last one keeps only what was flushed."""
    candidates = [number for number, epoch in enumerate(epochs) if epoch.end > began and epoch.blocks]
    cuts = []
    for number in sorted(islice(cycle(unusual_first(candidates, epochs, random)), count - 1)):
        share = random.choice(KEPT_SHARES)
        cuts.append(Cut(number, [block for block in epochs[number].blocks if random.random() < share]))
    return [*cuts, Cut(len(epochs) - 1, [])]


def unusual_first(candidates: list[int], epochs: list[Epoch], random: Random) -> list[int]:
    """Shuffles the epochs so that each size occurs once before any occurs again.

    Most epochs are ordinary commits of a few sizes, which would crowd out checkpoints and renames.
    """
    seen: Counter[int] = Counter()
    rank = {}
    for number in random.sample(candidates, len(candidates)):
        size = len(epochs[number].blocks)
        seen[size] += 1
        rank[number] = seen[size]
    return sorted(rank, key=rank.__getitem__)
