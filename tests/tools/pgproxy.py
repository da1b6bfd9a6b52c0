#!/usr/bin/python3
"""pgproxy.py PORT SOCKET: a proxy for Postgres, as managed services have them.

It listens on 127.0.0.1, and gives each client its own connection to the server's unix socket.
A client that sends `options` is refused, in other words than PgBouncer's.
"""
import select
import socket
import socketserver
import struct
import sys

ENCRYPTION_REQUESTS = (80877103, 80877104)
REFUSAL = b"SFATAL\0C0A000\0MFeature not supported: command-line arguments aren't for you\0\0"


class Client(socketserver.BaseRequestHandler):
    def read_startup(self):
        head = self.request.recv(8, socket.MSG_WAITALL)
        length, code = struct.unpack("!II", head)
        if code not in ENCRYPTION_REQUESTS:
            return head + self.request.recv(length - 8, socket.MSG_WAITALL)
        self.request.sendall(b"N")
        return self.read_startup()

    def relay(self, server):
        other = {self.request: server, server: self.request}
        while True:
            for ready in select.select(list(other), [], [])[0]:
                data = ready.recv(1 << 16)
                if not data:
                    return
                other[ready].sendall(data)

    def handle(self):
        startup = self.read_startup()
        if b"options" in startup[8:].split(b"\0")[::2]:
            self.request.sendall(b"E" + struct.pack("!I", 4 + len(REFUSAL)) + REFUSAL)
            return
        self.request.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with socket.socket(socket.AF_UNIX) as server:
            server.connect(sys.argv[2])
            server.sendall(startup)
            self.relay(server)


socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer.daemon_threads = True
socketserver.ThreadingTCPServer(("127.0.0.1", int(sys.argv[1])), Client).serve_forever()
