"""Serves a disk image through FUSE, and records the writes and flushes of a loop device on it.

Usage: recorder.py IMAGE RECORDING MOUNT_POINT

It prints `ready` once every name under MOUNT_POINT is the image.
"""

import ctypes
import os
import stat
import sys
from typing import BinaryIO

import fusepy  # type: ignore[import-not-found]

from recording import append_flush, append_write

CLONE_NEWNS = 0x20000


class Recorder(fusepy.Operations):  # type: ignore[misc]
    use_ns = True

    def __init__(self, image: int, recording: BinaryIO) -> None:
        self.image = image
        self.recording = recording

    def init(self, path: str) -> None:
        # The last process of a mount namespace unmounts its file systems as it exits. If this process did
        # that to the recorded one, it would wait forever for its own answers.
        if ctypes.CDLL(None).unshare(CLONE_NEWNS) != 0:
            os.abort()
        print("ready", flush=True)

    def getattr(self, path: str, handle: int | None = None) -> dict[str, int]:
        if path == "/":
            return {"st_mode": stat.S_IFDIR | 0o700}
        return {"st_mode": stat.S_IFREG | 0o600, "st_size": os.fstat(self.image).st_size}

    def read(self, path: str, length: int, offset: int, handle: int) -> bytes:
        return os.pread(self.image, length, offset)

    def write(self, path: str, data: bytes, offset: int, handle: int) -> int:
        append_write(self.recording, offset, data)
        return os.pwrite(self.image, data, offset)

    def fsync(self, path: str, only_data: int, handle: int) -> None:
        append_flush(self.recording)


def main(image_path: str, recording_path: str, mount_point: str) -> None:
    with open(image_path, "r+b") as image, open(recording_path, "wb") as recording:
        recorder = Recorder(image.fileno(), recording)
        fusepy.FUSE(recorder, mount_point, foreground=True, nothreads=True, big_writes=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
