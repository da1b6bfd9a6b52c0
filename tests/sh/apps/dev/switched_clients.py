"""switched_clients.py URL PID BRANCH: clients in every state try to write after a `git switch`.
Prints what each is told. PID, the process behind the URL, stands still until all have sent their
statements, so no timer can have warned it."""
import os
import select
import signal
import subprocess
import sys

import psycopg

url, pid, branch = sys.argv[1], int(sys.argv[2]), sys.argv[3]
# Without TLS, since the answers are read from the sockets.
sessions = [psycopg.connect(url, sslmode="disable", autocommit=True) for _ in range(5)]
plain, in_transaction, prepared, pipelined, copying = clients = [s.pgconn for s in sessions]

in_transaction.exec_(b"begin; insert into orders values (11)")
prepared.prepare(b"add", b"insert into orders values (12)")
pipelined.enter_pipeline_mode()
pipelined.send_query_params(b"insert into orders values (13)", None)
pipelined.flush()
copying.exec_(b"copy orders from stdin")

os.kill(pid, signal.SIGSTOP)
try:
    subprocess.run(["git", "switch", "-qc", branch], check=True)
    plain.send_query(b"insert into orders values (10)")
    in_transaction.send_query(b"commit")
    prepared.send_query_prepared(b"add", None)
    pipelined.pipeline_sync()
    copying.put_copy_data(b"14\n")
    copying.put_copy_end()
    for client in clients:
        client.flush()
finally:
    os.kill(pid, signal.SIGCONT)

for client in clients:
    said = b""
    while b"C57P01\0" not in said and not said.endswith(b"Z\0\0\0\5I"):  # ReadyForQuery
        select.select([client.socket], [], [], 60)
        said += os.read(client.socket, 4096) or sys.exit("closed without a message")
    print("ended" if b"C57P01\0" in said else "answered")
