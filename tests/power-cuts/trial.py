"""Records one scenario on one file system, and checks what the disk could have kept after power cuts."""

import time
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from http.client import HTTPException
from pathlib import Path
from subprocess import TimeoutExpired

from cuts import Cut, choose_cuts
from disks import FileSystem, copy_image, create_image, mounted, recorded, write_blocks
from recording import Epoch, read_epochs
from scenario import Scenario

# It has every epoch before the cut that is being checked.
FLUSHED = Path("flushed.img")
SCRATCH = Path("scratch.img")
RECORDING = Path("recording")


@dataclass
class Trial:
    scenario: Scenario
    file_system: FileSystem
    # The recorded work runs in this context.
    condition: Callable[[], AbstractContextManager[None]] = nullcontext
    epochs: list[Epoch] = field(init=False)
    began: float = field(init=False)
    flushed_epochs: int = field(init=False, default=0)

    def record(self) -> None:
        create_image(FLUSHED, self.file_system)
        with mounted(FLUSHED, self.file_system):
            self.scenario.prepare()
        copy_image(FLUSHED, SCRATCH)
        with recorded(SCRATCH, RECORDING) as image, mounted(image, self.file_system), self.condition():
            self.began = time.monotonic()
            self.scenario.act()
            ended = time.monotonic()
        self.epochs = read_epochs(RECORDING, until=ended)
        SCRATCH.unlink()
        RECORDING.unlink()

    def cuts(self, count: int) -> list[Cut]:
        return choose_cuts(self.epochs, self.began, count, self.scenario.random)

    def write_image(self, cut: Cut, image: Path) -> None:
        """Writes the disk as this cut leaves it. Cuts must come in order."""
        for epoch in self.epochs[self.flushed_epochs : cut.epoch]:
            write_blocks(FLUSHED, epoch.blocks)
        self.flushed_epochs = cut.epoch
        copy_image(FLUSHED, image)
        write_blocks(image, cut.kept)

    def failure_after(self, cut: Cut) -> Exception | None:
        self.write_image(cut, SCRATCH)
        try:
            with mounted(SCRATCH, self.file_system):
                self.scenario.check(self.epochs[cut.epoch].end)
        except (AssertionError, OSError, HTTPException, TimeoutExpired) as failure:
            return failure
        finally:
            # A loop device lets go of its file some time after the unmount, so each mount gets a new file.
            SCRATCH.unlink()
        return None
