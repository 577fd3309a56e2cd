"""Leases on a single lease-store node, and the check that a node has them."""

import socket
from contextlib import AbstractContextManager, closing
from pathlib import Path
from random import Random

from load import require_kept
from programs import WAIT_MAX_S, Server, serving

TTL_MS = 24 * 3_600_000
# Each batch also sets this value, which brings snapshots and new log files sooner.
LARGE_VALUE = Random(0).randbytes(500_000)
# No load reaches this lease.
UNUSED_NUMBER = 10**9

Reply = bytes | int | list["Reply"] | None


def serve(directory: Path) -> AbstractContextManager[Server]:
    return serving(
        "lease-store", "--data-dir", directory, "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0"
    )


def command(*words: bytes) -> bytes:
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in words)


class StoreClient:
    def __init__(self, server: Server) -> None:
        host, port = server.addresses["resp"].split(":")
        self.socket = socket.create_connection((host, int(port)), WAIT_MAX_S)
        self.replies = self.socket.makefile("rb")

    def close(self) -> None:
        self.replies.close()
        self.socket.close()

    def write(self, numbers: list[int]) -> dict[int, int]:
        acquires = [
            command(b"LEASE.ACQUIRE", b"lock:%d" % each, b"owner", b"%d" % TTL_MS) for each in numbers
        ]
        self.socket.sendall(command(b"SET", b"large", LARGE_VALUE) + b"".join(acquires))
        assert self.reply() == b"OK"
        tokens = {}
        for number in numbers:
            match self.reply():
                case [b"granted", int(token), *_]:
                    tokens[number] = token
                case other:
                    raise AssertionError(f"lease {number} is not granted: {other!r}")
        return tokens

    def token(self, number: int) -> int | None:
        self.socket.sendall(command(b"LEASE.TOKEN", b"lock:%d" % number, b"owner"))
        token = self.reply()
        assert token is None or isinstance(token, int), token
        return token

    def reply(self) -> Reply:
        line = self.replies.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("the node closed the connection")
        kind, text = line[:1], line[1:-2]
        match kind:
            case b"+":
                return text
            case b":":
                return int(text)
            case b"$":
                return None if text == b"-1" else self.replies.read(int(text) + 2)[:-2]
            case b"*":
                return [self.reply() for _ in range(int(text))]
        raise AssertionError(f"the node answers {line!r}")


def check_store(server: Server, acknowledged: dict[int, int]) -> None:
    """The node must have each acknowledged lease with its token, and grant a higher one next."""
    with closing(StoreClient(server)) as client:
        found = {number: token for number in acknowledged if (token := client.token(number))}
        require_kept(acknowledged, found)
        new_token = client.write([UNUSED_NUMBER])[UNUSED_NUMBER]
        assert new_token > max(found.values(), default=0), "the tokens go backward"
