"""Runs a client's driver: a program that takes the nodes' addresses as its argument and prints `ready`.
A second argument pins a cluster id. If it cannot connect, it fails with the cause on standard error.

It uses the client's default settings, executes one command at a time, and prints one reply to each:

    acquire NAME TTL_MS WAIT_MS   ->  granted TOKEN | held | error TEXT
    check NAME                    ->  valid | invalid
    release NAME                  ->  released | gone | error TEXT       `gone` if the lease was lost first

It prints `lost NAME TEXT` whenever the client signals a loss, and exits with code 0 at the end of its input.

Three commands run in the background. Each replies `started` once its calls have their place in the client,
and later prints `ended ID OUTCOME`, where OUTCOME is ok, held, lost or `error TEXT`:

    start ID NAMES MODE TTL_MS WAIT_MS
        Runs scoped work under NAMES, which are separated by commas. MODE is exclusive, shared or a
        semaphore's limit. The work prints `entered ID TOKEN`, and `check ID` then checks its lease.
        It returns after `finish ID`, which replies `ok` and may be sent in advance.
    burst ID NAME CALLS CALLERS TTL_MS WAIT_MS
        Divides CALLS scoped calls with empty work among concurrent callers. A `#` in NAME stands for the
        call's number. The outcome is the first failure, if there is one.
    close ID
        Closes the client. The Rust driver does not have this command.

Environment variables change the settings:

    DRIVER_TIMEOUT_MS         the operation timeout
    DRIVER_CLOSE_TIMEOUT_MS   the close timeout
    DRIVER_LAZY=1             prints `ready` without connecting
"""

import contextlib
import os
import queue
import signal
import subprocess
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from cluster import WAIT_S, Address, in_background, wait_until


@dataclass
class Line:
    text: str
    at: float


class Driver:
    def __init__(
        self, command: list[str], ports: Iterable[Address | str], *arguments: str, **environment: str
    ) -> None:
        self.replies: queue.Queue[Line] = queue.Queue()
        self.losses: dict[str, Line] = {}
        # The ids of scoped calls, in the order in which their work began.
        self.entered: list[str] = []
        self.outcomes: dict[str, Line] = {}
        self.process = subprocess.Popen(
            [*command, ",".join(map(str, ports)), *arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            env=os.environ | environment,
            start_new_session=True,
        )
        in_background(self.read)

    def read(self) -> None:
        for text in self.process.stdout or ():
            line = Line(text.rstrip(), time.monotonic())
            if text.startswith("lost "):
                self.losses[text.split()[1]] = line
            elif text.startswith("entered "):
                self.entered.append(text.split()[1])
            elif text.startswith("ended "):
                _, call, outcome = line.text.split(" ", 2)
                self.outcomes[call] = Line(outcome, line.at)
            else:
                self.replies.put(line)
        self.replies.put(Line("the driver exited", time.monotonic()))

    def send(self, command: str) -> None:
        print(command, file=self.process.stdin, flush=True)

    def reply(self, *expected: str) -> Line:
        """Returns the next reply, whose first word must be one of `expected`."""
        try:
            line = self.replies.get(timeout=WAIT_S)
        except queue.Empty:
            raise TimeoutError(f"no reply within {WAIT_S} s; expected {' or '.join(expected)}") from None
        assert line.text.split(" ")[0] in expected, f"expected {' or '.join(expected)}, got: {line.text}"
        return line

    def ask(self, command: str, *expected: str) -> Line:
        self.send(command)
        return self.reply(*expected)

    def loss(self, name: str) -> Line:
        wait_until(f"the client reports the loss of {name}", lambda: name in self.losses)
        return self.losses[name]

    def wait_for_entry(self, call: str) -> None:
        wait_until(f"the work of {call} begins", lambda: call in self.entered or call in self.outcomes)
        assert call in self.entered, f"{call} ended without its work: {self.outcomes[call].text}"

    def outcome(self, call: str, *expected: str) -> Line:
        """Waits for the end of a background command, whose outcome must be one of `expected`."""
        wait_until(f"{call} ends", lambda: call in self.outcomes)
        line = self.outcomes[call]
        assert line.text.split()[0] in expected, f"{call}: expected {' or '.join(expected)}, got: {line.text}"
        return line

    @contextlib.contextmanager
    def stopped(self) -> Iterator[None]:
        os.killpg(self.process.pid, signal.SIGSTOP)
        os.waitpid(self.process.pid, os.WUNTRACED)
        yield
        os.killpg(self.process.pid, signal.SIGCONT)

    def finish(self) -> None:
        assert self.process.stdin
        self.process.stdin.close()
        code = self.process.wait(WAIT_S)
        assert code == 0, f"the driver exited with code {code}"

    def kill(self) -> None:
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()


@contextlib.contextmanager
def running(
    command: list[str], ports: Iterable[Address | str], *arguments: str, **environment: str
) -> Iterator[Driver]:
    """Yields a driver that has connected, and kills it afterwards."""
    driver = Driver(command, ports, *arguments, **environment)
    try:
        driver.reply("ready")
        yield driver
    finally:
        driver.kill()
