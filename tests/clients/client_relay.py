"""Relays between a client and the nodes, which can hold or drop its traffic, or lose one request or reply."""

import contextlib
import socket
import threading
from collections.abc import Iterable
from dataclasses import dataclass, field

from cluster import HOST, Node, Port, in_background


@dataclass
class Trap:
    """Catches the first request that contains all of `words`. Its connection gets no more replies."""

    words: list[bytes]
    # Whether the request itself reaches the node.
    forwards: bool
    request: bytes = b""
    sockets: list[socket.socket] = field(default_factory=list)

    def close_connection(self) -> None:
        for each in self.sockets:
            shut_down(each)


@dataclass
class Flow:
    """The state of one relayed connection."""

    forwards_requests: bool = True
    forwards_replies: bool = True
    discarded_requests: bytes = b""


def shut_down(connection: socket.socket) -> None:
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


class ClientRelays:
    def __init__(self, nodes: Iterable[Node]) -> None:
        # Cleared to cut the client off from all nodes.
        self.connected = threading.Event()
        self.connected.set()
        self.trap: Trap | None = None
        self.flows: list[Flow] = []
        self.ports: list[Port] = []
        for node in nodes:
            self.ports.append(Port())
            self.ports[-1].socket.listen()
            in_background(self.accept, self.ports[-1], node)

    def catch(self, *words: str, forwards: bool) -> Trap:
        self.trap = Trap([word.encode() for word in words], forwards)
        return self.trap

    def drop_silently(self) -> None:
        """Discards all further data on the open connections, as a NAT does once it has forgotten them."""
        for flow in self.flows:
            flow.forwards_requests = flow.forwards_replies = False

    def accept(self, port: Port, node: Node) -> None:
        while True:
            in_background(self.serve, port.socket.accept()[0], node)

    def serve(self, client: socket.socket, node: Node) -> None:
        flow = Flow()
        self.flows.append(flow)
        address = (HOST, node.client.number)
        with client, contextlib.suppress(OSError), socket.create_connection(address) as server:
            for each in (client, server):
                each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            in_background(self.copy_replies, server, client, flow)
            try:
                self.copy_requests(client, server, flow)
            finally:
                shut_down(server)

    def copy_requests(self, client: socket.socket, server: socket.socket, flow: Flow) -> None:
        while data := client.recv(65536):
            self.connected.wait()
            if not flow.forwards_requests:
                flow.discarded_requests += data
                continue
            trap = self.trap
            if trap and all(word in data for word in trap.words):
                self.trap = None
                flow.forwards_replies = False
                trap.sockets = [client, server]
                trap.request = data
                if not trap.forwards:
                    continue
            server.sendall(data)

    def copy_replies(self, server: socket.socket, client: socket.socket, flow: Flow) -> None:
        with contextlib.suppress(OSError):
            while data := server.recv(65536):
                self.connected.wait()
                if flow.forwards_replies:
                    client.sendall(data)
        shut_down(client)
