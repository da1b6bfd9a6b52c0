"""Holds a lock over many tiny statements, and writes for how many milliseconds to a file.

usage: held_lock.py FILE STATEMENTS same|second
"""
import sys
import time

import psycopg

with psycopg.connect() as holder, psycopg.connect(autocommit=True) as second:
    worker = holder if sys.argv[3] == "same" else second
    holder.execute("lock t")
    start = time.monotonic()
    for _ in range(int(sys.argv[2])):
        worker.execute("insert into log values (1)")
    worker.execute("select pg_sleep(0.1)")
    time.sleep(0.1)
    holder.commit()
    with open(sys.argv[1], "w", encoding="utf-8") as out:
        print(round((time.monotonic() - start) * 1000), file=out)
