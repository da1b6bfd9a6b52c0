"""For gateway_replica_clients.t: replicas.py CHECK URL PRIMARY [ARGUMENT]"""

import asyncio
import os
import select
import signal
import sys
import threading
from collections import Counter

import asyncpg
import psycopg

URL = sys.argv[2]
PRIMARY = psycopg.connect(sys.argv[3], autocommit=True)
SERVER = "select pg_postmaster_start_time()"


def value(conn, query):
    return conn.execute(query).fetchone()[0]


def write():
    n = value(PRIMARY, "update t set n = n + 1 returning n")
    return n, value(PRIMARY, "select pg_current_wal_lsn()::text")


async def spread():
    pool = await asyncpg.create_pool(URL, min_size=8, max_size=8)
    held = [await pool.acquire() for _ in range(8)]
    print(list(Counter([await conn.fetchval(SERVER) for conn in held]).values()))
    pool.terminate()


async def last_write(replay_pid):
    def write_with_delay():
        os.kill(int(replay_pid), signal.SIGSTOP)
        try:
            return write()
        finally:
            threading.Timer(1, os.kill, (int(replay_pid), signal.SIGCONT)).start()

    n, lsn = write_with_delay()
    assert value(psycopg.connect(URL, options=f"-c pagefs.min_lsn={lsn}"), "table t") == n
    n, lsn = write_with_delay()
    conn = await asyncpg.connect(URL, server_settings={"pagefs.min_lsn": "now"})
    assert await conn.fetchval("table t") == n
    n, lsn = write_with_delay()
    while not await conn.fetchval("select pg_last_wal_replay_lsn() >= $1::text::pg_lsn", lsn):
        await asyncio.sleep(0.01)
    assert await conn.fetchval("table t") == n


async def query_until_ended(conn):
    """This session is never quiet. Only a BEGIN may fail."""
    while True:
        try:
            await conn.execute("begin")
        except (asyncpg.PostgresError, asyncpg.InterfaceError):
            return
        await conn.execute("select pg_sleep(0.05)")
        await conn.execute("commit")


async def renewal():
    pool = await asyncpg.create_pool(URL, min_size=2, max_size=2)
    in_transaction = psycopg.connect(URL)
    old = value(in_transaction, SERVER)
    in_query = await asyncpg.connect(URL)
    in_transaction.execute("select pg_advisory_xact_lock(1)")
    query = asyncio.create_task(in_query.fetchval("select 7 from pg_advisory_xact_lock(1)"))
    await asyncio.sleep(0.1)
    idle = psycopg.connect(URL, autocommit=True)
    assert value(idle, SERVER) == old
    busy = asyncio.create_task(query_until_ended(await asyncpg.connect(URL)))

    # This makes the replica due. New clients keep coming until the idle one is told to go.
    PRIMARY.execute("create table big as select gen_random_uuid() from generate_series(1, 300000)")
    seen = 0
    while not select.select([idle], [], [], 0)[0]:
        write()
        with psycopg.connect(URL) as conn:
            before, seen = seen, value(conn, "table t")
        assert seen >= before
        await asyncio.sleep(0.05)
    states = []
    idle.add_notice_handler(lambda message: states.append(message.sqlstate))
    idle.pgconn.consume_input()
    idle.pgconn.is_busy()  # parses it
    assert states == ["57P01"], states
    await asyncio.wait_for(busy, 30)

    await asyncio.sleep(0.1)  # lets the pool see that its connections were closed
    assert await pool.fetchval(SERVER) != old
    assert value(in_transaction, SERVER) == old
    in_transaction.commit()
    assert await query == 7
    pool.terminate()


CHECKS = {check.__name__: check for check in (spread, last_write, renewal)}
asyncio.run(CHECKS[sys.argv[1]](*sys.argv[4:]))
