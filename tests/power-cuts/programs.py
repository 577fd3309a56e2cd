"""Runs the programs in LEASE_TEST_PROGRAMS."""

import os
import select
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import patch

from disks import DISK

PROGRAMS = Path(os.environ.get("LEASE_TEST_PROGRAMS", "target/debug")).resolve()
# The standard error of the server that started last.
SERVER_LOG = Path("server.log")
WAIT_MAX_S = 120


class StartFailed(AssertionError):
    pass


class Server:
    def __init__(self, process: subprocess.Popen[str], ready_line: str) -> None:
        self.process = process
        # As in `ready resp=127.0.0.1:7420 admin=http://127.0.0.1:7421`.
        self.addresses = dict(field.split("=", 1) for field in ready_line.split()[1:])
        self.is_killed = False

    def kill(self) -> None:
        self.is_killed = True
        self.process.kill()
        self.process.wait()


@contextmanager
def serving(program: str, *arguments: str | Path) -> Iterator[Server]:
    """Starts a server, and kills it at the end."""
    command = [PROGRAMS / program, "serve", *arguments]
    with (
        SERVER_LOG.open("w") as log,
        subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log, text=True) as process,
    ):
        try:
            assert process.stdout
            has_output, _, _ = select.select([process.stdout], [], [], WAIT_MAX_S)
            assert has_output, f"{program} hangs at its start"
            line = process.stdout.readline()
            if not line.startswith("ready"):
                raise StartFailed(f"{program} does not start: {SERVER_LOG.read_text()}")
            yield Server(process, line)
        finally:
            process.kill()


def run(program: str, *arguments: str | Path) -> None:
    command = [PROGRAMS / program, *arguments]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=WAIT_MAX_S)
    assert ended.returncode == 0, f"{program} {arguments[0]} fails: {ended.stdout}{ended.stderr}"


@contextmanager
def without_syncs() -> Iterator[None]:
    """Makes the programs that start meanwhile skip their syncs, with the library in tests/faults."""
    library = PROGRAMS / "libfaults.so"
    assert library.exists(), f"{library} is missing"
    directives = Path("directives")
    directives.write_text("sync lies\n")
    with patch.dict(
        os.environ, LD_PRELOAD=str(library), FAULTS_UNDER=str(DISK), FAULTS_ORDER=str(directives)
    ):
        yield
