"""The file format of a disk's recorded writes and flushes."""

import struct
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO

# A disk writes this much at once, or none of it.
BLOCK_BYTES = 4096
# The time, the offset and the length of the data that follows. A flush has no data.
HEADER = struct.Struct("<dQI")

Block = tuple[int, memoryview]


@dataclass(frozen=True)
class Epoch:
    """The blocks written since the previous flush. Until `end`, the disk may have kept any of them."""

    blocks: list[Block]
    end: float


def append_write(file: BinaryIO, offset: int, data: bytes) -> None:
    file.write(HEADER.pack(time.monotonic(), offset, len(data)) + data)
    file.flush()


def append_flush(file: BinaryIO) -> None:
    append_write(file, 0, b"")


def read_epochs(path: Path, until: float) -> list[Epoch]:
    """Returns the epochs that have writes, and then the one that was still open at the time `until`."""
    epochs = []
    blocks: list[Block] = []
    for at, offset, data in records(memoryview(path.read_bytes())):
        if at > until:
            break
        if data:
            blocks.extend(split(offset, data))
        elif blocks:
            epochs.append(Epoch(blocks, at))
            blocks = []
    return [*epochs, Epoch(blocks, until)]


def records(rest: memoryview) -> Iterator[tuple[float, int, memoryview]]:
    while len(rest) >= HEADER.size:
        at, offset, length = HEADER.unpack_from(rest)
        rest = rest[HEADER.size :]
        yield at, offset, rest[:length]
        rest = rest[length:]


def split(offset: int, data: memoryview) -> Iterator[Block]:
    while data:
        length = BLOCK_BYTES - offset % BLOCK_BYTES
        yield offset, data[:length]
        offset += length
        data = data[length:]
