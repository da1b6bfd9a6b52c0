"""Connects in each way that an argument WAY:TARGET names, and prints the outcomes on one line."""
import ctypes
import errno
import os
import socket
import sys
from concurrent.futures import ThreadPoolExecutor

libc = ctypes.CDLL(None, use_errno=True)
IO_URING_SETUP, PR_SET_DUMPABLE = 425, 4


def tcp(port, host="127.0.0.1"):
    socket.create_connection((host, int(port))).close()


def mapped(port):
    tcp(port, "::ffff:127.0.0.1")


def threads(port):
    list(ThreadPoolExecutor(8).map(tcp, [port] * 32))


def udp(port):
    socket.socket(type=socket.SOCK_DGRAM).connect(("127.0.0.1", int(port)))


def unix(path):
    socket.socket(socket.AF_UNIX).connect(path)


def own(port):
    with socket.create_server(("127.0.0.1", int(port))):
        tcp(port)


def own_unix(path):
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(path)
        listener.listen()
        unix(path)


def beside(port):
    """Listens on the port at another IP address than the one that it connects to."""
    with socket.create_server(("127.0.0.2", int(port))):
        tcp(port)


def fastopen(port):
    socket.socket().sendto(b"x", socket.MSG_FASTOPEN, ("127.0.0.1", int(port)))


def uring(_):
    if libc.syscall(IO_URING_SETUP, 1, ctypes.create_string_buffer(120)) < 0:
        raise OSError(ctypes.get_errno(), "")


def undumpable(port):
    libc.prctl(PR_SET_DUMPABLE, 0, 0, 0, 0)
    tcp(port)


def outcome(argument):
    way, _, target = argument.partition(":")
    try:
        globals()[way](target)
    except OSError as error:
        return errno.errorcode[error.errno]
    return "ok"


os.write(1, f"<{' '.join(map(outcome, sys.argv[1:]))}>\n".encode())
