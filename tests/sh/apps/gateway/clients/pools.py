"""Workers whose asyncpg pools of 5 to 20 connections all start at once.

    pools.py hold URL          all pools fill up; prints the connections and their backends
    pools.py query URL FILE    all query until FILE exists; prints the servers that have answered

Nothing is retried: any error fails the run.
"""
import asyncio
import multiprocessing
import os
import sys

import asyncpg

WORKERS, POOL_MIN, POOL_MAX = 20, 5, 20
MODE, URL = sys.argv[1:3]
forking = multiprocessing.get_context("fork")
together = forking.Barrier(WORKERS, timeout=120)
results = forking.SimpleQueue()


async def hold(pool):
    async def connect():
        return await pool.acquire()

    connections = await asyncio.gather(*(connect() for _ in range(POOL_MAX)))
    together.wait()
    backends = [await c.fetchval("select pg_backend_pid() + $1", 0) for c in connections]
    together.wait()
    return backends


async def query(pool):
    servers = set()

    async def client(n):
        while not os.path.exists(sys.argv[3]):
            answer, began = await pool.fetchrow("select $1::int, pg_postmaster_start_time()", n)
            assert answer == n
            if began not in servers:
                servers.add(began)
                os.write(1, f"server {began}\n".encode())
            await asyncio.sleep(0.2)

    await asyncio.gather(*map(client, range(POOL_MIN)))
    return []


async def use_pool():
    pool = await asyncpg.create_pool(URL, min_size=POOL_MIN, max_size=POOL_MAX,
                                     statement_cache_size=0, timeout=120)
    try:
        return await {"hold": hold, "query": query}[MODE](pool)
    finally:
        pool.terminate()


def work():
    try:
        together.wait()
        results.put(asyncio.run(use_pool()))
    except Exception:
        together.abort()  # so that the other workers don't wait for this one
        raise


# After an error, a multiprocessing.Pool would kill its workers, and hang if one of them held the
# lock of its queue. So each worker ends by itself.
workers = [forking.Process(target=work) for _ in range(WORKERS)]
for worker in workers:
    worker.start()
for worker in workers:
    worker.join()
if any(worker.exitcode for worker in workers):
    sys.exit(1)
seen = [pid for _ in workers for pid in results.get()]
if seen:
    print(len(seen), "connections,", len(set(seen)), "backends")
