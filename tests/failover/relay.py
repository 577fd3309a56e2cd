"""An address that follows the primary, as a DNS name or a floating address does. It counts round trips."""

import socket
import threading
from collections.abc import Callable
from contextlib import suppress
from socketserver import BaseRequestHandler, ThreadingTCPServer


def copy(source: socket.socket, sink: socket.socket, on_data: Callable[[], None]) -> None:
    sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    with suppress(OSError):
        while data := source.recv(65536):
            on_data()
            sink.sendall(data)
    with suppress(OSError):
        sink.shutdown(socket.SHUT_RDWR)


class Connection(BaseRequestHandler):
    server: "Relay"

    def handle(self) -> None:
        with suppress(ConnectionError), socket.create_connection(("127.0.0.1", self.server.target)) as back:
            replies = threading.Thread(target=copy, args=(back, self.request, self.on_reply), daemon=True)
            replies.start()
            copy(self.request, back, self.on_request)
            replies.join()

    def finish(self) -> None:
        self.server.unanswered.discard(self)

    def on_request(self) -> None:
        self.server.unanswered.add(self)

    def on_reply(self) -> None:
        if self in self.server.unanswered:
            self.server.round_trips += 1
            self.server.unanswered.remove(self)


class Relay(ThreadingTCPServer):
    """Sends new connections to the loopback port `target`. Open connections stay where they are."""

    daemon_threads = True

    def __init__(self, target: int) -> None:
        super().__init__(("127.0.0.1", 0), Connection)
        self.target = target
        self.round_trips = 0
        self.unanswered: set[Connection] = set()
        self.port = self.server_address[1]
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def server_close(self) -> None:
        self.shutdown()
        super().server_close()
