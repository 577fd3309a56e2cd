"""Disk images and their mounts. The kernel detaches each loop device when its file system is unmounted."""

import os
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from recording import Block

# The mount point of the disk under test, in the working directory.
DISK = Path("disk")
IMAGE_BYTES = 1 << 30


@dataclass(frozen=True)
class FileSystem:
    type: str
    mount_options: tuple[str, ...] = ()


FILE_SYSTEMS = {
    "ext4": FileSystem("ext4"),
    # Without these two safeguards, ext4 can store a file's length or new name before its data.
    "ext4-writeback": FileSystem("ext4", mount_options=("data=writeback", "noauto_da_alloc")),
    "xfs": FileSystem("xfs", mount_options=("nouuid",)),
    "btrfs": FileSystem("btrfs"),
}


def system(*command: str | Path) -> None:
    ended = subprocess.run(command, capture_output=True, text=True)
    if ended.returncode != 0:
        raise RuntimeError(f"{command[0]} failed: {ended.stderr}")


def create_image(image: Path, file_system: FileSystem) -> None:
    with image.open("wb") as file:
        file.truncate(IMAGE_BYTES)
    system(f"mkfs.{file_system.type}", "-q", image)


def copy_image(source: Path, target: Path) -> None:
    system("cp", "--sparse=always", source, target)


def write_blocks(image: Path, blocks: Iterable[Block]) -> None:
    with image.open("r+b") as file:
        for offset, data in blocks:
            os.pwrite(file.fileno(), data, offset)


@contextmanager
def mounted(image: Path, file_system: FileSystem) -> Iterator[None]:
    DISK.mkdir(exist_ok=True)
    options = ",".join(("loop", *file_system.mount_options))
    system("mount", "-t", file_system.type, "-o", options, image, DISK)
    try:
        yield
    finally:
        system("umount", DISK)


@contextmanager
def recorded(image: Path, recording: Path) -> Iterator[Path]:
    """Yields another name for `image`, whose writes and flushes go to `recording` too."""
    mount_point = Path("recorded")
    mount_point.mkdir(exist_ok=True)
    command = [sys.executable, "-B", str(Path(__file__).with_name("recorder.py"))]
    with subprocess.Popen([*command, image, recording, mount_point], stdout=subprocess.PIPE) as recorder:
        try:
            assert recorder.stdout and recorder.stdout.readline() == b"ready\n", "the recorder did not start"
            yield mount_point / "image"
        finally:
            recorder.kill()
    system("umount", "--lazy", mount_point)
