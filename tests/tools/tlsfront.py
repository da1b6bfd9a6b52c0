#!/usr/bin/env python3
"""Puts TLS in front of a server on this machine.

    tlsfront.py PORT SERVER_PORT CERTIFICATE KEY
"""

import select
import socket
import ssl
import sys
import threading


def relay(tls, plain):
    try:
        with tls.wrap_socket(plain, server_side=True) as client, \
                socket.create_connection(("127.0.0.1", int(sys.argv[2]))) as server:
            while True:
                for end in select.select([client, server], [], [])[0]:
                    data = end.recv(1 << 20)
                    if not data:
                        return
                    (server if end is client else client).sendall(data)
    except OSError:
        pass


def main():
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(sys.argv[3], sys.argv[4])
    listener = socket.create_server(("127.0.0.1", int(sys.argv[1])))
    while True:
        threading.Thread(target=relay, args=(tls, listener.accept()[0]), daemon=True).start()


main()
