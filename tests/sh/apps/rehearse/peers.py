"""Servers and clients on loopback, for the tests of the guard's relay.

    peers.py serve CERTIFICATE KEY LOG    listen on the ports below
    peers.py WAY...                       try each way, and print the outcomes on one line
"""
import errno
import os
import select
import socket
import ssl
import struct
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

HOST = "127.0.0.1"
PRODUCTION = 7001
TUNNEL, ECHO, TLS_ECHO, GREETER, SINK, CLOSED = 7010, 7011, 7012, 7013, 7014, 7015
USUAL_ECHO, USUAL_GREETER = 9999, 6543  # ports that Postgres' poolers often have
SSL_REQUEST = struct.pack("!II", 8, 80877103)

# ---- servers ----


def pump(source: socket.socket, target: socket.socket) -> None:
    try:
        while data := source.recv(65536):
            target.sendall(data)
        target.shutdown(socket.SHUT_WR)
    except OSError:
        pass


def tunnel(client: socket.socket) -> None:
    server = socket.create_connection((HOST, PRODUCTION))
    threading.Thread(target=pump, args=(server, client)).start()
    pump(client, server)


def listen(port: int, handle: Callable[[socket.socket], object]) -> None:
    def accept_all() -> None:
        while True:
            threading.Thread(target=handle, args=(listener.accept()[0],)).start()

    listener = socket.create_server((HOST, port))
    threading.Thread(target=accept_all).start()


def serve(certificate: str, key: str, log: str) -> None:
    def tls_echo(client: socket.socket) -> None:
        with context.wrap_socket(client, server_side=True) as secured:
            secured.sendall(secured.recv(100))

    def sink(client: socket.socket) -> None:
        count = len(client.makefile("rb").read())
        with open(log, "a", encoding="ascii") as file:
            print(count, file=file)

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    for port in ECHO, USUAL_ECHO:
        listen(port, lambda client: pump(client, client))
    for port in GREETER, USUAL_GREETER:
        listen(port, lambda client: client.sendall(b"hello"))
    listen(TLS_ECHO, tls_echo)
    listen(SINK, sink)
    listen(TUNNEL, tunnel)
    threading.Event().wait()


# ---- clients ----


def connect(port: int) -> socket.socket:
    return socket.create_connection((HOST, int(port)), timeout=30)


def exchange(sock: socket.socket, data: bytes) -> None:
    sock.sendall(data)
    assert sock.makefile("rb").read(len(data)) == data


def echo(port: int = ECHO) -> None:
    exchange(connect(port), b"GET / HTTP/1.0\r\n\r\n")


def greeted(port: int = GREETER) -> None:
    assert connect(port).recv(5) == b"hello"


def bulk() -> None:
    data = b"x" + os.urandom(20 << 20)
    sock = connect(ECHO)
    threading.Thread(target=lambda: (sock.sendall(data), sock.shutdown(socket.SHUT_WR))).start()
    assert sock.makefile("rb").read() == data


def many() -> None:
    list(ThreadPoolExecutor(32).map(echo, [ECHO] * 200))


def blocking() -> None:
    exchange(socket.create_connection((f"::ffff:{HOST}", ECHO)), b"hello")


def short() -> None:
    exchange(connect(ECHO), b"\0\0")


def kafka() -> None:
    exchange(connect(ECHO), struct.pack("!IHHIH", 10, 3, 0, 1, 0))


def tls(protocol: str) -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.set_alpn_protocols([protocol])
    exchange(context.wrap_socket(connect(TLS_ECHO), server_hostname="db"), b"hello")


def refused() -> None:
    connect(CLOSED)


def twice() -> None:
    sock = connect(ECHO)
    assert sock.connect_ex((HOST, ECHO)) in (0, errno.EISCONN)
    exchange(sock, b"hello")


def pending(ending: str) -> None:
    """A listener whose queue is full drops further attempts, as an unreachable host does."""
    listener = socket.create_server((HOST, 0), backlog=0)
    first = socket.create_connection(listener.getsockname())
    sock = socket.socket()
    sock.setblocking(False)
    assert sock.connect_ex(listener.getsockname()) == errno.EINPROGRESS
    assert not select.select([], [sock], [], 0.3)[1]
    if ending == "accepted":
        listener.accept()
    else:
        listener.close()
    assert select.select([], [sock], [], 30)[1]
    first.close()
    if error := sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
        raise OSError(error, "")


def parting() -> None:
    connect(SINK).sendall(b"x" * 1000000)


def request(port: int) -> None:
    exchange(connect(port), SSL_REQUEST)


def piecemeal() -> None:
    sock = connect(TUNNEL)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    for byte in SSL_REQUEST:
        sock.sendall(bytes([byte]))
        time.sleep(0.01)  # so that each byte arrives alone
    sock.recv(1)


def outcome(argument: str) -> str:
    way, *arguments = argument.split(":")
    try:
        globals()[way](*arguments)
    except (ConnectionResetError, BrokenPipeError, ssl.SSLEOFError):
        return "reset"
    except OSError as error:
        return errno.errorcode.get(error.errno, repr(error))
    return "ok"


if sys.argv[1] == "serve":
    serve(*sys.argv[2:])
os.write(1, f"<{' '.join(map(outcome, sys.argv[1:]))}>\n".encode())
