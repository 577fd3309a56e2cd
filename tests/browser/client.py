"""A RESP client for the tests of the dashboard."""

import socket

WITHIN_S = 30


class Client:
    """Sends commands in RESP, one after the other."""

    def __init__(self, address):
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), timeout=WITHIN_S)

    def send(self, *words):
        parts = [f"*{len(words)}\r\n"] + [f"${len(word.encode())}\r\n{word}\r\n" for word in words]
        self.socket.sendall("".join(parts).encode())

    def call(self, *words):
        self.send(*words)
        return self.socket.recv(1 << 16).decode()
